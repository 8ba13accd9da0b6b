/**
 * The keys of a partition that have live messages, or whose rate limit has not fully refilled.
 *
 * A key has a slot, an index into several typed arrays. `KeyedMessages`, `KeyLinks` and `KeyLine`
 * read and write the arrays; this table looks up, allocates and frees slots. It uses many small
 * indexes, because resizing one large index would block the shard for a long time.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { NO_BYTES, NO_NUMBERS, NO_WORDS } from "../structures/empty_collections.ts";
import { NO_SLOT, SlotIndex } from "../structures/slot_index.ts";
import { CAPACITY_KEPT, resized, SlotPool } from "./slot_pool.ts";

/** The number of hash indexes over which the keys are split. Must be a power of two. */
const INDEXES = 64;

// Shared, because many partitions may have no keys.
const NO_INDEXES: readonly SlotIndex[] = makeIndexes();

function makeIndexes(): readonly SlotIndex[] {
  return Array.from({ length: INDEXES }, () => new SlotIndex());
}

/** Whether a key is in the round-robin line, throttled, or neither. */
export const Place = { none: 0, turns: 1, rest: 2 } as const;

export class KeyTable extends SlotPool {
  /** Log time, as of the last command that used this table. */
  nowMs = 0;
  hashes = NO_NUMBERS;
  /** The number of ready messages. */
  ready = NO_WORDS;
  /** The number of leased messages. */
  leased = NO_WORDS;
  /** The number of delayed messages. */
  delayed = NO_WORDS;
  /** The number of delayed messages that were delivered before. */
  returned = NO_WORDS;
  places = NO_BYTES;
  /** When its rate limit will have fully refilled; 0 if it was never used. */
  refilledAtMs = NO_NUMBERS;
  /** The head and tail of its list of ready messages, and the root of its heap: see `KeyLinks`. */
  heads = NO_WORDS;
  tails = NO_WORDS;
  roots = NO_WORDS;

  #indexes = NO_INDEXES;
  /** The slot that the sweep for unused keys visited last. */
  #sweepSlot = 0;

  /** Includes the next growth of the arrays and indexes. */
  get memoryBytes(): number {
    const indexBytes = this.#indexes === NO_INDEXES
      ? 0
      : INDEXES * 150 + Math.min(this.size, INDEXES) * 400 + this.size * 48;
    return this.chargedCapacity * 45 + indexBytes;
  }

  /** The slot of a key, or `NO_SLOT`. */
  find(hash: number): number {
    return this.#indexes[hash & INDEXES - 1]!.find(hash);
  }

  /** The slot of a key, allocated if needed. */
  at(hash: number): number {
    const found = this.find(hash);
    if (found !== NO_SLOT) return found;
    // Sweep two slots per new key, so that unused keys do not accumulate.
    this.#sweep();
    this.#sweep();
    if (this.#indexes === NO_INDEXES) this.#indexes = makeIndexes();
    const key = this.allocate();
    this.#indexes[hash & INDEXES - 1]!.add(hash, key);
    this.hashes[key] = hash;
    this.heads[key] = this.tails[key] = this.roots[key] = NO_SLOT;
    return key;
  }

  /** Frees a key if it is unused. */
  freeIfUnused(key: number): void {
    const isUsed = this.ready[key]! + this.leased[key]! + this.delayed[key]! > 0;
    if (isUsed || this.places[key] !== Place.none || this.refilledAtMs[key]! > this.nowMs) return;
    const hash = this.hashes[key]!;
    this.#indexes[hash & INDEXES - 1]!.remove(hash);
    this.hashes[key] = 0;
    this.refilledAtMs[key] = 0;
    this.release(key);
    if (this.size === 0 && this.hashes.length > CAPACITY_KEPT) this.clear();
  }

  /** Frees the unused keys in the next `count` slots. */
  sweep(count: number): void {
    for (let left = Math.min(count, this.hashes.length); left > 0; left--) this.#sweep();
  }

  override clear(): void {
    super.clear();
    this.#indexes = NO_INDEXES;
    this.#sweepSlot = 0;
  }

  /** Yields the slots of all keys, unordered. */
  *slots(): Generator<number> {
    for (let key = 0; key < this.hashes.length; key++) if (this.hashes[key] !== 0) yield key;
  }

  override checkInvariants(): void {
    let used = 0;
    for (const key of this.slots()) {
      used++;
      invariant(this.find(this.hashes[key]!) === key, "A key is indexed by its hash");
    }
    invariant(used === this.size, "The key count matches the used slots");
    super.checkInvariants();
  }

  #sweep(): void {
    if (this.hashes.length === 0) return;
    this.#sweepSlot = (this.#sweepSlot + 1) % this.hashes.length;
    if (this.hashes[this.#sweepSlot] !== 0) this.freeIfUnused(this.#sweepSlot);
  }

  protected override get freeLinks(): Uint32Array {
    return this.heads;
  }

  protected override isFree(key: number): boolean {
    return this.hashes[key] === 0;
  }

  protected override move(from: number, to: number): void {
    const hash = this.hashes[to] = this.hashes[from]!;
    this.ready[to] = this.ready[from]!;
    this.leased[to] = this.leased[from]!;
    this.delayed[to] = this.delayed[from]!;
    this.returned[to] = this.returned[from]!;
    this.places[to] = this.places[from]!;
    this.refilledAtMs[to] = this.refilledAtMs[from]!;
    this.heads[to] = this.heads[from]!;
    this.tails[to] = this.tails[from]!;
    this.roots[to] = this.roots[from]!;
    this.#indexes[hash & INDEXES - 1]!.set(hash, to);
    // The slot is allocated again if the shrinking is canceled.
    this.hashes[from] = this.refilledAtMs[from] = 0;
    this.ready[from] =
      this.leased[from] =
      this.delayed[from] =
      this.returned[from] =
        0;
    this.places[from] = Place.none;
  }

  protected override resize(capacity: number): void {
    this.hashes = resized(this.hashes, new Float64Array(capacity));
    this.ready = resized(this.ready, new Uint32Array(capacity));
    this.leased = resized(this.leased, new Uint32Array(capacity));
    this.delayed = resized(this.delayed, new Uint32Array(capacity));
    this.returned = resized(this.returned, new Uint32Array(capacity));
    this.places = resized(this.places, new Uint8Array(capacity));
    this.refilledAtMs = resized(this.refilledAtMs, new Float64Array(capacity));
    this.heads = resized(this.heads, new Uint32Array(capacity));
    this.tails = resized(this.tails, new Uint32Array(capacity));
    this.roots = resized(this.roots, new Uint32Array(capacity));
  }
}
