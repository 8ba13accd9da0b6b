/**
 * Warns about `${HOSTNAME}` and the like in a path or address. It is usually a mistake, but cannot
 * be an error because 0.2.0 used it literally.
 *
 * @module
 */

import type { ExplicitValue } from "./arguments.ts";
import { findUnexpandedVariable } from "./flag_values.ts";
import type { Flags } from "./flags.ts";

export function unexpandedVariableWarnings(
  flags: Flags,
  given: ReadonlyMap<string, ExplicitValue>,
): string[] {
  return [...given].flatMap(([key, { texts, place }]) => {
    const flag = flags[key];
    if (flag?.kind !== "value" || !(flag.isPath || flag.valueName.includes("HOST:PORT"))) return [];
    const variable = findUnexpandedVariable(texts.at(-1)!);
    if (variable === undefined) return [];
    return [`${variable} in ${place} is not expanded and is used literally: write its value`];
  });
}
