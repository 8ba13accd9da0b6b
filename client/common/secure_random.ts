/**
 * Cryptographically secure random values.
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
