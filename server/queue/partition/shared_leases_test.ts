/**
 * Shared leases: an older or expired one is as valid as the newest, and other lease holders are
 * unaffected.
 */

import { assertEquals } from "@std/assert";
import {
  type SettleCommand,
  SettleOperation,
  SHARED_CONSUMER_ID,
} from "../../../format/commands.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";

const { ack, nack, reject, extend, return: giveBack } = SettleOperation;

/** A shard with one partition, whose messages are received with shared leases and in other ways. */
class Bench extends TestShard {
  readonly sessionId: number;

  constructor(settings: Partial<QueueSettings> = {}) {
    super();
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

  publish(count: number, key?: string): void {
    const { nextOffset: baseSequence } = this.machine.stats(1)!;
    this.apply({
      kind: "publish",
      sessionId: this.sessionId,
      partitionId: 1,
      baseSequence,
      count,
      bytes: count,
      ...(key && { details: { hasOptions: false, at: () => ({ key }) } }),
    });
  }

  /** The received messages, each with its delivery count. */
  receive(countMax: number, leaseMs = 0, shared = true, keyRuns = false): string {
    const wish = { countMax, leaseMs, shared, keyRuns };
    const reply = this.apply({ kind: "receive", partitionId: 1, ...wish });
    if (reply.kind !== "received") return reply.kind;
    return reply.messages.map(({ offset, deliveryCount }) => `${offset}.${deliveryCount}`)
      .join(" ");
  }

  /** Settles leases written as `OFFSET.DELIVERY_COUNT`, such as `0.1`, and returns the statuses. */
  settle(operation: SettleOperation, leases: string, more: Partial<SettleCommand> = {}): string {
    const named = leases.split(" ").map((lease) => lease.split(".").map(Number));
    const reply = this.apply({
      kind: "settle",
      sessionId: 0,
      consumerId: SHARED_CONSUMER_ID,
      partitionId: 1,
      operation,
      offsets: named.map(([offset]) => offset!),
      deliveryCounts: named.map(([, count]) => count!),
      ...more,
    });
    return reply.kind === "settled" ? reply.statuses.join("") : reply.kind;
  }

  get counts(): string {
    const { ready, leased, delayed, acked, dead } = this.machine.stats(1)!;
    return Object.entries({ ready, leased, delayed, acked, dead })
      .filter(([, count]) => count > 0).map((count) => count.join(" ")).join(", ");
  }
}

Deno.test("a shared lease stays valid after it expires, and after others have received the message", () => {
  const shard = new Bench();
  shard.publish(3);
  assertEquals(shard.receive(3), "0.1 1.1 2.1");
  shard.pass(1_000);
  assertEquals(shard.counts, "ready 3");
  assertEquals(shard.settle(ack, "0.1"), "0", "it is not leased");
  assertEquals(shard.receive(1), "1.2");
  shard.restart();
  assertEquals(shard.settle(ack, "1.1"), "0", "another caller has leased it");
  assertEquals(shard.settle(ack, "0.1 1.1 1.2 0.1"), "0000", "an ended message stays ended");
  assertEquals(shard.counts, "ready 1, acked 2");
});

Deno.test("extending an expired shared lease leases the message again, as the same delivery", () => {
  const shard = new Bench({ maxDeliveries: 2, backoffFirstMs: 500 });
  shard.publish(2);
  shard.receive(2);
  shard.pass(1_000);
  assertEquals(shard.counts, "delayed 2");
  assertEquals(shard.settle(extend, "0.1", { leaseMs: 3_000 }), "0");
  assertEquals(shard.settle(extend, "1.1"), "0");
  assertEquals(shard.counts, "leased 2");
  shard.restart();
  shard.pass(1_000);
  assertEquals(shard.counts, "leased 1, delayed 1", "without a duration, the queue's applies");
  shard.pass(2_000);
  assertEquals(shard.receive(2), "1.2");
  shard.pass(500);
  assertEquals(shard.receive(2), "0.2", "it was no second delivery");
});

Deno.test("a nack or release of an unleased message sets its delay, and counts no failure", () => {
  const shard = new Bench({ maxDeliveries: 2, backoffFirstMs: 500 });
  shard.publish(4);
  shard.receive(4);
  shard.pass(1_000);
  assertEquals(shard.settle(nack, "0.1", { delayMs: 0 }), "0");
  assertEquals(shard.settle(nack, "1.1", { delayMs: 2_000 }), "0");
  assertEquals(shard.settle(nack, "2.1"), "0");
  assertEquals(shard.settle(giveBack, "3.1"), "0");
  assertEquals(shard.counts, "ready 2, delayed 2");
  shard.pass(500);
  assertEquals(shard.counts, "ready 3, delayed 1", "a nack without a time changes nothing");
  assertEquals(shard.settle(reject, "0.1"), "0");
  assertEquals(shard.counts, "ready 2, delayed 1, dead 1");
  assertEquals(shard.settle(giveBack, "0.1") + shard.settle(extend, "0.1"), "11", "it has ended");
  assertEquals(shard.settle(reject, "0.1"), "0");
});

Deno.test("the history records a nack, a release and an extension of an expired shared lease", () => {
  const shard = new Bench({ historyMs: 60_000 });
  shard.publish(1);
  shard.receive(1);
  shard.pass(1_000);
  for (const operation of [nack, giveBack, extend]) shard.settle(operation, "0.1");
  const { happenings } = shard.machine.partition(1)!.historyOf(0)!;
  assertEquals(
    happenings.map(({ what }) => what),
    ["published", "leased", "leaseExpired", "nacked", "returned", "leased"],
  );
});

Deno.test("a shared lease does not affect a message that is leased in another way", () => {
  const shard = new Bench();
  const consumer = { sessionId: shard.sessionId, consumerId: 1, partitionId: 1 };
  const everything = [ack, nack, extend, reject, giveBack];
  shard.publish(2);
  shard.receive(2);
  shard.pass(1_000);
  shard.apply({ kind: "attachConsumer", ...consumer, prefetch: 1, drain: false });
  assertEquals(shard.receive(1, 0, false), "1.2");
  for (const operation of everything) assertEquals(shard.settle(operation, "0.1 1.1 1.2"), "111");
  assertEquals(shard.counts, "leased 2");
  assertEquals(shard.settle(ack, "0.2", consumer), "0");
  // A caller that presents the current delivery count can settle the unshared lease.
  shard.publish(1);
  assertEquals(shard.settle(ack, "1.2", { consumerId: 0 }), "0");
});

Deno.test("a lease that was never granted has no effect", () => {
  const shard = new Bench();
  shard.publish(2);
  shard.receive(1);
  for (const lease of ["0.0", "0.2", "1.0", "1.1", "7.1"]) {
    assertEquals(shard.settle(ack, lease), "1", lease);
  }
  assertEquals(shard.counts, "ready 1, leased 1");
});

Deno.test("a message is not leased again while its key is busy", () => {
  const shard = new Bench({ keyConcurrency: 1 });
  shard.publish(2, "a");
  assertEquals(shard.receive(2), "0.1");
  shard.pass(1_000);
  shard.settle(nack, "0.1", { delayMs: 100 });
  assertEquals(shard.receive(2), "1.1");
  assertEquals(shard.settle(extend, "0.1"), "1");
  shard.settle(ack, "1.1");
  assertEquals(shard.settle(extend, "0.1"), "0");
});

Deno.test("a one-millisecond lease expires with the response, and counts as a delivery", () => {
  for (const shared of [true, false]) {
    const shard = new Bench({ maxDeliveries: 3 });
    shard.publish(2);
    assertEquals(shard.receive(2, 1, shared), "0.1 1.1");
    assertEquals(shard.counts, "ready 2");
    assertEquals(shard.receive(2, 1, shared), "0.2 1.2");
    assertEquals(shard.settle(ack, "0.1"), "0");
    assertEquals(shard.receive(2, 1, shared), "1.3");
    assertEquals(shard.counts, "acked 1, dead 1");
  }
});

Deno.test("only the first waiting message of a key run can be leased again", () => {
  const shard = new Bench({ order: "key" });
  shard.publish(3, "a");
  assertEquals(shard.receive(3, 0, true, true), "0.1 1.1 2.1");
  shard.pass(1_000);
  assertEquals(shard.settle(extend, "1.1 0.1 2.1"), "101");
  assertEquals(shard.receive(3, 0, true, true), "");
  assertEquals(shard.settle(ack, "0.1"), "0");
  assertEquals(shard.settle(extend, "1.1"), "0");
  assertEquals(shard.counts, "ready 1, leased 1, acked 1");
});

Deno.test("extending the expired first delivery of a key run does not give its key a turn", () => {
  const shard = new Bench({ order: "key", backoffFirstMs: 500 });
  shard.publish(3, "a");
  assertEquals(shard.receive(2, 1, true, true), "0.1 1.1");
  assertEquals(shard.settle(extend, "0.1"), "0");
  shard.publish(1, "b");
  assertEquals(shard.settle(ack, "0.1 1.1"), "00");
  assertEquals(shard.receive(2), "3.1 2.1");
});

Deno.test("a message delivered before its queue had key order does not block an earlier one", () => {
  const shard = new Bench({ keyConcurrency: 3 });
  shard.publish(3, "a");
  assertEquals(shard.receive(3, 1), "0.1 1.1 2.1");
  const settings = queueSettings({ order: "key", backoffFirstMs: 0 });
  shard.apply({ kind: "updatePartition", partitionId: 1, settings, paused: false, revision: 1 });
  assertEquals(shard.receive(2, 1, true, true), "0.2 1.2");
  assertEquals(shard.settle(nack, "2.1", { delayMs: 500 }), "0");
  assertEquals(shard.receive(3, 0, true, true), "0.3 1.3");
});
