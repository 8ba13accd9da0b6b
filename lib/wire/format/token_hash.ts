/**
 * The cluster identifies a token by its SHA-256 hash in hexadecimal.
 *
 * This uses a small library because the simulator needs a synchronous hash, and loading
 * `node:crypto` costs each process 8 MB and 40 ms.
 *
 * @module
 */

import { sha256 } from "npm:@noble/hashes@2.5.1/sha2.js";
import { bytesToHex } from "npm:@noble/hashes@2.5.1/utils.js";

/**
 * Hashes a token.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(hashToken("fmq_example").slice(0, 12), "fd5f9ff0135f");
 * ```
 */
export function hashToken(token: string): string {
  return bytesToHex(sha256(new TextEncoder().encode(token)));
}
