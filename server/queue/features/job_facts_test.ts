import { assert, assertEquals } from "@std/assert";
import { SettleOperation, SHARED_CONSUMER_ID } from "../../../format/commands.ts";
import { type JobFacts, RECORDED_KEY_LENGTH_MAX } from "../../../format/job_record.ts";
import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import { BACKUP_HOME } from "../../../format/rules/foreign_ids.ts";
import { queueSettings } from "../../../format/settings.ts";
import { BatchShard } from "../_model/batch_shard.ts";
import { JobsShard } from "../_model/jobs_shard.ts";
import { movePartition } from "../_model/partition_mover.ts";
import { RestoreDryRun } from "../machine/restore_dry_run.ts";
import { restoredParts } from "../moves/restored_parts.ts";

const SETTINGS = { resultTtlMs: 86_400_000, leaseMs: 60_000, backoffFirstMs: 0 };
const FACT_PARTS = ["publishTimes", "attemptStarts", "jobLabels"];
const NO_FACTS = {
  key: undefined,
  batchId: undefined,
  publishedMs: undefined,
  startedMs: undefined,
};

function factsOf({ machine }: JobsShard, offset: number): JobFacts {
  const { key, batchId, publishedMs, startedMs } = machine.partition(1)!.results!.recordOf(offset)!;
  return { key, batchId, publishedMs, startedMs };
}

function factPartsOf({ machine }: JobsShard): SnapshotPart[] {
  return [...machine.capture().parts()].filter(({ kind }) => FACT_PARTS.includes(kind));
}

/** Leases the next message, and returns the time. */
function lease(shard: JobsShard): number {
  shard.apply({ kind: "receive", partitionId: 1, countMax: 1, leaseMs: 0 });
  return shard.nowMs;
}

function settle(shard: JobsShard, offset: number, operation: SettleOperation, count = 1): void {
  shard.settle(0, [offset], { consumerId: 0, operation, deliveryCounts: [count] });
}

/** Three members of batch 7: job 0 has finished, job 1 is running, and job 2 is waiting. */
function threeJobs(level = 6) {
  const shard = new BatchShard(SETTINGS, { level });
  shard.add(7, [{ key: "ü" }, { key: "b" }, { key: "c" }]);
  const publishedMs = shard.nowMs;
  shard.pass(100);
  const startedMs = lease(shard);
  lease(shard);
  shard.pass(30);
  shard.settle(0, [0], { consumerId: 0, results: [new Uint8Array([1, 2])] });
  return { shard, publishedMs, startedMs };
}

/** The command that restores the partition of `threeJobs`, with the batch's queue renamed. */
function restoreOf(source: JobsShard, target: JobsShard, ageMs: number) {
  const settings = queueSettings(SETTINGS);
  const moving = { partitionId: 1, revision: 1, settings, paused: false, movingTo: 1 };
  source.apply({ kind: "updatePartition", ...moving });
  source.apply({ kind: "closePartition", partitionId: 1 });
  const { closedMs, calendarAheadMs, parts } = source.machine.departure(1)!;
  const head = { partitionId: 1, revision: 0, after: 0 };
  target.nowMs = closedMs + ageMs;
  target.apply({ kind: "arriveMessages", ...head, firstOffset: 1, count: 2 });
  const restored = restoredParts(parts(), {
    oldId: 1,
    queue: { id: 1, name: "jobs", settings, paused: false },
    partition: { id: 1, number: 0 },
    pausesSchedules: false,
    nameOf: (queue) => `${queue}-copy`,
  });
  const state = { from: BACKUP_HOME, closedMs, calendarAheadMs, isLast: true };
  return { kind: "arriveState", ...head, ...state, parts: [...restored] } as const;
}

Deno.test("a record has the key, the batch and the times, across snapshots and extensions", () => {
  const { shard, publishedMs, startedMs } = threeJobs();
  settle(shard, 1, SettleOperation.extend);
  shard.restart();
  shard.pass(50);
  shard.settle(0, [1], { consumerId: 0, results: [new Uint8Array(99)], resultsAt: 56 });
  shard.restart();
  const facts = { batchId: "done/0/7", publishedMs, startedMs };
  assertEquals(
    [factsOf(shard, 0), factsOf(shard, 1)],
    [{ key: "ü", ...facts }, { key: "b", ...facts }],
  );
  const partition = shard.machine.partition(1)!;
  assertEquals(partition.job(0).result, new Uint8Array([1, 2]));
  assertEquals(
    [partition.job(1).storedResult?.position, partition.job(1).state],
    [56, "completed"],
  );
});

Deno.test("a record has the start of the attempt that ended its job, and of no earlier one", () => {
  const shard = new BatchShard(SETTINGS);
  shard.add(undefined, [{}, {}]);
  lease(shard);
  settle(shard, 0, SettleOperation.nack);
  shard.pass(500);
  const startedMs = lease(shard);
  shard.pass(20);
  settle(shard, 0, SettleOperation.reject, 2);
  assertEquals(factsOf(shard, 0).startedMs, startedMs);
  lease(shard);
  settle(shard, 1, SettleOperation.nack);
  shard.apply({ kind: "purgePartition", partitionId: 1 });
  assertEquals([factsOf(shard, 1).startedMs, factPartsOf(shard)], [undefined, []]);
});

Deno.test("a shared lease that is resumed after it expired has no start time", () => {
  const shard = new BatchShard(SETTINGS);
  const shared = { consumerId: SHARED_CONSUMER_ID };
  shard.add(undefined, [{}]);
  shard.apply({ kind: "receive", partitionId: 1, countMax: 1, leaseMs: 10, shared: true });
  shard.pass(20);
  shard.settle(0, [0], { ...shared, operation: SettleOperation.extend });
  assertEquals(shard.machine.partition(1)!.job(0).state, "running");
  shard.settle(0, [0], shared);
  assertEquals(factsOf(shard, 0).startedMs, undefined);
});

Deno.test("a purge in slices records the facts of its jobs", () => {
  const shard = new BatchShard(SETTINGS, { dueAtOnce: 2 });
  const expected = Array.from({ length: 9 }, (_, offset) => {
    shard.pass(10);
    shard.add(offset, [{ key: `k${offset}` }]);
    return {
      ...NO_FACTS,
      key: `k${offset}`,
      batchId: `done/0/${offset}`,
      publishedMs: shard.nowMs,
    };
  });
  shard.apply({ kind: "purgePartition", partitionId: 1 });
  for (let slice = 0; slice < 6; slice++) {
    shard.restart();
    assertEquals(expected.map((_, offset) => factsOf(shard, offset)), expected);
    shard.pass(1);
  }
  assertEquals(factPartsOf(shard), []);
});

Deno.test("a job that ends during its publish has its own facts, and a duplicate leaves none", () => {
  const shard = new BatchShard(SETTINGS);
  shard.add(7, [{}]);
  shard.finish(7, true);
  shard.add(undefined, [{ unique: "u" }, { unique: "u", key: "duplicate" }]);
  shard.pass(10);
  shard.add(7, [{ key: "late" }]);
  const late = { ...NO_FACTS, key: "late", batchId: "done/0/7", publishedMs: shard.nowMs };
  assertEquals(factsOf(shard, 3), late);
  assertEquals(factPartsOf(shard).map(({ kind }) => kind), ["publishTimes"]);
});

Deno.test("a record omits a key above the limit", () => {
  const shard = new BatchShard(SETTINGS);
  const key = "€".repeat(RECORDED_KEY_LENGTH_MAX);
  shard.add(undefined, [{ key }, { key: `${key}!` }]);
  shard.apply({ kind: "purgePartition", partitionId: 1 });
  assertEquals([factsOf(shard, 0).key, factsOf(shard, 1).key], [key, undefined]);
});

Deno.test("one old job does not keep the publish times of all later ones", () => {
  const shard = new BatchShard(SETTINGS);
  shard.add(undefined, [{ delayMs: 3_600_000 }]);
  const publishedMs = shard.nowMs;
  for (let offset = 1; offset <= 1_100; offset++) {
    shard.nowMs++;
    shard.add(undefined, [{}]);
    shard.run(offset);
  }
  const [times] = factPartsOf(shard);
  assert(times?.kind === "publishTimes" && times.value.length < 100);
  shard.apply({ kind: "purgePartition", partitionId: 1 });
  assertEquals(factsOf(shard, 0).publishedMs, publishedMs);
});

Deno.test("the facts of live jobs are charged to their queue", () => {
  const [plain, keyed] = [undefined, "k".repeat(200)].map((key) => {
    const shard = new BatchShard(SETTINGS);
    shard.add(undefined, Array.from({ length: 1_000 }, () => key ? { key } : {}));
    return shard.machine.memory.bytes;
  });
  assert(keyed! - plain! > 200_000, `${keyed} and ${plain} bytes`);
});

Deno.test("nothing is stored without job records or below feature level 6", () => {
  const plain = new BatchShard();
  plain.add(7, [{ key: "a" }]);
  lease(plain);
  assertEquals(factPartsOf(plain), []);

  const { shard } = threeJobs(5);
  const records = shard.machine.capture().parts().find((part) => part.kind === "jobRecords")!;
  assertEquals([factPartsOf(shard), records.records.length], [[], 37 + 2]);
  shard.apply({ kind: "raiseLevel", level: 6 });
  shard.add(undefined, [{}]);
  settle(shard, 1, SettleOperation.ack);
  const startedMs = shard.nowMs;
  shard.run(2);
  assertEquals([0, 1, 2].map((offset) => factsOf(shard, offset)), [
    NO_FACTS,
    NO_FACTS,
    { ...NO_FACTS, startedMs },
  ]);
});

Deno.test("a move translates the times of finished, running and waiting jobs", () => {
  const { shard: source, publishedMs, startedMs } = threeJobs();
  const target = new JobsShard({}, 1);
  const shiftMs = 1_000_000;
  target.nowMs = source.nowMs + shiftMs;
  target.apply({ kind: "raiseLevel", level: 6 });
  const moving = { partitionId: 1, revision: 1, paused: false, movingTo: 1 };
  source.apply({ kind: "updatePartition", ...moving, settings: queueSettings(SETTINGS) });
  movePartition(source, target, 1);
  target.restart();
  settle(target, 1, SettleOperation.ack);
  target.apply({ kind: "purgePartition", partitionId: 1 });
  const facts = { batchId: "done/0/7", publishedMs: publishedMs + shiftMs };
  assertEquals([0, 1, 2].map((offset) => factsOf(target, offset)), [
    { key: "ü", ...facts, startedMs: startedMs + shiftMs },
    { key: "b", ...facts, startedMs: startedMs + shiftMs },
    { key: "c", ...facts, startedMs: undefined },
  ]);
});

Deno.test("a restore keeps the dates, and renames the queue of a batch", () => {
  const { shard, publishedMs, startedMs } = threeJobs();
  const target = new JobsShard({}, 1);
  target.apply({ kind: "raiseLevel", level: 6 });
  target.apply(restoreOf(shard, target, 3_600_000));
  const settings = queueSettings(SETTINGS);
  target.apply({ kind: "updatePartition", partitionId: 1, revision: 1, settings, paused: false });
  target.apply({ kind: "purgePartition", partitionId: 1, leased: true });
  const facts = { batchId: "done-copy/0/7", publishedMs };
  assertEquals([0, 1, 2].map((offset) => factsOf(target, offset)), [
    { key: "ü", ...facts, startedMs },
    { key: "b", ...facts, startedMs: undefined },
    { key: "c", ...facts, startedMs: undefined },
  ]);
  assertEquals(target.machine.partition(1)!.job(0).result, new Uint8Array([1, 2]));
});

Deno.test("a cluster below feature level 6 rejects the restore of each part with facts", () => {
  const problem = "These job records need feature level 6. Finish the upgrade first";
  for (const level of [5, 6]) {
    const target = new JobsShard({}, 1);
    target.apply({ kind: "raiseLevel", level: 5 });
    const command = restoreOf(threeJobs(level).shard, target, 0);
    const rejected = command.parts.filter((part) => {
      const result = new RestoreDryRun(target.machine, 1).try({ ...command, parts: [part] });
      return typeof result === "object" && result.problem === problem;
    });
    const kinds = level === 5 ? [] : ["jobRecords", "publishTimes", "jobLabels", "jobLabels"];
    assertEquals(rejected.map(({ kind }) => kind), kinds);
  }
});

Deno.test("a member that a full queue dead-letters has no batch in its record", () => {
  const shard = new BatchShard({ ...SETTINGS, maxReady: 1, deadLetterOverflow: true });
  shard.add(7, [{}, {}], true);
  shard.run(0);
  assertEquals([factsOf(shard, 0).batchId, factsOf(shard, 1).batchId], ["done/0/7", undefined]);
});
