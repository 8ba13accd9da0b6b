import { assert, assertEquals } from "@std/assert";
import { type MessageDetails, SettleOperation, SettleStatus } from "../../../format/commands.ts";
import { Consumer } from "../messages/consumer.ts";
import { EffectBuffer } from "../messages/effects.ts";
import { Partition } from "./partition.ts";
import { partsOfPartition } from "./partition_capture.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { deadLetteringShard } from "../_model/test_shard.ts";
import type { DeadLetterRecord } from "../../../format/transfer.ts";

const { ack, nack, extend, reject } = SettleOperation;
const LEASE_MS = 1_000;

/** A partition with some consumers. Deliveries are reported as strings: consumer, offset, count. */
class Bench {
  readonly deaths: DeadLetterRecord[] = [];
  readonly partition: Partition;
  readonly #effects = new EffectBuffer();
  #entryIndex = 100;

  constructor(settings: Partial<QueueSettings> = {}) {
    this.partition = new Partition({
      id: 1,
      queueId: 1,
      queueName: "jobs",
      number: 0,
      settings: queueSettings({ leaseMs: LEASE_MS, backoffFirstMs: 0, ...settings }),
      paused: false,
      revision: 0,
    }, deadLetteringShard((death) => this.deaths.push(death) > 0));
  }

  consumer(name: number, prefetch: number): Consumer {
    const consumer = new Consumer(1, name, 1, prefetch);
    consumer.receiving = true;
    this.partition.attach(consumer, 0);
    return consumer;
  }

  publish(count: number, nowMs = 0, ...asked: MessageDetails[]): void {
    const details = asked.length === 0
      ? undefined
      : { hasOptions: true, at: (at: number) => asked[at] ?? {} };
    this.partition.publish({
      publisher: 0,
      count,
      bytes: count * 10,
      entryIndex: this.#entryIndex++,
      term: 1,
      details,
    }, nowMs);
  }

  publishBytes(count: number, bytes: number): void {
    this.partition.publish(
      { publisher: 0, count, bytes, entryIndex: this.#entryIndex++, term: 1 },
      0,
    );
  }

  /** The deliveries as "consumer:offset", with an "xN" suffix for a redelivery. */
  dispatch(nowMs: number): string {
    this.#effects.clear();
    this.partition.dispatcher.dispatch(nowMs, this.#effects);
    this.partition.checkInvariants();
    const { deliveries } = this.#effects;
    const texts = Array.from({ length: deliveries.count }, (_, at) => {
      const count = deliveries.deliveryCount[at]!;
      const text = `${deliveries.consumerId[at]}:${deliveries.offset[at]}`;
      return count === 1 ? text : `${text}x${count}`;
    });
    return [...texts, ...this.#effects.drained.map(({ consumerId }) => `drained ${consumerId}`)]
      .join(" ");
  }

  settle(
    consumer: Consumer | undefined,
    operation: SettleOperation,
    offsets: number[],
    count = 1,
    nowMs = 0,
    more: { delayMs?: number; reason?: string } = {},
  ): number[] {
    const deliveryCounts = offsets.map(() => count);
    const words = { operation, offsets, deliveryCounts, ...more };
    return [...this.partition.lifecycle.settle(consumer, words, nowMs)];
  }
}

Deno.test("Partition.dispatch() delivers round-robin, one message at a time, until credit runs out", () => {
  const bench = new Bench();
  bench.consumer(1, 1);
  bench.consumer(2, 3);
  bench.consumer(3, 2);
  bench.publish(9);
  assertEquals(bench.dispatch(0), "1:0 2:1 3:2 2:3 3:4 2:5");
  assertEquals(bench.partition.ready, 3);
});

Deno.test("a run of acks spares the leases of other consumers and other deliveries", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 4);
  bench.consumer(2, 4);
  bench.publish(8);
  bench.dispatch(0);
  const { ok, leaseLost } = SettleStatus;
  assertEquals(bench.settle(one, ack, [0], 2), [leaseLost]);
  assertEquals(bench.settle(one, ack, [0, 1, 2]), [ok, leaseLost, ok]);
  assertEquals(bench.settle(one, ack, [4, 4, 99, 6]), [ok, ok, leaseLost, ok]);
  assertEquals([bench.partition.stats().acked, bench.partition.leased], [4, 4]);
  bench.partition.checkInvariants();
});

Deno.test("Partition.dispatch() puts a consumer that regains credit at the end of the ring", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 2);
  const two = bench.consumer(2, 2);
  bench.publish(4);
  assertEquals(bench.dispatch(0), "1:0 2:1 1:2 2:3");
  bench.settle(two, ack, [3]);
  bench.settle(one, ack, [0, 2]);
  bench.publish(3);
  assertEquals(bench.dispatch(0), "2:4 1:5 1:6");
});

Deno.test("Partition.dispatch() delivers requeued messages first, lowest offset first", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 4);
  bench.publish(6);
  bench.dispatch(0);
  bench.settle(one, nack, [3, 1]);
  assertEquals(bench.dispatch(0), "1:1x2 1:3x2");
  bench.settle(one, nack, [2]);
  bench.settle(one, nack, [1], 2);
  assertEquals(bench.dispatch(0), "1:1x3 1:2x2");
});

Deno.test("Partition.lifecycle.settle() applies only to the exact delivery", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 1);
  const two = bench.consumer(2, 1);
  bench.publish(2);
  assertEquals(bench.dispatch(0), "1:0 2:1");
  assertEquals(bench.settle(two, ack, [0]), [1], "held by another");
  assertEquals(bench.settle(one, ack, [0], 2), [1], "another delivery");
  assertEquals(bench.settle(undefined, ack, [0]), [1], "a closed consumer");
  assertEquals(bench.settle(one, ack, [0]), [0]);
  for (const operation of [ack, nack, extend]) {
    assertEquals(bench.settle(undefined, operation, [0], 9), [0], "acked is acked");
  }
});

Deno.test("Partition.lifecycle.settle() handles undelivered, unpublished and invalid offsets", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 1);
  bench.publish(2);
  bench.dispatch(0);
  assertEquals(bench.settle(one, ack, [1, 2, -1, 0.5, NaN, Infinity, 2 ** 60]), [
    1,
    1,
    1,
    1,
    1,
    1,
    1,
  ]);
  assertEquals(bench.partition.stats().acked, 0);
});

Deno.test("Partition.lifecycle.settle() applies a duplicate offset in one command after the first", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 3);
  bench.publish(3);
  bench.dispatch(0);
  assertEquals(bench.settle(one, ack, [0, 0]), [0, 0]);
  assertEquals(bench.settle(one, nack, [1, 1]), [0, 1]);
  assertEquals(bench.settle(one, extend, [2, 2]), [0, 0]);
  assertEquals(bench.dispatch(0), "1:1x2");
});

Deno.test("Partition.advanceTime() expires a lease at its deadline, and not before", () => {
  const bench = new Bench();
  bench.consumer(1, 1);
  bench.publish(1);
  bench.dispatch(500);
  assertEquals(bench.partition.firstDeadlineMs, 1_500);
  bench.partition.advanceTime(1_499, 1_000);
  assertEquals(bench.dispatch(1_499), "");
  bench.partition.advanceTime(1_500, 1_000);
  assertEquals(bench.dispatch(1_500), "1:0x2");
});

Deno.test("Partition.lifecycle.settle() with extend restarts a lease", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 2);
  bench.publish(2);
  bench.dispatch(0);
  assertEquals(bench.settle(one, extend, [0], 1, 900), [0]);
  bench.partition.advanceTime(1_000, 1_000);
  assertEquals(bench.dispatch(1_000), "1:1x2");
  assertEquals(bench.partition.firstDeadlineMs, 1_900);
});

Deno.test("Partition.renewLeases() restarts all leases", () => {
  const bench = new Bench();
  bench.consumer(1, 2);
  bench.publish(1);
  bench.dispatch(0);
  bench.publish(1);
  bench.dispatch(500);
  bench.partition.renewLeases(5_000);
  bench.partition.advanceTime(5_999, 1_000);
  assertEquals(bench.dispatch(5_999), "");
  bench.partition.advanceTime(6_000, 1_000);
  assertEquals(bench.dispatch(6_000), "1:0x2 1:1x2");
});

Deno.test("Partition.detach() releases the consumer's messages to the others", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 3);
  bench.publish(3);
  bench.dispatch(0);
  bench.consumer(2, 2);
  assertEquals(bench.dispatch(0), "");
  bench.partition.detach(one, undefined, 0);
  assertEquals(bench.dispatch(0), "2:0x2 2:1x2");
  assertEquals(bench.settle(one, ack, [0]), [1]);
});

Deno.test("Partition.refresh() withholds deliveries from a consumer that holds more than its prefetch", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 3);
  bench.publish(5);
  bench.dispatch(0);
  one.prefetch = 2;
  bench.partition.refresh(one);
  bench.settle(one, ack, [0]);
  assertEquals(bench.dispatch(0), "");
  bench.settle(one, ack, [1]);
  assertEquals(bench.dispatch(0), "1:3");
});

Deno.test("Partition.dispatch() notifies draining consumers once when nothing is ready", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 1);
  const two = bench.consumer(2, 1);
  bench.partition.setDraining(one, true);
  bench.publish(3);
  assertEquals(bench.dispatch(0), "1:0 2:1");
  bench.settle(one, ack, [0]);
  assertEquals(bench.dispatch(0), "1:2 drained 1");
  bench.partition.setDraining(one, true);
  bench.partition.setDraining(two, true);
  two.receiving = false;
  bench.partition.refresh(two);
  assertEquals(bench.dispatch(0), "drained 1", "not to a consumer that is not receiving");
  two.receiving = true;
  bench.partition.refresh(two);
  assertEquals(bench.dispatch(0), "drained 2");
  assertEquals(bench.dispatch(0), "");
});

Deno.test("PartitionView.heldBy() returns the log location of each message", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 3);
  bench.publish(2);
  bench.publish(2);
  bench.dispatch(0);
  bench.settle(one, nack, [0]);
  bench.dispatch(0);
  bench.settle(one, extend, [1]);
  assertEquals(bench.partition.view().heldBy(one), [
    { offset: 0, deliveryCount: 2, entryIndex: 100, position: 0 },
    { offset: 1, deliveryCount: 1, entryIndex: 100, position: 1 },
    { offset: 2, deliveryCount: 1, entryIndex: 101, position: 0 },
  ]);
});

Deno.test("Partition.stats() counts every state", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 4);
  bench.publish(6);
  bench.dispatch(0);
  bench.settle(one, ack, [1, 2]);
  bench.settle(one, nack, [0]);
  const counts = {
    partitionId: 1,
    published: 6,
    acked: 2,
    ready: 3,
    leased: 1,
    bytesPublished: 60,
    redelivered: 0,
    consumers: 1,
    nextOffset: 6,
    delayed: 0,
    dead: 0,
    expired: 0,
    dropped: 0,
    repeated: 0,
  };
  assertEquals(bench.partition.stats(), { ...counts, purged: 0, dropped: 0 });
  bench.partition.lifecycle.purge();
  assertEquals(bench.partition.stats(), { ...counts, purged: 3, dropped: 0, ready: 0 });
  bench.dispatch(0);
  bench.publish(1);
  bench.settle(one, nack, [3]);
  bench.dispatch(0);
  assertEquals(bench.partition.stats().redelivered, 1);
});

Deno.test("Partition.lifecycle.purge() removes unleased messages and their batch records", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 3);
  for (let batch = 0; batch < 5; batch++) bench.publish(2);
  assertEquals(bench.dispatch(0), "1:0 1:1 1:2");
  bench.settle(one, nack, [0]);
  assertEquals(bench.partition.lifecycle.purge(), 8);
  assertEquals(bench.dispatch(0), "");
  assertEquals(bench.settle(one, nack, [1]), [0]);
  assertEquals(bench.dispatch(0), "1:1x2");
  assertEquals(bench.settle(one, ack, [0, 3]), [0, 0], "settling an ended message succeeds");
  bench.publish(1);
  bench.settle(one, ack, [1, 2], 2);
  assertEquals(bench.settle(one, ack, [2]), [0]);
  assertEquals(bench.dispatch(0), "1:10");
  assertEquals(bench.partition.lifecycle.purge(), 0);
  assertEquals([...bench.partition.capture(0).ranges.batches.runs(1)].length, 1);
});

Deno.test("Partition.dispatch() delivers nothing while the queue is paused, and reports drained", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 3);
  const settings = queueSettings({ leaseMs: LEASE_MS, backoffFirstMs: 0 });
  bench.publish(3);
  bench.dispatch(0);
  bench.publish(1);
  bench.partition.update({ settings, paused: true, revision: 1 }, 0);
  assertEquals(bench.settle(one, ack, [0]), [0]);
  assertEquals(bench.settle(one, nack, [1]), [0]);
  assertEquals(bench.dispatch(0), "");
  bench.partition.setDraining(one, true);
  assertEquals(bench.dispatch(0), "drained 1");
  bench.partition.update({ settings, paused: false, revision: 2 }, 0);
  assertEquals(bench.dispatch(0), "1:1x2 1:3");
});

Deno.test("Partition.isFull at the message limit, counting leased messages", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 2);
  const limit = (maxMessages: number, revision: number) =>
    bench.partition.update({
      settings: queueSettings({ partitions: 2, maxMessages }),
      paused: false,
      revision,
    }, 0);
  limit(7, 1);
  bench.publish(2);
  bench.dispatch(0);
  assertEquals(bench.partition.isFull, false);
  bench.publish(4);
  assertEquals(bench.partition.isFull, true, "half of seven is three");
  bench.settle(one, ack, [0, 1]);
  assertEquals(bench.partition.isFull, true);
  limit(10, 2);
  assertEquals(bench.partition.isFull, false);
  limit(1, 3);
  assertEquals(bench.partition.isFull, true);
  limit(0, 4);
  assertEquals(bench.partition.isFull, false);
});

Deno.test("Partition drops the oldest unleased messages with dropOldest", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 2);
  const limit = (maxMessages: number, revision: number) => {
    const settings = queueSettings({ maxMessages, overflow: "dropOldest" });
    bench.partition.update({ settings, paused: false, revision }, 0);
  };
  bench.publish(3);
  bench.dispatch(0);
  bench.settle(one, nack, [0]);
  bench.publish(4);
  limit(5, 1);
  assertEquals([bench.partition.stats().dropped, bench.partition.ready], [2, 4]);
  bench.publish(2);
  assertEquals([bench.partition.stats().dropped, bench.partition.ready], [4, 4]);
  assertEquals(bench.dispatch(0), "1:5");
  limit(1, 2);
  assertEquals(
    [bench.partition.stats().dropped, bench.partition.ready],
    [7, 0],
    "leased ones stay",
  );
  assertEquals(bench.settle(one, ack, [1, 5]), [0, 0]);
  assertEquals(bench.partition.stats().acked, 2);
  bench.publish(3);
  assertEquals(bench.dispatch(0), "1:11");
});

Deno.test("Partition.isFull at the byte limit, counting leased messages", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 2);
  const limit = (maxBytes: number, revision: number) =>
    bench.partition.update({
      settings: queueSettings({ partitions: 2, maxBytes }),
      paused: false,
      revision,
    }, 0);
  const held = () => bench.partition.stats().bytesHeld;
  bench.publishBytes(2, 10);
  bench.publishBytes(1, 21);
  bench.dispatch(0);
  assertEquals(held(), undefined, "bytes are not tracked without a limit");
  limit(100, 1);
  assertEquals(held(), 3 * 11, "existing messages count as the average of 10⅓, rounded up");
  bench.settle(one, ack, [0]);
  bench.publishBytes(3, 3 * 4 - 2);
  assertEquals([held(), bench.partition.isFull], [2 * 11 + 3 * 4, false]);
  bench.publishBytes(1, 16);
  assertEquals([held(), bench.partition.isFull], [50, true], "half of 100 is 50");
  bench.settle(one, ack, [1]);
  assertEquals([held(), bench.partition.isFull], [39, false]);
  limit(72, 2);
  assertEquals(bench.partition.isFull, true);
  bench.dispatch(0);
  assertEquals(bench.partition.lifecycle.purge(), 3);
  assertEquals(held(), 11 + 4, "leased messages stay");
  bench.partition.checkInvariants();
  limit(0, 3);
  assertEquals([held(), bench.partition.isFull], [undefined, false]);
  bench.partition.checkInvariants();
});

Deno.test("Partition drops the oldest messages down to the byte limit, but never the last", () => {
  const bench = new Bench();
  const settings = queueSettings({ maxBytes: 100, overflow: "dropOldest" });
  bench.partition.update({ settings, paused: false, revision: 1 }, 0);
  bench.publishBytes(3, 90);
  bench.publishBytes(1, 40);
  assertEquals([bench.partition.stats().bytesHeld, bench.partition.ready], [100, 3]);
  bench.publishBytes(1, 500);
  const { bytesHeld, dropped, ready } = bench.partition.stats();
  assertEquals([bytesHeld, dropped, ready], [500, 4, 1], "it is larger than the limit, and stays");
  bench.publishBytes(1, 1);
  assertEquals([bench.partition.stats().bytesHeld, bench.partition.ready], [1, 1]);
  bench.partition.checkInvariants();
});

Deno.test("Partition.update() restarts current leases when the lease duration changes", () => {
  const bench = new Bench();
  bench.consumer(1, 2);
  bench.publish(2);
  bench.dispatch(0);
  bench.partition.update({
    settings: queueSettings({ leaseMs: LEASE_MS }),
    paused: false,
    revision: 1,
  }, 500);
  assertEquals(bench.partition.firstDeadlineMs, LEASE_MS);
  bench.partition.update(
    { settings: queueSettings({ leaseMs: 200 }), paused: false, revision: 2 },
    500,
  );
  assertEquals(bench.partition.firstDeadlineMs, 700);
});

Deno.test("Partition drops the batch records below the lowest unacked message", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 100);
  for (let batch = 0; batch < 20; batch++) bench.publish(2);
  bench.dispatch(0);
  const records = () => [...bench.partition.capture(0).ranges.batches.runs(1)].length;
  bench.settle(one, ack, Array.from({ length: 39 }, (_, at) => at + 1));
  assertEquals(records(), 20, "all that follow the oldest message");
  bench.settle(one, ack, [0]);
  assertEquals(records(), 0);
});

Deno.test("Partition keeps little state for ended messages that follow a long-lived one", () => {
  const bench = new Bench({ ttlMs: 1_000_000, maxBytes: 1_000_000 });
  const [slow, busy] = [bench.consumer(1, 1), bench.consumer(2, 1)];
  bench.publish(1);
  assertEquals(bench.dispatch(0), "1:0");
  const left: number[] = [];
  const effects = new EffectBuffer();
  for (let offset = 1; offset < 30_000; offset++) {
    // Each message has its own batch, size and expiry time, so that none shares a row.
    bench.partition.publish({
      publisher: 0,
      count: 1,
      bytes: 10 + offset % 2,
      entryIndex: 100 + 2 * offset + offset % 2,
      term: 1,
    }, offset);
    bench.partition.dispatcher.dispatch(offset, effects);
    if (offset % 10_000 === 5_000) {
      bench.settle(busy, nack, [offset], 1, offset, { delayMs: 500_000 });
      left.push(offset);
    } else bench.settle(busy, ack, [offset], 1, offset);
  }
  bench.partition.checkInvariants();
  const records = { batches: 0, expiries: 0, sizes: 0 };
  for (const part of partsOfPartition(bench.partition.capture(0))) {
    if (part.kind === "batches") records.batches += part.steps.length;
    if (part.kind === "expiries" || part.kind === "sizes") {
      records[part.kind] += part.firstOffset.length;
    }
  }
  for (const [kind, count] of Object.entries(records)) assert(count < 2_000, `${kind}: ${count}`);

  assertEquals(bench.partition.stats().bytesHeld, 10 + left.length * 10);
  const seen = bench.partition.view(0).scan({ fromOffset: 1, messagesMax: 9, offsetsMax: 30_000 });
  assertEquals(
    seen.messages.map(({ offset, entryIndex, position }) => [offset, entryIndex, position]),
    left.map((offset) => [offset, 100 + 2 * offset, 0]),
  );
  bench.settle(slow, ack, [0]);
  bench.partition.advanceTime(1_000_000 + left[1]!, 100);
  assertEquals(bench.partition.stats().expired, 2, "the rest expire on time");
  assertEquals(bench.dispatch(0), "2:25000x2");
});

Deno.test("Partition does not scan the ended messages when a long-lived one before them is acked", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 1);
  bench.publish(1);
  assertEquals(bench.dispatch(0), "1:0");
  // A linear scan would take minutes.
  const count = 100_000_000_000;
  bench.publish(count);
  assertEquals(bench.partition.lifecycle.purge(), count);
  bench.publish(2);
  bench.consumer(2, 1);
  assertEquals(bench.dispatch(0), `2:${count + 1}`);
  bench.settle(one, ack, [0]);
  assertEquals(bench.dispatch(0), `1:${count + 2}`);
  assertEquals(bench.partition.firstEntryIndex, 102);
});

Deno.test("Partition does not scan ended messages in the invariant check that runs at every start", () => {
  const bench = new Bench({ maxBytes: 1e15 });
  bench.consumer(1, 1);
  bench.publish(1);
  assertEquals(bench.dispatch(0), "1:0");
  bench.publish(100_000_000_000);
  bench.partition.lifecycle.purge();
  bench.partition.checkInvariants();
});

Deno.test("Partition.capture() is unaffected by later changes", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 3);
  const two = bench.consumer(2, 2);
  bench.publish(9);
  bench.dispatch(100);
  bench.settle(one, nack, [2], 1, 200);
  const before = [...partsOfPartition(bench.partition.capture(0))];
  const capture = bench.partition.capture(0);
  bench.settle(two, extend, [1], 1, 200);
  bench.dispatch(200);
  bench.settle(two, ack, [3], 1, 300);
  bench.settle(one, ack, [0], 1, 300);
  bench.publish(3);
  bench.partition.setDraining(two, true);
  bench.partition.detach(one, undefined, 0);
  assertEquals([...partsOfPartition(capture)], before);
  assertEquals(before.map(({ kind }) => kind), [
    "partition",
    "consumers",
    "ring",
    "batches",
    "leases",
    "returned",
  ]);
});

Deno.test("Partition.lifecycle.settle() with nack delays a message with exponential backoff", () => {
  const bench = new Bench({ backoffFirstMs: 100, backoffJitterPercent: 0 });
  const one = bench.consumer(1, 2);
  bench.publish(2);
  assertEquals(bench.dispatch(0), "1:0 1:1");
  bench.settle(one, nack, [0]);
  assertEquals([bench.dispatch(0), bench.partition.stats().delayed], ["", 1]);
  assertEquals(bench.partition.firstDeadlineMs, 100);
  assertEquals([bench.partition.advanceTime(99, 9), bench.partition.advanceTime(100, 9)], [0, 1]);
  assertEquals(bench.dispatch(100), "1:0x2");
  bench.settle(one, nack, [0], 2, 100);
  assertEquals(bench.partition.firstDeadlineMs, 300);
  bench.settle(one, nack, [1], 1, 100, { delayMs: 20 });
  assertEquals(bench.partition.firstDeadlineMs, 120, "an explicit delay counts instead");
});

Deno.test("Partition.detach() counts a failure for a lost consumer, but not for a graceful close", () => {
  const bench = new Bench({ backoffFirstMs: 100, maxDeliveries: 1 });
  const one = bench.consumer(1, 1);
  bench.publish(1);
  bench.dispatch(0);
  bench.partition.detach(one, undefined, 0);
  const two = bench.consumer(2, 1);
  assertEquals(bench.dispatch(0), "2:0x2", "at once");
  bench.partition.detach(two, undefined, 0);
  const three = bench.consumer(3, 1);
  assertEquals(bench.dispatch(0), "3:0x3", "however often it was delivered");
  bench.partition.detach(three, "sessionTimedOut", 50);
  assertEquals(bench.deaths, [{
    queue: "jobs",
    partition: 0,
    offset: 0,
    entryIndex: 100,
    position: 0,
    deliveryCount: 3,
    reason: "maxDeliveries",
    detail: "sessionTimedOut",
    atMs: 50,
  }]);
  assertEquals([bench.partition.stats().dead, bench.partition.firstEntryIndex], [1, undefined]);
});

Deno.test("Partition.detach() redelivers a lost consumer's messages immediately, in order", () => {
  const bench = new Bench({ backoffFirstMs: 100, maxDeliveries: 3 });
  const lost = bench.consumer(1, 3);
  bench.publish(3);
  bench.dispatch(0);
  bench.partition.detach(lost, "sessionTimedOut", 50);
  bench.consumer(2, 3);
  assertEquals(bench.dispatch(50), "2:0x2 2:1x2 2:2x2");
});

Deno.test("Partition.lifecycle.settle() with reject dead-letters a message immediately, with the consumer's reason", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 2);
  bench.publish(2);
  bench.dispatch(0);
  assertEquals(bench.settle(one, reject, [1], 1, 7, { reason: "no such customer" }), [0]);
  assertEquals(
    bench.deaths.map(({ offset, reason, detail, atMs }) => [offset, reason, detail, atMs]),
    [
      [1, "rejected", "no such customer", 7],
    ],
  );
  assertEquals(bench.settle(one, reject, [1]), [0], "done is done");
  assertEquals(bench.deaths.length, 1);
});

Deno.test("Partition.publish() holds back a delayed message, which is ordered by its offset once due", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 1);
  bench.publish(1, 0, { delayMs: 100 });
  bench.publish(1, 0, { atMs: 50 });
  bench.publish(3);
  assertEquals(bench.dispatch(0), "1:2");
  assertEquals([bench.partition.ready, bench.partition.stats().delayed], [2, 2]);
  bench.partition.advanceTime(100, 1);
  assertEquals(bench.partition.stats().delayed, 1, "so many at a time");
  assertEquals(bench.partition.firstDeadlineMs, 100);
  bench.partition.advanceTime(100, 9);
  bench.settle(one, ack, [2]);
  assertEquals(bench.dispatch(100), "1:0");
  bench.settle(one, ack, [0]);
  assertEquals(bench.dispatch(100), "1:1");
  bench.settle(one, ack, [1]);
  assertEquals(bench.dispatch(100), "1:3");
});

Deno.test("Partition.dispatch() delivers the highest priority first, and occasionally an older message", () => {
  const publish = (bench: Bench) => {
    bench.consumer(1, 5);
    bench.publish(6, 0, {}, { priority: 5 }, { priority: 9 }, {}, { priority: 5 }, { priority: 1 });
    return bench.dispatch(0);
  };
  assertEquals(publish(new Bench()), "1:2 1:1 1:4 1:5 1:0");
  assertEquals(publish(new Bench({ starvationLimit: 2 })), "1:2 1:1 1:0 1:4 1:5");
});

Deno.test("Partition.advanceTime() expires waiting messages, and lets a consumer finish its leased ones", () => {
  const bench = new Bench({ ttlMs: 100, leaseMs: 500 });
  const one = bench.consumer(1, 2);
  bench.publish(4, 0, {}, {}, { ttlMs: 30 }, { delayMs: 200 });
  bench.dispatch(0);
  bench.partition.advanceTime(30, 9);
  assertEquals(bench.partition.stats().expired, 1);
  bench.partition.advanceTime(100, 9);
  assertEquals(bench.partition.stats().expired, 2, "a delayed one, too");
  assertEquals(bench.settle(one, ack, [0], 1, 150), [0]);
  bench.settle(one, nack, [1], 1, 150);
  const { acked, expired, ready, delayed } = bench.partition.stats();
  assertEquals([acked, expired, ready, delayed], [1, 3, 0, 0], "a requeued message has expired");
  assertEquals(bench.partition.firstEntryIndex, undefined);
});

Deno.test("Partition retries dead-lettering an expired message while the outbox is full", () => {
  const bench = new Bench({ deadLetterExpired: true });
  const deaths: DeadLetterRecord[] = [];
  let isFull = true;
  const partition = new Partition(
    bench.partition.identity,
    deadLetteringShard((death) => !isFull && deaths.push(death) > 0),
  );
  partition.publish({
    publisher: 0,
    count: 2,
    bytes: 20,
    entryIndex: 1,
    term: 1,
    details: { hasOptions: true, at: () => ({ ttlMs: 10 }) },
  }, 0);
  partition.advanceTime(10, 9);
  partition.checkInvariants();
  assertEquals([partition.ready, partition.stats().delayed], [0, 2]);
  isFull = false;
  partition.advanceTime(partition.firstDeadlineMs!, 9);
  partition.checkInvariants();
  assertEquals(deaths.map(({ offset, reason }) => [offset, reason]), [
    [0, "expired"],
    [1, "expired"],
  ]);
  assertEquals(partition.stats().dead, 2);
});

Deno.test("Partition.setLease() gives consumers different lease durations", () => {
  const bench = new Bench({ leaseMs: 1_000 });
  const one = bench.consumer(1, 1);
  const two = bench.consumer(2, 1);
  bench.partition.setLease(two, 300, 0);
  bench.publish(2);
  bench.dispatch(0);
  assertEquals(bench.partition.firstDeadlineMs, 300);
  bench.settle(two, extend, [1], 1, 200);
  assertEquals(bench.partition.firstDeadlineMs, 500, "its own time");
  bench.partition.setLease(one, 100, 250);
  assertEquals(bench.partition.firstDeadlineMs, 350, "its leases are renewed");
  bench.partition.renewLeases(2_000);
  bench.partition.checkInvariants();
  assertEquals(bench.partition.firstDeadlineMs, 2_100);
});

Deno.test("Partition.removeMessage() removes only a waiting message", () => {
  const bench = new Bench();
  const one = bench.consumer(1, 1);
  bench.publish(5, 0, {}, {}, { delayMs: 50 }, { priority: 1 });
  assertEquals(bench.dispatch(0), "1:3");
  assertEquals([3, 2, 1, 1, 9].map((offset) => bench.partition.lifecycle.remove(offset)), [
    false,
    true,
    true,
    false,
    false,
  ]);
  bench.partition.checkInvariants();
  bench.settle(one, ack, [3]);
  assertEquals(bench.dispatch(0), "1:0");
  bench.settle(one, ack, [0]);
  assertEquals(bench.dispatch(0), "1:4");
  assertEquals([bench.partition.stats().purged, bench.partition.firstDeadlineMs], [2, 1_000]);
});

Deno.test("Partition does not count graceful releases as failures", () => {
  const bench = new Bench({ maxDeliveries: 2, backoffFirstMs: 100, backoffJitterPercent: 0 });
  bench.publish(2);
  for (let run = 1; run <= 5; run++) {
    const consumer = bench.consumer(run, 2);
    bench.dispatch(0);
    bench.partition.detach(consumer, undefined, 0);
  }
  const worker = bench.consumer(9, 2);
  assertEquals(bench.dispatch(0), "9:0x6 9:1x6");
  bench.settle(worker, nack, [0], 6);
  const { delayed, dead } = bench.partition.stats();
  assertEquals([delayed, dead], [1, 0]);
  bench.partition.advanceTime(100, 100);
  assertEquals(bench.dispatch(100), "9:0x7");
  bench.settle(worker, nack, [0], 7, 100);
  assertEquals(bench.partition.stats().dead, 1);
  bench.settle(worker, ack, [1], 6, 100);
  const { unfailed } = bench.partition.capture(0).partition;
  assertEquals(unfailed, undefined);
});
