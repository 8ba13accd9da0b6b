import { assert, assertEquals } from "@std/assert";
import { entriesFrom, newDisk, soloConfiguration } from "../_testing.ts";
import { IndexSet } from "../segments/index_set.ts";
import { ShardStore } from "./shard_store.ts";

Deno.test("a snapshot waiting for the log releases the disk space that the log is waiting for", async () => {
  const { disk, clock } = newDisk();
  let waits = 0;
  const store = await clock.run(ShardStore.open(disk, "data/shard-0", {
    shard: 0,
    replica: 1,
    configuration: soloConfiguration,
    reserveBytes: 0,
    whenFull: () => {
      waits++;
      return new Promise((resolve) => clock.setTimeout(resolve, 100));
    },
  }));
  await clock.run(store.persist({ term: 1, vote: 1, commit: 0 }, entriesFrom(1, 11)));

  disk.capacityBytes = disk.usedBytes + 5_000;
  // Other nodes have committed entries that this node has applied but not yet written.
  const written = store.persist(undefined, entriesFrom(11, 12, 1, 3_000));
  const metadata = { index: 11, term: 1, configuration: soloConfiguration, neededIndex: 12 };
  const snapshot = store.beginSnapshot(metadata);
  snapshot.write(new Uint8Array(4_000));
  const kept = snapshot.finish(IndexSet.range(12, 12), () => Promise.resolve());
  await clock.run(written);
  assertEquals([store.durableIndex, waits], [11, 1]);
  assert(!await clock.run(kept));

  disk.capacityBytes = Infinity;
  const next = store.beginSnapshot(metadata);
  next.write(new Uint8Array(4_000));
  assert(await clock.run(next.finish(IndexSet.range(12, 12), () => Promise.resolve())));
  await clock.run(store.close());
});
