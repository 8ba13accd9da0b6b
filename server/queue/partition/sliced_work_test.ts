/** From feature level 4 on, work that grows with a backlog runs in slices. */

import { assert, assertEquals } from "@std/assert";
import { TestShard } from "../_model/test_shard.ts";
import { type Command, type CommandOf, SettleOperation } from "../../../format/commands.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { hashAll } from "../machine/state_hash.ts";

const SLICE = 4;
const COUNT = 40;
const HOUR_MS = 3_600_000;
const SESSION = 3;
const PARTITION = { partitionId: 1 };

/** A partition with a backlog, whose shard is restored from a snapshot after every command. */
class Backlog extends TestShard {
  /** The most steps of any one command. */
  stepsMax = 0;
  /** The offsets of all deliveries, in order. */
  delivered: number[] = [];
  #published = 0;

  constructor(level: number, changes: Partial<QueueSettings>) {
    super({ dueAtOnce: SLICE });
    this.apply({ kind: "raiseLevel", level });
    const queue = { queueId: 1, queueName: "jobs", partitionNumber: 0 };
    const settings = queueSettings(changes);
    this.apply({ kind: "createPartition", ...PARTITION, ...queue, settings });
    this.apply({ kind: "openSession", timeoutMs: 5_000, clientName: "client" });
    // Each batch has its own expiry time.
    for (; this.#published < COUNT; this.nowMs++) this.publish(2);
  }

  get stats() {
    return this.machine.stats(1)!;
  }

  run(command: Command): void {
    this.apply(command);
    const { offset, count } = this.machine.effects.deliveries;
    this.delivered.push(...offset.slice(0, count));
    this.stepsMax = Math.max(this.stepsMax, this.machine.steps);
    this.restart();
  }

  publish(count: number): void {
    const batch = { baseSequence: this.#published, count, bytes: count };
    this.apply({ kind: "publish", sessionId: SESSION, ...PARTITION, ...batch });
    this.#published += count;
  }

  consume(prefetch = COUNT, consumerId = 1): void {
    const consumer = { sessionId: SESSION, consumerId, prefetch, drain: false };
    this.run({ kind: "attachConsumer", ...PARTITION, ...consumer });
  }

  edit(changes: Partial<QueueSettings>): void {
    const { settings, revision } = this.machine.identity(1)!;
    const state = { settings: { ...settings, ...changes }, revision: revision + 1, paused: false };
    this.run({ kind: "updatePartition", ...PARTITION, ...state });
  }

  purge(): void {
    this.run({ kind: "purgePartition", ...PARTITION });
  }

  /** Closes a session or a consumer, as the leader does. */
  close(command: CommandOf<"closeSession" | "detachConsumer">): void {
    for (const slice of this.machine.releasesBefore(command)) {
      for (const one of slice) this.apply(one);
    }
    this.run(command);
  }

  /** Applies ticks until no work is due. */
  finish(): void {
    while (this.machine.nextDeadlineMs(this.nowMs) !== undefined) this.run({ kind: "tick" });
  }
}

const OPERATIONS: Record<string, [Partial<QueueSettings>, (shard: Backlog) => void]> = {
  "a removed delay": [
    { delayMs: HOUR_MS, retroactiveDelay: true },
    (shard) => shard.edit({ delayMs: 0 }),
  ],
  "a lower maxMessages": [{ overflow: "dropOldest" }, (shard) => shard.edit({ maxMessages: 1 })],
  "a lower maxReady": [{ overflow: "dropOldest" }, (shard) => shard.edit({ maxReady: 1 })],
  "a session timeout": [{ leaseMs: HOUR_MS }, (shard) => {
    shard.consume();
    shard.run({ kind: "beginTerm" });
    shard.nowMs += 5_000;
  }],
  "closing a session": [{}, (shard) => {
    for (const [consumerId, prefetch] of [1, 2, 30, COUNT].entries()) {
      shard.consume(prefetch, consumerId);
    }
    shard.close({ kind: "closeSession", sessionId: SESSION });
  }],
  "closing a consumer": [{}, (shard) => {
    shard.consume();
    shard.close({ kind: "detachConsumer", sessionId: SESSION, consumerId: 1, ...PARTITION });
  }],
};

for (const [name, [settings, operation]] of Object.entries(OPERATIONS)) {
  Deno.test(`${name} has the same result in slices as in one command at level 3`, () => {
    const [whole, sliced] = [3, 4].map((level) => {
      const shard = new Backlog(level, settings);
      operation(shard);
      shard.finish();
      return shard;
    }) as [Backlog, Backlog];
    assertEquals(sliced.stats, whole.stats);
    assert(whole.stepsMax >= 30, `${whole.stepsMax} steps`);
    assert(sliced.stepsMax <= 2 * SLICE, `${sliced.stepsMax} steps`);
  });
}

Deno.test("a bulk change delivers nothing until it has finished", () => {
  const shard = new Backlog(4, { overflow: "dropOldest" });
  shard.edit({ maxMessages: 2 });
  shard.consume();
  assertEquals([shard.machine.hasBulkChange(1), shard.stats.leased], [true, 0]);
  shard.finish();
  assertEquals([shard.stats.dropped, shard.stats.leased], [COUNT - 2, 2]);
});

Deno.test("a standby gets the many leases of a closed consumer before any newer message", () => {
  const shard = new Backlog(4, { singleActiveConsumer: true });
  shard.consume(3 * SLICE, 1);
  shard.consume(COUNT, 2);
  shard.close({ kind: "detachConsumer", sessionId: SESSION, consumerId: 1, ...PARTITION });
  assertEquals(shard.delivered.slice(3 * SLICE), [...Array(COUNT).keys()]);
});

Deno.test("a large purge of jobs spares leased messages that are released right after it", () => {
  const shard = new Backlog(4, { resultTtlMs: HOUR_MS });
  shard.consume(3 * SLICE);
  shard.purge();
  shard.run({ kind: "detachConsumer", sessionId: SESSION, consumerId: 1, ...PARTITION });
  shard.finish();
  assertEquals([shard.stats.purged, shard.stats.ready], [COUNT - 3 * SLICE, 3 * SLICE]);
});

Deno.test("a shorter retroactive TTL delivers none of the messages that it expires", () => {
  const shard = new Backlog(4, { ttlMs: HOUR_MS, retroactiveTtl: true });
  shard.nowMs += 2_000;
  shard.edit({ ttlMs: 1_000 });
  shard.consume();
  shard.finish();
  assertEquals([shard.stats.expired, shard.stats.leased], [COUNT, 0]);
});

Deno.test("leftover due work continues only with a tick, or with a slice of new messages", () => {
  const shard = new Backlog(4, { delayMs: HOUR_MS });
  shard.pass(2 * HOUR_MS);
  shard.publish(SLICE - 1);
  shard.restart();
  assertEquals(shard.stats.ready, SLICE);
  shard.publish(1);
  assertEquals(shard.stats.ready, 2 * SLICE);
  shard.pass(0);
  assertEquals(shard.stats.ready, 3 * SLICE);
});

/** A backlog with jobs in every state: leased, released, failed with an error, and fresh. */
function mixedJobs(level: number): Backlog {
  const shard = new Backlog(level, { resultTtlMs: HOUR_MS });
  shard.consume(3 * SLICE);
  const settle = (operation: SettleOperation, offsets: number[], reason?: string): void => {
    const leases = { sessionId: SESSION, consumerId: 1, offsets, deliveryCounts: [1, 1] };
    shard.run({ kind: "settle", ...PARTITION, ...leases, operation, ...reason && { reason } });
  };
  shard.run({ kind: "detachSession", sessionId: SESSION, attachIndex: SESSION });
  settle(SettleOperation.return, [1, 7]);
  settle(SettleOperation.nack, [2, 9], "no connection");
  return shard;
}

function jobsOf({ machine }: Backlog) {
  return Array.from({ length: COUNT }, (_, offset) => machine.partition(1)!.job(offset));
}

Deno.test("a large purge reports every job as removed at once, and records them in slices", () => {
  const [whole, sliced] = [mixedJobs(4), mixedJobs(5)];
  sliced.stepsMax = 0;
  for (const shard of [whole, sliced]) shard.purge();
  const expected = jobsOf(whole);
  assertEquals([expected[2]!.state, expected[2]!.error], ["removed", "no connection"]);
  assertEquals([sliced.stats, sliced.machine.partition(1)!.results!.recordCount], [whole.stats, 0]);
  while (sliced.machine.nextDeadlineMs(sliced.nowMs) !== undefined) {
    assertEquals(jobsOf(sliced), expected);
    sliced.nowMs++;
    sliced.run({ kind: "tick" });
  }
  assertEquals(jobsOf(sliced), expected);
  assertEquals(sliced.machine.partition(1)!.results!.recordCount, sliced.stats.purged);
  assert(sliced.stepsMax <= 2 * SLICE, `${sliced.stepsMax} steps`);
});

Deno.test("jobs that are published or released while a purge writes its records stay", () => {
  const shard = mixedJobs(5);
  shard.purge();
  const { leased } = shard.stats;
  shard.publish(SLICE);
  shard.close({ kind: "detachConsumer", sessionId: SESSION, consumerId: 1, ...PARTITION });
  shard.finish();
  assertEquals([shard.stats.purged, shard.stats.ready], [COUNT - leased, leased + SLICE]);
});

Deno.test("a failover restarts all leases without visiting them", () => {
  const shard = new Backlog(4, { leaseMs: 2_000 });
  shard.consume();
  shard.nowMs += 1_500;
  shard.apply({ kind: "beginTerm" });
  assertEquals([shard.machine.steps, shard.machine.nextDeadlineMs()], [0, shard.nowMs + 2_000]);
  shard.restart();
  assertEquals(shard.machine.nextDeadlineMs(), shard.nowMs + 2_000);
});

Deno.test("a longer retroactive TTL visits no message, and keeps an earlier capture", () => {
  const shard = new Backlog(4, { ttlMs: HOUR_MS, retroactiveTtl: true });
  const [firstMs, hash] = [shard.machine.nextDeadlineMs()!, shard.machine.stateHash()];
  const capture = shard.machine.capture();
  shard.edit({ ttlMs: 2 * HOUR_MS });
  assertEquals([shard.stepsMax, shard.machine.nextDeadlineMs()], [0, firstMs + HOUR_MS]);
  assertEquals(hashAll(capture.parts()), hash);
});
