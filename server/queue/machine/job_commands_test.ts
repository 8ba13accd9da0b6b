import { assert, assertEquals } from "@std/assert";
import { JobsShard } from "../_model/jobs_shard.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";

/**
 * A shard with `count` jobs in partition 1, which keeps records, and in partition 2, which does
 * not.
 */
function shardWith(
  count: number,
  jobRecordBytes: number,
  settings: Partial<QueueSettings> = {},
  dueAtOnce = 10_000,
) {
  const shard = new JobsShard({ jobRecordBytes, dueAtOnce });
  shard.apply({ kind: "raiseLevel", level: 3 });
  const session = shard.session(600_000);
  for (const partitionId of [1, 2]) {
    shard.apply({
      kind: "createPartition",
      partitionId,
      queueId: partitionId,
      queueName: `jobs-${partitionId}`,
      partitionNumber: 0,
      settings: queueSettings({ resultTtlMs: partitionId === 1 ? 5_000 : 0, ...settings }),
    });
    shard.publish(session, 0, count, partitionId);
    shard.attach(session, { partitionId, prefetch: 100 });
  }
  const ack = (offset: number, result?: Uint8Array, partitionId = 1): string => {
    const reply = shard.settle(session, [offset], {
      partitionId,
      ...result && { results: [result] },
    });
    return reply.kind === "refused" ? reply.reason : reply.kind;
  };
  return { shard, ack, job: (offset: number) => shard.machine.partition(1)!.job(offset) };
}

Deno.test("a full budget rejects new acks until records expire, and evicts nothing", () => {
  const { shard, ack, job } = shardWith(3, 1_000);
  const result = new Uint8Array(1_000).fill(1);
  assertEquals(ack(0, result), "settled");
  shard.restart();
  assertEquals([ack(1, result), ack(1)], ["jobRecordsFull", "overloaded"]);
  assertEquals([ack(0, result), ack(0, result, 2)], ["settled", "settled"]);
  assertEquals([job(0).result, job(1).state], [result, "running"]);
  shard.pass(5_000);
  assertEquals([ack(1, result), job(0).state], ["settled", "unrecorded"]);
});

Deno.test("an oversized result is rejected, and its job stays leased", () => {
  const { ack, job } = shardWith(1, 1_000, { resultBytesMax: 4 });
  assertEquals([ack(0, new Uint8Array(6)), job(0).state], ["messageTooLarge", "running"]);
  assertEquals([ack(0, new Uint8Array(5)), job(0).state], ["settled", "completed"]);
});

Deno.test("a large purge is recorded in part, and blocks neither acks nor failures", () => {
  const { shard, ack, job } = shardWith(1_000, 8_000);
  shard.apply({ kind: "purgePartition", partitionId: 1 });
  assertEquals([job(100).state, job(999).state], ["removed", "unrecorded"]);
  shard.settle(2, [1], { operation: 3, reason: "broken" });
  assertEquals([ack(0), job(1).state, job(1).error], ["settled", "failed", "broken"]);
});

Deno.test("records of any size survive a snapshot, whose parts stay small", () => {
  const { shard, ack, job } = shardWith(100, 1 << 28);
  const resultOf = (offset: number) => new Uint8Array(1 + offset ** 3 % 60_000).fill(offset);
  for (let offset = 99; offset >= 0; offset--) {
    if (offset === 70) shard.pass(3_000);
    ack(offset, resultOf(offset));
  }
  shard.pass(2_000);
  shard.restart();
  for (let offset = 0; offset < 100; offset++) {
    assertEquals(job(offset).result?.toHex(), offset > 70 ? undefined : resultOf(offset).toHex());
  }
  const parts = [...shard.machine.capture().parts()].filter((part) => part.kind === "jobRecords");
  assert(parts.length > 1 && parts.every(({ records }) => records.length < 330_000));
});

Deno.test("lowering the TTL expires a bounded number of records per command", () => {
  const { shard, ack, job } = shardWith(25, 1 << 28, { resultTtlMs: 60_000 }, 10);
  for (let offset = 0; offset < 25; offset++) ack(offset);
  shard.pass(2_000);
  const settings = queueSettings({ resultTtlMs: 1 });
  shard.apply({ kind: "updatePartition", partitionId: 1, revision: 1, settings, paused: false });
  for (const expected of [15, 5, 0]) {
    shard.apply({ kind: "tick" });
    const states = Array.from({ length: 25 }, (_, offset) => job(offset).state);
    assertEquals(states.filter((state) => state === "completed").length, expected);
  }
});
