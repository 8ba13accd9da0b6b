import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { retentionAdvice } from "../../../lib/text/memory_use.ts";
import { BatchShard } from "../_model/batch_shard.ts";
import type { Command } from "../../../format/commands.ts";
import type { RetainedBytes } from "../../../format/queue_info.ts";
import { type GivenSettings, queueSettings } from "../../../format/settings.ts";
import { FEATURE_LEVEL, ShardMachine } from "../mod.ts";
import { FINGERPRINT_BYTES } from "../catalog/declared_settings.ts";

const COUNT = 10_000;
const RECORDS = { resultTtlMs: 3_600_000 };
const PURGE = { kind: "purgePartition", partitionId: 1 } as const;
const DELETE = { kind: "deletePartition", partitionId: 1 } as const;

function withMessages(settings: GivenSettings, leased = 0): BatchShard {
  const shard = new BatchShard(settings);
  shard.add(undefined, Array.from({ length: COUNT }, (_, i) => ({ key: `${i}` })));
  for (let i = 0; i < leased; i += 100) {
    shard.apply({ kind: "receive", partitionId: 1, countMax: 100, leaseMs: 0 });
  }
  return shard;
}

function adviceFor({ machine: { memory } }: BatchShard): string | undefined {
  return retentionAdvice({ name: "jobs", bytes: memory.bytesOf(1), ...memory.retainedBy(1) });
}

function freesMost(shard: BatchShard, command: Command): boolean {
  const before = shard.machine.memory.bytesOf(1);
  shard.apply(command);
  for (let i = 0; i < 5; i++) shard.pass(500);
  return shard.machine.memory.bytesOf(1) < before / 2;
}

function assertAdvice(shard: BatchShard, advice: string, step: Command): void {
  assertStringIncludes(adviceFor(shard) ?? "", advice);
  assert(!freesMost(shard, PURGE), "A plain purge would do");
  assert(freesMost(shard, step), "The advice does not work");
}

Deno.test("a plain purge is advised for waiting messages beside a few leases", () => {
  const shard = withMessages({ order: "key" }, 100);
  assertEquals(adviceFor(shard), undefined);
  assert(freesMost(shard, PURGE));
});

Deno.test("a purge with --leased is advised for leases, even beside more waiting messages", () => {
  const shard = withMessages({}, COUNT / 4);
  assertAdvice(shard, "flowmq queue purge jobs --leased", { ...PURGE, leased: true });
});

Deno.test("fewer results are advised for the records of jobs that did not complete", () => {
  const shard = withMessages(RECORDS);
  shard.apply(PURGE);
  while (shard.machine.nextDeadlineMs(shard.nowMs) !== undefined) shard.pass(0);
  const settings = queueSettings({ ...RECORDS, maxResults: 1_000 });
  assertAdvice(shard, "--max-results 1000", {
    kind: "updatePartition",
    partitionId: 1,
    revision: 1,
    paused: false,
    settings,
  });
});

Deno.test("the advised --max-results is below the limit while excess records await their removal", () => {
  const shard = withMessages({ ...RECORDS, maxResults: 20 });
  shard.apply(PURGE);
  while (shard.machine.activityOf(1)!.jobs!.isPurging) shard.pass(0);
  assertEquals(adviceFor(shard)?.split("--max-results ")[1], "2");
});

Deno.test("closing consumers is advised for consumers", () => {
  const shard = new BatchShard();
  const sessionId = shard.session(60_000);
  for (let consumerId = 1; consumerId < 100; consumerId++) shard.attach(sessionId, { consumerId });
  assertAdvice(shard, "Close unused", { kind: "closeSession", sessionId });
});

Deno.test("a client that exits without closing takes less than 900 bytes, for the advised time", () => {
  const shard = new BatchShard();
  const { memory } = shard.machine;
  const [before, sessionBytes] = [memory.bytes, memory.sessions.bytesOf(undefined, false)];
  for (let i = 0; i < 100; i++) {
    const sessionId = shard.session(1_000);
    shard.publish(sessionId, 0, 1);
    shard.apply({ kind: "detachSession", sessionId, attachIndex: sessionId });
  }
  shard.apply(PURGE);
  shard.pass(1_000);
  assert(memory.bytes - before < 100 * 900, `${memory.bytes - before} bytes`);
  assertStringIncludes(adviceFor(shard) ?? "", "exits without close() counts for 10 minutes");
  shard.pass(600_000);
  assertEquals(memory.retainedBy(1).producerBytes, 0);
  assertEquals(memory.sessions.bytesOf(undefined, false), sessionBytes);
});

Deno.test("deleting the queue is advised for job batches, their sources and member lists", () => {
  const [batches, sources, lists] = [new BatchShard(), new BatchShard(), new BatchShard(RECORDS)];
  const rules = { onFailure: "continue", expiresInMs: 60_000, bytes: 1, priority: 0 } as const;
  for (let i = 0; i < 200; i++) {
    batches.apply({
      kind: "createBatch",
      partitionId: 1,
      token: `${i}`.padStart(32, "0"),
      ...rules,
    });
    for (const shard of [sources, lists]) shard.add(i, [{}]);
    lists.finish(i, false);
  }
  for (const shard of [batches, sources, lists]) {
    assertAdvice(shard, "flowmq queue rm jobs", DELETE);
  }
});

Deno.test("no purge is advised for a queue without messages, whatever uses its memory", () => {
  const shard = withMessages({ keyRatePerSecond: 0.01 }, COUNT);
  shard.apply({ ...PURGE, leased: true });
  assertAdvice(shard, "flowmq queue rm jobs", DELETE);
});

Deno.test("every part that a purge keeps has advice", () => {
  const parts: Required<RetainedBytes> = {
    ...{ dedupBytes: 1, resultBytes: 1, historyBytes: 1, copyBytes: 1, producerBytes: 1 },
    ...{ scheduleBytes: 1, leaseBytes: 1, consumerBytes: 1, batchBytes: 1, otherBytes: 1 },
  };
  for (const part in parts) assert(retentionAdvice({ name: "jobs", bytes: 1, [part]: 1 }), part);
});

Deno.test("an unused queue with a history is charged from its creation", () => {
  const bytesWith = (settings: GivenSettings) => new BatchShard(settings).machine.memory.bytes;
  assert(bytesWith({ historyMs: 1_000 }) > bytesWith({}) + 2_000);
});

Deno.test("the fingerprints of declarations are charged to their queue", () => {
  const machine = new ShardMachine({ shard: 0 });
  const apply = (command: Command) =>
    machine.apply({ index: machine.appliedIndex + 1, term: 1, timestampMs: 0 }, command);
  const queue = { name: "jobs", settings: queueSettings(), shardCount: 1, acceptExisting: false };
  apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  apply({ kind: "createQueue", ...queue });
  const before = machine.memory.bytes;
  apply({ kind: "createQueue", ...queue, declared: ["leaseMs=a", "ttlMs=b"] });
  assertEquals(machine.memory.bytes - before, 2 * FINGERPRINT_BYTES);
});
