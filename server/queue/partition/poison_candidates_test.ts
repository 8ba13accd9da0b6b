/**
 * A poison candidate is delivered alone, so that it causes no other message to be dead-lettered.
 */

import { assertEquals } from "@std/assert";
import { SettleOperation } from "../../../format/commands.ts";
import { Consumer } from "../messages/consumer.ts";
import { EffectBuffer } from "../messages/effects.ts";
import type { PartitionShard } from "../features/history.ts";
import { Partition } from "./partition.ts";
import { partsOfPartition } from "./partition_capture.ts";
import type { PartitionContent } from "../../../format/machine_snapshot.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { deadLetteringShard, NO_SHARD } from "../_model/test_shard.ts";

const { ack, nack, extend } = SettleOperation;

/**
 * A partition in a shard that supports poison candidates. Deliveries are "worker:offset", with an
 * "xN" suffix for a redelivery.
 */
class Bench {
  readonly dead: number[] = [];
  partition: Partition;
  nowMs = 0;
  #entryIndex = 100;
  readonly #shard: PartitionShard;
  readonly #effects = new EffectBuffer();

  constructor(settings: Partial<QueueSettings> = {}, level = 1) {
    const shard = { ...NO_SHARD, level };
    this.#shard = deadLetteringShard(({ offset }) => this.dead.push(offset) > 0, shard);
    const identity = {
      id: 1,
      queueId: 1,
      queueName: "jobs",
      number: 0,
      settings: queueSettings({ leaseMs: 1_000, backoffFirstMs: 0, ...settings }),
      paused: false,
      revision: 0,
    };
    this.partition = new Partition(identity, this.#shard);
  }

  worker(name: number, prefetch = 10): Consumer {
    const worker = new Consumer(name, 1, 1, prefetch);
    worker.receiving = true;
    this.partition.attach(worker, this.nowMs);
    return worker;
  }

  publish(count: number, key?: (position: number) => string): void {
    const details = key && { hasOptions: false, at: (at: number) => ({ key: key(at) }) };
    this.partition.publish({
      publisher: 0,
      count,
      bytes: count,
      entryIndex: this.#entryIndex++,
      term: 1,
      details,
    }, this.nowMs);
  }

  /** Simulates the timeout of a worker's session. */
  lose(worker: Consumer): void {
    this.partition.detach(worker, "sessionTimedOut", this.nowMs);
  }

  settle(worker: Consumer, offset: number, operation: SettleOperation = ack): void {
    const slot = this.partition.view().heldBy(worker).find((one) => one.offset === offset)!;
    const words = { operation, offsets: [offset], deliveryCounts: [slot.deliveryCount] };
    assertEquals([...this.partition.lifecycle.settle(worker, words, this.nowMs)], [0]);
  }

  dispatch(): string {
    this.#effects.clear();
    this.partition.dispatcher.dispatch(this.nowMs, this.#effects);
    this.partition.checkInvariants();
    const { deliveries, drained } = this.#effects;
    const texts = Array.from({ length: deliveries.count }, (_, at) => {
      const times = deliveries.deliveryCount[at]!;
      return `${deliveries.sessionId[at]}:${deliveries.offset[at]}${times > 1 ? `x${times}` : ""}`;
    });
    return [...texts, ...drained.map(({ sessionId }) => `drained ${sessionId}`)].join(" ");
  }

  /** Restores the partition from a snapshot, and returns the workers in attachment order. */
  restart(): Consumer[] {
    const parts = [...partsOfPartition(this.partition.capture(this.nowMs))];
    const workers: Consumer[] = [];
    const addConsumer = (worker: Consumer) => void workers.push(worker);
    this.partition = Partition.restore(parts[0] as never, this.#shard);
    const restorer = this.partition.restorer({ get: () => ({ state: "attached", addConsumer }) });
    for (const part of parts.slice(1)) restorer.take(part as PartitionContent);
    this.partition.checkInvariants();
    assertEquals([...partsOfPartition(this.partition.capture(this.nowMs))], parts);
    return workers;
  }
}

/**
 * Sets up a partition in which message 0 is a poison candidate, reserved for worker 2 until it has
 * settled message 1.
 */
function suspectThatWaits(): { bench: Bench; busy: Consumer } {
  const bench = new Bench({ maxDeliveries: 2 });
  const lost = bench.worker(1, 1);
  bench.publish(1);
  bench.dispatch();
  const busy = bench.worker(2, 2);
  bench.publish(1);
  bench.dispatch();
  bench.lose(lost);
  assertEquals(bench.dispatch(), "");
  return { bench, busy };
}

Deno.test("a poison message is dead-lettered alone, at its last delivery", () => {
  const bench = new Bench({ maxDeliveries: 3 });
  bench.publish(4);
  for (const [name, count] of [[1, ""], [2, "x2"]] as const) {
    const worker = bench.worker(name);
    assertEquals(bench.dispatch(), [0, 1, 2, 3].map((at) => `${name}:${at}${count}`).join(" "));
    bench.lose(worker);
  }
  bench.worker(3);
  assertEquals(bench.dispatch(), "3:0x3");
  const [third] = bench.restart();
  bench.lose(third!);
  assertEquals(bench.dead, [0]);
  const fourth = bench.worker(4);
  for (const offset of [1, 2, 3]) {
    assertEquals(bench.dispatch(), `4:${offset}x3`);
    bench.settle(fourth, offset);
  }
  assertEquals([bench.partition.stats().acked, bench.dead], [3, [0]]);
  assertEquals(bench.partition.capture(0).partition.suspects, undefined);
});

Deno.test("a poison candidate waits until its consumer has settled everything else, without blocking others", () => {
  const bench = new Bench({ maxDeliveries: 2 });
  const lost = bench.worker(1, 1);
  bench.publish(1);
  bench.dispatch();
  bench.worker(2, 2);
  bench.worker(3, 2);
  bench.publish(2);
  assertEquals(bench.dispatch(), "2:1 3:2");
  bench.lose(lost);
  assertEquals(bench.dispatch(), "", "both have something");
  bench.publish(2);
  assertEquals(bench.dispatch(), "3:3", "its consumer gets no new messages");
  const [busy] = bench.restart();
  assertEquals(bench.partition.view().heldBy(busy!).map(({ offset }) => offset), [1]);
  bench.settle(busy!, 1);
  assertEquals(bench.dispatch(), "2:0x2");
  bench.settle(busy!, 0);
  assertEquals(bench.dispatch(), "2:4");
});

Deno.test("a waiting poison candidate is released when its consumer stays busy or detaches", () => {
  const { bench, busy } = suspectThatWaits();
  const idle = bench.worker(3);
  // A busy worker extends its lease, while that of the undelivered candidate expires.
  bench.nowMs = 600;
  bench.settle(busy, 1, extend);
  bench.nowMs = 1_000;
  bench.partition.advanceTime(bench.nowMs, 100);
  assertEquals(bench.dispatch(), "3:0x2");
  bench.partition.detach(idle, undefined, bench.nowMs);
  assertEquals(bench.dispatch(), "");
  bench.lose(busy);
  bench.worker(4);
  assertEquals([bench.dispatch(), bench.dead], ["4:0x3", []], "neither has failed with it");
});

Deno.test("a draining consumer is not reported drained while a poison candidate waits for it", () => {
  const bench = new Bench({ maxDeliveries: 2 });
  const lost = bench.worker(1, 1);
  bench.publish(1);
  bench.dispatch();
  const busy = bench.worker(2, 2);
  bench.publish(1);
  bench.dispatch();
  bench.lose(lost);
  bench.partition.setDraining(busy, true);
  assertEquals(bench.dispatch(), "");
  bench.settle(busy, 1);
  assertEquals(bench.dispatch(), "2:0x2 drained 2");
});

Deno.test("a nacked message is redelivered with others, and is not dead-lettered when such a worker is lost", () => {
  const bench = new Bench({ maxDeliveries: 2 });
  const worker = bench.worker(1);
  bench.publish(3);
  bench.dispatch();
  for (const offset of [0, 1]) bench.settle(worker, offset, nack);
  assertEquals(bench.dispatch(), "1:0x2 1:1x2");
  bench.lose(worker);
  assertEquals(bench.dead, []);
  const next = bench.worker(2);
  assertEquals(bench.dispatch(), "2:0x3");
  bench.settle(next, 0, nack);
  assertEquals(bench.dead, [0]);
});

Deno.test("all messages of a lost worker are dead-lettered with maxDeliveries 1, or at an older feature level", () => {
  for (
    const bench of [
      new Bench({ maxDeliveries: 1 }),
      new Bench({ maxDeliveries: 2 }, 0),
    ]
  ) {
    bench.publish(3);
    for (let run = 1; run <= bench.partition.identity.settings.maxDeliveries; run++) {
      const worker = bench.worker(run);
      bench.dispatch();
      bench.lose(worker);
    }
    assertEquals(bench.dead, [0, 1, 2]);
  }
});

Deno.test("keys keep their order while one of their messages is a poison candidate", () => {
  const bench = new Bench({ maxDeliveries: 2, order: "key" });
  bench.publish(4, (position) => "aabb"[position]!);
  const lost = bench.worker(1);
  assertEquals(bench.dispatch(), "1:0 1:2");
  bench.lose(lost);
  const worker = bench.worker(2);
  for (const offset of [0, 2]) {
    assertEquals(bench.dispatch(), `2:${offset}x2`);
    bench.settle(worker, offset);
  }
  assertEquals(bench.dispatch(), "2:1 2:3");
});

for (const [level, counts] of [[1, [0, 1]], [2, [1, 0]]] as const) {
  Deno.test(`from level 2 on, a moving partition releases an undelivered poison candidate: ${level}`, () => {
    const { bench, busy } = suspectThatWaits();
    bench.settle(busy, 1);
    bench.partition.close(bench.nowMs, level);
    const { ready, leased } = bench.partition.stats();
    assertEquals([ready, leased], [...counts]);
  });
}

Deno.test("a consumer without isolation gets poison candidates up to its prefetch", () => {
  const bench = new Bench({ maxDeliveries: 2 });
  const lost = bench.worker(1);
  bench.publish(2);
  bench.dispatch();
  bench.lose(lost);
  bench.worker(2).isolatesPoison = false;
  assertEquals(bench.dispatch(), "2:0x2 2:1x2");
  const [restored] = bench.restart();
  bench.publish(1);
  assertEquals(bench.dispatch(), "2:2");
  bench.lose(restored!);
  assertEquals(bench.dead, [0, 1]);
});
