/**
 * Memory for small frames.
 *
 * Deno allocates each `Uint8Array` outside V8's heap, which costs an allocator call, an entry in
 * V8's tables and later garbage collection. A view of existing memory costs a fifth of that, so
 * small arrays are carved from a shared block. Each range is handed out once, and a block lives as
 * long as any of its views.
 *
 * @module
 */

const blockBytes = 16 * 1024;

/**
 * Longer arrays get their own buffer: a few would fill a block, and filling them costs more than
 * the allocation.
 */
const sharedBytesMax = 1_024;

let block = new ArrayBuffer(0);
let free = 0;

/**
 * Allocates a zeroed array.
 *
 * @returns An array that overlaps no other, although its `buffer` may be shared.
 */
export function newBytes(length: number): Uint8Array {
  if (length > sharedBytesMax) return new Uint8Array(length);
  if (length >= free) {
    block = new ArrayBuffer(blockBytes);
    free = blockBytes;
  }
  const bytes = new Uint8Array(block, blockBytes - free, length);
  free -= length;
  return bytes;
}
