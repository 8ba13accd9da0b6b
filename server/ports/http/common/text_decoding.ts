/**
 * Decodes the text of requests. Invalid UTF-8 is read as Latin-1: some HTTP clients send that,
 * and unlike U+FFFD it keeps different byte strings different, which deduplication keys depend on.
 *
 * @module
 */

import { Buffer } from "node:buffer";

const utf8 = new TextDecoder("utf-8", { fatal: true });

/** Decodes UTF-8, or else calls `onLatin1` and decodes Latin-1. */
export function decodeText(bytes: Uint8Array, onLatin1?: () => void): string {
  try {
    return utf8.decode(bytes);
  } catch {
    onLatin1?.();
    return Buffer.from(bytes).toString("latin1");
  }
}

/** Decodes an HTTP header value, which arrives as one character per byte. */
export function decodeHeader(value: string): string {
  return /[\x80-\xff]/.test(value) ? decodeText(Buffer.from(value, "latin1")) : value;
}

/** Decodes a name or a value of a query string. A `%` that starts no escape stands for itself. */
export function decodeQueryPart(part: string, onLatin1: () => void): string {
  const spaced = part.replaceAll("+", " ");
  try {
    return decodeURIComponent(spaced);
  } catch {
    const bytes = Buffer.from(spaced).toString("latin1")
      .replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)));
    return decodeText(Buffer.from(bytes, "latin1"), onLatin1);
  }
}
