/** When a deduplication key is in use, and what frees it. */
import { assertEquals } from "@std/assert";
import { type MessageDetails, SettleOperation } from "../../../format/commands.ts";
import { Consumer } from "./consumer.ts";
import { EffectBuffer } from "./effects.ts";
import { Partition } from "../partition/partition.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { DedupBudget } from "./dedup_windows.ts";
import { deadLetteringShard } from "../_model/test_shard.ts";
import { DEDUPLICATION } from "../features/deduplication.ts";
import type { Duplicate } from "../../../format/replies.ts";

const { ack, nack, reject } = SettleOperation;
const LEASE_MS = 1_000;

/** A partition with one consumer, whose messages have the deduplication key "u". */
class Bench {
  readonly partition: Partition;
  readonly consumer = new Consumer(1, 1, 1, 1);
  readonly #effects = new EffectBuffer();
  repeats: Duplicate[] | undefined;
  #entryIndex = 100;
  buried = 0;
  outboxIsFull = false;
  readonly room = new DedupBudget(1_000_000);

  constructor(settings: Partial<QueueSettings> = {}, queueName = "jobs") {
    this.partition = new Partition({
      id: 1,
      queueId: 1,
      queueName,
      number: 0,
      settings: queueSettings({ leaseMs: LEASE_MS, ...settings }),
      paused: false,
      revision: 0,
    }, {
      ...deadLetteringShard(() => !this.outboxIsFull && ++this.buried > 0),
      dedupBudget: this.room,
    });
    this.consumer.receiving = true;
    this.partition.attach(this.consumer, 0);
  }

  /**
   * Publishes messages. Returns those that were not stored, each with the offset of its original.
   */
  publish(nowMs: number, ...asked: MessageDetails[]): Record<number, number> {
    const { length } = asked;
    const details = { hasOptions: true, at: (at: number) => asked[at]! };
    this.repeats = this.partition.publish({
      publisher: 0,
      count: length,
      bytes: length * 10,
      entryIndex: this.#entryIndex++,
      term: 7,
      details,
    }, nowMs).repeats;
    const repeats = this.repeats ?? [];
    return Object.fromEntries(repeats.map(({ position, offset }) => [position, offset]));
  }

  /** Whether a message with the key would be stored now. */
  isFree(nowMs: number): boolean {
    return this.publish(nowMs, { unique: "u" })[0] === undefined;
  }

  /** Dispatches, and returns the delivered offsets. */
  dispatch(nowMs: number): number[] {
    this.#effects.clear();
    this.partition.dispatcher.dispatch(nowMs, this.#effects);
    this.partition.checkInvariants();
    const { deliveries } = this.#effects;
    return [...deliveries.offset.slice(0, deliveries.count)];
  }

  settle(operation: SettleOperation, offset: number, deliveryCount: number, nowMs: number): void {
    const words = { operation, offsets: [offset], deliveryCounts: [deliveryCount] };
    this.partition.lifecycle.settle(this.consumer, words, nowMs);
  }
}

Deno.test("a deduplication key is in use while its message is delayed, ready, leased or awaiting a retry", () => {
  const bench = new Bench({ backoffFirstMs: 100, backoffJitterPercent: 0 });
  assertEquals(bench.publish(0, { unique: "u", delayMs: 50 }), {});
  assertEquals(bench.publish(10, { unique: "u" }), { 0: 0 }, "delayed");
  bench.partition.advanceTime(60, 100);
  assertEquals(bench.publish(60, { unique: "u" }), { 0: 0 }, "ready");
  assertEquals(bench.dispatch(70), [0]);
  assertEquals(bench.publish(80, { unique: "u" }), { 0: 0 }, "leased");
  bench.settle(nack, 0, 1, 90);
  assertEquals(bench.publish(95, { unique: "u" }), { 0: 0 }, "waiting for its backoff");
  bench.partition.advanceTime(200, 100);
  assertEquals(bench.publish(200, { unique: "u" }), { 0: 0 }, "ready again");
  assertEquals(bench.dispatch(210), [0]);
  bench.settle(ack, 0, 2, 220);
  assertEquals(bench.publish(230, { unique: "u" }), {}, "acked");
  assertEquals(bench.publish(230, { unique: "u" }), { 0: 6 }, "the new one");
  assertEquals(bench.partition.stats().repeated, 6);
});

Deno.test("a deduplication key blocks only messages with the same key", () => {
  const bench = new Bench();
  bench.publish(0, { unique: "u" });
  assertEquals(bench.publish(0, { unique: "v" }, {}, { priority: 3 }, { unique: "u" }), { 3: 0 });
});

Deno.test("within a batch, the first message with a deduplication key is stored", () => {
  const bench = new Bench();
  assertEquals(
    bench.publish(0, {}, { unique: "u" }, { unique: "u" }, { unique: "v" }, { unique: "u" }),
    { 2: 1, 4: 1 },
  );
  const { ready, repeated, published } = bench.partition.stats();
  assertEquals({ ready, repeated, published }, { ready: 3, repeated: 2, published: 5 });
});

Deno.test("a purge frees the deduplication keys of waiting messages, but not of leased ones", () => {
  const bench = new Bench();
  bench.publish(0, { unique: "u" }, { unique: "v" }, { unique: "w", delayMs: 500 });
  assertEquals(bench.dispatch(0), [0]);
  bench.partition.lifecycle.purge();
  assertEquals(
    bench.publish(0, { unique: "u" }, { unique: "v" }, { unique: "w" }),
    { 0: 0 },
  );
});

Deno.test("removing a message by its id frees its deduplication key", () => {
  for (const delayMs of [0, 500]) {
    const bench = new Bench();
    bench.publish(0, { unique: "u", delayMs });
    assertEquals(bench.partition.lifecycle.remove(0), true);
    assertEquals(bench.isFree(0), true);
  }
});

Deno.test("a dropped message frees its deduplication key, even in the command that stores it", () => {
  const bench = new Bench({ maxMessages: 2, overflow: "dropOldest" });
  bench.publish(0, { unique: "u" }, {}, {});
  assertEquals(bench.partition.stats().dropped, 1);
  assertEquals(bench.isFree(0), true);
});

Deno.test("a message frees its deduplication key when it expires, and not before", () => {
  const bench = new Bench();
  bench.publish(0, { unique: "u", ttlMs: 100 });
  assertEquals(bench.isFree(99), false);
  bench.partition.advanceTime(100, 100);
  assertEquals(bench.isFree(100), true);
});

Deno.test("a leased message keeps its deduplication key past its TTL, until it is released", () => {
  const bench = new Bench({ backoffFirstMs: 0 });
  bench.publish(0, { unique: "u", ttlMs: 100 });
  bench.dispatch(0);
  bench.partition.advanceTime(500, 100);
  assertEquals(bench.isFree(500), false);
  bench.partition.advanceTime(LEASE_MS, 100);
  assertEquals(bench.partition.stats().expired, 1);
  assertEquals(bench.isFree(LEASE_MS), true);
});

Deno.test("a dead-lettered message frees its deduplication key, but not while the outbox is full", () => {
  const deaths: [string, (bench: Bench) => void][] = [
    ["too many failures", (bench) => bench.settle(nack, 0, 1, 0)],
    ["rejected", (bench) => bench.settle(reject, 0, 1, 0)],
  ];
  for (const [how, die] of deaths) {
    const bench = new Bench({ maxDeliveries: 1 });
    bench.publish(0, { unique: "u" });
    bench.dispatch(0);
    die(bench);
    assertEquals(bench.buried, 1, how);
    assertEquals(bench.isFree(0), true, how);

    const stuck = new Bench({ maxDeliveries: 1 });
    stuck.outboxIsFull = true;
    stuck.publish(0, { unique: "u" });
    stuck.dispatch(0);
    die(stuck);
    assertEquals(stuck.isFree(0), false, `${how}, with a full outbox`);
  }
});

Deno.test("a message rejected in a dead-letter queue frees its deduplication key there", () => {
  const bench = new Bench({}, "jobs.dead");
  bench.publish(0, { unique: "u" });
  bench.dispatch(0);
  assertEquals(bench.isFree(0), false);
  bench.settle(reject, 0, 1, 0);
  assertEquals(bench.partition.stats().dropped, 1);
  assertEquals(bench.isFree(0), true);
});

Deno.test("a duplicate is never delivered, uses no capacity, and does not affect the order", () => {
  const bench = new Bench({ maxMessages: 3, maxBytes: 30 });
  bench.publish(0, { unique: "u" }, { unique: "u", ttlMs: 5 }, { unique: "u", delayMs: 5 }, {});
  assertEquals(bench.partition.isFull, false);
  assertEquals(bench.partition.stats().bytesHeld, 20);
  bench.partition.advanceTime(10, 100);
  assertEquals(bench.dispatch(10), [0]);
  bench.settle(ack, 0, 1, 10);
  assertEquals(bench.dispatch(10), [3]);
  bench.settle(ack, 3, 1, 10);
  const { acked, expired, repeated } = bench.partition.stats();
  assertEquals({ acked, expired, repeated }, { acked: 2, expired: 0, repeated: 2 });
});

Deno.test("deduplication keys are dropped when all messages have ended", () => {
  const bench = new Bench();
  bench.publish(0, ...Array.from({ length: 1_000 }, (_, at) => ({ unique: `${at}` })));
  bench.dispatch(0);
  bench.partition.lifecycle.purge();
  assertEquals(bench.publish(0, { unique: "0" }), { 0: 0 });
  bench.settle(ack, 0, 1, 0);
  assertEquals(bench.partition.features.get(DEDUPLICATION)?.capture().alive, undefined);
});

Deno.test("with uniqueUntil delivery, a key blocks duplicates until the delivery and is free afterward", () => {
  const bench = new Bench({ backoffFirstMs: 0 });
  const asked = { unique: "u", uniqueUntil: "delivery" } as const;
  assertEquals(bench.publish(0, { ...asked, delayMs: 50 }, asked), { 1: 0 });
  bench.partition.advanceTime(50, 100);
  assertEquals(bench.publish(50, asked, { unique: "u" }), { 0: 0, 1: 0 }, "ready");
  assertEquals(bench.dispatch(60), [0]);
  assertEquals(bench.publish(60, asked, asked), { 1: 4 }, "the trigger during the run");
  bench.settle(nack, 0, 1, 70);
  assertEquals(bench.publish(70, asked), { 0: 4 }, "a requeued message does not reclaim its key");
  assertEquals(bench.dispatch(70), [0]);
  bench.settle(ack, 0, 2, 70);
  assertEquals(bench.dispatch(70), [4]);
  assertEquals(bench.publish(70, { unique: "u" }), {}, "this one has it until it is acked");
  bench.settle(ack, 4, 1, 80);
  assertEquals(bench.dispatch(80), [7]);
  assertEquals(bench.publish(90, asked), { 0: 7 });
});

Deno.test("with uniqueUntil delivery, a key is free once its message can no longer be delivered", () => {
  const bench = new Bench({ deadLetterExpired: true });
  const asked = { unique: "u", uniqueUntil: "delivery" } as const;
  bench.outboxIsFull = true;
  bench.publish(0, { ...asked, ttlMs: 100 });
  bench.partition.advanceTime(100, 100);
  assertEquals(bench.partition.stats().delayed, 1, "it waits for the outbox");
  assertEquals(bench.publish(100, asked), {});
});

Deno.test("a message that a retroactive TTL revives is delivered, with or without its freed key", () => {
  const asked = { unique: "u", uniqueUntil: "delivery" } as const;
  const cases: [what: string, meanwhile: MessageDetails, repeats: Record<number, number>][] = [
    ["unused", {}, { 0: 0 }],
    ["reused", asked, { 0: 1 }],
    ["swept", { unique: "other" }, {}],
  ];
  for (const [what, meanwhile, repeats] of cases) {
    const bench = new Bench({ ttlMs: 100, deadLetterExpired: true, retroactiveTtl: true });
    const { partition } = bench;
    bench.outboxIsFull = true;
    bench.publish(0, asked);
    partition.advanceTime(100, 100);
    assertEquals(bench.publish(100, meanwhile), {}, what);

    const settings = { ...partition.identity.settings, ttlMs: 0 };
    partition.update({ settings, paused: false, revision: 1 }, 100);
    assertEquals(bench.publish(100, asked), repeats, what);

    partition.advanceTime(10_000, 100);
    const delivered: number[] = [];
    for (let next; (next = bench.dispatch(10_000)[0]) !== undefined;) {
      delivered.push(next);
      bench.settle(ack, next, 1, 10_000);
    }
    assertEquals(delivered.sort(), 0 in repeats ? [0, 1] : [0, 1, 2], what);
  }
});

const DAY_MS = 86_400_000;

Deno.test("a deduplication window starts at the first message", () => {
  const bench = new Bench();
  const asked = { unique: "u", uniqueForMs: DAY_MS };
  assertEquals(bench.publish(0, asked, { unique: "v" }), {});
  assertEquals(bench.dispatch(0), [0]);
  bench.settle(ack, 0, 1, 10);
  assertEquals(bench.publish(DAY_MS - 1, asked), { 0: 0 }, "acked long ago");
  assertEquals(bench.publish(DAY_MS, asked), {}, "a repeat prolongs nothing");
  assertEquals(bench.publish(DAY_MS, asked), { 0: 3 }, "the new one");
  assertEquals(bench.publish(DAY_MS, { unique: "u" }), {}, "without a time is another matter");
  assertEquals(bench.partition.stats().repeated, 2);
});

Deno.test("only the affected message is rejected for a digest conflict or a full deduplication window", () => {
  const bench = new Bench();
  const asked = { unique: "u", uniqueForMs: 1_000 };
  const refusalsOf = () => bench.repeats?.map(({ refusal }) => refusal);
  bench.publish(0, { ...asked, uniqueDigest: "1" });
  bench.publish(1, { ...asked, uniqueDigest: "2" }, { ...asked, uniqueDigest: "1" }, asked, {});
  assertEquals(refusalsOf(), ["uniqueConflict", undefined, undefined]);
  assertEquals(bench.partition.stats().ready, 2);
  bench.room.bytes = Infinity;
  bench.publish(2, { ...asked, unique: "v" }, asked, {});
  assertEquals(refusalsOf(), ["limitReached", undefined]);
  bench.room.bytes = 0;
  assertEquals(bench.publish(3, { ...asked, unique: "v" }), {}, "it was not remembered");
});

Deno.test("a partition becomes idle when its deduplication windows have ended", () => {
  const bench = new Bench();
  bench.partition.detach(bench.consumer, undefined, 0);
  bench.publish(0, { unique: "u", uniqueForMs: 15_000 });
  assertEquals(bench.partition.lifecycle.purge(), 1);
  assertEquals([bench.partition.idlePart, bench.partition.firstDeadlineMs], [undefined, 20_000]);
  bench.partition.advanceTime(20_000, 100);
  assertEquals(bench.partition.firstDeadlineMs, undefined);
  assertEquals(bench.partition.idlePart?.repeated, undefined);
  assertEquals(bench.partition.idlePart?.nextOffset, 1);
});

Deno.test("a deduplication key applies until the delivery even if earlier messages have expired", () => {
  const bench = new Bench({ ttlMs: 500, leaseMs: 10_000 });
  bench.publish(0, { unique: "other" });
  assertEquals(bench.dispatch(0), [0]);
  bench.publish(600, { unique: "u", uniqueUntil: "delivery" });
  assertEquals(bench.isFree(610), false);
});
