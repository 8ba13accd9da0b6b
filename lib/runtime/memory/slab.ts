/**
 * Copies bytes into large shared blocks. Allocating a typed array costs more than copying the few
 * hundred bytes of a typical packet or disk write.
 *
 * @module
 */

const slabBytes = 256 << 10;

/** Copies of at least this size get their own allocation. */
const bigBytes = 16 << 10;

let slab = new Uint8Array(slabBytes);
let used = 0;

/** Returns a private copy of `bytes`. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  const { length } = bytes;
  if (length >= bigBytes) return bytes.slice();
  if (used + length > slabBytes) {
    slab = new Uint8Array(slabBytes);
    used = 0;
  }
  const copy = slab.subarray(used, used + length);
  copy.set(bytes);
  used += length;
  return copy;
}
