import { assertEquals } from "@std/assert";
import { DeadlineWatch, type Watched } from "./deadline_watch.ts";

const partitions = new Map<number, Watched>();

function watched(id: number, firstDeadlineMs: number | undefined) {
  const partition = { identity: { id }, firstDeadlineMs, watchedMs: Infinity };
  partitions.set(id, partition);
  return partition;
}

Deno.test("DeadlineWatch.due() returns the partition with the earliest deadline", () => {
  const watch = new DeadlineWatch((id) => partitions.get(id));
  const late = watched(1, 300);
  const early = watched(2, 200);
  watch.watch(late);
  watch.watch(early);
  assertEquals(watch.firstDeadlineMs(), 200);
  assertEquals(watch.due(199), undefined);
  assertEquals(watch.due(200), early);
});

Deno.test("DeadlineWatch.firstDeadlineMs() accounts for leases that were acked since", () => {
  const watch = new DeadlineWatch((id) => partitions.get(id));
  const first = watched(1, 100);
  const second = watched(2, 200);
  watch.watch(first);
  watch.watch(second);
  first.firstDeadlineMs = 500;
  assertEquals(watch.firstDeadlineMs(), 200);
  second.firstDeadlineMs = undefined;
  assertEquals(watch.firstDeadlineMs(), 500);
  assertEquals(watch.due(499), undefined);
  second.firstDeadlineMs = 400;
  watch.watch(second);
  assertEquals(watch.due(499), second);
  watch.checkInvariants([first, second]);
});

Deno.test("DeadlineWatch.unwatch() stops watching a partition", () => {
  const watch = new DeadlineWatch((id) => partitions.get(id));
  const first = watched(1, 100);
  watch.watch(first);
  watch.watch(watched(2, undefined));
  watch.unwatch(first);
  watch.unwatch(watched(3, 100));
  assertEquals(watch.firstDeadlineMs(), undefined);
});

Deno.test("DeadlineWatch.watch() advances the check time for an earlier deadline", () => {
  const watch = new DeadlineWatch((id) => partitions.get(id));
  const partition = watched(1, 500);
  watch.watch(partition);
  partition.firstDeadlineMs = 200;
  watch.watch(partition);
  assertEquals(watch.firstDeadlineMs(), 200);
  assertEquals(watch.due(200), partition);
  watch.checkInvariants([partition]);
});

Deno.test("DeadlineWatch.due() reads no partition while nothing can be due", () => {
  const watch = new DeadlineWatch((id) => partitions.get(id));
  let looks = 0;
  const partition = {
    ...watched(1, 100),
    get firstDeadlineMs() {
      looks++;
      return 100;
    },
  };
  partitions.set(1, partition);
  watch.watch(partition);
  const before = looks;
  assertEquals([watch.due(50), looks], [undefined, before]);
  assertEquals([watch.due(200), looks > before], [partition, true]);
});

Deno.test("DeadlineWatch keeps every deadline when it drops stale entries", () => {
  const watch = new DeadlineWatch((id) => partitions.get(id));
  const [steady, changing] = [watched(1, 5_000), watched(2, undefined)];
  watch.watch(steady);
  for (let atMs = 9_000; atMs >= 6_000; atMs--) {
    changing.firstDeadlineMs = atMs;
    watch.watch(changing);
  }
  watch.checkInvariants([steady, changing]);
  assertEquals(watch.due(9_000), steady);
  watch.unwatch(steady);
  assertEquals(watch.firstDeadlineMs(), 6_000);
});
