import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { JobsShard } from "../_model/jobs_shard.ts";
import { CUSTOM_ID_HEADER } from "../../../format/job_record.ts";
import { queueSettings } from "../../../format/settings.ts";
import { PART_ITEMS_MAX } from "../../../format/machine_snapshot.ts";
import { CustomIds, partsOfCustomIds } from "./custom_ids.ts";

function setUp(level: number) {
  const shard = new JobsShard({ jobRecordBytes: 1_000 });
  shard.apply({ kind: "raiseLevel", level });
  const place = { partitionId: 1, queueId: 1, queueName: "jobs", partitionNumber: 0 };
  shard.apply({
    kind: "createPartition",
    ...place,
    settings: queueSettings({ resultTtlMs: 1_000 }),
  });
  const sessionId = shard.session(60_000);
  const publish = (id?: string) =>
    shard.outcome({
      kind: "publish",
      sessionId,
      partitionId: 1,
      baseSequence: shard.machine.stats(1)!.published,
      count: 1,
      bytes: 1,
      labels: {
        headersOf: () => id === undefined ? {} : { [CUSTOM_ID_HEADER]: id },
        keyOf: () => undefined,
        partitionOf: () => undefined,
      },
    });
  return {
    shard,
    publish,
    stateOf: (id: string) => shard.machine.partition(1)!.customJob(id).state,
  };
}

Deno.test("messages with a custom id wait while the ids are at their share, until records expire", () => {
  const { shard, publish, stateOf } = setUp(4);
  for (const id of "abcd") assertEquals(publish(id), "published");
  shard.restart();
  assertEquals([publish("f"), publish()], ["queueFull", "published"]);
  // Only two records fit, so the other ids are dropped with their jobs.
  shard.apply({ kind: "purgePartition", partitionId: 1 });
  assertEquals([..."abc"].map(stateOf), ["removed", "removed", "unknown"]);
  shard.pass(2_000);
  assertEquals(stateOf("a"), "unknown");
  for (const id of "fghi") assertEquals(publish(id), "published");
});

Deno.test("from feature level 5, custom ids have no pool", () => {
  const { shard, publish } = setUp(5);
  for (const id of "abcdefgh") assertEquals(publish(id), "published");
  const packed = new CustomIds();
  [..."abcdefgh"].forEach((id, offset) => packed.add(offset, id));
  const use = { bytes: packed.memoryBytes, bytesMax: 50_000, hasBackpressure: true, queues: [] };
  assertEquals(shard.machine.jobMemory(50_000)?.customIds, use);
});

Deno.test("below feature level 4, a custom id is only a header", () => {
  const { shard, publish, stateOf } = setUp(3);
  publish("a");
  assertEquals(stateOf("a"), "unknown");
  assertEquals(shard.machine.capture().parts().some(({ kind }) => kind === "customIds"), false);
});

function* partsOf(entries: [number, string][]): ReturnType<typeof partsOfCustomIds> {
  while (entries.length > 0) {
    const some = entries.splice(0, PART_ITEMS_MAX);
    const offset = Float64Array.from(some, ([offset]) => offset);
    yield { kind: "customIds", offset, id: some.map(([, id]) => id) };
  }
}

Deno.test("CustomIds matches a Map, and its captures do not change", async () => {
  const round = fc.record({
    count: fc.nat(700),
    gap: fc.constantFrom(1, 3, 2 ** 33),
    prefix: fc.constantFrom("", "\ufeffü", "\ud800", "€".repeat(120)),
    distinct: fc.constantFrom(1, 7, 300, Infinity),
    deletions: fc.array(fc.nat(3).map(Boolean), { minLength: 1 }),
    isNewestFirst: fc.boolean(),
  });
  const matches = fc.property(fc.array(round, { maxLength: 8 }), (rounds) => {
    const [ids, map, seen] = [new CustomIds(), new Map<number, string>(), new Set<string>()];
    const captures = [];
    let last = -1;
    for (const { count, gap, prefix, distinct, deletions, isNewestFirst } of rounds) {
      for (let i = 0; i < count; i++) {
        const id = prefix + (last += gap) % distinct;
        assertEquals(ids.add(last, id), 120 + 2 * id.length);
        map.set(last, id);
        seen.add(id);
      }
      captures.push({ capture: ids.capture(), entries: [...map] });
      for (const [at, [offset, id]] of (isNewestFirst ? [...map].reverse() : [...map]).entries()) {
        if (!deletions[at % deletions.length]) continue;
        assertEquals(ids.delete(offset), 120 + 2 * id.length);
        assertEquals(ids.delete(offset), 0);
        map.delete(offset);
      }
      const byId = Map.groupBy(map.keys(), (offset) => map.get(offset));
      for (const id of seen) assertEquals(ids.offsetsOf(id).join(), byId.get(id)?.join() ?? "");
      assertEquals([ids.size, ...ids.offsets()], [map.size, ...map.keys()]);
    }
    for (const { capture, entries } of captures) {
      assertEquals([...partsOfCustomIds(capture)], [...partsOf(entries)]);
    }
  });
  await fc.assert(matches, { numRuns: 40, seed: 1 });
});

Deno.test("a few old jobs do not keep the memory of deleted custom ids", () => {
  const ids = new CustomIds();
  for (let offset = 0; offset < 30_000; offset++) ids.add(offset, `${offset}`.padEnd(36, "x"));
  const fullBytes = ids.memoryBytes;
  assert(fullBytes < 90 * ids.size, `${fullBytes}`);
  for (let offset = 0; offset < 30_000; offset++) if (offset % 100 > 0) ids.delete(offset);
  assert(ids.memoryBytes < fullBytes / 10, `${ids.memoryBytes}`);
});
