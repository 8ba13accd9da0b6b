/**
 * The round-robin order of keys, and which keys are blocked.
 *
 * A deliverable key is in the **line**, the FIFO queue of the round-robin. On its turn, one of its
 * messages is delivered, and the key rejoins the end of the line if it has more deliverable
 * messages.
 *
 * A blocked key is not in the line. When one of its messages is published, settled or requeued,
 * `wake` checks whether the key is deliverable again. A key that became blocked while in the line
 * is skipped on its turn, so a blocked key is never visited twice. `key_runs.ts` determines which
 * keys may deliver although some of their messages are leased.
 *
 * A key's rate limit is checked on its turn: if it is exhausted, the key is throttled until it
 * refills.
 *
 * With fair queuing (`next`), all unkeyed messages share one turn. Otherwise (`first`) they are not
 * in the line, and `messages.ts` compares them with the key whose turn it is.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { NO_KEY } from "../structures/key_hash.ts";
import { type KeyLimits, NO_LIMITS } from "./key_limits.ts";
import type { KeyRuns } from "./key_runs.ts";
import { type KeyTable, Place } from "./key_table.ts";
import type { Cooldown, KeyTimes } from "../../../format/machine_snapshot.ts";
import { RankHeap } from "../structures/rank_heap.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { sortedNumbers } from "../structures/large_collections.ts";

/** The result of `next` on the turn of the unkeyed messages. */
export const UNKEYED = -1;

/**
 * Why a key is blocked: by its concurrency limit (`leased`), a delayed retry (`returned`), one
 * message of its run, its rate limit, a cooldown, or a dead letter.
 */
export type KeyBlock =
  | { readonly by: "leased" }
  | { readonly by: "returned" }
  /** This earlier message of the key's run (`key_runs.ts`) is still leased or delayed. */
  | { readonly by: "message"; readonly offset: number }
  /** The message that had this offset is a dead letter (`blocked_keys.ts`). */
  | { readonly by: "deadLetter"; readonly offset: number }
  | { readonly by: "rate"; readonly untilMs: number; readonly isCooldown?: true };

/** By key hash: the dead letters that block the key. */
export type KeyBlockers = ReadonlyMap<number, readonly { readonly offset: number }[]>;

/** The keys of a partition that are in the line or throttled. */
export class KeyLine {
  /** By key hash. Call `wake` after removing one. */
  cooldowns: ReadonlyMap<number, Cooldown> | undefined;
  /**
   * The hashes of keys with older messages in another partition. Call `wake` after removing one.
   */
  awaited: ReadonlySet<number> | undefined;
  /** Call `wake` after removing a key. */
  blockers: KeyBlockers | undefined;
  readonly #keys: KeyTable;
  readonly #runs: KeyRuns;
  /** Key hashes, by turn number. */
  readonly #turns = new RankHeap();
  #turnNumber = 0;
  #unkeyedHaveTurn = false;
  /** The hashes of throttled keys, by the time at which they resume. */
  readonly #throttled = new RankHeap();
  #limits = NO_LIMITS;
  #rate = NO_LIMITS.rate;

  constructor(keys: KeyTable, runs: KeyRuns) {
    this.#keys = keys;
    this.#runs = runs;
  }

  /** Whether the messages of a key are delivered one at a time, in order. */
  get isInOrder(): boolean {
    return this.#limits.holds;
  }

  /** Whether any key, or the group of unkeyed messages, is in the line. */
  get hasTurns(): boolean {
    return this.#turns.size > 0;
  }

  /** An upper bound for the deliveries that the keys in the line allow. */
  get deliverableMax(): number {
    return this.#turns.size === 0 ? 0 : this.#turns.size * this.#limits.concurrency;
  }

  /** When the first throttled key may resume, if there is one. */
  get firstDueMs(): number | undefined {
    return this.#throttled.size === 0 ? undefined : this.#throttled.firstRank;
  }

  /** Applies new limits to all keys, and returns whether they differ. */
  setLimits(limits: KeyLimits): boolean {
    const { concurrency, holds, ratePerSecond } = this.#limits;
    this.#rate = limits.rate;
    if (
      limits.concurrency === concurrency && limits.holds === holds &&
      limits.ratePerSecond === ratePerSecond
    ) return false;
    // Refill the token buckets if the limit is removed, or if the old rate was below one per
    // second, which could block a key for a long time.
    const isRateNew = limits.ratePerSecond === 0 ||
      ratePerSecond < 1 && limits.ratePerSecond !== ratePerSecond;
    this.#limits = limits;
    if (!limits.holds) this.#runs.clear();
    this.#throttled.clear();
    const { places, refilledAtMs: restedAtMs } = this.#keys;
    for (const key of this.#keys.slots()) {
      if (isRateNew) restedAtMs[key] = 0;
      if (places[key] !== Place.turns) places[key] = Place.none;
    }
    const free = this.#sortedHashes((key) => places[key] === Place.none && this.isDeliverable(key));
    for (const hash of free) this.#enqueue(this.#keys.find(hash));
    return true;
  }

  /**
   * Returns the next key, and advances the round-robin. `unkeyed` is the number of ready unkeyed
   * messages. Returns `UNKEYED` on their turn, and `NO_SLOT` if nothing is deliverable.
   */
  next(unkeyed: number, nowMs: number): number {
    if (unkeyed > 0 && !this.#unkeyedHaveTurn) this.#enqueueUnkeyed();
    while (this.#turns.size > 0) {
      const hash = this.#turns.firstId;
      // Fast path: the unkeyed messages are alone in the line and stay in it. There may be no keys
      // at all.
      if (hash === NO_KEY && unkeyed > 1 && this.#turns.size === 1) return UNKEYED;
      this.#turns.pop();
      if (hash === NO_KEY) {
        this.#unkeyedHaveTurn = false;
        if (unkeyed > 1) this.#enqueueUnkeyed();
        if (unkeyed > 0) return UNKEYED;
      } else {
        const key = this.#keys.find(hash);
        this.#keys.places[key] = Place.none;
        if (this.#isReady(key, nowMs)) return key;
        this.#keys.freeIfUnused(key);
      }
    }
    return NO_SLOT;
  }

  /**
   * The deliverable key whose turn it is, or `NO_SLOT`. Its turn lasts until `endTurn`. Only for
   * keys without a rate limit.
   */
  first(): number {
    while (this.#turns.size > 0) {
      const hash = this.#turns.firstId;
      const key = hash === NO_KEY ? NO_SLOT : this.#keys.find(hash);
      if (key !== NO_SLOT && this.isDeliverable(key)) return key;
      this.endTurn();
    }
    return NO_SLOT;
  }

  /** Removes the first key from the line. */
  endTurn(): void {
    const hash = this.#turns.firstId;
    this.#turns.pop();
    if (hash === NO_KEY) this.#unkeyedHaveTurn = false;
    else {
      const key = this.#keys.find(hash);
      this.#keys.places[key] = Place.none;
      this.#keys.freeIfUnused(key);
    }
  }

  /** Records a delivery for a key. */
  use(key: number, nowMs: number): void {
    const { refilledAtMs: restedAtMs } = this.#keys;
    restedAtMs[key] = this.#rate.use(restedAtMs[key]!, nowMs);
    this.wake(key);
  }

  /** Adds a deliverable key to the line, unless it is there already or throttled. */
  wake(key: number): void {
    if (this.#keys.places[key] === Place.none && this.isDeliverable(key)) this.#enqueue(key);
  }

  /** Resumes the throttled keys that are due. */
  advanceTime(nowMs: number): void {
    const rests = this.#throttled;
    while (rests.size > 0 && rests.firstRank <= nowMs) {
      const key = this.#keys.find(rests.firstId);
      rests.pop();
      this.#keys.places[key] = Place.none;
      this.wake(key);
      this.#keys.freeIfUnused(key);
    }
  }

  /** What blocks a key, if anything. */
  blockOf(key: number, nowMs: number): KeyBlock | undefined {
    const blocker = this.blockers?.get(this.#keys.hashes[key]!)?.[0];
    if (blocker !== undefined) return { by: "deadLetter", offset: blocker.offset };
    const cooldown = this.#cooldownOf(key);
    if (cooldown !== undefined) return { by: "rate", untilMs: cooldown.untilMs, isCooldown: true };
    if (this.#isBlocked(key)) return { by: this.isFull(key) ? "leased" : "returned" };
    const untilMs = this.freeAtMs(key);
    return untilMs > nowMs ? { by: "rate", untilMs } : undefined;
  }

  /** Whether a key is at its concurrency limit. */
  isFull(key: number): boolean {
    return this.#keys.leased[key]! >= this.#limits.concurrency;
  }

  /** When a key's rate limit allows the next delivery. May be in the past. */
  freeAtMs(key: number): number {
    return this.#rate.freeAtMs(this.#keys.refilledAtMs[key]!);
  }

  /** Removes all keys, including throttled ones. */
  clear(): void {
    this.#turns.clear();
    this.#throttled.clear();
    this.#unkeyedHaveTurn = false;
  }

  /** The keys whose rate limit has not fully refilled, sorted by hash, and when each will have. */
  rates(nowMs: number): KeyTimes {
    const { refilledAtMs: restedAtMs } = this.#keys;
    const hash = this.#limits.ratePerSecond > 0
      ? this.#sortedHashes((key) => restedAtMs[key]! > nowMs)
      : new Float64Array();
    return { hash, atMs: hash.map((one) => restedAtMs[this.#keys.find(one)]!) };
  }

  #sortedHashes(isWanted: (key: number) => boolean): Float64Array {
    return sortedNumbers(this.#keys.slots().filter(isWanted).map((key) => this.#keys.hashes[key]!));
  }

  capture(): { readonly turns: RankHeap; readonly rests: RankHeap } {
    return { turns: this.#turns.capture(), rests: this.#throttled.capture() };
  }

  /** Restores the line in snapshot order. */
  restoreTurns(hashes: Float64Array): void {
    for (const hash of hashes) {
      if (hash === NO_KEY) this.#enqueueUnkeyed();
      else this.#enqueue(this.#keys.at(hash));
    }
  }

  /** Restores the throttled keys. */
  restoreThrottled({ hash, atMs }: KeyTimes): void {
    for (let at = 0; at < hash.length; at++) this.#throttle(this.#keys.at(hash[at]!), atMs[at]!);
  }

  /** Restores when each key's rate limit will have fully refilled. */
  restoreRates({ hash, atMs }: KeyTimes): void {
    for (let at = 0; at < hash.length; at++) {
      const key = this.#keys.at(hash[at]!);
      this.#keys.refilledAtMs[key] = atMs[at]!;
    }
  }

  /** Checks that each key is in the right heap, exactly once. */
  checkInvariants(): void {
    const { places } = this.#keys;
    for (const key of this.#keys.slots()) {
      invariant(
        places[key] !== Place.none || !this.isDeliverable(key),
        "A deliverable key is in the line or throttled",
      );
    }
    this.#checkPlaces(this.#turns, Place.turns);
    this.#checkPlaces(this.#throttled, Place.rest);
  }

  #checkPlaces(heap: RankHeap, place: number): void {
    heap.checkInvariants();
    let count = 0;
    for (const key of this.#keys.slots()) if (this.#keys.places[key] === place) count++;
    for (const { id: hash } of heap) {
      if (hash === NO_KEY) {
        invariant(
          place === Place.turns && this.#unkeyedHaveTurn,
          "Unkeyed messages share one turn",
        );
        continue;
      }
      count--;
      const key = this.#keys.find(hash);
      invariant(
        key !== NO_SLOT && this.#keys.places[key] === place,
        "A key is in the heap that its place names",
      );
    }
    invariant(count === 0, "A key has exactly one heap entry");
  }

  /** Whether a key has a ready message that nothing but its rate limit holds back. */
  isDeliverable(key: number): boolean {
    const hash = this.#keys.hashes[key]!;
    return this.#keys.ready[key]! > 0 && !this.#isBlocked(key) && !this.#cooldownOf(key) &&
      !this.awaited?.has(hash) && !this.blockers?.has(hash);
  }

  #cooldownOf(key: number): Cooldown | undefined {
    return this.cooldowns?.get(this.#keys.hashes[key]!);
  }

  /** Whether a key's leased or retrying messages block all its others. */
  #isBlocked(key: number): boolean {
    const { returned, hashes } = this.#keys;
    if (!this.isFull(key) && !(this.#limits.holds && returned[key]! > 0)) return false;
    return this.#runs.size === 0 || !this.#runs.isFree(hashes[key]!);
  }

  /** Whether a key may deliver on its turn. Throttles it if only its rate limit prevents that. */
  #isReady(key: number, nowMs: number): boolean {
    if (!this.isDeliverable(key)) return false;
    const freeAtMs = this.freeAtMs(key);
    if (freeAtMs <= nowMs) return true;
    this.#throttle(key, freeAtMs);
    return false;
  }

  #enqueue(key: number): void {
    this.#turns.push(this.#turnNumber++, this.#keys.hashes[key]!);
    this.#keys.places[key] = Place.turns;
  }

  #enqueueUnkeyed(): void {
    this.#turns.push(this.#turnNumber++, NO_KEY);
    this.#unkeyedHaveTurn = true;
  }

  #throttle(key: number, untilMs: number): void {
    this.#throttled.push(untilMs, this.#keys.hashes[key]!);
    this.#keys.places[key] = Place.rest;
  }
}
