/** Delays that involve no failure: releases, a queue's default delay, and its rate limit. */

import { assert, assertEquals } from "@std/assert";
import { type Command, type MessageDetails, SettleOperation } from "../../../format/commands.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";

const { ack, nack, return: release } = SettleOperation;
const DAY_MS = 86_400_000;

/** A shard with one partition, its publisher, and consumers identified by number. */
class Bench extends TestShard {
  readonly #sessionId: number;
  #settings: Partial<QueueSettings>;
  #revision = 0;
  #nextSequence = 0;

  constructor(settings: Partial<QueueSettings>, level = 2) {
    super();
    if (level > 0) this.apply({ kind: "raiseLevel", level });
    this.#settings = { leaseMs: DAY_MS, backoffFirstMs: 0, ...settings };
    this.apply({
      kind: "createPartition",
      partitionId: 1,
      queueId: 1,
      queueName: "jobs",
      partitionNumber: 0,
      settings: queueSettings(this.#settings),
    });
    const reply = this.apply({ kind: "openSession", timeoutMs: DAY_MS, clientName: "test" });
    this.#sessionId = reply.kind === "sessionOpened" ? reply.sessionId : 0;
  }

  publish(...asked: MessageDetails[]): string {
    const { length: count } = asked;
    const baseSequence = this.#nextSequence;
    this.#nextSequence += count;
    this.apply({
      kind: "publish",
      sessionId: this.#sessionId,
      partitionId: 1,
      baseSequence,
      count,
      bytes: count,
      details: { hasOptions: true, at: (at) => asked[at]! },
    });
    return this.delivered;
  }

  consume(prefetch: number, consumerId = 1): string {
    const consumer = { sessionId: this.#sessionId, consumerId, partitionId: 1 };
    this.apply({ kind: "attachConsumer", ...consumer, prefetch, drain: false });
    return this.delivered;
  }

  settle(operation: SettleOperation, offset: number, more: Partial<Command> = {}): string {
    const { deliveryCount } = this.machine.partition(1)!.find(offset)!;
    this.apply({
      kind: "settle",
      sessionId: this.#sessionId,
      consumerId: 1,
      partitionId: 1,
      operation,
      offsets: [offset],
      deliveryCounts: [deliveryCount],
      ...more as object,
    });
    return this.delivered;
  }

  edit(change: Partial<QueueSettings>, paused = false): string {
    this.#settings = { ...this.#settings, ...change };
    const settings = queueSettings(this.#settings);
    const revision = ++this.#revision;
    this.apply({ kind: "updatePartition", partitionId: 1, revision, settings, paused });
    return this.delivered;
  }

  /** The last command's deliveries, with an "xN" suffix for a redelivery. */
  get delivered(): string {
    const { count, offset, deliveryCount } = this.machine.effects.deliveries;
    return Array.from(
      { length: count },
      (_, at) => deliveryCount[at] === 1 ? `${offset[at]}` : `${offset[at]}x${deliveryCount[at]}`,
    ).join(" ");
  }

  /**
   * Advances time deadline by deadline. Returns the times of the deliveries, relative to the start.
   */
  run(ms: number): string[] {
    const startMs = this.nowMs;
    const seen: string[] = [];
    for (;;) {
      const nextMs = this.machine.nextDeadlineMs() ?? Infinity;
      if (nextMs > startMs + ms) break;
      this.nowMs = nextMs;
      this.apply({ kind: "tick" });
      if (this.delivered !== "") seen.push(`${nextMs - startMs}: ${this.delivered}`);
    }
    this.nowMs = startMs + ms;
    return seen;
  }

  received(countMax: number): string {
    const reply = this.apply({ kind: "receive", partitionId: 1, countMax, leaseMs: DAY_MS });
    return reply.kind === "received" ? reply.messages.map(({ offset }) => offset).join(" ") : "";
  }

  get view() {
    return this.machine.partition(1)!;
  }
}

Deno.test("a released message is redelivered after its delay, without counting a failure", () => {
  const bench = new Bench({ maxDeliveries: 2, historyMs: 60_000 });
  bench.consume(1);
  assertEquals(bench.publish({}), "0");
  for (let times = 2; times < 6; times++) {
    assertEquals(bench.settle(release, 0, { delayMs: 700, reason: "busy" } as object), "");
    if (times === 4) bench.restart();
    assertEquals(bench.run(1_000), [`700: 0x${times}`]);
  }
  const told = bench.view.historyOf(0)!.happenings.find(({ what }) => what === "returned");
  assertEquals([told?.detail, told?.deliveryCount], ["busy", 1]);
  assertEquals(bench.settle(release, 0), "0x6", "without a delay, at once");
  assertEquals(bench.settle(nack, 0), "0x7", "the first failure");
  bench.settle(nack, 0);
  assertEquals(bench.view.stats().dead, 1, "the second one");
});

Deno.test("a release does not extend the TTL, and its delay blocks the message's key", () => {
  const bench = new Bench({ order: "key" });
  bench.consume(9);
  assertEquals(bench.publish({ key: "a", ttlMs: 5_000 }, { key: "a" }, { key: "b" }), "0 2");
  bench.settle(release, 0, { delayMs: 1_000 } as object);
  assertEquals(bench.run(1_500), ["1000: 0x2"]);
  bench.settle(release, 0, { delayMs: 60_000 } as object);
  assertEquals(bench.run(10_000), ["3500: 1"], "when the first has expired");
  assertEquals(bench.view.stats().expired, 1);
});

Deno.test("a released poison candidate remains one", () => {
  const bench = new Bench({ maxDeliveries: 2, leaseMs: 1_000 });
  bench.consume(1);
  bench.publish({}, {});
  assertEquals(bench.run(1_000), ["1000: 0x2"], "alone");
  bench.settle(release, 0, { delayMs: 10 } as object);
  bench.consume(9);
  assertEquals(bench.run(10), [], "it waits until its consumer has nothing else");
  assertEquals(bench.settle(ack, 1), "0x3");
  bench.run(1_000);
  assertEquals(bench.view.stats().dead, 1);
});

Deno.test("releases are rejected until all nodes support them", () => {
  const bench = new Bench({}, 1);
  bench.consume(1);
  bench.publish({});
  const words = { operation: release, offsets: [0], deliveryCounts: [1] };
  const consumer = { sessionId: 3, consumerId: 1, partitionId: 1 };
  assertEquals(bench.outcome({ kind: "settle", ...consumer, ...words }), "invalidArgument");
});

Deno.test("new messages get the queue's delay, unless they have their own", () => {
  const bench = new Bench({ delayMs: 500 });
  bench.consume(9);
  assertEquals(bench.publish({}, { delayMs: 0 }, { delayMs: 100 }, { atMs: 5 }), "1 3");
  assertEquals(bench.run(1_000), ["100: 2", "500: 0"]);
  assertEquals(bench.settle(nack, 0), "0x2", "a requeued message is not new");
  const source = { sourceShard: 1, firstId: 1, lastId: 1 };
  bench.apply({ kind: "transfer", partitionId: 1, ...source, count: 1, bytes: 1 });
  assertEquals(bench.run(1_000), ["500: 4"], "from another queue");
  bench.edit({ delayMs: 0 });
  assertEquals(bench.publish({}), "5");
});

for (
  const [ratePerSecond, partitions, share] of [[1, 1, 1], [10, 1, 10], [300, 1, 300], [10, 8, 2]]
) {
  Deno.test(`no second has more than ${share} deliveries at a rate of ${ratePerSecond} on ${partitions} partitions`, () => {
    const bench = new Bench({ ratePerSecond: ratePerSecond!, partitions: partitions! }, 3);
    bench.publish(...Array.from({ length: 5 * share! }, () => ({})));
    const times: number[] = [];
    // A receiver that is up to 20 ms late, and pauses once.
    for (let step = 0; times.length < 5 * share!; step++) {
      bench.pass(step === 100 ? 1_500 : 1 + step * 7 % 20);
      for (const _ of bench.received(1_000).match(/\d+/g) ?? []) times.push(bench.nowMs);
    }
    assertEquals(times.filter((ms, i) => i >= share! && ms - times[i - share!]! < 1_000), []);
    assert(times.at(-1)! - times[0]! < 5 * 1_026 + 1_500, "the rate is reached");
  });
}

Deno.test("rates become strict with feature level 3, unless the queue has a burst", () => {
  const bench = new Bench({ ratePerSecond: 3 });
  bench.publish({}, {}, {}, {}, {}, {}, {}, {}, {});
  assertEquals(bench.received(9), "0 1 2");
  bench.apply({ kind: "raiseLevel", level: 3 });
  bench.pass(5_000);
  assertEquals(bench.received(9), "3");
  bench.edit({ rateBurst: 2 });
  bench.pass(5_000);
  assertEquals(bench.received(9), "4 5");
});

Deno.test("a queue that feature level 3 throttles gets a deadline for its next delivery", () => {
  const bench = new Bench({ ratePerSecond: 30 });
  bench.consume(1);
  assertEquals(bench.publish({}, {}), "0");
  bench.apply({ kind: "raiseLevel", level: 3 });
  assert(bench.machine.nextDeadlineMs()! < bench.nowMs + 1_000);
});

Deno.test("below level 3, a queue delivers a burst of one second's worth, and at least one message", () => {
  const bench = new Bench({ ratePerSecond: 3 });
  bench.consume(9);
  assertEquals(bench.publish({}, {}, {}, {}, {}), "0 1 2", "the deliveries per second");
  assertEquals(
    bench.view.scan({ fromOffset: 3, messagesMax: 1, offsetsMax: 1 }).messages[0]!.block,
    {
      by: "rate",
      untilMs: bench.nowMs + 333,
      ofQueue: true,
    },
  );
  assertEquals(bench.run(1_000), ["333: 3", "667: 4"]);
  assertEquals(bench.run(60_000), [], "and nothing wakes it any more");
  bench.edit({ ratePerSecond: 0.25 });
  assertEquals(bench.publish({}, {}), "5");
  bench.restart();
  assertEquals(bench.run(5_000), ["4000: 6"]);
  bench.publish({});
  assertEquals(
    bench.edit({ ratePerSecond: 100 }),
    "7",
    "a new rate resets the usage",
  );
});

Deno.test("partitions share their queue's rate limit, and only the old ones do while it grows", () => {
  const bench = new Bench({ ratePerSecond: 4, partitions: 2 });
  bench.consume(9);
  assertEquals(bench.publish({}, {}, {}, {}), "0 1");
  const settings = queueSettings({ leaseMs: DAY_MS, ratePerSecond: 4, partitions: 4 });
  const growing = { revision: 1, settings, paused: false, growingFrom: 2 };
  bench.apply({ kind: "updatePartition", partitionId: 1, ...growing });
  assertEquals(bench.run(600), ["500: 2"]);
});

Deno.test("a rate limit applies to receives and wakes waiting callers, unless the queue is paused", () => {
  const bench = new Bench({ ratePerSecond: 2 });
  bench.publish({}, {}, {}, {}, {});
  assertEquals(bench.received(9), "0 1");
  assertEquals([bench.received(9), bench.machine.available(1)], ["", 0]);
  bench.pass(500);
  assertEquals(bench.machine.effects.available, [1]);
  assertEquals(bench.received(9), "2");
  bench.edit({}, true);
  bench.run(500);
  assertEquals(bench.machine.available(1), 0);
  assert(bench.machine.nextDeadlineMs()! > bench.nowMs + 60_000);
  bench.edit({});
  assertEquals(bench.received(9), "3");
});

Deno.test("a poison candidate that waited for its consumer counts against the rate limit on delivery", () => {
  const bench = new Bench({ ratePerSecond: 1, maxDeliveries: 2, leaseMs: 2_000 });
  bench.consume(2);
  assertEquals(bench.publish({}, {}, {}), "0");
  assertEquals(bench.run(1_900), ["1000: 1"]);
  assertEquals(
    bench.run(200),
    [],
    "message 0 is a poison candidate, and its consumer has message 1",
  );
  assertEquals(bench.settle(ack, 1), "0x2");
  assertEquals(bench.settle(ack, 0), "");
  assertEquals(bench.run(2_000).length, 1);
});

Deno.test("growth waits for messages with the queue's delay, but not for those with a longer one", () => {
  const bench = new Bench({ delayMs: 500 });
  bench.consume(9);
  bench.publish({ key: "a" }, { key: "a", delayMs: 5_000 });
  const settings = queueSettings({ leaseMs: DAY_MS, delayMs: 500, partitions: 2 });
  const growing = { revision: 1, settings, paused: false, growingFrom: 1 };
  bench.apply({ kind: "updatePartition", partitionId: 1, ...growing });
  assertEquals(bench.machine.drained(), []);
  assertEquals(bench.run(500), ["500: 0"]);
  assertEquals(bench.machine.drained(), []);
  bench.settle(ack, 0);
  assertEquals(bench.machine.drained(), [{ partitionId: 1, revision: 1 }]);
});
