import { assertEquals } from "@std/assert";
import { JobsShard, LEASE_MS } from "../_model/jobs_shard.ts";
import { SettleOperation, SettleStatus } from "../../../format/commands.ts";
import { FEATURES } from "../../../format/feature_level.ts";

const { ack, extend } = SettleOperation;
const { ok, leaseLost } = SettleStatus;

/** A shard with one message, which the consumer of the session `first` has leased. */
function shardWithLease(level: number = FEATURES.strictExtensions) {
  const shard = new JobsShard();
  shard.apply({ kind: "raiseLevel", level });
  shard.partition(1);
  const [first, second] = [shard.session(), shard.session()];
  shard.publish(first, 0, 1);
  shard.attach(first, { prefetch: 1 });
  const settle = (sessionId: number, operation: SettleOperation, deliveryCount = 1) => {
    const reply = shard.settle(sessionId, [0], { operation, deliveryCounts: [deliveryCount] });
    return reply.kind === "settled" && reply.statuses[0];
  };
  return { shard, first, second, settle };
}

Deno.test("an extension fails after another consumer has acked the message", () => {
  const { shard, first, second, settle } = shardWithLease();
  shard.attach(second, { prefetch: 1 });
  shard.pass(LEASE_MS);
  assertEquals([settle(second, ack, 2), settle(first, extend)], [ok, leaseLost]);
});

Deno.test("an extension of a purged message fails from feature level 6", () => {
  for (const [level, status] of [[5, ok], [6, leaseLost]] as const) {
    const { shard, first, settle } = shardWithLease(level);
    shard.apply({ kind: "purgePartition", partitionId: 1, leased: true });
    assertEquals(settle(first, extend), status);
  }
});

Deno.test("a resent ack succeeds although an extension has overtaken it and failed", () => {
  const { first, settle } = shardWithLease();
  assertEquals([ack, extend, ack].map((one) => settle(first, one)), [ok, leaseLost, ok]);
});
