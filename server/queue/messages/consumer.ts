/**
 * The consumers of a partition, and the round-robin ring of those with credit (able to accept
 * another delivery).
 *
 * Round-robin is strict, per message: the consumer at the head of the ring gets one message and
 * moves to the tail, or leaves the ring when it runs out of credit. A consumer that gains credit
 * joins at the tail. A dispatch therefore never visits a consumer without credit.
 *
 * With `singleActiveConsumer`, only the oldest consumer that has not stopped gets credit. It keeps
 * that role while it is disconnected, so a failover does not change it.
 *
 * A consumer that lets a lease expire may be frozen, and every further delivery would fail too. It
 * is **unresponsive**, and has no credit, until its client settles a message or attaches it again.
 *
 * @module
 */

import type { EffectBuffer } from "./effects.ts";
import { invariant } from "../structures/invariant.ts";
import type { ConsumerSnapshot } from "../../../format/machine_snapshot.ts";
import { NO_SET, NO_WORDS } from "../structures/empty_collections.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { LargeSet } from "../structures/large_collections.ts";

/** The `poisonCandidate` of a consumer that has none. */
export const NO_POISON_CANDIDATE = -1;

/** The memory of a consumer, with its entries in the indexes of its partition and session. */
export const CONSUMER_BYTES = 400;

/** The head and tail of a linked list of leases. The links are in the lease table. */
export class SlotList {
  first = NO_SLOT;
  last = NO_SLOT;
}

/** A partition's leases of one duration, sorted by deadline. */
export interface LeaseLane {
  readonly leaseMs: number;
  readonly leases: SlotList;
  /** No lease expires earlier, whatever its slot says: see `LeaseTable.extendAll`. */
  deadlineMsMin: number;
  /** The number of consumers that use this duration. */
  consumers: number;
}

/** A consumer attached to one partition. Its fields are changed by the partition and its tables. */
export class Consumer {
  readonly sessionId: number;
  readonly consumerId: number;
  readonly partitionId: number;
  prefetch: number;
  /** The number of leases that it holds. */
  held = 0;
  /**
   * The offset of its poison candidate (see `lifecycle.ts`). It gets no other message meanwhile.
   */
  poisonCandidate = NO_POISON_CANDIDATE;
  /**
   * The poison candidate is reserved but not delivered yet: the consumer must first settle its
   * other messages.
   */
  isCandidatePending = false;
  /** Whether a poison candidate is delivered to it alone. */
  isolatesPoison = true;
  /** Notify the client once when no message is ready. */
  draining = false;
  /** The client has attached it since the session last lost its connection. */
  attached = true;
  /** It gets deliveries: both it and its session are attached. */
  receiving = false;
  /** One of its leases has expired, and its client has shown no sign of life since. */
  isUnresponsive = false;

  /** No other consumer may attach until it stops. */
  isExclusive = false;
  /** It only keeps and pulls leases, and does not count as a consumer. It never resumes. */
  isStopped = false;
  /** It waits for the single active consumer to leave. */
  isStandby = false;

  /** Its lease duration; 0 uses the queue's setting. */
  leaseMs = 0;
  lane: LeaseLane | undefined = undefined;
  /** Its leases, in the order granted, except a lone one. Only `LeaseTable` reads this. */
  readonly leases = new SlotList();

  /**
   * Its neighbors in the ring. The only member of a ring has no neighbors, so membership needs its
   * own flag, `inRing`.
   */
  ringPrevious: Consumer | undefined = undefined;
  ringNext: Consumer | undefined = undefined;
  inRing = false;

  /** Its index among the partition's consumers, set during a capture. */
  place = 0;

  constructor(sessionId: number, consumerId: number, partitionId: number, prefetch: number) {
    this.sessionId = sessionId;
    this.consumerId = consumerId;
    this.partitionId = partitionId;
    this.prefetch = prefetch;
  }

  /** Whether its client can be expected to process a delivery. */
  get isReachable(): boolean {
    return this.receiving && !this.isUnresponsive;
  }

  get hasCredit(): boolean {
    return this.isReachable && this.held < this.prefetch && !this.isStandby &&
      this.poisonCandidate === NO_POISON_CANDIDATE;
  }
}

/** The consumers of a partition that have credit, in round-robin order. */
export class ReadyRing {
  #head: Consumer | undefined;
  #tail: Consumer | undefined;

  /** The next consumer; `undefined` if none has credit. */
  get head(): Consumer | undefined {
    return this.#head;
  }

  /** The first consumer without leases that isolates poison candidates, or else the head. */
  get firstIdle(): Consumer {
    for (const consumer of this) {
      if (consumer.held === 0 && consumer.isolatesPoison) return consumer;
    }
    return this.#head!;
  }

  /** Adds a consumer at the tail. */
  join(consumer: Consumer): void {
    invariant(!consumer.inRing, "A consumer joins the ring at most once");
    consumer.inRing = true;
    consumer.ringPrevious = this.#tail;
    consumer.ringNext = undefined;
    if (this.#tail === undefined) this.#head = consumer;
    else this.#tail.ringNext = consumer;
    this.#tail = consumer;
  }

  leave(consumer: Consumer): void {
    invariant(consumer.inRing, "Only a member leaves the ring");
    const { ringPrevious, ringNext } = consumer;
    if (ringPrevious === undefined) this.#head = ringNext;
    else ringPrevious.ringNext = ringNext;
    if (ringNext === undefined) this.#tail = ringPrevious;
    else ringNext.ringPrevious = ringPrevious;
    consumer.ringPrevious = undefined;
    consumer.ringNext = undefined;
    consumer.inRing = false;
  }

  /** After a delivery to the head: moves it to the tail, or removes it if it has no credit left. */
  endTurn(head: Consumer): void {
    if (head.held < head.prefetch) this.rotate();
    else this.leave(head);
  }

  /** Moves the head to the tail. */
  rotate(): void {
    const head = this.#head;
    if (head === undefined || head === this.#tail) return;
    this.leave(head);
    this.join(head);
  }

  /** Iterates in round-robin order. The ring must not change meanwhile. */
  *[Symbol.iterator](): IterableIterator<Consumer> {
    for (let at = this.#head; at !== undefined; at = at.ringNext) yield at;
  }
}

// Shared, because many partitions may have no consumer.
const NO_CONSUMERS: readonly ConsumerSnapshot[] = [];
/** The captured ring of every partition with one consumer that has credit. */
const RING_OF_ONE = Uint32Array.of(0);

/** All consumers of one partition. */
export class PartitionConsumers {
  #all: Set<Consumer> = NO_SET;
  /** The consumers with credit. */
  readonly ring = new ReadyRing();
  /** The number of consumers with `draining` set. */
  #drainingCount = 0;
  #stoppedCount = 0;
  #hasExclusive = false;
  #isSingleActive = false;

  /** All consumers, in order of first attachment. */
  get all(): ReadonlySet<Consumer> {
    return this.#all;
  }

  /** The number of consumers that have not stopped. */
  get count(): number {
    return this.#all.size - this.#stoppedCount;
  }

  /** Whether exclusivity allows another consumer. */
  admits(isExclusive: boolean): boolean {
    return isExclusive ? this.count === 0 : !this.#hasExclusive;
  }

  /** Applies the setting `singleActiveConsumer`. */
  setSingleActive(isSingleActive: boolean): void {
    if (this.#isSingleActive === isSingleActive) return;
    this.#isSingleActive = isSingleActive;
    let isFirst = true;
    for (const consumer of this.#all) {
      if (consumer.isStopped) continue;
      consumer.isStandby = isSingleActive && !isFirst;
      isFirst = false;
      this.refresh(consumer);
    }
  }

  /** Stops a consumer. It keeps its leases. */
  stop(consumer: Consumer): void {
    if (consumer.isStopped) return;
    consumer.isStopped = true;
    this.#stoppedCount++;
    this.#resign(consumer);
  }

  /** Frees the roles of a consumer that has stopped or left. */
  #resign(consumer: Consumer): void {
    if (consumer.isExclusive) this.#hasExclusive = false;
    const wasActive = this.#isSingleActive && !consumer.isStandby;
    consumer.isExclusive = consumer.isStandby = false;
    const successor = wasActive ? this.#all.values().find((one) => !one.isStopped) : undefined;
    if (successor === undefined) return;
    successor.isStandby = false;
    this.refresh(successor);
  }

  /** Adds a consumer, but not to the ring. */
  add(consumer: Consumer): void {
    invariant(!this.#all.has(consumer), "A consumer is attached once");
    if (this.#all === NO_SET) this.#all = new LargeSet();
    if (consumer.isStopped) this.#stoppedCount++;
    else consumer.isStandby = this.#isSingleActive && this.count > 0;
    this.#hasExclusive ||= consumer.isExclusive;
    this.#all.add(consumer);
  }

  /** Removes a consumer. The caller must release its leases. */
  remove(consumer: Consumer): void {
    const wasAttached = this.#all.delete(consumer);
    invariant(wasAttached, "Only an attached consumer is detached");
    consumer.attached = false;
    consumer.receiving = false;
    consumer.isUnresponsive = false;
    this.setDraining(consumer, false);
    this.refresh(consumer);
    if (consumer.isStopped) this.#stoppedCount--;
    else this.#resign(consumer);
  }

  /** Updates a consumer's membership in the ring after its credit may have changed. */
  refresh(consumer: Consumer): void {
    if (consumer.hasCredit === consumer.inRing) return;
    if (consumer.inRing) this.ring.leave(consumer);
    else this.ring.join(consumer);
  }

  /** Sets whether the client is notified when no message is ready. */
  setDraining(consumer: Consumer, draining: boolean): void {
    if (consumer.draining === draining) return;
    consumer.draining = draining;
    this.#drainingCount += draining ? 1 : -1;
  }

  /** Notifies draining consumers that no message is ready. */
  reportDrained(effects: EffectBuffer): void {
    if (this.#drainingCount === 0) return;
    for (const consumer of this.#all) {
      if (!consumer.draining || !consumer.receiving || consumer.isCandidatePending) continue;
      const { sessionId, consumerId, partitionId } = consumer;
      effects.drained.push({ sessionId, consumerId, partitionId });
      this.setDraining(consumer, false);
    }
  }

  /**
   * Copies the consumers, and sets the `place` of each. `ring` has the places of those with credit,
   * in round-robin order.
   */
  capture(): { consumers: readonly ConsumerSnapshot[]; ring: Uint32Array } {
    if (this.#all.size === 0) return { consumers: NO_CONSUMERS, ring: NO_WORDS };
    const consumers = [...this.#all].map(snapshotOf);
    if (this.ring.head === undefined) return { consumers, ring: NO_WORDS };
    const ring = consumers.length === 1
      ? RING_OF_ONE
      : Uint32Array.from(this.ring, ({ place }) => place);
    return { consumers, ring };
  }

  checkInvariants(): void {
    let draining = 0;
    let inRing = 0;
    for (const consumer of this.#all) {
      if (consumer.draining) draining++;
      if (consumer.inRing) inRing++;
      invariant(
        consumer.inRing === consumer.hasCredit,
        "A consumer is in the ring exactly if it has credit",
      );
    }
    let members = 0;
    for (const consumer of this.ring) {
      invariant(this.#all.has(consumer), "Only attached consumers are in the ring");
      members++;
    }
    invariant(members === inRing, "The ring's links match the inRing flags");
    invariant(draining === this.#drainingCount, "The count of draining consumers is correct");
    const counted = [...this.#all].filter(({ isStopped }) => !isStopped);
    invariant(counted.length === this.count, "The count of stopped consumers is correct");
    invariant(
      counted.every(({ isStandby }, at) => isStandby === (this.#isSingleActive && at > 0)),
      "The single active consumer is the oldest",
    );
    invariant(
      counted.some(({ isExclusive }) => isExclusive) === this.#hasExclusive &&
        (!this.#hasExclusive || counted.length === 1),
      "An exclusive consumer is the only one",
    );
  }
}

function snapshotOf(consumer: Consumer, place: number): ConsumerSnapshot {
  const { sessionId, consumerId, prefetch, attached, draining, leaseMs } = consumer;
  consumer.place = place;
  return {
    sessionId,
    consumerId,
    prefetch,
    attached,
    draining,
    ...(leaseMs === 0 ? {} : { leaseMs }),
    ...(consumer.isExclusive ? { exclusive: true } : {}),
    ...(consumer.isStopped ? { stopped: true } : {}),
    ...(consumer.isolatesPoison ? {} : { noIsolation: true }),
    ...(consumer.isUnresponsive ? { unresponsive: true } : {}),
  };
}
