/**
 * Validation of the publish options `debounceMs` and `debounceMaxMs`.
 *
 * @module
 */

import {
  argumentTypeError,
  type DedupWindowOptions,
  messageTimeMsMax,
} from "../../lib/wire/mod.ts";
import { msInRange } from "../common/options.ts";

/** Options that also determine when a message is due, or how long its key applies. */
const CONFLICTING = [
  "delayMs",
  "at",
  "atMs",
  "uniqueForMs",
  "uniqueUntil",
  "uniqueDigest",
] as const;

/** The message properties that debouncing depends on. */
type DebounceProperties =
  & { readonly [Name in "debounceMs" | "debounceMaxMs"]?: number | undefined }
  & { readonly [Name in "unique" | (typeof CONFLICTING)[number]]?: unknown };

/**
 * Validates the options of a message that has `debounceMs` or `debounceMaxMs`.
 *
 * @throws {TypeError} when an option is missing, or two options are mutually exclusive.
 * @throws {RangeError} when a value is out of range.
 */
export function debounceOptionsOf(properties: DebounceProperties): DedupWindowOptions {
  const { unique } = properties;
  if (properties.debounceMs === undefined) {
    throw argumentTypeError("Cannot publish with debounceMaxMs: it requires debounceMs");
  }
  if (unique === undefined) {
    throw argumentTypeError(
      "Cannot publish with debounceMs: it requires a deduplication key (unique)",
    );
  }
  const other = CONFLICTING.find((name) => properties[name] !== undefined);
  if (other !== undefined) {
    throw argumentTypeError(`Cannot publish with both debounceMs and ${other}: specify only one`);
  }
  const debounceMs = checkedMs("debounceMs", properties.debounceMs, 1);
  if (properties.debounceMaxMs === undefined) return { debounceMs };
  return {
    debounceMs,
    debounceMaxMs: checkedMs("debounceMaxMs", properties.debounceMaxMs, debounceMs),
  };
}

function checkedMs(name: string, given: number, minimum: number): number {
  return msInRange(name, given, minimum, messageTimeMsMax);
}
