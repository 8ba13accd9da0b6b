/**
 * Which key's turn it is, and which keys have to wait.
 *
 * A key that may go is in line. When its turn comes, one of its messages is delivered, and the key
 * joins the end of the line again if more of its messages may go.
 *
 * A key that may not go is not in line. When a message of it comes, is settled or comes back,
 * `wake` looks whether the key may go now. A key that was in line already when it had to stop is
 * passed over when it comes up. So nobody looks at a blocked key twice. `key_runs.ts` says which keys
 * may go on although messages of theirs are held.
 *
 * The rate of a key is looked at when its turn comes: if it is used up, the key rests until it may
 * go on.
 *
 * All messages without a key have one turn together.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { NO_KEY } from "./key_hash.ts";
import { type KeyLimits, NO_LIMITS } from "./key_limits.ts";
import type { KeyRuns } from "./key_runs.ts";
import { type KeyTable, Place } from "./key_table.ts";
import type { KeyTimes } from "../format/machine_snapshot.ts";
import { RankHeap } from "../structures/rank_heap.ts";
import { NO_SLOT } from "../structures/slot_index.ts";

/** What `next` gives when it is the turn of messages without a key. */
export const OTHERS = -1;

/** What holds a key back, and until when where that is known. */
export type KeyBlock =
  | { readonly by: "leased" }
  | { readonly by: "returned" }
  /** This message goes first, and is leased or delayed. */
  | { readonly by: "message"; readonly offset: number }
  | { readonly by: "rate"; readonly untilMs: number };

/** The keys of a partition that are in line, or rest. */
export class KeyLine {
  readonly #keys: KeyTable;
  readonly #runs: KeyRuns;
  /** Hashes of keys, by the number of their turn. */
  readonly #turns = new RankHeap();
  #turnNumber = 0;
  #othersHaveTurn = false;
  /** Hashes of keys that have used up their rate, by when they may go on. */
  readonly #rests = new RankHeap();
  #limits = NO_LIMITS;
  #rate = NO_LIMITS.rate;

  constructor(keys: KeyTable, runs: KeyRuns) {
    this.#keys = keys;
    this.#runs = runs;
  }

  /** Whether the messages of a key go one after the other. */
  get isInOrder(): boolean {
    return this.#limits.holds;
  }

  /** Whether a key is in line, or the messages without a key are. */
  get hasTurns(): boolean {
    return this.#turns.size > 0;
  }

  /** How many messages the limits of keys let go at most, with all that stand in line now. */
  get roomMax(): number {
    return this.#turns.size === 0 ? 0 : this.#turns.size * this.#limits.concurrency;
  }

  /** When the first key that rests may go on, `undefined` where none rests. */
  get firstDueMs(): number | undefined {
    return this.#rests.size === 0 ? undefined : this.#rests.firstRank;
  }

  /** Sets what keys are allowed. All keys follow it from now on. */
  limit(limits: KeyLimits): void {
    const { concurrency, holds, ratePerSecond } = this.#limits;
    this.#rate = limits.rate;
    if (
      limits.concurrency === concurrency && limits.holds === holds &&
      limits.ratePerSecond === ratePerSecond
    ) return;
    // What a key has used of less than one a second could hold it up for long.
    const isRateNew = limits.ratePerSecond === 0 ||
      ratePerSecond < 1 && limits.ratePerSecond !== ratePerSecond;
    this.#limits = limits;
    if (!limits.holds) this.#runs.clear();
    this.#rests.clear();
    const { hashes, places, restedAtMs } = this.#keys;
    const free: number[] = [];
    for (const key of this.#keys.slots()) {
      if (isRateNew) restedAtMs[key] = 0;
      if (places[key] === Place.turns) continue;
      places[key] = Place.none;
      if (this.#mayGo(key)) free.push(key);
    }
    for (const key of free.sort((a, b) => hashes[a]! - hashes[b]!)) this.#enqueue(key);
  }

  /**
   * Finds the key whose turn it is, and ends that turn. Gives `OTHERS` for the messages without a
   * key, of which there are so many, and `NO_SLOT` where nobody may go.
   */
  next(others: number, nowMs: number): number {
    if (others > 0 && !this.#othersHaveTurn) this.#enqueueOthers();
    while (this.#turns.size > 0) {
      const hash = this.#turns.firstId;
      // They are alone in line, and stay there: there may be no keys at all.
      if (hash === NO_KEY && others > 1 && this.#turns.size === 1) return OTHERS;
      this.#turns.pop();
      if (hash === NO_KEY) {
        this.#othersHaveTurn = false;
        if (others > 1) this.#enqueueOthers();
        if (others > 0) return OTHERS;
      } else {
        const key = this.#keys.find(hash);
        this.#keys.places[key] = Place.none;
        if (this.#isReady(key, nowMs)) return key;
        this.#keys.tidy(key);
      }
    }
    return NO_SLOT;
  }

  /** Notes that a message of a key was given to a consumer. */
  use(key: number, nowMs: number): void {
    const { restedAtMs } = this.#keys;
    restedAtMs[key] = this.#rate.use(restedAtMs[key]!, nowMs);
    this.wake(key);
  }

  /** Puts a key into line if it may go, unless it is there, or rests. */
  wake(key: number): void {
    if (this.#keys.places[key] === Place.none && this.#mayGo(key)) this.#enqueue(key);
  }

  /** Lets keys go on that had used up their rate. */
  passTime(nowMs: number): void {
    const rests = this.#rests;
    while (rests.size > 0 && rests.firstRank <= nowMs) {
      const key = this.#keys.find(rests.firstId);
      rests.pop();
      this.#keys.places[key] = Place.none;
      this.wake(key);
      this.#keys.tidy(key);
    }
  }

  /** Tells what holds a key back, if anything does. */
  blockOf(key: number, nowMs: number): KeyBlock | undefined {
    if (this.#isHeld(key)) return { by: this.isFull(key) ? "leased" : "returned" };
    const untilMs = this.freeAtMs(key);
    return untilMs > nowMs ? { by: "rate", untilMs } : undefined;
  }

  /** Whether as many messages of a key are leased as may be. */
  isFull(key: number): boolean {
    return this.#keys.leased[key]! >= this.#limits.concurrency;
  }

  /** When the rate of a key lets it go on, which may have been long ago. */
  freeAtMs(key: number): number {
    return this.#rate.freeAtMs(this.#keys.restedAtMs[key]!);
  }

  /** Takes all keys out of the line, also those that rest. */
  clear(): void {
    this.#turns.clear();
    this.#rests.clear();
    this.#othersHaveTurn = false;
  }

  /**
   * Lists the keys that have used some of their rate, by hash, each with the time when its rate is
   * unused again.
   */
  rates(nowMs: number): KeyTimes {
    const { hashes, restedAtMs } = this.#keys;
    const found: number[] = [];
    if (this.#limits.ratePerSecond > 0) {
      for (let key = 0; key < hashes.length; key++) if (restedAtMs[key]! > nowMs) found.push(key);
    }
    found.sort((a, b) => hashes[a]! - hashes[b]!);
    return {
      hash: Float64Array.from(found, (key) => hashes[key]!),
      atMs: Float64Array.from(found, (key) => restedAtMs[key]!),
    };
  }

  /** Takes hold of the line and of the keys that rest. */
  capture(): { readonly turns: RankHeap; readonly rests: RankHeap } {
    return { turns: this.#turns.capture(), rests: this.#rests.capture() };
  }

  /** Puts keys into line in the order of a snapshot. */
  restoreTurns(hashes: Float64Array): void {
    for (const hash of hashes) {
      if (hash === NO_KEY) this.#enqueueOthers();
      else this.#enqueue(this.#keys.at(hash));
    }
  }

  /** Lets keys rest until the times of a snapshot. */
  restoreRests({ hash, atMs }: KeyTimes): void {
    for (let at = 0; at < hash.length; at++) this.#rest(this.#keys.at(hash[at]!), atMs[at]!);
  }

  /** Takes over from a snapshot what keys had used of their rates. */
  restoreRates({ hash, atMs }: KeyTimes): void {
    for (let at = 0; at < hash.length; at++) {
      const key = this.#keys.at(hash[at]!);
      this.#keys.restedAtMs[key] = atMs[at]!;
    }
  }

  /** Checks that each key is in its place, once. */
  checkInvariants(): void {
    const { places } = this.#keys;
    for (const key of this.#keys.slots()) {
      invariant(places[key] !== Place.none || !this.#mayGo(key), "A key that may go has a turn");
    }
    this.#checkPlaces(this.#turns, Place.turns);
    this.#checkPlaces(this.#rests, Place.rest);
  }

  #checkPlaces(heap: RankHeap, place: number): void {
    heap.checkInvariants();
    let count = 0;
    for (const key of this.#keys.slots()) if (this.#keys.places[key] === place) count++;
    for (const { id: hash } of heap) {
      if (hash === NO_KEY) {
        invariant(place === Place.turns && this.#othersHaveTurn, "Others have one turn");
        continue;
      }
      count--;
      const key = this.#keys.find(hash);
      invariant(key !== NO_SLOT && this.#keys.places[key] === place, "A key is where it says");
    }
    invariant(count === 0, "A key is in one place, once");
  }

  #mayGo(key: number): boolean {
    return this.#keys.ready[key]! > 0 && !this.#isHeld(key);
  }

  /** Whether messages of a key that are leased or came back hold up all others. */
  #isHeld(key: number): boolean {
    const { returned, hashes } = this.#keys;
    if (!this.isFull(key) && !(this.#limits.holds && returned[key]! > 0)) return false;
    return this.#runs.size === 0 || !this.#runs.isFree(hashes[key]!);
  }

  /** Whether a key whose turn it is may go. If it is only over its rate, it rests. */
  #isReady(key: number, nowMs: number): boolean {
    if (!this.#mayGo(key)) return false;
    const freeAtMs = this.freeAtMs(key);
    if (freeAtMs <= nowMs) return true;
    this.#rest(key, freeAtMs);
    return false;
  }

  #enqueue(key: number): void {
    this.#turns.push(this.#turnNumber++, this.#keys.hashes[key]!);
    this.#keys.places[key] = Place.turns;
  }

  #enqueueOthers(): void {
    this.#turns.push(this.#turnNumber++, NO_KEY);
    this.#othersHaveTurn = true;
  }

  #rest(key: number, untilMs: number): void {
    this.#rests.push(untilMs, this.#keys.hashes[key]!);
    this.#keys.places[key] = Place.rest;
  }
}
