/**
 * Encodes names as URL path segments.
 *
 * Browsers and most HTTP clients normalize the segments `.` and `..` away, even when the dots are
 * percent-encoded. Such names are therefore encoded twice.
 *
 * @module
 */

/**
 * The names that are encoded twice. Includes names that look like an encoded dot, which would
 * otherwise be ambiguous.
 */
const DOTS = /^(?:\.|%(?:25)*2E){1,2}$/i;

/**
 * Encodes a name as one path segment.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(["orders/eu", ".."].map(encodePathSegment), ["orders%2Feu", "%252E%252E"]);
 * ```
 */
export function encodePathSegment(name: string): string {
  const part = encodeURIComponent(name);
  return DOTS.test(name) ? encodeURIComponent(part.replaceAll(".", "%2E")) : part;
}

/**
 * Decodes a path segment into a name.
 *
 * @throws {URIError} If a `%` is not followed by two hexadecimal digits.
 */
export function decodePathSegment(part: string): string {
  const name = decodeURIComponent(part);
  return name.startsWith("%") && DOTS.test(name) ? decodeURIComponent(name) : name;
}
