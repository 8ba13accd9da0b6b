/**
 * Decodes the text in the headers, the query and the fields of a request.
 *
 * @module
 */

import { Buffer, isUtf8 } from "node:buffer";
import { RequestError } from "./problem.ts";

/**
 * Decodes an HTTP header value, which arrives as one character per byte. HTTP leaves its encoding
 * open: curl and Go send UTF-8, while `fetch()` and Python can send only Latin-1.
 */
export function decodeHeader(value: string): string {
  if (!/[\x80-\xff]/.test(value)) return value;
  const bytes = Buffer.from(value, "latin1");
  return isUtf8(bytes) ? bytes.toString() : value;
}

/**
 * Decodes a name or a value of a query string. A `%` that starts no escape stands for itself.
 *
 * @throws {RequestError} If it is not UTF-8.
 */
export function decodeQueryPart(part: string): string {
  try {
    return decodeURIComponent(part.replaceAll("+", " ").replace(/%(?![\da-f]{2})/gi, "%25"));
  } catch {
    throw new RequestError(`Invalid text ${part} in the query: it must be percent-encoded UTF-8`);
  }
}

/** @throws {RequestError} If the value of the `field` is not Base64. */
export function decodeBase64(base64: string, field: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(base64);
  } catch (error) {
    throw new RequestError(`Invalid ${field}: ${(error as Error).message}`);
  }
}
