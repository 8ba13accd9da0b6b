import { assertEquals } from "@std/assert";
import type { Command } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { JobBatchHeader } from "../../../format/job_batch.ts";
import { COMMAND_BOUNDS, type MachineLimits } from "../../../format/limits.ts";
import { queueSettings } from "../../../format/settings.ts";
import { ShardMachine } from "./machine.ts";

const partitionId = 1;

/**
 * When a canceled or keyed batch may be dropped, if its completion job ended at the default time.
 */
const UNPROTECTED_AT_MS = 601_000;

function tokenOf(number: number): string {
  return String(number).padStart(32, "0");
}

/** A shard with one partition. Its methods summarize each reply in a word. */
function shard(limits: Partial<MachineLimits> = {}, level = FEATURE_LEVEL) {
  const machine = new ShardMachine({ shard: 0, limits });
  let sequence = 0;
  const apply = (command: Command, timestampMs = 1_000): string => {
    const reply = machine.apply({ index: machine.appliedIndex + 1, term: 1, timestampMs }, command);
    machine.checkInvariants();
    if (reply.kind === "jobBatch") return reply.duplicate ? "duplicate" : reply.batch.state;
    if (reply.kind === "batchVerdict") return reply.verdict;
    return reply.kind === "refused" ? reply.reason : reply.kind;
  };
  apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test" });
  apply({ kind: "raiseLevel", level });
  const identity = { partitionId, queueId: 1, queueName: "q", partitionNumber: 0 };
  apply({ kind: "createPartition", ...identity, settings: queueSettings() });
  const rules = { onFailure: "continue", expiresInMs: 1_000, bytes: 1, priority: 0 } as const;
  const first = { partitionId, offset: 0, token: tokenOf(0) };
  return {
    machine,
    apply,
    create: (number: number) =>
      apply({ kind: "createBatch", partitionId, token: tokenOf(number), ...rules }),
    createUnique: (number: number) =>
      apply({ kind: "createBatch", partitionId, token: tokenOf(number), unique: "key", ...rules }),
    seal: (count: number) => apply({ kind: "sealBatch", ...first, count }),
    report: (source: string, counts: number[]) =>
      apply({ kind: "reportBatch", ...first, source, queue: "q", partition: 0, counts }),
    add(number: number, count: number): string {
      const headersOf = () => ({ [JobBatchHeader.member]: `0:${tokenOf(number)}:q/0/0` });
      const batch = { sessionId: 1, partitionId, baseSequence: sequence, count, bytes: count };
      const reply = apply({ kind: "publish", ...batch, batchMembers: { headersOf } });
      if (reply === "published") sequence += count;
      return reply;
    },
  };
}

Deno.test("a child that is reported before its parent does not complete a batch", () => {
  const { create, seal, report } = shard();
  create(0);
  assertEquals(seal(1), "sealed");
  assertEquals(report("children", [0, 1, 0, 0, 0, 1, 1, 0]), "count");
  assertEquals(report("parents", [1, 1, 0, 0, 0, 0, 1, 0, 1, 0, 2]), "count");
  assertEquals(report("children", [0, 1, 0, 0, 0, 1, 1, 0]), "count");
  assertEquals(report("children", [0, 2, 0, 0, 0, 1, 2, 0]), "release");
});

Deno.test("job batches are rejected below their feature level", () => {
  const { create, add } = shard({}, 2);
  assertEquals([create(0), add(0, 1)], ["overloaded", "overloaded"]);
});

Deno.test("a shard limits its batches, and drops finished ones by number and by age", () => {
  const { machine, apply, create } = shard({ batches: 2, batchRecords: 2 });
  assertEquals([0, 1, 2, 1].map(create), ["open", "open", "limitReached", "open"]);
  apply({ kind: "purgePartition", partitionId });
  assertEquals(create(2), "open");
  assertEquals([...machine.jobBatches.batchesOf(partitionId).keys()], [1, 2]);
  apply({ kind: "purgePartition", partitionId });
  apply({ kind: "tick" }, 8 * 86_400_000);
  assertEquals([machine.jobBatches.isEmpty, machine.nextDeadlineMs()], [true, undefined]);
});

Deno.test("a key replaces an open batch even at the limit, and lasts as long as its record", () => {
  const { machine, apply, create, createUnique, seal, report } = shard({ batches: 1 });
  // The last request is a late retry of the first, and must not replace the second.
  assertEquals([0, 1, 1, 0].map(createUnique), ["open", "open", "open", "replaced"]);
  assertEquals([seal(0), report("late", [1, 0, 0, 0, 0])], ["batchSealed", "cancel"]);
  apply({ kind: "sealBatch", partitionId, offset: 1, token: tokenOf(1), count: 1 });
  assertEquals([createUnique(2), create(2)], ["duplicate", "limitReached"]);
  apply({ kind: "purgePartition", partitionId });
  apply({ kind: "tick" }, 6 * 86_400_000);
  assertEquals([createUnique(3), create(4)], ["duplicate", "open"]);
  apply({ kind: "purgePartition", partitionId });
  apply({ kind: "tick" }, 8 * 86_400_000);
  assertEquals([machine.jobBatches.isEmpty, createUnique(5)], [false, "open"]);
});

Deno.test("too many sources reject a publish, or fail a batch without canceling its members", () => {
  const { add } = shard({ batchSources: 1 });
  assertEquals([add(0, 1), add(1, 1), add(0, 1)], ["published", "limitReached", "published"]);
  const { machine, create, report } = shard();
  create(0);
  for (let i = 0; i < COMMAND_BOUNDS.batchSourcesMax; i++) report(`${i}`, [0, 0, 0, 0, 0]);
  assertEquals(report("one more", [0, 0, 0, 0, 0]), "release");
  assertEquals(machine.jobBatches.batchesOf(partitionId).get(0)!.state, "failed");
});

Deno.test("members are canceled in bounded steps, and late ones on arrival", () => {
  const { machine, apply, add } = shard({ dueAtOnce: 4 });
  add(0, 6);
  add(1, 1);
  apply({ kind: "finishMembers", partitionId, ticket: `${tokenOf(0)}:q/0/0`, cancels: true });
  const readyAfter = (_reply: string) => machine.stats(partitionId)!.ready;
  const tick = () => apply({ kind: "tick" });
  assertEquals([readyAfter(tick()), readyAfter(tick()), readyAfter(add(0, 2))], [3, 1, 1]);
});

Deno.test("the leader drops the oldest finished batches, but none that has yet to cancel members", () => {
  const { machine, apply, create, report } = shard();
  const drop = (records: number) =>
    apply({ kind: "dropFinishedBatches", partitionId, records }, UNPROTECTED_AT_MS);
  const offsets = () => [...machine.jobBatches.batchesOf(partitionId).keys()];
  for (let number = 0; number < 4; number++) create(number);
  report("members", [1, 0, 0, 0, 0]);
  for (const offset of [0, 1, 2]) {
    apply({ kind: "cancelBatch", partitionId, offset });
    apply({ kind: "removeMessage", partitionId, offset });
  }
  drop(2);
  assertEquals([offsets(), report("members", [1, 0, 0, 0, 0])], [[0, 1, 2, 3], "cancel"]);
  apply({ kind: "batchAnnounced", partitionId, offset: 0 });
  drop(2);
  assertEquals(offsets(), [2, 3]);
  drop(2);
  assertEquals(offsets(), [3]);
});

Deno.test("a key deduplicates the retry of a handler for ten minutes, however short memory is", () => {
  const { apply, createUnique, seal } = shard();
  const drop = { kind: "dropFinishedBatches", partitionId, records: 1 } as const;
  createUnique(0);
  seal(0);
  apply({ kind: "removeMessage", partitionId, offset: 0 });
  apply(drop, UNPROTECTED_AT_MS - 1);
  assertEquals(createUnique(1), "duplicate");
  apply(drop, UNPROTECTED_AT_MS);
  assertEquals(createUnique(1), "open");
});

Deno.test("a canceled batch cancels late members for ten minutes, however short memory is", () => {
  const { apply, create, report } = shard();
  const drop = { kind: "dropFinishedBatches", partitionId, records: 1 } as const;
  create(0);
  apply({ kind: "cancelBatch", partitionId, offset: 0 });
  apply({ kind: "removeMessage", partitionId, offset: 0 });
  apply(drop, UNPROTECTED_AT_MS - 1);
  assertEquals(report("late", [1, 0, 0, 0, 0]), "cancel");
  apply(drop, UNPROTECTED_AT_MS);
  assertEquals(report("late", [1, 0, 0, 0, 0]), "release");
});

Deno.test("a batch without a rule completes after a failed member, and runs when canceled", () => {
  const { machine, apply, create, seal, report } = shard();
  create(0);
  report("source", [1, 0, 1, 0, 0, 0, 1, 0]);
  assertEquals(seal(1), "completed");
  create(1);
  assertEquals(apply({ kind: "cancelBatch", partitionId, offset: 1 }), "canceled");
  assertEquals(machine.stats(partitionId)!.ready, 2);
});
