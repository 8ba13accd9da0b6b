import { assert, assertEquals } from "@std/assert";
import { JobsShard } from "../_model/jobs_shard.ts";
import { copyJobs, copyMessages, copyResults, movePartition } from "../_model/partition_mover.ts";
import { ARRIVED_RESULTS_AT } from "../../../format/commands.ts";
import { queueSettings } from "../../../format/settings.ts";

const TTL_MS = 5_000;
const settings = queueSettings({ resultTtlMs: TTL_MS, leaseMs: 600_000 });
const moving = { partitionId: 1, revision: 1 };

/**
 * A partition with 100 leased jobs that is about to move to a shard whose log time is far ahead.
 */
function setUp(level = 4) {
  const [source, target] = [new JobsShard(), new JobsShard({}, 1)];
  target.nowMs += 1_000_000;
  for (const shard of [source, target]) shard.apply({ kind: "raiseLevel", level });
  const sessionId = source.session(600_000);
  const queue = { queueId: 1, queueName: "jobs", partitionNumber: 0 };
  source.apply({ kind: "createPartition", partitionId: 1, ...queue, settings });
  source.publish(sessionId, 0, 100);
  source.attach(sessionId, { prefetch: 100 });
  source.apply({ kind: "updatePartition", ...moving, settings, paused: false, movingTo: 1 });
  return {
    source,
    target,
    ack(offsets: number[], resultBytes = 0): void {
      const results = offsets.map(() => new Uint8Array(resultBytes));
      source.settle(sessionId, offsets, { results, resultsAt: 56 });
    },
    /** The command that continues the copy after `after`, as the source is now. */
    nextRecords(after: number, resultsEnd = 0) {
      const { records } = source.machine.partition(1)!.results!;
      const run = records.runAfter(after, resultsEnd, Infinity)!;
      return { kind: "arriveRecords", ...moving, ...run, after, resultsEnd } as const;
    },
  };
}

function recorded({ machine }: JobsShard): number[] {
  return Array.from({ length: 100 }, (_, offset) => offset)
    .filter((offset) => machine.partition(1)!.job(offset).state === "completed");
}

Deno.test("the state of a closed partition omits the job records that a move copies in advance", () => {
  for (const [level, bytes] of [[3, 74], [4, 0]] as const) {
    const { source, target, ack } = setUp(level);
    ack([7, 3]);
    source.apply({ kind: "closePartition", partitionId: 1 });
    // An upgrade must not change the parts of a move in progress.
    for (const shard of [source, target]) shard.apply({ kind: "raiseLevel", level: 4 });
    source.restart();
    const parts = [...source.machine.departure(1)!.uncopiedParts()];
    assertEquals(parts.find((part) => part.kind === "jobRecords")!.records.length, bytes);
    movePartition(source, target, 1);
    assertEquals(recorded(target), [3, 7]);
  }
});

Deno.test("copied job records keep their remaining TTL, and expired ones stay expired", () => {
  const { source, target, ack } = setUp();
  ack([9, 8]);
  source.pass(3_000);
  ack([1, 2, 3, 4, 5, 6, 7, 20, 10]);
  copyJobs(source, target, 1);
  target.restart();
  source.pass(3_000);
  ack([0]);
  const { ackedBytes } = source.machine.partition(1)!.results!.bytes;
  movePartition(source, target, 1);
  assertEquals(recorded(target), [0, 1, 2, 3, 4, 5, 6, 7, 10, 20]);
  assertEquals(target.machine.partition(1)!.results!.bytes.ackedBytes, ackedBytes);
  target.pass(1_999);
  assertEquals(recorded(target).length, 10);
  target.pass(1);
  assertEquals(recorded(target), [0]);
  target.restart();
  target.pass(2_999);
  assertEquals(recorded(target), [0]);
  target.pass(1);
  assertEquals(recorded(target), []);
});

Deno.test("the copy of job records starts over when all copied ones have expired", () => {
  for (const later of [[], [2]]) {
    const { source, target, ack } = setUp();
    ack([0, 1]);
    copyJobs(source, target, 1);
    source.pass(TTL_MS);
    if (later.length > 0) ack(later);
    movePartition(source, target, 1);
    assertEquals(recorded(target), later);
  }
});

Deno.test("a job record is copied only after its result, and points to that copy", () => {
  const { source, target, ack, nextRecords } = setUp();
  ack([0, 1, 2, 3, 4, 5, 6, 7], 100);
  const resultsEnd = copyResults(source, target, 1);
  const entryIndex = target.index;
  ack([8], 50);
  assertEquals(nextRecords(0, resultsEnd).copiedTo, 8);
  movePartition(source, target, 1);
  const located = (offset: number) => target.machine.partition(1)!.job(offset).storedResult!;
  for (const offset of [0, 5, 6, 7]) {
    const position = ARRIVED_RESULTS_AT + 100 * offset;
    assertEquals(located(offset), { entryIndex, position, length: 100 });
  }
  assert(located(8).entryIndex > entryIndex);
  assertEquals(located(8).position, ARRIVED_RESULTS_AT);
});

Deno.test("job records are ignored if they are repeated, or if their results were never copied", () => {
  const { source, target, ack, nextRecords } = setUp();
  ack([0], 100);
  source.pass(3_000);
  ack([1], 30);
  const late = nextRecords(0, source.index + 1);
  source.pass(3_000);
  const resultsEnd = copyResults(source, target, 1);
  const next = nextRecords(0, resultsEnd);
  const progress = [late, next, next].map((command) => {
    const reply = target.apply(command);
    return reply.kind === "arriving" && reply.copiedTo;
  });
  assertEquals(progress, [0, 2, 2]);
  movePartition(source, target, 1);
  assertEquals(recorded(target), [1]);
});

Deno.test("a partition is not activated while a deposed leader has set back its job records", () => {
  const { source, target, ack, nextRecords } = setUp();
  ack([0]);
  const late = nextRecords(2);
  copyMessages(source, target, 1, 100);
  ack([1]);
  source.apply({ kind: "closePartition", partitionId: 1 });
  copyJobs(source, target, 1);
  target.apply(late);
  const { closedMs, calendarAheadMs, uncopiedParts } = source.machine.departure(1)!;
  const state = { after: 0, isLast: true, from: 0, closedMs, calendarAheadMs };
  const parts = [...uncopiedParts()];
  assertEquals(
    target.outcome({ kind: "arriveState", ...moving, ...state, parts }),
    "invalidArgument",
  );
  copyJobs(source, target, 1);
  target.apply({ kind: "arriveState", ...moving, ...state, parts });
  assertEquals(recorded(target), [0, 1]);
});
