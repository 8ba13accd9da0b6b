/**
 * Finds the flags that take one value and are given several, of which all but one would be ignored.
 *
 * @module
 */

import type { ExplicitValue } from "./arguments.ts";
import type { Flags } from "./flags.ts";

export function repeatedFlagProblems(
  flags: Flags,
  given: ReadonlyMap<string, ExplicitValue>,
): string[] {
  return [...given].flatMap(([key, { texts, place }]) => {
    const flag = flags[key];
    if (flag?.kind !== "value" || new Set(texts).size === 1) return [];
    const fix = flag.valueName.includes(",…") ? "separate the values with commas" : "pass it once";
    return [`${place} is given ${texts.length} times, but takes one value: ${fix}`];
  });
}
