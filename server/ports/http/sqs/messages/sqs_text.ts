/**
 * Valid SQS text: the characters that XML allows.
 *
 * @module
 */

import { SqsError } from "../protocol/errors.ts";

const OTHER = /[^\t\n\r\u0020-\uD7FF\uE000-\uFFFD\u{10000}-\u{10FFFF}]/u;

/**
 * Whether a string is valid SQS text.
 *
 * @example
 * ```ts
 * import { assert } from "@std/assert";
 *
 * assert(isSqsText("two\r\nlines 🦉"));
 * assert(!isSqsText("\u0000"));
 * assert(!isSqsText("\uD83E"));
 * ```
 */
export function isSqsText(text: string): boolean {
  return !OTHER.test(text);
}

/** The error for a body with invalid characters. */
export function badContents(): SqsError {
  return new SqsError(
    "InvalidMessageContents",
    "Invalid characters found. Valid unicode characters are #x9 | #xA | #xD | #x20 to #xD7FF | #xE000 to #xFFFD | " +
      "#x10000 to #x10FFFF",
  );
}
