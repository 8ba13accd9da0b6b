/**
 * Names of queues and dead-letter queues.
 *
 * @module
 */

import { COMMAND_BOUNDS } from "./limits.ts";

// deno-lint-ignore no-control-regex
const CONTROL_CHARACTER = /[\u0000-\u001f\u007f-\u009f]/;

/**
 * Validates a queue name. Returns an error message, or `undefined` if it is valid.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(queueNameProblem("orders/eu"), undefined);
 * assertEquals(
 *   queueNameProblem(""),
 *   "A queue name must be 1 to 255 bytes of UTF-8: current length is 0",
 * );
 * ```
 */
export function queueNameProblem(name: unknown): string | undefined {
  return nameProblem("A queue name", name);
}

/** Validates any user-chosen name by the same rules. `what` is the subject of the error message. */
export function nameProblem(what: string, name: unknown): string | undefined {
  if (typeof name !== "string") return `${what} must be a string`;
  const bytes = utf8Length(name);
  if (bytes < 1 || bytes > COMMAND_BOUNDS.queueNameBytesMax) {
    return `${what} must be 1 to ${COMMAND_BOUNDS.queueNameBytesMax} bytes of UTF-8: ` +
      `current length is ${bytes}`;
  }
  if (!name.isWellFormed()) return `${what} must be well-formed Unicode`;
  if (CONTROL_CHARACTER.test(name)) return `${what} must not contain control characters`;
  return undefined;
}

/** How many bytes text takes as UTF-8. Lone surrogates count as the replacement character. */
export function utf8Length(text: string): number {
  let length = text.length;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x80) continue;
    if (unit < 0x800) {
      length += 1;
    } else if (unit >= 0xd800 && unit < 0xdc00 && isLowSurrogate(text.charCodeAt(i + 1))) {
      length += 2; // four bytes for two code units
      i++;
    } else {
      length += 2;
    }
  }
  return length;
}

function isLowSurrogate(unit: number): boolean {
  return unit >= 0xdc00 && unit < 0xe000;
}

const DEAD_LETTER_SUFFIX = ".dead";

/**
 * Whether a queue is a dead-letter queue, by name or by setting. Messages that fail there are
 * retried. The name does not count for a queue that routes or discards its own dead letters.
 */
export function isDeadLetterQueue(
  name: string,
  { forDeadLetters, deadLetterTopic, deadLetterForward, discardDeadLetters }: {
    readonly discardDeadLetters?: boolean;
    readonly forDeadLetters?: boolean;
    readonly deadLetterTopic?: string;
    readonly deadLetterForward?: string;
  } = {},
): boolean {
  return forDeadLetters === true ||
    name.endsWith(DEAD_LETTER_SUFFIX) && !deadLetterTopic && !deadLetterForward &&
      !discardDeadLetters;
}

/**
 * Returns the name of a queue's dead-letter queue: the configured one, or the queue's name plus
 * `.dead`, truncated to fit.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(deadLetterQueueOf("mail"), "mail.dead");
 * assertEquals(deadLetterQueueOf("mail", { deadLetterQueue: "morgue" }), "morgue");
 * ```
 */
export function deadLetterQueueOf(
  name: string,
  { deadLetterQueue = "" }: { readonly deadLetterQueue?: string } = {},
): string {
  if (deadLetterQueue !== "") return deadLetterQueue;
  return truncateUtf8(name, COMMAND_BOUNDS.queueNameBytesMax - DEAD_LETTER_SUFFIX.length) +
    DEAD_LETTER_SUFFIX;
}

/** Truncates a string to at most `bytesMax` bytes of UTF-8. */
export function truncateUtf8(text: string, bytesMax: number): string {
  if (utf8Length(text) <= bytesMax) return text;
  const characters = [...text];
  while (utf8Length(characters.join("")) > bytesMax) characters.pop();
  return characters.join("");
}

/**
 * Strips `.dead` from a name; other names are returned unchanged. A truncated name cannot be
 * recovered.
 */
export function sourceQueueOf(name: string): string {
  return isDeadLetterQueue(name) ? name.slice(0, -DEAD_LETTER_SUFFIX.length) : name;
}
