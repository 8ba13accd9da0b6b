/**
 * The keyed messages of a partition that delivers round-robin by key.
 *
 * `KeyTable` has the state of each key, `KeyLinks` the ordered messages of each key, `KeyLine` the
 * round-robin order of keys, and `KeyRuns` the messages of a key that were received together.
 * Per-message state is in the message table; `enter` and `leave` must be called when it changes.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { NO_KEY } from "../structures/key_hash.ts";
import type { KeyLimits } from "../keys/key_limits.ts";
import { type KeyBlock, type KeyBlockers, KeyLine, UNKEYED } from "../keys/key_line.ts";
import { KeyLinks } from "../keys/key_links.ts";
import { KeyRuns } from "../keys/key_runs.ts";
import { KeyTable } from "../keys/key_table.ts";
import type { Cooldown, KeyTimes, SnapshotPart } from "../../../format/machine_snapshot.ts";
import { MessageState, type MessageTable } from "./message_table.ts";
import type { KeyCountsPage, KeyRange } from "../../../format/views/key_counts.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import type { RankHeap } from "../structures/rank_heap.ts";
import { PRIORITY_MAX, ReadyLists } from "./ready_lists.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { LargeMap, sortedNumbers } from "../structures/large_collections.ts";

/** The snapshot parts for keys. */
export type KeysPart = Extract<
  SnapshotPart,
  { kind: "keyTurns" | "keyRests" | "keyRates" | "keyRuns" }
>;

/** The captured state of the keys. Immutable. */
export interface KeysCapture {
  readonly turns: RankHeap;
  readonly rests: RankHeap;
  readonly rates: KeyTimes;
  readonly runs: Float64Array;
}

/** The methods that a partition may call directly. */
export type VisibleKeys = Pick<
  KeyedMessages,
  | "size"
  | "blockOf"
  | "returned"
  | "counts"
  | "runFrom"
  | "nextInRun"
  | "mayLeaseAgain"
  | "firstDueMs"
  | "hasUnusedKeys"
  | "freeUnusedKeys"
  | "setCooldowns"
  | "block"
  | "unblock"
  | "isRetrying"
  | "readyBlocked"
  | "wake"
  | "hasMessages"
>;

/** Fewer keys without messages are left to the sweep that new keys cause. */
const UNUSED_KEYS_KEPT = 256;

export class KeyedMessages {
  readonly #table: MessageTable;
  readonly #keys = new KeyTable();
  readonly #links: KeyLinks;
  readonly #runs = new KeyRuns((offset) => this.#table.stateOf(offset) === MessageState.ready);
  readonly #line = new KeyLine(this.#keys, this.#runs);
  #size = 0;
  #ready = 0;
  #readyBlocked = 0;
  readonly #returned = new OffsetSet();
  /**
   * The next message of every deliverable key, if it has a priority. Messages that no longer
   * qualify are dropped when they reach the front, so this is not part of the replicated state.
   */
  readonly #urgent = new ReadyLists();
  /** A lower bound for the ready offsets. */
  #oldest = 0;

  constructor(table: MessageTable, awaited?: ReadonlySet<number>) {
    this.#line.awaited = awaited;
    this.#table = table;
    this.#links = new KeyLinks(this.#keys, table);
  }

  /** The number of ready, delayed and leased messages. */
  get size(): number {
    return this.#size;
  }

  get memoryBytes(): number {
    return this.#keys.memoryBytes + this.#links.memoryBytes + this.#keys.size * 8 +
      this.#runs.memoryBytes + this.#urgent.memoryBytes;
  }

  /** The number of ready messages, including those blocked by their key. */
  get ready(): number {
    return this.#ready;
  }

  /** The number of ready messages whose key waits for a dead letter. */
  get readyBlocked(): number {
    return this.#readyBlocked;
  }

  /** An upper bound for the messages deliverable now, because a key may be rate-limited. */
  get available(): number {
    return Math.min(this.#ready, this.#line.deliverableMax);
  }

  /** The delayed messages that were delivered before. They may block their key. */
  get returned(): Iterable<number> {
    return this.#returned;
  }

  /** The oldest ready message; `Infinity` if there is none. */
  get oldest(): number {
    if (this.#ready === 0) return Infinity;
    const table = this.#table;
    this.#oldest = table.offsets(this.#oldest, Infinity, MessageState.ready)
      .find((offset) => table.hashOf(offset) !== NO_KEY)!;
    return this.#oldest;
  }

  /** When the first throttled key may resume, if there is one. */
  get firstDueMs(): number | undefined {
    return this.#line.firstDueMs;
  }

  /** Whether any key, or the group of unkeyed messages, is queued for a turn. */
  get hasTurns(): boolean {
    return this.#line.hasTurns;
  }

  /** Log time, used to free unused keys lazily. */
  set nowMs(nowMs: number) {
    this.#keys.nowMs = nowMs;
  }

  /** Sets the per-key limits. They also apply to waiting messages. */
  setLimits(limits: KeyLimits): void {
    if (!this.#line.setLimits(limits)) return;
    for (const key of this.#keys.slots()) this.#noteUrgent(key);
  }

  /** Sets the table of blocked keys, by hash. Call `wake` for each key that leaves it. */
  setCooldowns(cooldowns: ReadonlyMap<number, Cooldown>): void {
    this.#line.cooldowns = cooldowns;
  }

  /** Call when a key has entered the table of the keys that dead letters block. */
  block(hash: number, blockers: KeyBlockers): void {
    this.#line.blockers = blockers;
    this.#readyBlocked += this.#readyOf(hash);
  }

  /** Call when a key has left that table. */
  unblock(hash: number): void {
    this.#readyBlocked -= this.#readyOf(hash);
    this.wake(hash);
  }

  #readyOf(hash: number): number {
    const key = this.#keys.find(hash);
    return key === NO_SLOT ? 0 : this.#keys.ready[key]!;
  }

  /** Sets the hashes of the keys that a growth holds back, and wakes those that it releases. */
  setAwaited(awaited: ReadonlySet<number> | undefined): void {
    const before = this.#line.awaited;
    this.#line.awaited = awaited;
    for (const hash of sortedNumbers(before ?? [])) this.wake(hash);
  }

  /** Whether a key has live messages. */
  hasMessages(hash: number): boolean {
    const key = this.#keys.find(hash);
    const { ready, leased, delayed } = this.#keys;
    return key !== NO_SLOT && ready[key]! + leased[key]! + delayed[key]! > 0;
  }

  /** Whether a message of a key waits for its retry. */
  isRetrying(hash: number): boolean {
    const key = this.#keys.find(hash);
    return key !== NO_SLOT && this.#keys.returned[key]! > 0;
  }

  /** Queues a key for a turn, if it is deliverable. */
  wake(hash: number): void {
    const key = this.#keys.find(hash);
    if (key === NO_SLOT) return;
    this.#line.wake(key);
    this.#noteUrgent(key);
  }

  /**
   * Call after a message has entered a state in the table. `wakes` queues the key of a ready
   * message for a turn. It is `false` during a restore, because the snapshot has the round-robin
   * order.
   */
  enter(offset: number, wakes = true): void {
    const table = this.#table;
    const keys = this.#keys;
    const hash = table.hashOf(offset);
    const key = keys.at(hash);
    const state = table.stateOf(offset);
    const deliveryCount = table.deliveryCountOf(offset);
    this.#size++;
    if (this.#runs.size > 0 && deliveryCount > 0) this.#runs.add(hash, offset);
    if (state === MessageState.ready) {
      const rank = rankOf(deliveryCount, table.priorityOf(offset));
      table.setPlace(offset, this.#links.add(key, offset, rank));
      this.#ready++;
      if (this.#line.blockers?.has(hash)) this.#readyBlocked++;
      if (offset < this.#oldest) this.#oldest = offset;
      keys.ready[key]!++;
      if (wakes) this.#line.wake(key);
      this.#noteUrgent(key);
    } else if (state === MessageState.leased) keys.leased[key]!++;
    else {
      keys.delayed[key]!++;
      if (deliveryCount === 0) return;
      keys.returned[key]!++;
      this.#returned.add(offset);
    }
  }

  /** Call before a message leaves its state in the table. */
  leave(offset: number): void {
    const table = this.#table;
    const keys = this.#keys;
    const hash = table.hashOf(offset);
    const key = keys.find(hash);
    const state = table.stateOf(offset);
    this.#size--;
    if (this.#runs.size > 0) this.#runs.delete(hash, offset);
    if (state === MessageState.ready) this.#unlink(key, offset, table.linkOf(offset));
    else if (state === MessageState.leased) keys.leased[key]!--;
    else {
      keys.delayed[key]!--;
      if (table.deliveryCountOf(offset) > 0) {
        keys.returned[key]!--;
        this.#returned.delete(offset);
      }
    }
    this.#line.wake(key);
    this.#noteUrgent(key);
    keys.freeIfUnused(key);
  }

  /**
   * Returns the next message, and advances the round-robin. `unkeyed` is the number of ready
   * unkeyed messages. Returns `UNKEYED` if it is their turn, and `undefined` if all keys are
   * blocked.
   */
  next(unkeyed: number, nowMs: number): number | undefined {
    this.nowMs = nowMs;
    const key = this.#line.next(unkeyed, nowMs);
    if (key === NO_SLOT) return undefined;
    return key === UNKEYED ? UNKEYED : this.#links.first(key);
  }

  /** Without fair queuing: the next message of the key whose turn it is, or else `Infinity`. */
  firstInLine(): number {
    const key = this.#line.first();
    return key === NO_SLOT ? Infinity : this.#links.first(key);
  }

  /** Call before the result of `firstInLine` is leased. */
  endTurn(): void {
    this.#line.endTurn();
  }

  /** The oldest deliverable message of the highest priority above 0, or else `Infinity`. */
  mostUrgent(): number {
    while (this.#urgent.size > 0) {
      const offset = this.#urgent.next(Infinity, 0);
      const key = this.#keys.find(this.#table.hashOf(offset));
      if (this.#line.isDeliverable(key) && this.#links.first(key) === offset) return offset;
      this.#urgent.delete(offset, this.#table.priorityOf(offset));
    }
    return Infinity;
  }

  /** The number of messages of a key that can be received together, starting at `offset`. */
  runFrom(offset: number): number {
    const hash = this.#table.hashOf(offset);
    return hash === NO_KEY || !this.#line.isInOrder
      ? 1
      : this.#unblockedCount(this.#keys.find(hash));
  }

  /**
   * The next message of the same key, to be received together with `before`, which was just leased;
   * `undefined` if the key is rate-limited.
   */
  nextInRun(before: number, nowMs: number): number | undefined {
    const hash = this.#table.hashOf(before);
    const key = this.#keys.find(hash);
    if (this.#line.freeAtMs(key) > nowMs) return undefined;
    this.#runs.begin(hash, before);
    return this.#links.first(key);
  }

  /** Records that a ready message was leased. `link` is its node in its key's list (`KeyLinks`). */
  lease(offset: number, link: number, nowMs: number): void {
    const hash = this.#table.hashOf(offset);
    const key = this.#keys.find(hash);
    this.#unlink(key, offset, link);
    if (this.#runs.size > 0) this.#runs.add(hash, offset);
    this.#keys.leased[key]!++;
    this.#line.use(key, nowMs);
    this.#noteUrgent(key);
  }

  /** Resumes the throttled keys that are due. */
  advanceTime(nowMs: number): void {
    this.nowMs = nowMs;
    this.#line.advanceTime(nowMs);
  }

  /** Why a ready message is blocked by its key; `undefined` if it is not. */
  blockOf(offset: number, nowMs: number): KeyBlock | undefined {
    const table = this.#table;
    const hash = table.hashOf(offset);
    if (hash === NO_KEY) return undefined;
    const block = this.#line.blockOf(this.#keys.find(hash), nowMs);
    if (block?.by === "deadLetter" || block?.by === "rate" && block.isCooldown) return block;
    const blocking = this.#runs.firstBlocking(hash);
    if (blocking !== undefined && (offset > blocking || table.deliveryCountOf(offset) === 0)) {
      return { by: "message", offset: blocking };
    }
    return block;
  }

  /** Whether a requeued message may be leased again out of turn. */
  mayLeaseAgain(offset: number): boolean {
    const hash = this.#table.hashOf(offset);
    if (hash === NO_KEY) return true;
    const first = this.#runs.first(hash);
    return first === undefined ? !this.#line.isFull(this.#keys.find(hash)) : first === offset;
  }

  /**
   * Counts the keys with ready messages in a range of key slots, and how many of those messages are
   * blocked.
   */
  counts(nowMs: number, { place, count }: KeyRange): KeyCountsPage {
    const { ready } = this.#keys;
    const end = Math.min(place + count, ready.length);
    let keys = 0;
    let blocked = 0;
    for (let key = place; key < end; key++) {
      // A free slot has no ready messages.
      if (ready[key] === 0) continue;
      keys++;
      const free = this.#line.blockOf(key, nowMs) === undefined ? this.#unblockedCount(key) : 0;
      blocked += ready[key]! - free;
    }
    return { keys, blocked, ...(end < ready.length ? { nextPlace: end } : {}) };
  }

  /**
   * Removes all messages. Call it before clearing the table. Keeps the state of each key's rate
   * limit, and which leased messages belong to runs. The caller must `enter` the leased messages
   * again.
   */
  clear(): void {
    const table = this.#table;
    for (const offset of this.#runs.offsets()) {
      if (table.stateOf(offset) !== MessageState.leased) {
        this.#runs.delete(table.hashOf(offset), offset);
      }
    }
    const rates = this.#line.rates(this.#keys.nowMs);
    this.#keys.clear();
    this.#links.clear();
    this.#line.clear();
    this.#returned.clear();
    this.#urgent.clear();
    this.#size = this.#ready = this.#readyBlocked = 0;
    this.#line.restoreRates(rates);
  }

  /** Frees unused capacity. The caller must hold no slot or link. */
  shrink(): void {
    this.#keys.shrink();
    this.#links.shrink();
  }

  /** Whether most keys have no messages, and were kept for their rate limit. */
  get hasUnusedKeys(): boolean {
    return this.#keys.size > UNUSED_KEYS_KEPT + 2 * this.#size;
  }

  /**
   * Frees those in the next `slots` slots whose limit has refilled. This does not change the state.
   */
  freeUnusedKeys(nowMs: number, slots: number): void {
    this.nowMs = nowMs;
    this.#keys.sweep(slots);
    this.shrink();
  }

  capture(nowMs: number): KeysCapture {
    return { ...this.#line.capture(), rates: this.#line.rates(nowMs), runs: this.#runs.offsets() };
  }

  /** Restores a snapshot part. The messages must be restored first. */
  restore(part: KeysPart): void {
    switch (part.kind) {
      case "keyTurns":
        return this.#line.restoreTurns(part.hash);
      case "keyRests":
        return this.#line.restoreThrottled(part);
      case "keyRates":
        return this.#line.restoreRates(part);
      case "keyRuns":
        for (const offset of part.offset) this.#runs.begin(this.#table.hashOf(offset), offset);
    }
  }

  checkInvariants(): void {
    const table = this.#table;
    this.#keys.checkInvariants();
    const counted = new LargeMap<number, number[]>();
    let size = 0;
    let all = 0;
    for (const offset of table.offsets()) {
      const hash = table.hashOf(offset);
      if (hash === NO_KEY) continue;
      size++;
      const key = this.#keys.find(hash);
      invariant(key !== NO_SLOT, "A message's key is in the key table");
      if (!counted.has(key)) counted.set(key, [0, 0, 0, 0]);
      const state = table.stateOf(offset);
      counted.get(key)![state - 1]!++;
      const isReturned = state === MessageState.delayed && table.deliveryCountOf(offset) > 0;
      if (isReturned) counted.get(key)![3]!++;
      invariant(
        this.#returned.has(offset) === isReturned,
        "The set of delayed retries matches the table",
      );
    }
    invariant(size === this.#size, "The count of keyed messages is correct");
    const { ready, leased, delayed, returned, hashes } = this.#keys;
    for (const key of this.#keys.slots()) {
      const counts = [ready[key]!, leased[key]!, delayed[key]!, returned[key]!];
      invariant(
        counts.every((count, at) => count === (counted.get(key)?.[at] ?? 0)),
        "A key's counters match its messages",
      );
      const chain = this.#links.check(key);
      all += chain.length;
      invariant(
        chain.length === ready[key] &&
          chain.every((offset) =>
            table.hashOf(offset) === hashes[key] && table.stateOf(offset) === MessageState.ready
          ),
        "The ready messages of a key are linked",
      );
    }
    invariant(all === this.#ready, "The count of ready keyed messages is correct");
    this.#links.checkInvariants();
    this.#line.checkInvariants();
    this.#runs.checkInvariants((hash, offset) =>
      table.hashOf(offset) === hash &&
      (table.stateOf(offset) === MessageState.leased || table.deliveryCountOf(offset) > 0)
    );
  }

  /**
   * For a key that is not blocked, the number of ready messages that no leased or delayed message
   * of its run holds back.
   */
  #unblockedCount(key: number): number {
    const hash = this.#keys.hashes[key]!;
    const blocking = this.#runs.firstBlocking(hash);
    return blocking === undefined ? this.#keys.ready[key]! : this.#runs.countBefore(hash, blocking);
  }

  /** Call when a key may have become deliverable, or has another next message. */
  #noteUrgent(key: number): void {
    if (this.#keys.ready[key] === 0) return;
    const offset = this.#links.first(key);
    const priority = this.#table.priorityOf(offset);
    if (priority > 0 && !this.#urgent.has(offset, priority)) this.#urgent.add(offset, priority);
  }

  /** Removes a ready message from its key's list. */
  #unlink(key: number, offset: number, link: number): void {
    const priority = this.#table.priorityOf(offset);
    if (this.#urgent.has(offset, priority)) this.#urgent.delete(offset, priority);
    this.#links.remove(key, link);
    this.#ready--;
    if (this.#line.blockers?.has(this.#keys.hashes[key]!)) this.#readyBlocked--;
    this.#keys.ready[key]!--;
  }
}

/**
 * The sort rank within a key, lowest first: redeliveries, then first deliveries by descending
 * priority.
 */
function rankOf(deliveryCount: number, priority: number): number {
  return deliveryCount > 0 ? 0 : 1 + PRIORITY_MAX - priority;
}
