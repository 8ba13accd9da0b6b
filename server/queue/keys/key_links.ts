/**
 * The ready messages of each key in delivery order: by rank, then by offset. The links are stored
 * in typed arrays.
 *
 * Almost every new message sorts after all others of its key, and is appended to a linked list. The
 * rest were requeued or delayed, or have a priority. They go into a pairing heap, which inserts in
 * constant time and sorts lazily on removal. A key's next message is the head of its list or the
 * root of its heap.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import type { KeyTable } from "./key_table.ts";
import { resized, SlotPool } from "./slot_pool.ts";
import { NO_BYTES, NO_NUMBERS, NO_WORDS } from "../structures/empty_collections.ts";
import { NO_SLOT } from "../structures/slot_index.ts";

/** The value of `#inHeap` for a free link. */
const FREE = 2;

/** The table that stores each message's key and link. */
interface LinkOwner {
  hashOf(offset: number): number;
  setPlace(offset: number, link: number): void;
}

export class KeyLinks extends SlotPool {
  readonly #keys: KeyTable;
  readonly #table: LinkOwner;
  #offsets = NO_NUMBERS;
  #ranks = NO_BYTES;
  /** 1 for a message in a heap, 0 for one in a list, or `FREE`. */
  #inHeap = NO_BYTES;
  /** The next link in a list, the next sibling in a heap, or the next free link. */
  #next = NO_WORDS;
  /** The previous link; for a first child, the parent. */
  #previous = NO_WORDS;
  /** In a heap, the first child. */
  #child = NO_WORDS;

  /** The key table stores the head, tail and root of each key, and `table` each message's link. */
  constructor(keys: KeyTable, table: LinkOwner) {
    super();
    this.#table = table;
    this.#keys = keys;
  }

  /** Includes the next growth of the arrays. */
  get memoryBytes(): number {
    return this.chargedCapacity * 22;
  }

  /** Adds a message, and returns its link. */
  add(key: number, offset: number, rank: number): number {
    const link = this.allocate();
    this.#offsets[link] = offset;
    this.#ranks[link] = rank;
    this.#next[link] = this.#previous[link] = this.#child[link] = NO_SLOT;
    const { heads, tails, roots } = this.#keys;
    const tail = tails[key]!;
    const isLast = tail === NO_SLOT || this.#isBefore(tail, link);
    this.#inHeap[link] = isLast ? 0 : 1;
    if (!isLast) {
      roots[key] = this.#meld(roots[key]!, link);
    } else {
      if (tail === NO_SLOT) heads[key] = link;
      else this.#next[tail] = link;
      this.#previous[link] = tail;
      tails[key] = link;
    }
    return link;
  }

  /** The next message of a key. */
  first(key: number): number {
    const head = this.#keys.heads[key]!;
    const root = this.#keys.roots[key]!;
    const isHead = root === NO_SLOT || (head !== NO_SLOT && this.#isBefore(head, root));
    return this.#offsets[isHead ? head : root]!;
  }

  remove(key: number, link: number): void {
    if (this.#inHeap[link] === 1) this.#removeFromHeap(key, link);
    else this.#removeFromList(key, link);
    this.#inHeap[link] = FREE;
    this.release(link);
  }

  /** Checks the messages of a key, and returns their offsets, unordered. */
  check(key: number): number[] {
    const { heads, tails, roots } = this.#keys;
    const offsets: number[] = [];
    let previous = NO_SLOT;
    for (let link = heads[key]!; link !== NO_SLOT; link = this.#next[link]!) {
      invariant(this.#previous[link] === previous, "A key's list is doubly linked");
      invariant(this.#inHeap[link] === 0, "A message in a list is not in a heap");
      invariant(previous === NO_SLOT || this.#isBefore(previous, link), "A key's list is sorted");
      offsets.push(this.#offsets[link]!);
      previous = link;
    }
    invariant(tails[key] === previous, "The tail of a key's list is its last link");
    const heap = roots[key] === NO_SLOT ? [] : [roots[key]!];
    for (const parent of heap) {
      invariant(this.#inHeap[parent] === 1, "A message in a heap is not in a list");
      offsets.push(this.#offsets[parent]!);
      let before = parent;
      for (let link = this.#child[parent]!; link !== NO_SLOT; link = this.#next[link]!) {
        invariant(this.#previous[link] === before, "Children are doubly linked");
        invariant(this.#isBefore(parent, link), "A parent sorts before its children");
        heap.push(link);
        before = link;
      }
    }
    return offsets;
  }

  #removeFromList(key: number, link: number): void {
    const { heads, tails } = this.#keys;
    const next = this.#next[link]!;
    const previous = this.#previous[link]!;
    if (previous === NO_SLOT) heads[key] = next;
    else this.#next[previous] = next;
    if (next === NO_SLOT) tails[key] = previous;
    else this.#previous[next] = previous;
  }

  #removeFromHeap(key: number, link: number): void {
    const { roots } = this.#keys;
    const children = this.#meldAll(this.#child[link]!);
    if (roots[key] === link) {
      roots[key] = children;
      return;
    }
    const next = this.#next[link]!;
    const previous = this.#previous[link]!;
    if (this.#child[previous] === link) this.#child[previous] = next;
    else this.#next[previous] = next;
    if (next !== NO_SLOT) this.#previous[next] = previous;
    roots[key] = this.#meld(roots[key]!, children);
  }

  #isBefore(one: number, other: number): boolean {
    const [rank, otherRank] = [this.#ranks[one]!, this.#ranks[other]!];
    return rank < otherRank || (rank === otherRank && this.#offsets[one]! < this.#offsets[other]!);
  }

  /** Melds two heaps, either of which may be empty. Their roots must have no siblings. */
  #meld(one: number, other: number): number {
    if (one === NO_SLOT) return other;
    if (other === NO_SLOT) return one;
    const [parent, link] = this.#isBefore(one, other) ? [one, other] : [other, one];
    const sibling = this.#child[parent]!;
    this.#next[link] = sibling;
    this.#previous[link] = parent;
    if (sibling !== NO_SLOT) this.#previous[sibling] = link;
    this.#child[parent] = link;
    return parent;
  }

  /** Melds siblings in two passes: adjacent pairs first, then the pairs from last to first. */
  #meldAll(first: number): number {
    let pairs = NO_SLOT;
    for (let one = first; one !== NO_SLOT;) {
      const other = this.#next[one]!;
      const after = other === NO_SLOT ? NO_SLOT : this.#next[other]!;
      this.#separate(one);
      if (other !== NO_SLOT) this.#separate(other);
      const pair = this.#meld(one, other);
      this.#next[pair] = pairs;
      pairs = pair;
      one = after;
    }
    let root = NO_SLOT;
    while (pairs !== NO_SLOT) {
      const pair = pairs;
      pairs = this.#next[pair]!;
      this.#separate(pair);
      root = this.#meld(root, pair);
    }
    return root;
  }

  #separate(link: number): void {
    this.#next[link] = this.#previous[link] = NO_SLOT;
  }

  protected override get freeLinks(): Uint32Array {
    return this.#next;
  }

  protected override isFree(link: number): boolean {
    return this.#inHeap[link] === FREE;
  }

  /** Also updates all references to the message. */
  protected override move(from: number, to: number): void {
    const offset = this.#offsets[to] = this.#offsets[from]!;
    const next = this.#next[to] = this.#next[from]!;
    const previous = this.#previous[to] = this.#previous[from]!;
    const child = this.#child[to] = this.#child[from]!;
    this.#ranks[to] = this.#ranks[from]!;
    this.#inHeap[to] = this.#inHeap[from]!;
    if (next !== NO_SLOT) this.#previous[next] = to;
    if (child !== NO_SLOT) this.#previous[child] = to;
    if (previous !== NO_SLOT) {
      (this.#child[previous] === from ? this.#child : this.#next)[previous] = to;
    }
    this.#inHeap[from] = FREE;
    this.#table.setPlace(offset, to);
    if (next !== NO_SLOT && previous !== NO_SLOT) return;
    const { heads, tails, roots } = this.#keys;
    const key = this.#keys.find(this.#table.hashOf(offset));
    if (heads[key] === from) heads[key] = to;
    if (tails[key] === from) tails[key] = to;
    if (roots[key] === from) roots[key] = to;
  }

  protected override resize(capacity: number): void {
    this.#offsets = resized(this.#offsets, new Float64Array(capacity));
    this.#ranks = resized(this.#ranks, new Uint8Array(capacity));
    this.#inHeap = resized(this.#inHeap, new Uint8Array(capacity).fill(FREE));
    this.#next = resized(this.#next, new Uint32Array(capacity));
    this.#previous = resized(this.#previous, new Uint32Array(capacity));
    this.#child = resized(this.#child, new Uint32Array(capacity));
  }
}
