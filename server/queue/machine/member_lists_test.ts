import { assertEquals } from "@std/assert";
import { BatchShard, ticketOf } from "../_model/batch_shard.ts";
import { JobBatchHeader } from "../../../format/job_batch.ts";
import { queueSettings } from "../../../format/settings.ts";

const RECORDS = { resultTtlMs: 5_000 };

/** The members of a batch whose first member arrived at the start of the test. */
function listOf(shard: BatchShard, batch: number, fromOffset = 0): number[] | undefined {
  return shard.machine.jobBatches.membersOf(1, `done/0/${batch}`, "1.10000", fromOffset)?.toArray();
}

Deno.test("a list has the stored members of its batch, until their records have expired", () => {
  const shard = new BatchShard(RECORDS);
  shard.add(1, [{ unique: "a" }, { unique: "a" }, {}]);
  shard.add(2, [{}]);
  shard.add(undefined, [{}]);
  shard.add(1, [{}, {}]);
  shard.finish(1, true);
  shard.pass(4_999);
  shard.restart();
  assertEquals([listOf(shard, 1), listOf(shard, 1, 6), listOf(shard, 2)], [[0, 2, 5, 6], [6], [3]]);
  shard.pass(1);
  assertEquals([listOf(shard, 1), listOf(shard, 2)], [undefined, [3]]);
});

Deno.test("a list that spans several snapshot parts is restored whole", () => {
  const shard = new BatchShard(RECORDS);
  const count = 5_000;
  const pair = (at: number) => [{ unique: `${at}` }, { unique: `${at}` }];
  shard.add(1, Array.from({ length: count }, (_, at) => pair(at)).flat());
  shard.restart();
  assertEquals(listOf(shard, 1), Array.from({ length: count }, (_, at) => 2 * at));
});

Deno.test("there is no list without job records, or below level 4", () => {
  for (const shard of [new BatchShard(), new BatchShard(RECORDS, { level: 3 })]) {
    shard.add(1, [{}]);
    assertEquals(listOf(shard, 1), undefined);
    assertEquals(
      [...shard.machine.capture().parts()].filter(({ kind }) => kind.startsWith("member")),
      [],
    );
  }
});

Deno.test("at the memory limit, whole lists are evicted, those of finished batches first", () => {
  const shard = new BatchShard(RECORDS, { jobRecordBytes: 8 * 1_000 });
  for (const batch of [1, 2]) shard.add(batch, [{}]);
  shard.finish(2, false);
  for (const batch of [3, 1]) shard.add(batch, [{}]);
  assertEquals([1, 2, 3].map((batch) => listOf(shard, batch)), [[0, 3], undefined, [2]]);
  for (const batch of [4, 1]) shard.add(batch, [{}]);
  assertEquals([1, 3, 4].map((batch) => listOf(shard, batch)), [undefined, [2], [4]]);
});

Deno.test("finished batches keep the places of their members, also late ones, up to a limit", () => {
  const shard = new BatchShard({}, { batchSources: 1 });
  const rules = { onFailure: "continue", expiresInMs: 1_000, bytes: 1, priority: 0 } as const;
  for (const offset of [0, 1, 2]) {
    const batch = { partitionId: 1, offset, token: `${offset}`.repeat(32) };
    const report = (source: string) =>
      shard.apply({
        kind: "reportBatch",
        ...batch,
        source,
        queue: "q",
        partition: 0,
        counts: [1, 0, 0, 0, 0],
      });
    shard.apply({ kind: "createBatch", ...batch, ...rules });
    report("early");
    shard.apply({ kind: "cancelBatch", ...batch });
    shard.apply({ kind: "batchAnnounced", ...batch });
    if (offset > 0) report("late");
    shard.restart();
  }
  const sourcesOf = (offset: number) =>
    shard.machine.jobBatches.placesOf(1, offset)?.map(({ source }) => source);
  assertEquals([0, 1, 2].map(sourcesOf), [undefined, undefined, ["early", "late"]]);
});

Deno.test("from level 5, the lists of other partitions evict no list", () => {
  for (const level of [4, 5]) {
    const shard = new BatchShard(RECORDS, { jobRecordBytes: 8 * 1_000, level });
    for (const batch of [1, 2]) shard.add(batch, [{}]);
    const batch = { sessionId: shard.session(60_000), baseSequence: 0, count: 1, bytes: 1 };
    const batchMembers = { headersOf: () => ({ [JobBatchHeader.member]: `0:${ticketOf(3)}` }) };
    for (const id of [2, 3, 4]) {
      const identity = { partitionId: id, queueId: id, queueName: `q${id}`, partitionNumber: 0 };
      shard.apply({ kind: "createPartition", ...identity, settings: queueSettings(RECORDS) });
      shard.apply({ kind: "publish", partitionId: id, ...batch, batchMembers });
    }
    shard.restart();
    assertEquals(listOf(shard, 1), level === 5 ? [0] : undefined);
  }
});

Deno.test("every partition lists its reports on batches, and a sent one is no longer pending", () => {
  const shard = new BatchShard();
  shard.add(1, [{}]);
  const identity = { partitionId: 2, queueId: 2, queueName: "other", partitionNumber: 0 };
  shard.apply({ kind: "createPartition", ...identity, settings: queueSettings() });
  shard.apply({
    kind: "publish",
    ...{ sessionId: shard.session(60_000), partitionId: 2, baseSequence: 0, count: 1, bytes: 1 },
    details: { hasOptions: true, at: () => ({}) },
    batchMembers: { headersOf: () => ({ [JobBatchHeader.member]: `0:${ticketOf(2)}` }) },
  });
  const { jobBatches } = shard.machine;
  const reports = jobBatches.tasks().filter((task) => "source" in task).toArray();
  assertEquals(reports.map(({ identity }) => identity.id), [1, 2]);
  jobBatches.setChanged(1, reports[0]!.source, false);
  assertEquals(reports.map((task) => jobBatches.isPending(task)), [false, true]);
});
