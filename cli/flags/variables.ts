/**
 * Gives flags their `FLOWMQ_…` environment variables, and detects mistakes in them.
 *
 * Every command in a script inherits the script's variables, so a variable sets only how to
 * connect, or how a node is configured. The command line alone determines what a command does.
 *
 * @module
 */

import { editDistance } from "../../lib/text/edit_distance.ts";
import { UsageError } from "../terminal/failures.ts";
import { type ArgumentSpec, type ExplicitValue, flagName, isFalseWord } from "./arguments.ts";
import { findUnexpandedVariable } from "./flag_values.ts";
import type { Flags } from "./flags.ts";

const prefix = "FLOWMQ_";

/** Returns the variable name for a flag key, whether or not any command reads it. */
export function variableName(key: string): string {
  return prefix + key.replaceAll(/[A-Z]/g, (letter) => "_" + letter).toUpperCase();
}

/** Lets environment variables set these flags. Use it only for connections and nodes. */
export function withVariables<F extends Flags>(flags: F): F {
  return Object.fromEntries(
    Object.entries(flags).map(([key, flag]) => [key, { ...flag, variable: variableName(key) }]),
  ) as Flags as F;
}

/** Returns the variables that set some of these flags. */
export function variablesOf(flags: Flags): string[] {
  return Object.values(flags).flatMap(({ variable }) => variable ?? []);
}

/** Variables that Kubernetes and Docker inject into containers when a service is named `flowmq`. */
const injectedByContainers =
  /^FLOWMQ_(.+_)?(SERVICE_(HOST|PORT)(_.+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?|ENV_.+)$/;

/**
 * Returns the variables that look as if they were meant for a command, which does not read them.
 * Other names are not returned, because scripts define their own, such as `FLOWMQ_HOME`.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 * import { clusterFlags } from "./common_arguments.ts";
 *
 * const names = ["PATH", "FLOWMQ_SERVR", "FLOWMQ_HOME", "FLOWMQ_JSON", "FLOWMQ_TOKEN"];
 * assertEquals(strayVariables(names, clusterFlags), ["FLOWMQ_SERVR", "FLOWMQ_JSON"]);
 * ```
 */
export function strayVariables(names: readonly string[], flags: Flags): string[] {
  const read = variablesOf(flags);
  return names.filter((name) =>
    name.startsWith(prefix) && !injectedByContainers.test(name) && !read.includes(name) &&
    meantKey(name, flags) !== undefined
  );
}

/** These can be meant to restrict a command that has no such flag, such as a purge. */
const RESTRICTIONS = ["dryRun", "limit", "reason"];

/** The flag that a variable is named after or misspells. */
function meantKey(name: string, flags: Flags): string | undefined {
  const keys = [...Object.keys(flags), ...RESTRICTIONS];
  const meant = nearest(name, keys.map(variableName));
  return keys.find((key) => variableName(key) === meant);
}

/** Describes the stray variables that are misspellings. */
export function misspelledVariableProblems(stray: readonly string[], flags: Flags): string[] {
  return stray.flatMap((name) => {
    const key = meantKey(name, flags)!;
    const meant = flags[key]?.variable ?? flagName(key);
    return name === variableName(key) ? [] : [`unknown variable ${name}: did you mean ${meant}?`];
  });
}

/**
 * Rejects a stray variable, unless its flag is set too. A warning would come too late: without
 * `--server`, `--dry-run` or `--exec`, a command deletes the wrong data. Only a node starts anyway,
 * because its environment is often shared.
 *
 * @throws {UsageError} If such a variable is set.
 */
export function rejectStrayVariables(
  stray: readonly string[],
  { name: command, flags, settings }: ArgumentSpec<Flags>,
  given: ReadonlyMap<string, ExplicitValue>,
  environment: (name: string) => string | undefined,
): void {
  for (const name of settings === undefined ? stray : []) {
    const key = meantKey(name, flags)!;
    const { kind, variable } = flags[key] ?? {};
    const text = environment(name) ?? "";
    if (given.has(key) || text === "") continue;
    if ((kind === "switch" || key === "dryRun") && isFalseWord(text)) continue;
    if (variable !== undefined) throw new UsageError(misspelledVariableProblems([name], flags)[0]!);
    const fix = key in flags
      ? `pass ${flagName(key)}, or unset`
      : `it has no ${flagName(key)}, so unset`;
    throw new UsageError(`${name} is set, but does not apply to flowmq ${command}: ${fix} ${name}`);
  }
}

/**
 * Returns the closest known name. Allows only one edit per five characters after the prefix,
 * because short names are often similar by chance. Four characters allow a missing or swapped
 * one, but `HOST` is no misspelling of `POST`.
 */
function nearest(name: string, known: readonly string[]): string | undefined {
  const distanceMax = Math.floor((name.length - prefix.length) / 5);
  const distances = known.map((one) => ({ one, distance: editDistance(name, one) }));
  const lettersOf = (text: string): string => [...text].sort().join("");
  const isSlip = (one: string): boolean =>
    name.length - prefix.length === 4 &&
    (one.length > name.length || lettersOf(one) === lettersOf(name));
  return distances.filter(({ one, distance }) => distance <= (isSlip(one) ? 1 : distanceMax))
    .sort((a, b) => a.distance - b.distance)[0]?.one;
}

/**
 * Warns about `${HOSTNAME}` and the like in a path or address. It is usually a mistake, but not an
 * error, because an existing data directory can have such a name.
 */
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
