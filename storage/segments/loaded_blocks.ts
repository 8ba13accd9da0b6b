/**
 * An LRU cache of record blocks read from disk.
 *
 * Lagging consumers make a node read its whole log. Allocating a buffer per block would trigger a
 * full garbage collection several times per second. So the buffer of an evicted block is reused if
 * its entries were read only with `borrowEntry()`, whose callers keep no reference.
 *
 * @module
 */

import type { RecordEntry } from "../files/record.ts";
import { largeRecordBytes, type RecordIndex, type RecordPosition } from "./record_index.ts";

/** Buffer sizes are multiples of this, so that a buffer fits other blocks of a similar size. */
const bufferStepBytes = 8 * 1024;

/** Larger buffers are not kept for reuse, unless the read-ahead size is larger still. */
const spareBytesMax = 2 * largeRecordBytes;

/** A read of whole records. */
export interface BlockRead extends RecordPosition {
  readonly chunkBytes: number;
  /** The buffer to read into. */
  readonly spare: Uint8Array;
}

/** Records of one segment that were read together. */
export interface LoadedBlock {
  readonly segment: { readonly path: string; readonly bytes: number; readonly places: RecordIndex };
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The encoded records. */
  readonly buffer: Uint8Array;
  /** Whether a caller may retain a view of the records. If so, the buffer must not be reused. */
  isKept: boolean;
  /** Approximate memory use in bytes. */
  readonly cost: number;
  /** File offset of the buffer. */
  readonly position: number;
  /** File offset of the end of the last record. */
  readonly endPosition: number;
  entry(index: number): RecordEntry;
}

/** Blocks in LRU order. The most recently used is kept even if it alone exceeds `costMax`. */
export class LoadedBlocks<B extends LoadedBlock> {
  readonly #blocks: B[] = [];
  readonly #costMax: number;
  readonly #blockBytes: number;
  #cost = 0;
  #spare: Uint8Array | undefined;

  /** `blockBytes` is the read-ahead size. */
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
      const isReusable = !isKept && buffer.byteLength <= Math.max(this.#blockBytes, spareBytesMax);
      if (isReusable) this.#spare = new Uint8Array(buffer);
    }
  }

  /**
   * Plans the read for an uncached index. It ends at an indexed offset, because a record that is
   * cut off would have to be read again.
   */
  planRead(segment: B["segment"], index: number): BlockRead {
    const { nextIndex, position } = this.#positionBefore(segment, index);
    const end = segment.places.readEnd(index, position + this.#blockBytes, segment.bytes);
    const chunkBytes = end - position;
    return { nextIndex, position, chunkBytes, spare: this.#takeBuffer(chunkBytes) };
  }

  #takeBuffer(bytes: number): Uint8Array {
    const rounded = Math.ceil(bytes / bufferStepBytes) * bufferStepBytes;
    const spare = this.#spare;
    if (spare === undefined || spare.length < bytes || spare.length > 2 * rounded) {
      return new Uint8Array(rounded);
    }
    this.#spare = undefined;
    return spare;
  }

  /** Finds the block that contains an index and marks it as recently used. */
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
   * Where to start reading for an uncached index: at the segment's nearest indexed offset before
   * it, or at the end of a cached block between that offset and the index.
   */
  #positionBefore(segment: B["segment"], index: number): RecordPosition {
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
