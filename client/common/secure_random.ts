/**
 * Cryptographically secure random values, and generated ids.
 *
 * @module
 */

import type { ClientRuntime } from "../../lib/runtime/runtime.ts";

/** The default for a runtime without `secureRandom`. */
export function processRandom(length: number): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(length));
}

/** Generates a hex-encoded secret. */
export function randomHex(
  { secureRandom = processRandom }: Pick<ClientRuntime, "secureRandom">,
  bytes: number,
): string {
  return Array.from(secureRandom(bytes), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Returns a short random id, long enough to be unique within a queue. */
export function randomId(random: () => number): string {
  return Array.from({ length: 8 }, () => Math.floor(random() * 36).toString(36)).join("");
}
