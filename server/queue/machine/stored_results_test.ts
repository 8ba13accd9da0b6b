import { assert, assertEquals } from "@std/assert";
import { JobsShard } from "../_model/jobs_shard.ts";
import { movePartition } from "../_model/partition_mover.ts";
import { ARRIVED_RESULTS_AT } from "../../../format/commands.ts";
import { queueSettings } from "../../../format/settings.ts";
import { LiveEntries } from "../partition/live_entries.ts";
import { FEATURE_BYTES } from "../partition/features.ts";

const settings = queueSettings({ resultTtlMs: 5_000, leaseMs: 600_000 });

/** A shard at level 4 with 100 leased jobs in each of the partitions 1 and 2. */
function setUp(jobRecordBytes: number, dueAtOnce = 1_000) {
  const shard = new JobsShard({ jobRecordBytes, dueAtOnce });
  shard.apply({ kind: "raiseLevel", level: 4 });
  const sessionId = shard.session(600_000);
  for (const partitionId of [1, 2]) {
    const queue = { queueId: partitionId, queueName: `jobs-${partitionId}` };
    shard.apply({ kind: "createPartition", partitionId, ...queue, partitionNumber: 0, settings });
    shard.publish(sessionId, 0, 100, partitionId);
    shard.attach(sessionId, { partitionId, prefetch: 100 });
  }
  return {
    shard,
    ack: (offset: number, bytes: number, partitionId = 1) =>
      shard.settle(sessionId, [offset], {
        partitionId,
        results: [new Uint8Array(bytes)],
        resultsAt: 56,
      }).kind,
    report: (offset: number, bytes: number, partitionId = 1) =>
      shard.outcome({
        kind: "reportProgress",
        sessionId,
        consumerId: 1,
        partitionId,
        offsets: [offset],
        deliveryCounts: [1],
        values: ["1".repeat(bytes)],
      }),
    job: (offset: number, partitionId = 1) => shard.machine.partition(partitionId)!.job(offset),
  };
}

function liveEntriesOf({ machine }: JobsShard): number[] {
  const found = new Set<number>();
  const live = new LiveEntries((index) => found.add(index));
  for (const part of machine.capture().parts()) live.take(part);
  while (live.step());
  return [...found].sort((a, b) => a - b);
}

Deno.test("an ack is never rejected for memory, and needs none that its publisher was not charged", () => {
  const { shard, ack, job } = setUp(1_000);
  const { memory } = shard.machine;
  const before = memory.bytesOf(1);
  for (let offset = 0; offset < 100; offset++) {
    assertEquals(
      [ack(offset, offset % 2 ? 16 : 60_000), job(offset).state],
      ["settled", "completed"],
    );
  }
  assert(memory.bytesOf(1) <= before);
  assertEquals(shard.machine.jobMemory()!.completed.bytes, 50 * (64 + 52));
});

Deno.test("enabling job records charges only their empty table, and at feature level 4 at most maxResults", () => {
  const { shard } = setUp(1_000);
  let revision = 0;
  const bytesWith = (change: Partial<typeof settings>): number => {
    const state = { revision: ++revision, settings: { ...settings, ...change }, paused: false };
    shard.apply({ kind: "updatePartition", partitionId: 1, ...state });
    return shard.machine.memory.bytesOf(1);
  };
  const empty = bytesWith({ resultTtlMs: 0 }) + FEATURE_BYTES;
  assertEquals(bytesWith({ maxResults: 10 }), empty + 10 * 64);
  shard.apply({ kind: "raiseLevel", level: 5 });
  assertEquals(bytesWith({}), empty);
});

Deno.test("from feature level 5, progress is charged at once, and only a throttle limits it", () => {
  const { shard, report, ack, job } = setUp(1_000);
  shard.apply({ kind: "raiseLevel", level: 5 });
  const before = shard.machine.memory.bytes;
  assertEquals([report(0, 900), shard.machine.memory.bytes - before], ["settled", 1_020]);
  shard.apply({ kind: "throttlePartition", partitionId: 1, isThrottled: true });
  shard.restart();
  assertEquals(
    [report(1, 9), report(0, 9), report(1, 9, 2)],
    ["jobRecordsFull", "settled", "settled"],
  );
  ack(0, 9);
  assertEquals([job(0).state, job(0).progress], ["completed", undefined]);
});

Deno.test("from feature level 6, a throttled job keeps its progress for as long as its lease", () => {
  const { shard, report, job } = setUp(1_000);
  shard.apply({ kind: "raiseLevel", level: 6 });
  shard.apply({ kind: "throttlePartition", partitionId: 1, isThrottled: true });
  assertEquals(report(0, 900), "settled");
  shard.restart();
  assertEquals(job(0).progress?.length, 900);
  shard.pass(settings.leaseMs);
  assertEquals(job(0).progress, undefined);
});

Deno.test("the entry of a result is live until its record expires", () => {
  const { shard, ack } = setUp(1 << 20);
  shard.apply({ kind: "deletePartition", partitionId: 2 });
  for (let offset = 1; offset < 100; offset++) ack(offset, 16);
  ack(0, 17);
  const index = shard.machine.appliedIndex;
  shard.restart();
  assertEquals([liveEntriesOf(shard), shard.machine.lowestLiveEntryIndex()], [[index], index]);
  shard.pass(6_000);
  assertEquals([liveEntriesOf(shard), shard.machine.lowestLiveEntryIndex()], [[], undefined]);
});

Deno.test("a queue that has used its share for progress leaves some to another", () => {
  const { report } = setUp(40_000);
  let offset = 0;
  while (report(offset, 200) === "settled") offset++;
  assertEquals([offset, report(0, 200, 2), report(1, 200, 2)], [27, "settled", "settled"]);
});

Deno.test("beyond its queue's share, a completed job keeps its result but not its progress", () => {
  const { ack, report, job } = setUp(40_000);
  for (const [partitionId, count] of [[1, 50], [2, 1]] as const) {
    for (let offset = 0; offset < count; offset++) {
      assertEquals(
        [report(offset, 200, partitionId), ack(offset, 99, partitionId)],
        ["settled", "settled"],
      );
    }
  }
  const found = [job(0), job(49), job(0, 2)];
  assertEquals(found.map(({ progress }) => progress?.length), [200, undefined, 200]);
  assertEquals(found.map(({ storedResult }) => storedResult?.length), [99, 99, 99]);
});

Deno.test("a move locates each result, although records expired after their results were copied", () => {
  const { shard, ack } = setUp(1 << 20);
  const target = new JobsShard();
  target.apply({ kind: "raiseLevel", level: 4 });
  ack(0, 100);
  shard.pass(3_000);
  ack(1, 200);
  const moving = { partitionId: 1, revision: 1 };
  shard.apply({ kind: "updatePartition", ...moving, settings, paused: false, movingTo: 1 });
  const end = shard.machine.appliedIndex;
  const first = { kind: "arriveResults", ...moving, after: 0, end, bytes: 300 } as const;
  target.apply(first);
  const entryIndex = target.machine.appliedIndex;
  target.apply(first);
  shard.pass(3_000);
  ack(2, 400);
  target.apply({ ...first, after: end, end: shard.machine.appliedIndex + 1, bytes: 400 });
  target.restart();
  assertEquals(liveEntriesOf(target), [entryIndex, entryIndex + 2]);
  movePartition(shard, target, 1);
  assertEquals([0, 1, 2].map((offset) => target.machine.partition(1)!.job(offset).storedResult), [
    undefined,
    { entryIndex, position: ARRIVED_RESULTS_AT + 100, length: 200 },
    { entryIndex: entryIndex + 2, position: ARRIVED_RESULTS_AT, length: 400 },
  ]);
});

Deno.test("lowering maxResults drops the excess records over several commands", () => {
  const { shard, ack } = setUp(1 << 20, 40);
  for (let offset = 0; offset < 100; offset++) ack(offset, 20);
  shard.pass(2_000);
  const lowered = { ...settings, maxResults: 1 };
  shard.apply({
    kind: "updatePartition",
    partitionId: 1,
    revision: 1,
    settings: lowered,
    paused: false,
  });
  const counts = [1, 2, 3].map(() => {
    shard.pass(1);
    return shard.machine.partition(1)!.results!.storedBytes / 20;
  });
  assertEquals(counts, [60, 20, 1]);
});

Deno.test("a consumer's ack with too large a result completes the job, and keeps no log entry", () => {
  const { shard, ack, job } = setUp(1_000);
  assertEquals(ack(0, 70_000), "refused");
  shard.apply({ kind: "raiseLevel", level: 7 });
  assertEquals([ack(0, 70_000), job(0).state, job(0).result![0]], ["settled", "completed", 0]);
  assertEquals(shard.machine.partition(1)!.storedBytes, 0);
});
