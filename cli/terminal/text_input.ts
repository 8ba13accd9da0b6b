/**
 * Decodes a definitions file on stdin.
 *
 * @module
 */

import { decodeText as decode } from "../../lib/text/decode_text.ts";

export function decodeText(bytes: Uint8Array): string {
  return decode(bytes, "stdin");
}
