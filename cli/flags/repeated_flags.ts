/**
 * Warns about a flag that takes one value and is given several. It cannot be an error, because
 * scripts append a flag to override an earlier one.
 *
 * @module
 */

import type { ExplicitValue } from "./arguments.ts";
import type { Flags } from "./flags.ts";

export function repeatedFlagWarnings(
  flags: Flags,
  given: ReadonlyMap<string, ExplicitValue>,
): string[] {
  return [...given].flatMap(([key, { texts, place }]) => {
    const flag = flags[key];
    if (flag?.kind !== "value" || new Set(texts).size === 1) return [];
    const last = flag.isSecret === true ? "" : ` (${JSON.stringify(texts.at(-1))})`;
    const fix = flag.valueName.includes(",…") ? "separate the values with commas" : "pass it once";
    return [
      `${place} is given ${texts.length} times, and only the last value${last} is used: ${fix}`,
    ];
  });
}
