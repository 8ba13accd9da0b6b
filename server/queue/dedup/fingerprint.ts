/**
 * The fingerprint of a deduplication key: the first 96 bits of the SHA-256 of its UTF-8 bytes.
 *
 * A collision would discard a message, so the hash must be cryptographic. Among ten million open
 * windows, a new key collides with a probability of 10^-22, and crafting a key with the fingerprint
 * of a given one takes 2^96 attempts.
 *
 * @module
 */

import { sha256 } from "npm:@noble/hashes@2.5.1/sha2.js";

/** Three signed 32-bit words, little-endian. */
export type Fingerprint = readonly [number, number, number];

/** The length of {@linkcode formatFingerprint}'s result. */
export const FINGERPRINT_CHARACTERS = 24;

const encoder = new TextEncoder();
const initial = sha256.create();
// Reused, because allocating them takes longer than the hash.
const hasher = sha256.create();
let input = new Uint8Array(256);
const output = new Uint8Array(32);
const words = new DataView(output.buffer);

export function fingerprintOf(key: string): Fingerprint {
  if (input.length < 3 * key.length) input = new Uint8Array(3 * key.length);
  const { written } = encoder.encodeInto(key, input);
  return fingerprintOfBytes(input.subarray(0, written));
}

export function fingerprintOfBytes(key: Uint8Array): Fingerprint {
  initial._cloneInto(hasher).update(key).digestInto(output);
  return [words.getInt32(0, true), words.getInt32(4, true), words.getInt32(8, true)];
}

export function formatFingerprint(fingerprint: Fingerprint): string {
  return fingerprint.map((word) => (word >>> 0).toString(16).padStart(8, "0")).join("");
}

/** The inverse of {@linkcode formatFingerprint}. Ignores any further characters. */
export function parseFingerprint(text: string): Fingerprint {
  const word = (at: number): number => parseInt(text.slice(at, at + 8), 16) | 0;
  return [word(0), word(8), word(16)];
}
