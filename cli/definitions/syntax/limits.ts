/**
 * The limits of definitions. They fit the export of a cluster with 100,000 queues and 100,000
 * subscriptions.
 *
 * @module
 */

import type { InputLimit } from "../../terminal/bounded_input.ts";

export const DEFINITIONS_LIMIT: InputLimit = {
  bytesMax: 128 * 1024 * 1024,
  kind: "definitions",
  fix: "split them into several files, and apply each without --prune",
};

/** A small value takes many times its length in memory, so the size alone is no bound. */
export const VALUES_MAX = 5_000_000;

/** The most nested lists and maps. Valid definitions have fewer than ten. */
export const DEPTH_MAX = 100;

/** Counts the lines and the separators of values, without parsing. */
export function hasTooManyValues(text: string): boolean {
  return !text.matchAll(/[,[{]\n?|\n|- (?=-)/g).drop(VALUES_MAX).next().done;
}

export function isTooDeep(value: unknown, depthLeft = DEPTH_MAX): boolean {
  if (typeof value !== "object" || value === null) return false;
  return depthLeft === 0 || Object.values(value).some((one) => isTooDeep(one, depthLeft - 1));
}
