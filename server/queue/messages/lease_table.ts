/**
 * The leases of a partition: their holders and deadlines.
 *
 * A lease has a slot (`lease_slots.ts`). It is in two lists: the leases of its
 * consumer, and its **lane**, the leases of the same duration. Time never goes backward, so
 * appending a new or extended lease keeps a lane sorted by deadline. Consumers without their own
 * lease duration share a lane, so most partitions have one.
 *
 * A **sessionless** lease can be settled by any caller that presents its offset and delivery count.
 * A **shared** lease is a sessionless lease that belongs to every caller that has ever received the
 * message in that mode (`lifecycle.ts`). Each has its own duration, so these leases are in a heap
 * instead of a lane.
 *
 * A **lone** lease, a consumer's lease in a table without slots, is stored in the table itself and
 * is in no list. It moves to a slot when it changes or a second lease follows. A partition with one
 * message at a time therefore touches few objects.
 *
 * @module
 */

import { SHARED_CONSUMER_ID } from "../../../format/commands.ts";
import { Consumer, type LeaseLane, NO_POISON_CANDIDATE, SlotList } from "./consumer.ts";
import { invariant } from "../structures/invariant.ts";
import { Chain, LeaseSlots } from "./lease_slots.ts";
import type { LeaseSnapshot, SessionlessLeaseSnapshot } from "../../../format/machine_snapshot.ts";
import { NO_NUMBERS, NO_WORDS } from "../structures/empty_collections.ts";
import { RankHeap } from "../structures/rank_heap.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { Spares } from "../structures/spares.ts";
import { countStep } from "../structures/work.ts";
import { LargeSet } from "../structures/large_collections.ts";

/** An empty table of up to this capacity returns its slots to the pool. */
const CAPACITY_POOLED = 16;
/**
 * A larger empty table keeps up to this capacity, so that a partition without a backlog does not
 * allocate.
 */
const CAPACITY_KEPT = 65_536;
/**
 * The heap of sessionless leases is rebuilt only when it has more stale entries than live ones, by
 * this margin.
 */
const STALE_MIN = 4_096;

/** The slot of a lone lease, before and after it is stored. */
const LONE_SLOT = 0;

/** The captured consumer leases. The message table has their other fields. */
export type LeasesState = Pick<LeaseSnapshot, "offset" | "deadlineMs" | "holder">;

/** The captured sessionless leases. The shared ones come last. */
export type SessionlessState = readonly Pick<
  SessionlessLeaseSnapshot,
  "shared" | "offset" | "deadlineMs" | "leaseMs"
>[];

const NO_LEASES: LeasesState = { offset: NO_NUMBERS, deadlineMs: NO_NUMBERS, holder: NO_WORDS };
const NO_SESSIONLESS: SessionlessState = [];

// Shared, because many partitions may have no leases.
const NO_SLOTS = new LeaseSlots();
const NO_LANES: readonly LeaseLane[] = [];
const NO_DEADLINES = new RankHeap();

const spareSlots = new Spares<LeaseSlots>();

/** Maps a message's offset to the slot of its lease, or to `NO_SLOT` if it is not leased. */
export interface LeaseLookup {
  leaseOf(offset: number): number;
}

export class LeaseTable {
  #slots = NO_SLOTS;
  #size = 0;
  /** Set while there is a lone lease. */
  #loneHolder: Consumer | undefined;
  #loneOffset = 0;
  #loneDeadlineMs = 0;
  /** The lanes in use, shortest first. */
  #lanes = NO_LANES;
  #sessionlessHolder: Consumer | undefined;
  #sharedHolder: Consumer | undefined;
  /** The offsets of sessionless leases, by deadline. Ended ones are deleted lazily. */
  #sessionless = NO_DEADLINES;
  readonly #messages: LeaseLookup;

  constructor(messages: LeaseLookup = { leaseOf: () => NO_SLOT }) {
    this.#messages = messages;
  }

  get size(): number {
    return this.#size;
  }

  get memoryBytes(): number {
    return this.#slots.capacity * 48;
  }

  /**
   * The placeholder holder of unshared sessionless leases. It is never registered or dispatched to.
   */
  get sessionlessHolder(): Consumer {
    return this.#sessionlessHolder ??= new Consumer(0, 0, 0, 0);
  }

  /** The placeholder holder of shared leases. */
  get sharedHolder(): Consumer {
    return this.#sharedHolder ??= new Consumer(0, SHARED_CONSUMER_ID, 0, 0);
  }

  /** The lease that expires first; `NO_SLOT` if there is none. */
  get first(): number {
    if (this.#size === 0) return NO_SLOT;
    if (this.#loneHolder !== undefined) return LONE_SLOT;
    let first = NO_SLOT;
    for (const { leases } of this.#lanes) {
      if (leases.first === NO_SLOT) continue;
      if (first === NO_SLOT || this.deadlineAt(leases.first) < this.deadlineAt(first)) {
        first = leases.first;
      }
    }
    if (this.#sessionless.size === 0) return first;
    const sessionless = this.#firstSessionless;
    if (sessionless === NO_SLOT) return first;
    return first === NO_SLOT || this.deadlineAt(sessionless) < this.deadlineAt(first)
      ? sessionless
      : first;
  }

  /** The earliest deadline, if any. */
  get firstDeadlineMs(): number | undefined {
    const { first } = this;
    return first === NO_SLOT ? undefined : this.deadlineAt(first);
  }

  offsetAt(slot: number): number {
    return this.#loneHolder === undefined ? this.#slots.offsetAt(slot) : this.#loneOffset;
  }

  holderAt(slot: number): Consumer {
    return this.#loneHolder ?? this.#slots.holderAt(slot)!;
  }

  deadlineAt(slot: number): number {
    if (this.#loneHolder !== undefined) return this.#loneDeadlineMs;
    return Math.max(this.#slots.deadlineAt(slot), this.holderAt(slot).lane?.deadlineMsMin ?? 0);
  }

  /** The duration of a lease, from its start or last extension. */
  durationAt(slot: number): number {
    return this.holderAt(slot).lane?.leaseMs ?? this.#slots.durationAt(slot);
  }

  /**
   * When a lease began, or when it was last extended before the snapshot that it was restored from.
   */
  startAt(slot: number): number {
    const deadlineMs = this.#loneHolder ? this.#loneDeadlineMs : this.#slots.deadlineAt(slot);
    return this.#slots.startAt(slot) || deadlineMs - this.durationAt(slot);
  }

  /** The lease that a consumer was granted first; `NO_SLOT` if it holds none. */
  oldestOf(consumer: Consumer): number {
    return consumer === this.#loneHolder ? LONE_SLOT : consumer.leases.first;
  }

  /** The offsets that a consumer holds, sorted so that every replica gets the same order. */
  heldBy(consumer: Consumer): number[] {
    return this.#slotsOf(consumer).map((slot) => this.offsetAt(slot));
  }

  /** Yields all leased offsets, unordered. */
  *offsets(): Generator<number> {
    if (this.#loneHolder !== undefined) return yield this.#loneOffset;
    for (const { leases } of this.#lanes) {
      for (const slot of this.#slots.slotsIn(leases, Chain.lane)) yield this.offsetAt(slot);
    }
    for (const slot of this.#sessionlessSlots()) yield this.offsetAt(slot);
  }

  /** Sets a consumer's lease duration, and restarts its leases with it. */
  setDuration(consumer: Consumer, leaseMs: number, nowMs: number): void {
    const { lane } = consumer;
    if (lane?.leaseMs === leaseMs) return;
    this.#storeLone();
    const slots = this.#slotsOf(consumer);
    countStep(slots.length);
    for (const slot of slots) this.#slots.unlink(lane!.leases, Chain.lane, slot);
    if (lane !== undefined) this.#leaveLane(lane);
    consumer.lane = this.#enterLane(leaseMs);
    for (const slot of slots) this.#append(slot, nowMs + leaseMs);
  }

  /** Removes a consumer without leases from its lane. */
  removeConsumer(consumer: Consumer): void {
    invariant(consumer.held === 0, "A removed consumer holds no leases");
    this.#leaveLane(consumer.lane!);
    consumer.lane = undefined;
  }

  /**
   * Leases a message, and returns the slot. `deadlineMs` must not precede any other deadline in the
   * lane. `sessionlessMs` is the duration of a sessionless lease.
   */
  lease(offset: number, consumer: Consumer, deadlineMs: number, sessionlessMs = 0): number {
    consumer.held++;
    if (this.#size++ === 0 && this.#slots === NO_SLOTS && consumer.lane !== undefined) {
      this.#loneHolder = consumer;
      this.#loneOffset = offset;
      this.#loneDeadlineMs = deadlineMs;
      return LONE_SLOT;
    }
    this.#storeLone();
    return this.#store(offset, consumer, deadlineMs, sessionlessMs);
  }

  release(slot: number): void {
    const consumer = this.#loneHolder ?? this.#slots.holderAt(slot);
    invariant(consumer !== undefined, "Only a leased message is released");
    consumer.held--;
    this.#size--;
    if (consumer.poisonCandidate === this.offsetAt(slot)) {
      consumer.poisonCandidate = NO_POISON_CANDIDATE;
      consumer.isCandidatePending = false;
    }
    if (this.#loneHolder !== undefined) {
      this.#loneHolder = undefined;
      return;
    }
    const { lane } = consumer;
    if (lane !== undefined) this.#slots.unlink(lane.leases, Chain.lane, slot);
    this.#slots.unlink(consumer.leases, Chain.holder, slot);
    this.#slots.free(slot);
    if (lane === undefined) this.#compactSessionless();
    if (this.#size === 0) this.#releaseSlots();
  }

  /** Restarts a lease. A sessionless lease may get a new duration. */
  extend(slot: number, nowMs: number, sessionlessMs = this.durationAt(slot)): void {
    this.#storeLone();
    this.#slots.setStart(slot, this.startAt(slot));
    const { lane } = this.holderAt(slot);
    if (lane === undefined) {
      this.#setSessionless(slot, nowMs + sessionlessMs, sessionlessMs);
      return this.#compactSessionless();
    }
    const { leases, leaseMs } = lane;
    this.#slots.unlink(leases, Chain.lane, slot);
    this.#append(slot, nowMs + leaseMs);
  }

  /** Restarts all consumer leases, keeping their order. This visits none of them. */
  extendAll(nowMs: number): void {
    this.#storeLone();
    for (const lane of this.#lanes) lane.deadlineMsMin = nowMs + lane.leaseMs;
  }

  /** Copies the consumer leases, by lane and then deadline, each with the `place` of its holder. */
  capture(): LeasesState {
    const size = this.#size - this.#sessionlessSize;
    if (size === 0) return NO_LEASES;
    const offset = new Float64Array(size);
    const deadlineMs = new Float64Array(size);
    const holder = new Uint32Array(size);
    if (this.#loneHolder !== undefined) {
      offset[0] = this.#loneOffset;
      deadlineMs[0] = this.#loneDeadlineMs;
      holder[0] = this.#loneHolder.place;
    }
    let at = 0;
    for (const { leases } of this.#lanes) {
      for (
        let slot = leases.first;
        slot !== NO_SLOT;
        slot = this.#slots.next(slot, Chain.lane), at++
      ) {
        offset[at] = this.offsetAt(slot);
        deadlineMs[at] = this.deadlineAt(slot);
        holder[at] = this.holderAt(slot).place;
      }
    }
    return { offset, deadlineMs, holder };
  }

  /** Copies the sessionless leases, sorted by offset. */
  captureSessionless(): SessionlessState {
    if (this.#sessionlessSize === 0) return NO_SESSIONLESS;
    return this.#sessionlessHolders.map((holder) => {
      const slots = this.#slotsOf(holder);
      return {
        ...(holder === this.#sharedHolder ? { shared: true } : {}),
        offset: Float64Array.from(slots, (slot) => this.offsetAt(slot)),
        deadlineMs: Float64Array.from(slots, (slot) => this.deadlineAt(slot)),
        leaseMs: Uint32Array.from(slots, (slot) => this.#slots.durationAt(slot)),
      };
    });
  }

  checkInvariants(consumers: Iterable<Consumer>): void {
    let held = this.#checkSessionless();
    for (const consumer of consumers) {
      const slots = this.#slotsOf(consumer);
      invariant(slots.length === consumer.held, "A consumer's lease count matches its list");
      invariant(
        slots.every((slot) => this.holderAt(slot) === consumer),
        "A lease in a consumer's list belongs to that consumer",
      );
      held += slots.length;
    }
    invariant(held === this.#size, "Every lease belongs to an attached consumer or is sessionless");
    let leased = this.#sessionlessSize;
    let lastMs = -1;
    for (const { leaseMs, leases, consumers } of this.#lanes) {
      invariant(consumers > 0 && leaseMs > lastMs, "Lanes are in use and sorted");
      lastMs = leaseMs;
      let deadlineMs = -Infinity;
      let previous = NO_SLOT;
      for (const slot of this.#slots.slotsIn(leases, Chain.lane)) {
        invariant(this.#slots.previous(slot, Chain.lane) === previous, "Leases are doubly linked");
        invariant(
          this.#slots.holderAt(slot)?.lane?.leases === leases,
          "A lease is in the lane of its holder",
        );
        invariant(this.deadlineAt(slot) >= deadlineMs, "A lane is sorted by deadline");
        [deadlineMs, previous] = [this.deadlineAt(slot), slot];
        leased++;
      }
      invariant(leases.last === previous, "The tail of a lane is its last lease");
    }
    const lone = this.#loneHolder === undefined ? 0 : 1;
    invariant(leased + lone === this.#size, "A leased message is in one lane");
    invariant(lone === 0 || this.#slots === NO_SLOTS, "A table with a lone lease has no slots");
    invariant(
      this.#slots.freeCount + leased === this.#slots.capacity,
      "Every slot is used or free",
    );
  }

  /** Checks that the heap has every sessionless lease, and returns their number. */
  #checkSessionless(): number {
    this.#sessionless.checkInvariants();
    const held = this.#sessionlessSize;
    const inHeap = new LargeSet<number>();
    for (const { id, rank } of this.#sessionless) if (this.#isSessionless(id, rank)) inHeap.add(id);
    const slots = [...this.#sessionlessSlots()];
    invariant(
      slots.length === held && slots.every((slot) => inHeap.has(this.offsetAt(slot))),
      "Every sessionless lease is in the heap",
    );
    return held;
  }

  /** The number of sessionless leases. */
  get #sessionlessSize(): number {
    return (this.#sessionlessHolder?.held ?? 0) + (this.#sharedHolder?.held ?? 0);
  }

  get #sessionlessHolders(): Consumer[] {
    return [this.#sessionlessHolder, this.#sharedHolder].filter((holder) => holder !== undefined);
  }

  /** Yields the slots of sessionless leases, unordered. */
  *#sessionlessSlots(): Generator<number> {
    for (const { leases } of this.#sessionlessHolders) {
      yield* this.#slots.slotsIn(leases, Chain.holder);
    }
  }

  /** The sessionless lease that expires first; `NO_SLOT` if there is none. */
  get #firstSessionless(): number {
    const heap = this.#sessionless;
    while (heap.size > 0 && !this.#isSessionless(heap.firstId, heap.firstRank)) heap.pop();
    return heap.size === 0 ? NO_SLOT : this.#messages.leaseOf(heap.firstId);
  }

  /** Whether a message has a sessionless lease with this deadline. */
  #isSessionless(offset: number, deadlineMs: number): boolean {
    const slot = this.#messages.leaseOf(offset);
    return slot !== NO_SLOT && this.#slots.holderAt(slot)?.sessionId === 0 &&
      this.deadlineAt(slot) === deadlineMs;
  }

  #setSessionless(slot: number, deadlineMs: number, leaseMs: number): void {
    this.#slots.setDeadline(slot, deadlineMs);
    this.#slots.setDuration(slot, leaseMs);
    if (this.#sessionless === NO_DEADLINES) this.#sessionless = new RankHeap();
    this.#sessionless.push(deadlineMs, this.offsetAt(slot));
  }

  /** Rebuilds the heap if most of its entries are stale. */
  #compactSessionless(): void {
    const held = this.#sessionlessSize;
    if (held > 0 && this.#sessionless.size <= 2 * held + STALE_MIN) return;
    this.#sessionless.clear();
    for (const slot of this.#sessionlessSlots()) {
      this.#sessionless.push(this.deadlineAt(slot), this.offsetAt(slot));
    }
  }

  /** The slots of a consumer's leases, sorted by offset. */
  #slotsOf(consumer: Consumer): number[] {
    if (consumer === this.#loneHolder) return [LONE_SLOT];
    const slots: number[] = [];
    // They were usually leased in that order.
    let isSorted = true;
    for (let slot = consumer.leases.first, last = -1; slot !== NO_SLOT;) {
      isSorted &&= last < this.offsetAt(slot);
      last = this.offsetAt(slot);
      slots.push(slot);
      slot = this.#slots.next(slot, Chain.holder);
    }
    return isSorted ? slots : slots.sort((a, b) => this.offsetAt(a) - this.offsetAt(b));
  }

  /** Moves the lone lease, if there is one, to its slot. */
  #storeLone(): void {
    const holder = this.#loneHolder;
    if (holder === undefined) return;
    this.#loneHolder = undefined;
    const slot = this.#store(this.#loneOffset, holder, this.#loneDeadlineMs, 0);
    invariant(slot === LONE_SLOT, "A lone lease keeps its slot");
  }

  /** Puts a lease into a free slot and its lists, and returns the slot. */
  #store(offset: number, consumer: Consumer, deadlineMs: number, sessionlessMs: number): number {
    if (this.#slots === NO_SLOTS) this.#slots = spareSlots.take() ?? new LeaseSlots();
    const slot = this.#slots.allocate(offset, consumer);
    this.#slots.link(consumer.leases, Chain.holder, slot);
    if (consumer.lane === undefined) this.#setSessionless(slot, deadlineMs, sessionlessMs);
    else this.#append(slot, deadlineMs);
    return slot;
  }

  #enterLane(leaseMs: number): LeaseLane {
    let lane = this.#lanes.find((lane) => lane.leaseMs === leaseMs);
    if (lane === undefined) {
      lane = { leaseMs, leases: new SlotList(), deadlineMsMin: 0, consumers: 0 };
      this.#lanes = this.#lanes.concat(lane).sort((a, b) => a.leaseMs - b.leaseMs);
    }
    lane.consumers++;
    return lane;
  }

  #leaveLane(lane: LeaseLane): void {
    if (--lane.consumers === 0) this.#lanes = this.#lanes.filter((other) => other !== lane);
  }

  /** Appends a lease to its holder's lane. */
  #append(slot: number, deadlineMs: number): void {
    const { leases } = this.holderAt(slot).lane!;
    invariant(
      leases.last === NO_SLOT || this.#slots.deadlineAt(leases.last) <= deadlineMs,
      "A new lease expires last in its lane",
    );
    this.#slots.link(leases, Chain.lane, slot);
    this.#slots.setDeadline(slot, deadlineMs);
  }

  /** Called when the last lease has ended. */
  #releaseSlots(): void {
    const { capacity } = this.#slots;
    if (capacity <= CAPACITY_POOLED) {
      this.#slots.reset();
      spareSlots.put(this.#slots);
    } else if (capacity <= CAPACITY_KEPT) return;
    this.#slots = NO_SLOTS;
  }
}
