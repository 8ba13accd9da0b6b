/**
 * A digest that distinguishes log entries: two FNV-1a hashes in one safe integer. The checkers
 * avoid the storage checksum, because a bug in it could hide corruption.
 *
 * @module
 */

/** Digests bytes to a number below 2^53. */
export function digestOf(bytes: Uint8Array): number {
  let a = 0x811c9dc5 | 0;
  let b = bytes.length | 0;
  const end = bytes.length - bytes.length % 4;
  for (let i = 0; i < bytes.length; i += i < end ? 4 : 1) {
    const word = i < end
      ? bytes[i]! | bytes[i + 1]! << 8 | bytes[i + 2]! << 16 | bytes[i + 3]! << 24
      : bytes[i]!;
    a = Math.imul(a ^ word, 0x01000193);
    b = Math.imul(b ^ word, 0x5bd1e995) + a | 0;
    b ^= b >>> 15;
  }
  return (a >>> 0) * 2 ** 21 + (b >>> 11);
}
