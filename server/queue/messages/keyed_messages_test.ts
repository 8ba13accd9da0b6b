/** Partitions that deliver round-robin by key. */

import { assert, assertEquals } from "@std/assert";
import { type MessageDetails, SettleOperation } from "../../../format/commands.ts";
import { BLOCKED_KEYS } from "../features/blocked_keys.ts";
import { Consumer } from "./consumer.ts";
import { EffectBuffer } from "./effects.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import type { MessageView } from "../../../format/views/message_view.ts";
import { Partition } from "../partition/partition.ts";
import { partsOfPartition } from "../partition/partition_capture.ts";
import type { PartitionContent } from "../../../format/machine_snapshot.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { NO_SHARD } from "../_model/test_shard.ts";

const { ack, extend, nack, reject } = SettleOperation;

const SHARD = { ...NO_SHARD, level: FEATURE_LEVEL };

/** A partition with consumers. Deliveries are reported as message names. */
class Bench {
  partition: Partition;
  readonly effects = new EffectBuffer();
  readonly names: string[] = [];
  nowMs = 0;
  #revision = 0;

  constructor(settings: Partial<QueueSettings>) {
    this.partition = new Partition({
      id: 1,
      queueId: 1,
      queueName: "jobs",
      number: 0,
      settings: queueSettings({ leaseMs: 1_000, backoffFirstMs: 0, ...settings }),
      paused: false,
      revision: 0,
    }, SHARD);
  }

  consumer(prefetch: number, name = 1): Consumer {
    const consumer = new Consumer(1, name, 1, prefetch);
    consumer.receiving = true;
    this.partition.attach(consumer, this.nowMs);
    return consumer;
  }

  /**
   * Publishes a message for each name, such as `a1`: a key and a number. A name that starts with
   * `-` has no key.
   */
  publish(names: string, more: Omit<MessageDetails, "key"> = {}): void {
    const list = names.split(" ");
    const at = (position: number) => {
      const key = list[position]![0]!;
      return key === "-" ? more : { ...more, key };
    };
    const details = { hasOptions: Object.keys(more).length > 0, at };
    this.partition.publish({
      publisher: 0,
      count: list.length,
      bytes: 1,
      entryIndex: 100 + this.names.length,
      term: 1,
      details,
    }, this.nowMs);
    this.names.push(...list);
  }

  /** Dispatches, and returns the delivered names in order, with an "xN" suffix for a redelivery. */
  dispatch(): string {
    this.effects.clear();
    this.partition.dispatcher.dispatch(this.nowMs, this.effects);
    this.partition.checkInvariants();
    const { offset, deliveryCount, count } = this.effects.deliveries;
    return Array.from({ length: count }, (_, at) => this.#say(offset[at]!, deliveryCount[at]!))
      .join(" ");
  }

  /**
   * Like `dispatch`, but leases without a session, by default several messages of a key at once.
   */
  receive(countMax: number, keyRuns = true): string {
    const wish = { countMax, leaseMs: 1_000, keyRuns };
    const received = this.partition.dispatcher.receive(wish, this.nowMs);
    this.partition.checkInvariants();
    return received.map(({ offset, deliveryCount }) => this.#say(offset, deliveryCount)).join(" ");
  }

  #say(offset: number, deliveryCount: number): string {
    const name = this.names[offset]!;
    return deliveryCount === 1 ? name : `${name}x${deliveryCount}`;
  }

  /** Without a consumer, settles sessionless leases. */
  settle(
    consumer: Consumer | undefined,
    operation: SettleOperation,
    names: string,
    delayMs?: number,
  ): void {
    const offsets = names.split(" ").map((name) => this.names.indexOf(name));
    const view = this.partition.view();
    const deliveryCounts = offsets.map((offset) => view.find(offset)!.deliveryCount);
    const words = {
      operation,
      offsets,
      deliveryCounts,
      ...(delayMs === undefined ? {} : { delayMs }),
    };
    const request = consumer === undefined ? { sessionId: 0, consumerId: 0, ...words } : words;
    this.partition.lifecycle.settle(consumer, request, this.nowMs);
  }

  /** Acks the deliveries repeatedly until no message is left. */
  drain(consumer: Consumer): string {
    const all: string[] = [];
    for (let names = this.dispatch(); names !== ""; names = this.dispatch()) {
      all.push(names);
      this.settle(consumer, ack, names.replaceAll(/x\d+/g, ""));
    }
    return all.join(" ");
  }

  pass(ms: number): void {
    this.nowMs += ms;
    this.partition.advanceTime(this.nowMs, Infinity);
  }

  edit(settings: Partial<QueueSettings>): void {
    const all = queueSettings({ leaseMs: 1_000, backoffFirstMs: 0, ...settings });
    this.partition.update({ settings: all, paused: false, revision: ++this.#revision }, this.nowMs);
  }

  /** Restores the partition from its snapshot, and returns the kinds of its parts. */
  restore(): ReadonlySet<string> {
    const parts = [...partsOfPartition(this.partition.capture(this.nowMs))];
    const restored = Partition.restore(parts[0] as never, SHARD);
    const session = { state: "attached" as const, addConsumer: () => {} };
    const restorer = restored.restorer({ get: () => session });
    for (const part of parts.slice(1)) restorer.take(part as PartitionContent);
    restored.checkInvariants();
    assertEquals([...partsOfPartition(restored.capture(this.nowMs))], parts);
    this.partition = restored;
    return new Set(parts.map(({ kind }) => kind));
  }

  view(name: string): MessageView {
    const fromOffset = this.names.indexOf(name);
    const look = { fromOffset, messagesMax: 1, offsetsMax: 1 };
    return this.partition.view(this.nowMs).scan(look).messages[0]!;
  }
}

Deno.test("order key: one message per key is in flight, and the next is delivered after its ack", () => {
  const bench = new Bench({ order: "key" });
  const consumer = bench.consumer(10);
  bench.publish("a1 a2 b1 a3 b2 c1");
  assertEquals(bench.dispatch(), "a1 b1 c1");
  bench.settle(consumer, ack, "b1");
  assertEquals(bench.dispatch(), "b2");
  bench.settle(consumer, ack, "a1 c1");
  assertEquals(bench.dispatch(), "a2");
  assertEquals(bench.drain(consumer), "");
  bench.settle(consumer, ack, "a2");
  assertEquals(bench.dispatch(), "a3");
});

Deno.test("order key: a redelivery precedes later messages of its key, whatever their priority", () => {
  const bench = new Bench({ order: "key" });
  const consumer = bench.consumer(10);
  bench.publish("a1 a2");
  assertEquals(bench.dispatch(), "a1");
  bench.publish("a3", { priority: 9 });
  bench.settle(consumer, nack, "a1");
  assertEquals(bench.dispatch(), "a1x2");
  assertEquals(bench.partition.detach(consumer, undefined, 0), undefined);
  const other = bench.consumer(10, 2);
  assertEquals(bench.drain(other), "a1x3 a3 a2");
});

Deno.test("order key: the backoff of a message blocks only its own key", () => {
  const bench = new Bench({ order: "key" });
  const consumer = bench.consumer(10);
  bench.publish("a1 a2 b1 b2");
  assertEquals(bench.dispatch(), "a1 b1");
  bench.settle(consumer, nack, "a1", 500);
  bench.settle(consumer, ack, "b1");
  assertEquals(bench.dispatch(), "b2");
  const { block } = bench.view("a2");
  assertEquals(block, { by: "returned", offset: 0, untilMs: 500 });
  bench.pass(499);
  assertEquals(bench.dispatch(), "");
  bench.pass(1);
  assertEquals(bench.dispatch(), "a1x2");
});

Deno.test("order key: the next message is delivered however the previous one ended", () => {
  const bench = new Bench({ order: "key", maxDeliveries: 1 });
  const consumer = bench.consumer(1);
  bench.publish("a1");
  bench.publish("a2", { ttlMs: 100 });
  bench.publish("a3 a4 a5 a6 a7");
  assertEquals(bench.dispatch(), "a1");
  bench.settle(consumer, reject, "a1");
  assertEquals(bench.dispatch(), "a2");
  bench.pass(100);
  bench.settle(consumer, nack, "a2");
  assertEquals(bench.dispatch(), "a3", "a2 has expired");
  bench.pass(1_000);
  // A consumer whose lease has expired gets no message until it shows that it is alive.
  bench.partition.lifecycle.settle(
    consumer,
    { operation: nack, offsets: [2], deliveryCounts: [1] },
    bench.nowMs,
  );
  assertEquals(bench.dispatch(), "", "a3 has run out of attempts");
  const blocked = bench.partition.features.get(BLOCKED_KEYS)!;
  blocked.delete([...blocked.byToken.keys()][0]!);
  assertEquals(bench.dispatch(), "a4", "the dead letter of a3 is gone");
  bench.partition.lifecycle.remove(4);
  bench.settle(consumer, ack, "a4");
  assertEquals(bench.dispatch(), "a6", "a5 was removed");
  assertEquals(bench.partition.lifecycle.purge(), 1);
  bench.settle(consumer, ack, "a6");
  bench.publish("a8");
  assertEquals(bench.dispatch(), "a8");
});

Deno.test("order key: a message published with a delay blocks nothing, and is not lost", () => {
  const bench = new Bench({ order: "key" });
  const consumer = bench.consumer(10);
  bench.publish("a1", { delayMs: 100 });
  bench.publish("a2 a3 a4");
  assertEquals(bench.dispatch(), "a2");
  bench.pass(100);
  assertEquals(bench.dispatch(), "");
  bench.settle(consumer, ack, "a2");
  assertEquals(bench.drain(consumer), "a1 a3 a4");
});

Deno.test("fair keys: keys are served round-robin, and unkeyed messages share one turn", () => {
  const bench = new Bench({ fairKeys: true });
  bench.publish("a1 a2 a3 a4 -1 -2 -3 b1 b2 c1");
  bench.consumer(20);
  // Unkeyed messages join the round-robin only at the first dispatch, so their turn is last.
  assertEquals(bench.dispatch(), "a1 b1 c1 -1 a2 b2 -2 a3 -3 a4");
});

Deno.test("fair keys: priority applies within a key, but not between keys", () => {
  const bench = new Bench({ fairKeys: true });
  bench.publish("a1 a2 b1");
  bench.publish("a3 b2", { priority: 5 });
  bench.publish("a4", { priority: 7 });
  bench.consumer(20);
  assertEquals(bench.dispatch(), "a4 b2 a3 b1 a1 a2");
});

Deno.test("key concurrency: limits the messages in flight per key", () => {
  const bench = new Bench({ keyConcurrency: 2 });
  const consumer = bench.consumer(10);
  bench.publish("a1 a2 a3 a4 b1");
  assertEquals(bench.dispatch(), "a1 b1 a2");
  assertEquals(bench.view("a3").block, {
    by: "leased",
    offset: 0,
    lease: { sessionId: 1, consumerId: 1, sinceMs: 0, endsAtMs: 1_000 },
  });
  assertEquals(
    [bench.view("a1").block, bench.partition.view(0).keyCounts()],
    [undefined, { keys: 1, blocked: 2 }],
  );
  bench.settle(consumer, nack, "a2", 200);
  assertEquals(bench.dispatch(), "a3", "a backoff blocks nothing without key order");
  bench.edit({ keyConcurrency: 3 });
  assertEquals(bench.dispatch(), "a4");
  bench.edit({ keyConcurrency: 1 });
  bench.settle(consumer, ack, "a1 a3");
  bench.pass(200);
  assertEquals(bench.dispatch(), "");
  bench.settle(consumer, ack, "a4");
  assertEquals(bench.dispatch(), "a2x2");
});

Deno.test("key rate: an initial burst, then the rate per second", () => {
  const bench = new Bench({ keyRatePerSecond: 3, rateBurst: 3, leaseMs: 60_000 });
  bench.publish("a1 a2 a3 a4 a5 a6 a7 b1");
  bench.consumer(20);
  assertEquals(bench.dispatch(), "a1 b1 a2 a3");
  assertEquals(bench.partition.firstDeadlineMs, 333);
  assertEquals(bench.view("a4").block, { by: "rate", untilMs: 333 });
  bench.pass(332);
  assertEquals(bench.dispatch(), "");
  bench.pass(1);
  assertEquals(bench.dispatch(), "a4");
  bench.pass(667);
  assertEquals(bench.dispatch(), "a5 a6");
  bench.edit({ fairKeys: true, leaseMs: 60_000 });
  assertEquals(bench.dispatch(), "a7");
});

Deno.test("key rate: without a burst, the messages of a key are spaced evenly", () => {
  const bench = new Bench({ keyRatePerSecond: 2, leaseMs: 60_000 });
  bench.publish("a1 a2 b1");
  bench.consumer(20);
  assertEquals([bench.dispatch(), bench.partition.firstDeadlineMs], ["a1 b1", 488]);
});

Deno.test("key rate: one in five seconds, until an edit ends the wait", () => {
  const bench = new Bench({ keyRatePerSecond: 0.2, leaseMs: 60_000 });
  bench.publish("a1 a2 a3");
  bench.consumer(20);
  assertEquals([bench.dispatch(), bench.partition.firstDeadlineMs], ["a1", 5_000]);
  bench.pass(5_000);
  assertEquals(bench.dispatch(), "a2");
  bench.edit({ keyRatePerSecond: 10, leaseMs: 60_000 });
  assertEquals(bench.dispatch(), "a3");
});

Deno.test("dropOldest drops by offset, regardless of keys and turns", () => {
  const bench = new Bench({ order: "key", maxMessages: 4, overflow: "dropOldest" });
  bench.publish("b1 -1 a1 a2");
  bench.publish("a3 a4 -2");
  const consumer = bench.consumer(20);
  assertEquals(bench.partition.stats().dropped, 3);
  assertEquals(bench.drain(consumer), "a2 -2 a3 a4");
});

Deno.test("a new key limit applies to new messages, and waiting ones keep their turns", () => {
  const bench = new Bench({});
  bench.publish("a1 a2 a3");
  bench.edit({ keyConcurrency: 1 });
  bench.publish("a4 a5 b1");
  const consumer = bench.consumer(20);
  assertEquals(bench.dispatch(), "a4 b1 a1 a2 a3");
  bench.edit({});
  bench.publish("a6");
  assertEquals(bench.dispatch(), "a5 a6", "nothing limits them any more");
  bench.settle(consumer, ack, "a1 a2 a3 a4 a5 a6 b1");
  assertEquals(bench.partition.view(0).keyCounts(), { keys: 0, blocked: 0 });
  bench.edit({ leaseMs: 2_000 });
  assertEquals(bench.partition.view(0).keyCounts(), undefined, "as if keys had never mattered");
});

Deno.test("a snapshot preserves turns, rate usage, throttling and blocked keys", () => {
  const bench = new Bench({ keyRatePerSecond: 2, rateBurst: 2, keyConcurrency: 3 });
  const consumer = bench.consumer(8);
  bench.publish("a1 a2 a3 a4 -1 b1 c1 c2");
  bench.publish("d1", { delayMs: 5_000 });
  bench.publish("d2", { priority: 3 });
  assertEquals(bench.dispatch(), "a1 b1 c1 d2 -1 a2 c2");
  bench.settle(consumer, nack, "c1", 300);
  bench.settle(consumer, ack, "b1");
  bench.publish("-2 -3 -4 -5");
  assertEquals(bench.dispatch(), "-2 -3 -4");
  bench.pass(100);
  const kinds = bench.restore();
  for (const kind of ["keyed", "keyTurns", "keyRests", "keyRates"]) assert(kinds.has(kind), kind);
  assert(!kinds.has("keyRuns"), "lower levels do not have it");
});

Deno.test("a snapshot preserves key runs", () => {
  const bench = new Bench({ order: "key" });
  bench.publish("b1 b2 a1 a2 a3 a4");
  assertEquals(bench.receive(5), "b1 b2 a1 a2 a3");
  bench.settle(undefined, nack, "a3 a1 b1");
  bench.settle(undefined, nack, "b2", 400);
  assert(bench.restore().has("keyRuns"));
  assertEquals(bench.receive(9), "a1x2 b1x2");
  bench.settle(undefined, ack, "a1 a2 b1");
  assertEquals(bench.receive(9), "a3x2 a4");
  bench.settle(undefined, ack, "a3 a4");
  bench.pass(400);
  assertEquals(bench.receive(9), "b2x2");
  bench.settle(undefined, ack, "b2");
  assert(!bench.restore().has("keyRuns"), "a run is freed when its messages have ended");
});

Deno.test("key runs: a key yields all its messages before the next key, and later ones stay blocked", () => {
  const bench = new Bench({ order: "key" });
  const { partition } = bench;
  bench.publish("a1 a2 a3 a4 b1 c1 c2 -1 -2");
  assertEquals(bench.receive(2), "a1 a2");
  assertEquals(bench.receive(1), "b1");
  assertEquals(bench.view("a3").block, {
    by: "leased",
    offset: 0,
    lease: { sessionId: 0, consumerId: 0, sinceMs: 0, endsAtMs: 1_000 },
  });
  assertEquals(partition.view(0).keyCounts(), { keys: 2, blocked: 2 });
  assertEquals(partition.ready, 6, "messages blocked by their key count as ready");
  assertEquals(bench.receive(9), "c1 c2 -1 -2");
  bench.settle(undefined, ack, "a2");
  assertEquals(bench.receive(9), "");
  bench.settle(undefined, ack, "a1");
  assertEquals(bench.receive(9), "a3 a4");
});

Deno.test("key runs: a held message blocks those after it, never those before it", () => {
  const bench = new Bench({ order: "key" });
  bench.publish("a1 a2 a3 a4");
  assertEquals(bench.receive(3), "a1 a2 a3");
  bench.pass(500);
  bench.settle(undefined, extend, "a2");
  bench.pass(500);
  assertEquals(
    [bench.view("a1").block, bench.view("a3").block],
    [undefined, {
      by: "leased",
      offset: 1,
      lease: { sessionId: 0, consumerId: 0, sinceMs: 500, endsAtMs: 1_500 },
    }],
  );
  assertEquals(bench.partition.view().keyCounts(), { keys: 1, blocked: 2 });
  assertEquals(bench.receive(9), "a1x2");
  bench.settle(undefined, nack, "a2", 200);
  bench.settle(undefined, ack, "a1");
  assertEquals(bench.receive(9), "");
  assertEquals(bench.view("a4").block, { by: "returned", offset: 1, untilMs: 1_200 });
  bench.pass(200);
  assertEquals(bench.receive(9), "a2x2 a3x2 a4");
});

Deno.test("key runs: a consumer gets a requeued message while others hold the rest of the run", () => {
  const bench = new Bench({ order: "key" });
  bench.publish("a1 a2 a3 b1");
  assertEquals(bench.receive(3), "a1 a2 a3");
  const consumer = bench.consumer(10);
  assertEquals(bench.dispatch(), "b1");
  bench.settle(undefined, nack, "a1 a2");
  assertEquals(bench.dispatch(), "a1x2");
  bench.settle(consumer, ack, "a1");
  assertEquals(bench.dispatch(), "a2x2");
  bench.settle(undefined, ack, "a3");
  assertEquals(bench.dispatch(), "");
});

Deno.test("key runs: priorities apply within a run, and redeliveries go first", () => {
  const bench = new Bench({ order: "key" });
  bench.publish("a1 a2");
  bench.publish("a3", { priority: 5 });
  bench.publish("a4", { delayMs: 10 });
  bench.publish("a5", { priority: 5 });
  assertEquals(bench.receive(3), "a3 a5 a1");
  bench.settle(undefined, nack, "a3 a1");
  bench.pass(10);
  assertEquals(bench.receive(9), "a1x2 a3x2", "a5 holds up a2, which was never delivered");
  bench.settle(undefined, nack, "a1 a3 a5");
  assertEquals(bench.receive(9), "a1x3 a3x3 a5x2 a2 a4");
});

Deno.test("key runs: key and queue rate limits end a run, and other limits produce no runs", () => {
  const bench = new Bench({ order: "key", keyRatePerSecond: 2, rateBurst: 2 });
  bench.publish("a1 a2 a3 b1");
  assertEquals(bench.receive(9), "a1 a2 b1");
  bench.settle(undefined, ack, "a1 a2");
  assertEquals([bench.receive(9), bench.partition.firstDeadlineMs], ["", 500]);
  bench.pass(500);
  assertEquals(bench.receive(9), "a3");

  const slow = new Bench({ order: "key", ratePerSecond: 2, rateBurst: 2 });
  slow.publish("a1 a2 a3 b1");
  assertEquals(slow.receive(9), "a1 a2");

  const free = new Bench({ keyConcurrency: 2 });
  free.publish("a1 a2 a3 b1 b2");
  assertEquals(free.receive(9), "a1 b1 a2 b2");
});

Deno.test("key runs: a poison candidate delays other keys only when it is deliverable", () => {
  const bench = new Bench({ order: "key", maxDeliveries: 2 });
  bench.publish("a1 a2 a3 b1 b2 c1");
  assertEquals(bench.receive(3), "a1 a2 a3");
  bench.pass(1_000);
  assertEquals(bench.receive(9), "b1");
  assertEquals(bench.receive(9), "c1");
  assertEquals(bench.receive(9), "a1x2");
  bench.publish("d1 e1 e2");
  assertEquals(bench.receive(9), "d1 e1 e2", "a2 and a3 wait for a1");
  bench.settle(undefined, ack, "a1");
  assertEquals(bench.receive(9), "a2x2");
});

Deno.test("key runs: after a purge and edits, nothing overtakes a held message", () => {
  const bench = new Bench({ order: "key" });
  bench.publish("a1 a2 a3 a4 b1");
  assertEquals(bench.receive(3), "a1 a2 a3");
  bench.settle(undefined, nack, "a2");
  assertEquals(bench.partition.lifecycle.purge(), 3);
  bench.publish("a5 a6");
  bench.settle(undefined, nack, "a1");
  assertEquals(bench.receive(9), "a1x2");
  bench.settle(undefined, ack, "a3");
  assertEquals(bench.receive(9), "");
  bench.edit({ keyConcurrency: 3 });
  assertEquals(bench.receive(9), "a5 a6");
  bench.edit({ order: "key" });
  bench.publish("a7");
  bench.settle(undefined, nack, "a5");
  assertEquals(bench.receive(9), "", "they were not delivered in order");
  bench.settle(undefined, ack, "a1 a6");
  assertEquals(bench.receive(9), "a5x2 a7");
});

Deno.test("the available count reflects how many messages the keys allow", () => {
  const bench = new Bench({ order: "key" });
  const { partition: { dispatcher } } = bench;
  bench.publish("a1 a2 a3 a4 a5 b1");
  assertEquals([bench.partition.ready, dispatcher.available], [6, 2]);
  assertEquals([bench.receive(1), dispatcher.available], ["a1", 1]);
  assertEquals([bench.receive(1), dispatcher.available], ["b1", 0]);
  bench.settle(undefined, ack, "a1");
  assertEquals(dispatcher.available, 1);
  bench.edit({ keyConcurrency: 3 });
  assertEquals(dispatcher.available, 3);
  bench.edit({ fairKeys: true });
  assertEquals(dispatcher.available, 4);
});

Deno.test("very many messages of one key, or of as many keys, are delivered one by one in order", () => {
  for (const keys of [1, 100_000]) {
    const bench = new Bench({ order: "key", leaseMs: 60_000 });
    const consumer = bench.consumer(1_000);
    const count = 100_000;
    const at = (position: number) => ({ key: String(position % keys) });
    const publish = () =>
      bench.partition.publish({
        publisher: 0,
        count,
        bytes: 1,
        entryIndex: 100,
        term: 1,
        details: { hasOptions: false, at },
      }, 0);
    publish();
    let next = 0;
    while (next < 5_000) {
      bench.effects.clear();
      bench.partition.dispatcher.dispatch(0, bench.effects);
      const { offset, count } = bench.effects.deliveries;
      const offsets = offset.slice(0, count);
      for (const one of offsets) assertEquals(one, next++);
      const words = { operation: ack, offsets, deliveryCounts: offsets.map(() => 1) };
      bench.partition.lifecycle.settle(consumer, words, 0);
    }
  }
});
