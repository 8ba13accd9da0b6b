import { assertEquals } from "@std/assert";
import { JobsShard, LEASE_MS } from "../_model/jobs_shard.ts";
import { SettleOperation, SettleStatus } from "../../../format/commands.ts";
import { FEATURES } from "../../../format/feature_level.ts";

const { ack, extend, return: release } = SettleOperation;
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

Deno.test("a consumer whose lease has expired gets no messages until it settles or attaches", () => {
  const { shard, first, second, settle } = shardWithLease();
  shard.pass(LEASE_MS);
  assertEquals([shard.delivered(), shard.machine.effects.unresponsive.length], ["", 1]);
  shard.restart();
  // The leader extends leases too, so an extension proves nothing.
  assertEquals([settle(first, extend), shard.delivered()], [leaseLost, ""]);
  assertEquals([settle(first, ack), shard.delivered()], [leaseLost, `${first}:0x2`]);
  shard.pass(LEASE_MS);
  shard.attach(second);
  assertEquals(shard.delivered(), `${second}:0x3`);
  shard.publish(first, 1, 2);
  assertEquals(shard.delivered(), `${second}:1 ${second}:2`);
  shard.attach(first);
  shard.publish(first, 3, 2);
  assertEquals(shard.delivered(), `${second}:3 ${first}:4`);
});

Deno.test("below feature level 6, a consumer gets a message again when its lease expires", () => {
  const { shard, first, settle } = shardWithLease(5);
  shard.pass(LEASE_MS);
  assertEquals(shard.delivered(), `${first}:0x2`);
  settle(first, release);
  assertEquals(shard.machine.partition(1)!.releasesOf(0), 0);
});

Deno.test("a release after the lease has expired refunds the attempt once, and leaves the new lease", () => {
  const { shard, first, second, settle } = shardWithLease();
  const releases = () => shard.machine.partition(1)!.releasesOf(0);
  shard.attach(second);
  shard.pass(LEASE_MS);
  shard.restart();
  assertEquals([settle(first, release, 2), releases()], [leaseLost, 0]);
  assertEquals([settle(first, release), releases()], [leaseLost, 1]);
  assertEquals([settle(first, release), releases()], [leaseLost, 1]);
  assertEquals(settle(second, ack, 2), ok);
});
