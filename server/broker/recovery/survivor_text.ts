/**
 * Encodes the summary of a survivor as one line of text, which can be copied to another machine.
 * The survivors must agree on the source replicas, and while their nodes are stopped, only the
 * operator can carry information between them.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { deflateSync, inflateSync } from "node:zlib";
import { RecoveryError, type Survivor } from "./survivor.ts";

/** The prefix of the encoded summary. A later version may use a different one. */
const TEXT_PREFIX = "fmqs1.";

/** The size limit of a decompressed summary, far above that of any real cluster. */
const TEXT_BYTES_MAX = 1 << 20;

/**
 * Encodes a survivor as a string without whitespace.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const survivor = {
 *   node: 1,
 *   directory: "/data",
 *   clusterId: "c",
 *   incarnation: "i",
 *   shardCount: 1,
 *   shards: [],
 * };
 * assertEquals(parseSurvivor(encodeSurvivor(survivor)), survivor);
 * ```
 */
export function encodeSurvivor(
  { losses: _, ...survivor }: Survivor,
): string {
  return TEXT_PREFIX + Buffer.from(deflateSync(JSON.stringify(survivor))).toString("base64url");
}

/**
 * Reads what {@linkcode encodeSurvivor} wrote. The format has a checksum.
 *
 * @throws {RecoveryError} If the string is invalid or truncated.
 */
export function parseSurvivor(text: string): Survivor {
  const compact = text.replaceAll(/\s/g, "");
  try {
    if (!compact.startsWith(TEXT_PREFIX)) throw new SyntaxError("unknown prefix");
    const bytes = Buffer.from(compact.slice(TEXT_PREFIX.length), "base64url");
    const options = { maxOutputLength: TEXT_BYTES_MAX };
    return JSON.parse(inflateSync(bytes, options).toString()) as Survivor;
  } catch (cause) {
    const shown = compact.length > 20 ? `${compact.slice(0, 20)}…` : compact;
    throw new RecoveryError(
      `${JSON.stringify(shown)} is not what flowmq cluster recover printed on another survivor: ` +
        "copy all of that text",
      { cause },
    );
  }
}
