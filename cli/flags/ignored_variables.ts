/**
 * Decides what happens when a `FLOWMQ_…` variable is set that a command does not read.
 *
 * Scripts export variables for other commands and for themselves, so the default is a warning. A
 * command fails only for one of its `safeguards`. A destructive command also fails for
 * `FLOWMQ_DRY_RUN`, and for a misspelling of a variable that would have changed what it does.
 *
 * @module
 */

import { UsageError } from "../terminal/failures.ts";
import { type Arguments, type ArgumentSpec, flagName, isFalseWord } from "./arguments.ts";
import type { Flags } from "./flags.ts";
import { keysByCommand, keysOf, variableName, variableOf } from "./variables.ts";

/** Flags whose variable is meant for other commands, so that a warning would be noise. */
const unrelated = keysByCommand({
  "pub": "join",
  "sub": "noCreate",
  "topic add": "tag",
  "topic ls": "tag",
  "topic edit": "tag untag",
  "topic route": "header",
  "job wait": "raw",
  "batch create": "header priority",
  "batch members": "queue limit",
  "batch wait": "maxWait",
  "policy ls": "queue",
  "connection ls": "node",
  "cluster upgrade finish": "lost",
  "log skip": "force",
});

/** Commands that delete, replace, consume and revoke nothing. All others count as destructive. */
export const nonDestructiveCommands: ReadonlySet<string> = new Set(
  `serve, dev, demo, pub, request, import, export, backup, backup check, config check, config print,
  queue add, queue ls, queue info, queue peek, queue pause, queue resume, queue dlq ls,
  queue dlq redrives, queue schedule ls, queue schedule pause, queue schedule resume, topic add,
  topic ls, topic info, topic subscribe, topic route, msg get, msg history, job ls, job get,
  job wait, batch create, batch seal, batch get, batch ls, batch members, batch wait, top, explain, ping, verify,
  policy ls, policy info, connection ls, backup record-success, definitions export, definitions diff,
  cluster status, cluster upgrade check, user add, user ls, token add, token ls, secure init,
  secure join-token, log inspect, log verify, log dump, bench, bench-role, simulate, completion,
  version`.split(/,\s+/),
);

/** Flags that affect only output and speed, so that a misspelled variable for one loses no data. */
const tuningKeys = keysOf("json raw timeout prefetch concurrency grace");

/**
 * Whether a name is a variable with a suffix, as an application's `FLOWMQ_QUEUES` or
 * `FLOWMQ_TOKEN2`.
 */
function isVariantOf(name: string, variable: string): boolean {
  return name.startsWith(variable) && /^(S|\d+|_\w+)$/.test(name.slice(variable.length));
}

/**
 * Checks the variables that are set but that a command does not read. A flag on the command line
 * takes the place of its variable.
 *
 * @param misspelled The unknown variables, each with the known one that it resembles.
 * @returns Warnings.
 * @throws {UsageError} If running without a variable could lose or duplicate data.
 */
export function checkIgnoredVariables(
  { name: command, flags, safeguards = [] }: ArgumentSpec<Flags>,
  given: Arguments<Flags>["given"],
  environment: (name: string) => string | undefined,
  misspelled: readonly (readonly [name: string, meant: string])[],
): string[] {
  const isDestructive = !nonDestructiveCommands.has(command);
  const isDryRun = given.get("dryRun")?.value === true;
  const warnings: string[] = [];
  for (const key of new Set([...Object.keys(flags), "dryRun", ...safeguards])) {
    const flag = flags[key];
    if (given.has(key) || given.get(flag?.insteadOf ?? "")?.from === "flag") continue;
    const isSwitch = flag === undefined || flag.kind === "switch";
    const isSet = (name: string): boolean => {
      const text = environment(name) ?? "";
      return text !== "" && !(isSwitch && isFalseWord(text));
    };
    const variable = variableName(key);
    const isRead = flag !== undefined && variableOf(command, key) !== undefined;
    const isSafeguard = key === "dryRun" ? isDestructive : safeguards.includes(key);
    const label = key === "dryRun" ? "dry run" : flagName(key);
    const fix = (name: string): string =>
      flag === undefined
        ? `it has no ${label}. Unset ${name} to run it`
        : `pass ${flagName(key)}, or unset ${name}`;
    const refusal = (name: string): UsageError =>
      new UsageError(`flowmq ${command} does not run while ${name} is set: ${fix(name)}`);
    const ignored = (name: string): string =>
      `${name} is ignored: it does not apply to flowmq ${command}` +
      (flag === undefined ? `, which has no ${label}` : `. Pass ${flagName(key)} to set it`);

    if (!isRead && isSet(variable)) {
      if (isSafeguard && !isDryRun) {
        throw new UsageError(
          `${variable} is set, but does not apply to flowmq ${command}: ${fix(variable)}`,
        );
      }
      if (!unrelated.get(command)?.has(key)) warnings.push(ignored(variable));
    }

    if (!isDestructive || !(isRead || isSafeguard) || tuningKeys.has(key)) continue;
    // The plural can be another command's or an application's, so it stops only an overwrite.
    const plural = `${variable}S`;
    if (isSafeguard && isSet(plural)) {
      if (given.get("replace")?.value === true && !isDryRun) throw refusal(plural);
      warnings.push(ignored(plural));
    }
    for (const [name, meant] of misspelled) {
      if (isDryRun || meant !== variable || !isSet(name) || isVariantOf(name, variable)) continue;
      throw refusal(name);
    }
  }
  return warnings;
}
