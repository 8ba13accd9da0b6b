/**
 * A cache of records that were read from files. What was not used for the longest time goes first.
 *
 * Consumers that are behind have a node read its whole log. New memory for each block would make V8 search its whole
 * heap several times a second. So the next block is read into the memory of one that has left the cache, if its entries
 * were only borrowed.
 *
 * @module
 */

import type { RecordPlace, RecordPlaces } from "./record_places.ts";

/** Records of one segment that were read together. */
export interface LoadedBlock {
  readonly segment: { readonly places: RecordPlaces };
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The records. */
  readonly buffer: Uint8Array;
  /** Whether somebody may keep a view of the records: then they must never change. */
  isKept: boolean;
  /** About how many bytes of memory it uses. */
  readonly cost: number;
  /** Where in the file the last record ends. */
  readonly endPosition: number;
}

/** The blocks, the last used one at the end. That one is kept even if it alone costs more than `costMax`. */
export class LoadedBlocks<B extends LoadedBlock> {
  readonly #blocks: B[] = [];
  readonly #costMax: number;
  readonly #blockBytes: number;
  #cost = 0;
  #spare: Uint8Array | undefined;

  /** `blockBytes` is how much is read at once. Only a block with a long record is longer. */
  constructor(costMax: number, blockBytes: number) {
    this.#costMax = costMax;
    this.#blockBytes = blockBytes;
  }

  get cost(): number {
    return this.#cost;
  }

  push(block: B): void {
    this.#blocks.push(block);
    this.#cost += block.cost;
    while (this.#cost > this.#costMax && this.#blocks.length > 1) {
      const { cost, isKept, buffer: { buffer } } = this.#blocks.shift()!;
      this.#cost -= cost;
      if (!isKept && buffer.byteLength === this.#blockBytes) this.#spare = new Uint8Array(buffer);
    }
  }

  /** Hands out memory to read the next block into, if there is some. */
  takeSpare(): Uint8Array | undefined {
    const spare = this.#spare;
    this.#spare = undefined;
    return spare;
  }

  /** Finds the block that an index is in, and notes that it was used. */
  find(index: number): B | undefined {
    const blocks = this.#blocks;
    for (let i = blocks.length - 1; i >= 0; i--) {
      const block = blocks[i]!;
      if (block.firstIndex > index || index > block.lastIndex) continue;
      if (i < blocks.length - 1) {
        blocks.splice(i, 1);
        blocks.push(block);
      }
      return block;
    }
    return undefined;
  }

  /**
   * Where to begin to read for an index that is in no block: at the last place before it that the segment has
   * noted, or behind a block that ends between that place and the index.
   */
  placeBefore(segment: B["segment"], index: number): RecordPlace {
    const place = segment.places.before(index);
    for (const block of this.#blocks) {
      const { lastIndex } = block;
      if (block.segment === segment && place.nextIndex <= lastIndex && lastIndex < index) {
        return { nextIndex: lastIndex + 1, position: block.endPosition };
      }
    }
    return place;
  }

  forget(isStale: (block: B) => boolean): void {
    for (let i = this.#blocks.length - 1; i >= 0; i--) {
      if (!isStale(this.#blocks[i]!)) continue;
      this.#cost -= this.#blocks[i]!.cost;
      this.#blocks.splice(i, 1);
    }
  }
}
