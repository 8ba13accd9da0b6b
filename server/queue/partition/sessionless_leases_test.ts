/**
 * Sessionless leases: any caller that presents the offset and delivery count can settle them, and a
 * new leader does not restart them.
 */

import { assertEquals } from "@std/assert";
import { type Command, SettleOperation, SHARED_CONSUMER_ID } from "../../../format/commands.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";

const { ack, nack, reject, extend, return: giveBack } = SettleOperation;

/** A shard with one partition, whose messages are received and settled as session 0. */
class Bench extends TestShard {
  readonly sessionId: number;

  constructor(settings: Partial<QueueSettings> = {}, limits: Partial<MachineLimits> = {}) {
    super(limits);
    this.apply({ kind: "raiseLevel", level: 2 });
    this.apply({
      kind: "createPartition",
      partitionId: 1,
      queueId: 1,
      queueName: "jobs",
      partitionNumber: 0,
      settings: queueSettings({ leaseMs: 1_000, backoffFirstMs: 0, ...settings }),
    });
    const reply = this.apply({ kind: "openSession", timeoutMs: 60_000, clientName: "test" });
    this.sessionId = reply.kind === "sessionOpened" ? reply.sessionId : 0;
  }

  publish(count: number, key?: (position: number) => string): void {
    const { nextOffset: baseSequence } = this.machine.stats(1)!;
    this.apply({
      kind: "publish",
      sessionId: this.sessionId,
      partitionId: 1,
      baseSequence,
      count,
      bytes: count,
      ...(key && { details: { hasOptions: false, at: (at) => ({ key: key(at) }) } }),
    });
  }

  /** The received messages, with an "xN" suffix for a redelivery. */
  receive(countMax: number, leaseMs = 0): string {
    const reply = this.apply({ kind: "receive", partitionId: 1, countMax, leaseMs });
    if (reply.kind !== "received") return reply.kind;
    return reply.messages.map(({ offset, deliveryCount: times }) =>
      times === 1 ? `${offset}` : `${offset}x${times}`
    ).join(" ");
  }

  settle(
    operation: SettleOperation,
    offsets: number[],
    more: Partial<Command & { kind: "settle" }> = {},
  ): string {
    const reply = this.apply({
      kind: "settle",
      sessionId: 0,
      consumerId: 0,
      partitionId: 1,
      operation,
      offsets,
      deliveryCounts: offsets.map(() => 1),
      ...more,
    });
    return reply.kind === "settled" ? reply.statuses.join("") : reply.kind;
  }

  get counts(): number[] {
    const { ready, leased, delayed, acked, dead } = this.machine.stats(1)!;
    return [ready, leased, delayed, acked, dead];
  }
}

Deno.test("a sessionless lease can be settled by any caller that has the delivery", () => {
  const shard = new Bench();
  shard.publish(6);
  assertEquals([shard.receive(5), shard.receive(5), shard.receive(5)], ["0 1 2 3 4", "5", ""]);
  shard.restart();
  assertEquals(shard.settle(ack, [0, 9]), "01");
  assertEquals(shard.settle(nack, [1], { delayMs: 500 }), "0");
  assertEquals(shard.settle(reject, [2]), "0");
  assertEquals(shard.settle(giveBack, [3]), "0");
  assertEquals(shard.counts, [1, 2, 1, 1, 1]);
  assertEquals(shard.settle(ack, [0, 1, 2, 3, 4]), "01010", "an ended message stays ended");
  assertEquals(shard.settle(extend, [0, 4]), "11", "and cannot be extended");
  assertEquals(shard.receive(5), "3x2", "and was released without a failure");
  assertEquals(shard.machine.stats(1)!.consumers, 0);
});

Deno.test("a sessionless lease keeps its own duration across a failover", () => {
  const shard = new Bench({ maxDeliveries: 0 });
  shard.publish(4);
  shard.receive(1, 3_000);
  shard.receive(1, 500);
  shard.receive(1, 2_000);
  shard.receive(1);
  shard.pass(400);
  assertEquals(shard.settle(extend, [1]), "0");
  assertEquals(shard.settle(extend, [2], { leaseMs: 200 }), "0");
  const ended: string[] = [];
  for (let ms = 500; ms <= 3_000; ms += 100) {
    shard.pass(100);
    if (ms % 300 === 0) shard.apply({ kind: "beginTerm" });
    if (ms % 700 === 0) shard.restart();
    const [ready] = shard.counts;
    if (ready! > 0) ended.push(`${ms}: ${shard.receive(9, 60_000)}`);
  }
  assertEquals(ended, ["600: 2x2", "900: 1x2", "1000: 3x2", "3000: 0x2"]);
});

Deno.test("consumers and sessionless receivers cannot settle each other's leases", () => {
  const shard = new Bench();
  const { sessionId } = shard;
  const consumer = { sessionId, consumerId: 1, partitionId: 1 };
  shard.publish(2);
  assertEquals(shard.receive(1), "0");
  shard.apply({ kind: "attachConsumer", ...consumer, prefetch: 1, drain: false });
  assertEquals(shard.settle(ack, [0, 1]), "01");
  shard.publish(1);
  assertEquals(shard.receive(1), "2", "the consumer has no credit");
  assertEquals(shard.settle(ack, [1, 2], { ...consumer }), "01");
  assertEquals(shard.counts, [0, 1, 0, 2, 0]);
});

Deno.test("a poison candidate is received alone, and is dead-lettered when its lease expires", () => {
  const shard = new Bench({ maxDeliveries: 2 });
  shard.publish(4);
  assertEquals(shard.receive(3), "0 1 2");
  shard.pass(1_000);
  assertEquals([shard.receive(9), shard.receive(9)], ["0x2", "1x2"]);
  shard.settle(ack, [0], { deliveryCounts: [2] });
  shard.pass(1_000);
  assertEquals(shard.counts, [2, 0, 0, 1, 1]);
  assertEquals([shard.receive(9), shard.receive(9)], ["2x2", "3"]);
});

Deno.test("key order, pauses and bounded expiry also apply to sessionless receives", () => {
  const shard = new Bench({ order: "key" }, { dueAtOnce: 2 });
  shard.publish(5, (position) => "aabbc"[position]!);
  assertEquals([shard.receive(9), shard.receive(9)], ["0 2 4", ""]);
  assertEquals(shard.machine.available(1), 0);
  shard.settle(ack, [0]);
  assertEquals(shard.machine.effects.available, [1]);
  assertEquals(shard.receive(9), "1");
  shard.pass(1_000);
  assertEquals(shard.counts, [3, 1, 0, 1, 0], "two leases end with one command");
  shard.pass(0);
  const { identity: { settings } } = shard.machine.partition(1)!;
  shard.apply({ kind: "updatePartition", partitionId: 1, revision: 1, settings, paused: true });
  assertEquals([shard.receive(9), shard.machine.available(1)], ["", 0]);
});

Deno.test("receive is rejected until all nodes support it", () => {
  const shard = new TestShard();
  shard.apply({ kind: "raiseLevel", level: 1 });
  const receive = { kind: "receive", partitionId: 1, countMax: 1, leaseMs: 0 } as const;
  assertEquals(shard.outcome(receive), "overloaded");
  assertEquals(shard.outcome({ ...receive, shared: true }), "overloaded");
  const words = { operation: ack, offsets: [0], deliveryCounts: [1] };
  for (const consumerId of [0, SHARED_CONSUMER_ID]) {
    const settle = { kind: "settle", sessionId: 0, consumerId, partitionId: 1, ...words } as const;
    assertEquals(shard.outcome(settle), "sessionNotFound");
  }
});
