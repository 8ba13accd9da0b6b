/**
 * Checks that a stalled client never acts on a lease that it has lost.
 *
 * 1. **No late start.** A client can compute when a lease runs out: its duration after the leader
 *    stamped the delivery or the last renewal. From then on, no handler starts unless the lease is
 *    still running on the leader. A lease can also end earlier, by a purge, a cancellation, a lost
 *    session or a leader's fast clock. The client cannot know that at once, so only rule 2 applies.
 * 2. **Notification.** However a lease ends, its handler is notified within one lease duration and
 *    a second, once the client runs and can reach the leader. In a run with other faults, the bound
 *    is instead the deadline for all waits after the faults have ended (`simulation.ts`).
 * 3. **No delivery to a stalled consumer.** After one of its leases has expired, a frozen consumer
 *    gets no message. A request that it sent before the freeze may arrive late, and counts as a
 *    sign of life.
 *
 * Not checked: sessionless leases, deliveries below feature level 6, and a freeze between a
 * client's check and the handler's first line, which no client can exclude. Virtual time stands
 * still while a handler runs synchronously, so `tests/process/stalled_worker_test.ts` covers a
 * blocked event loop.
 *
 * @module
 */

import { decodeCommand } from "../../../lib/wire/mod.ts";
import type { Entry, Ready } from "../../../raft/mod.ts";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import type { Lease, ModelConsumer, ModelMessage } from "../model/message_model.ts";
import type { ModelPartition } from "../model/partition_model.ts";
import type { ShardModel } from "../model/queue_model.ts";
import type { Machine, World } from "../world/world.ts";

/** How an application receives its messages. */
export type ConsumerApi = "work()" | "consume()" | "batches()";

/** The lease of one delivery. Its times are virtual times, unless stated otherwise. */
export interface TrackedLease {
  readonly name: string;
  readonly message: ModelMessage;
  readonly lease: Lease;
  /** The deadline in log time, as of the previous entry. */
  deadlineMs: number;
  durationMs: number;
  /** When the lease runs out on an exact clock. */
  runsOutAtMs: number;
  /** When the first node applied the entry that ended the lease. */
  endedAtMs?: number;
  /** The client's machine, once a handler has started. */
  machine?: Machine;
}

/** The feature level from which nodes do their part of the three rules. */
const LEVEL_MIN = 6;

/** The time for a notification beyond one lease duration, which covers the next extension. */
const NOTIFY_MS = 1_000;

/** The time that a client may need to find the leaders and reattach after it was cut off. */
const RECONNECT_MS = 15_000;

/** Tracks the leases of all consumers, and the freezes of their clients. */
export class LeaseChecker {
  /** Set if nothing but freezes keeps clients from reaching the leaders. */
  isClusterCalm = false;
  readonly #world: World;
  /** When a leader stamped each entry that is not yet applied, by `SHARD TERM INDEX`. */
  readonly #stampedAtMs = new Map<string, number>();
  readonly #running = new WeakMap<ModelPartition, Map<Lease, TrackedLease>>();
  /** The leases of each message, by delivery count. */
  readonly #leases = new WeakMap<ModelMessage, Map<number, TrackedLease>>();
  /** Known from a consumer's first handler on. */
  readonly #machines = new WeakMap<ModelConsumer, Machine>();
  /** When the latest freeze of each machine ended, or `Infinity` while it lasts. */
  readonly #thawedAtMs = new Map<Machine, number>();
  /** The end of the latest freeze after which a client may have to reconnect. */
  readonly #cutOffUntilMs = new Map<Machine, number>();
  /** The frozen consumers that have let a lease expire, with their partitions. */
  readonly #stalled = new Map<ModelConsumer, ModelPartition>();

  constructor(world: World) {
    this.#world = world;
  }

  frozen(machine: Machine): void {
    this.#thawedAtMs.set(machine, Infinity);
  }

  /** `wasCutOff` is set if the freeze has delayed packets, and so may have broken connections. */
  thawed(machine: Machine, wasCutOff: boolean): void {
    this.#thawedAtMs.set(machine, this.#world.nowMs);
    if (wasCutOff) this.#cutOffUntilMs.set(machine, this.#world.nowMs);
    for (const consumer of this.#stalled.keys()) {
      if (this.#machines.get(consumer) === machine) this.#stalled.delete(consumer);
    }
  }

  /** Called before a replica writes entries. A leader has just timestamped them. */
  ready(shard: Shard, { entries }: Ready): void {
    if (!shard.leading) return;
    for (const { term, index } of entries) {
      if (term !== shard.term) continue;
      this.#stampedAtMs.set(`${shard.id} ${term} ${index}`, this.#world.nowMs);
    }
  }

  /** Called after the model has applied an entry. */
  applied(shard: ShardModel, entry: Entry): void {
    const key = `${shard.shard} ${entry.term} ${entry.index}`;
    const stampedAtMs = this.#stampedAtMs.get(key) ?? this.#world.nowMs;
    this.#stampedAtMs.delete(key);
    if (shard.index !== entry.index || shard.level < LEVEL_MIN) return;
    for (const partition of shard.partitions.values()) {
      this.#endLeases(shard, partition, stampedAtMs);
    }
    this.#followStalled(shard, entry);
    for (const partition of shard.partitions.values()) {
      for (const message of partition.leased) {
        const lease = message.lease!;
        if (lease.isReserved || lease.consumer.sessionId === 0) continue;
        const tracked = this.#running.get(partition)?.get(lease) ??
          this.#delivered(shard, entry, partition, message);
        if (tracked.deadlineMs === lease.deadlineMs) continue;
        tracked.deadlineMs = lease.deadlineMs;
        tracked.durationMs = lease.deadlineMs - shard.nowMs;
        tracked.runsOutAtMs = stampedAtMs + tracked.durationMs;
      }
    }
  }

  /** Checks the start of a handler. Returns its lease, if it is tracked. */
  started(
    machine: Machine,
    api: ConsumerApi,
    message: ModelMessage,
    deliveryCount: number,
  ): TrackedLease | undefined {
    const tracked = this.#leases.get(message)?.get(deliveryCount);
    if (tracked === undefined) return undefined;
    const { nowMs, counters } = this.#world;
    const { name, lease, endedAtMs, runsOutAtMs } = tracked;
    tracked.machine = machine;
    this.#machines.set(lease.consumer, machine);
    counters.add(`leases: starts checked in ${api}`);
    if (endedAtMs === undefined) return tracked;
    if (nowMs < runsOutAtMs) counters.add("leases: starts just after an early end");
    else {
      this.#world.violated(
        "no handler starts after its lease has ended",
        `${api} on ${machine.name} started ${name}, whose lease ran out at ` +
          `${runsOutAtMs.toFixed(3)} and ended at ${endedAtMs.toFixed(3)}; it is ${message.state}`,
      );
    }
    return tracked;
  }

  /** Checks a handler whose lease has ended, and that has not been notified yet. */
  runsOn({ name, machine, endedAtMs, durationMs }: TrackedLease): void {
    if (!this.isClusterCalm) return;
    const reachableSinceMs = Math.max(
      (this.#cutOffUntilMs.get(machine!) ?? -Infinity) + RECONNECT_MS,
      this.#thawedAtMs.get(machine!) ?? 0,
    );
    const waitedMs = this.#world.nowMs - Math.max(endedAtMs!, reachableSinceMs);
    if (waitedMs <= durationMs + NOTIFY_MS) return;
    this.#world.violated(
      "a handler is notified when its lease has ended",
      `${machine!.name} still runs ${name}, whose lease of ${durationMs} ms ended at ` +
        endedAtMs!.toFixed(3),
    );
  }

  #endLeases(shard: ShardModel, partition: ModelPartition, stampedAtMs: number): void {
    const running = this.#running.get(partition);
    for (const [lease, tracked] of running ?? []) {
      if (tracked.message.lease === lease) continue;
      running!.delete(lease);
      tracked.endedAtMs = this.#world.nowMs;
      // If log time has run slow, the leader may have reported a later end to the client.
      const leftMs = lease.deadlineMs - shard.nowMs;
      tracked.runsOutAtMs = Math.max(tracked.runsOutAtMs, stampedAtMs + leftMs);
      if (leftMs > 0 || !this.#isFrozen(lease.consumer)) continue;
      const when = tracked.machine === undefined ? "before their handler started" : "in a handler";
      shard.count(`leases: expired in a freeze, ${when}`);
      this.#stalled.set(lease.consumer, partition);
    }
  }

  /** Forgets the stalled consumers whose client has sent this entry. */
  #followStalled(shard: ShardModel, entry: Entry): void {
    if (this.#stalled.size === 0) return;
    const senders = sessionsThatSent(entry);
    for (const [consumer, partition] of this.#stalled) {
      if (partition.shard !== shard.shard) continue;
      if (senders.includes(consumer.sessionId)) this.#stalled.delete(consumer);
      else if (consumer.attached && consumer.held < consumer.prefetch && partition.counts.ready) {
        shard.count("leases: entries with ready messages and credit of a stalled consumer");
      }
    }
  }

  #delivered(
    shard: ShardModel,
    entry: Entry,
    partition: ModelPartition,
    message: ModelMessage,
  ): TrackedLease {
    const { offset, deliveryCount } = message;
    const lease = message.lease!;
    const name = `${partition.queue}/${partition.number} offset ${offset}, ` +
      `delivery ${deliveryCount}`;
    if (this.#stalled.has(lease.consumer)) {
      const { name: machine } = this.#machines.get(lease.consumer)!;
      shard.violated("a stalled consumer gets no messages", entry, `${name} to ${machine}`);
    }
    if (this.#isFrozen(lease.consumer)) shard.count("leases: deliveries to a frozen client");
    const tracked = { name, message, lease, deadlineMs: NaN, durationMs: 0, runsOutAtMs: 0 };
    if (!this.#running.has(partition)) this.#running.set(partition, new Map());
    this.#running.get(partition)!.set(lease, tracked);
    if (!this.#leases.has(message)) this.#leases.set(message, new Map());
    this.#leases.get(message)!.set(deliveryCount, tracked);
    return tracked;
  }

  #isFrozen(consumer: ModelConsumer): boolean {
    const machine = this.#machines.get(consumer);
    return machine !== undefined && this.#thawedAtMs.get(machine) === Infinity;
  }
}

/** The sessions whose requests an entry contains. */
function sessionsThatSent(entry: Entry): (number | undefined)[] {
  const command = decodeCommand(entry.data);
  if (command.kind === "settleGroup") return command.settles.map(({ sessionId }) => sessionId);
  // The leader writes a detach itself, when a connection has broken.
  return "sessionId" in command && command.kind !== "detachSession" ? [command.sessionId] : [];
}
