/**
 * The hash that identifies a message key. The machine does not store the keys themselves.
 *
 * Among a million keys, the chance of a collision is 1 in 18,000. Colliding keys share their turns
 * and limits, and with key order their messages are serialized. That is slower, but never
 * incorrect.
 *
 * @module
 */

/** The hash of messages without a key. No key has it. */
export const NO_KEY = 0;

/**
 * The key of a debounced message that has none. It starts with a lone surrogate, which UTF-8 cannot
 * encode, so no publisher's key equals it.
 */
export function debounceKey(unique: string): string {
  return `\ud800${unique}`;
}

export function hashKey(key: string): number {
  let a = 0x2545_f491;
  let b = 0x6c07_8965;
  for (let at = 0; at < key.length; at++) {
    const unit = key.charCodeAt(at);
    a = Math.imul(a ^ unit, 0x9e37_79b1);
    b = Math.imul(b ^ unit, 0x5f35_6495);
  }
  a = Math.imul(a ^ (a >>> 16), 0x85eb_ca6b) ^ Math.imul(b ^ (b >>> 13), 0xc2b2_ae35);
  b = Math.imul(b ^ (b >>> 16), 0x85eb_ca6b) ^ Math.imul(a ^ (a >>> 13), 0xc2b2_ae35);
  return (b & 0x1f_ffff) * 0x1_0000_0000 + (a >>> 0) || 1;
}
