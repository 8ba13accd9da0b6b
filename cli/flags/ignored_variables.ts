/**
 * Decides what happens when a `FLOWMQ_…` variable is set that a command does not read.
 *
 * The user may rely on the variable to limit the command, so the default is a usage error. The
 * tables here list only the exceptions. A new command or flag is therefore safe without an entry.
 *
 * @module
 */

import { UsageError } from "../terminal/failures.ts";
import { type Arguments, type ArgumentSpec, flagName, isFalseWord } from "./arguments.ts";
import type { Flags } from "./flags.ts";
import { keysByCommand, keysOf, variableName, variableOf } from "./variables.ts";

/** Flags whose variable is meant for other commands, and whose absence does no harm. */
const unrelated = keysByCommand({
  "pub": "join",
  "sub": "noCreate",
  "topic add": "tag",
  "topic ls": "tag",
  "topic edit": "tag untag",
  "topic route": "header",
  "job wait": "raw",
  "batch create": "header priority",
  "batch members": "queue after limit",
  "batch wait": "maxWait",
  "policy ls": "queue",
  "connection ls": "user node protocol",
  "cluster upgrade finish": "lost",
  "log skip": "force",
});

/**
 * Flags whose variable may be meant for this command, but must not stop it. Scripts export
 * `FLOWMQ_DELAY` for `pub`, and a complete backup is better than none.
 */
const warned = keysByCommand({
  "sub": "jobTimeout",
  "request": "priority raw",
  "queue add": "delay",
  "queue edit": "delay",
  "queue schedule add": "delay",
  "topic subscribe": "header",
  "backup": "queue",
});

/** Flags that a command lacks, but that a user may expect to limit it as they do a related one. */
const lacking = keysByCommand({ "queue dlq purge": "reason limit" });

/** Commands that delete, replace, consume and revoke nothing. All others count as destructive. */
export const nonDestructiveCommands: ReadonlySet<string> = new Set(
  `serve, dev, demo, pub, request, import, export, backup, backup check, config check, config print,
  queue add, queue ls, queue info, queue peek, queue pause, queue resume, queue dlq ls,
  queue dlq redrives, queue schedule ls, queue schedule pause, queue schedule resume, topic add,
  topic ls, topic info, topic subscribe, topic route, msg get, msg history, job get, job wait,
  batch create, batch seal, batch get, batch ls, batch members, batch wait, top, explain, ping, verify,
  policy ls, policy info, connection ls, backup record-success, definitions export, definitions diff,
  cluster status, cluster upgrade check, user add, user ls, token add, token ls, secure init,
  secure join-token, log inspect, log verify, log dump, bench, bench-role, simulate, completion,
  version`.split(/,\s+/),
);

/** Flags that affect only output and speed, so that a misspelled variable for one loses no data. */
const tuningKeys = keysOf("json raw timeout prefetch concurrency grace");

/** What a command does if the variable of one of its flags is set, but it does not read it. */
export function reactionTo(command: string, key: string): "none" | "warning" | "error" {
  if (unrelated.get(command)?.has(key)) return "none";
  return warned.get(command)?.has(key) ? "warning" : "error";
}

/**
 * Checks the variables that are set but that a command does not read. A flag on the command line
 * takes the place of its variable.
 *
 * @param misspelled The unknown variables, each with the known one that it resembles.
 * @returns Warnings.
 * @throws {UsageError} If running without a variable could destroy data or drop a guarantee.
 */
export function checkIgnoredVariables(
  { name: command, flags }: ArgumentSpec<Flags>,
  given: Arguments<Flags>["given"],
  environment: (name: string) => string | undefined,
  misspelled: readonly (readonly [name: string, meant: string])[],
): string[] {
  const isDestructive = !nonDestructiveCommands.has(command);
  const warnings: string[] = [];
  for (const key of new Set([...Object.keys(flags), "dryRun", ...lacking.get(command) ?? []])) {
    const flag = flags[key];
    if (given.has(key) || given.get(flag?.insteadOf ?? "")?.from === "flag") continue;
    const isSwitch = flag === undefined || flag.kind === "switch";
    const isSet = (name: string): boolean => {
      const text = environment(name) ?? "";
      return text !== "" && !(isSwitch && isFalseWord(text));
    };
    const variable = variableName(key);
    const isRead = flag !== undefined && variableOf(command, key) !== undefined;
    const reaction = flag === undefined
      ? (isDestructive ? "error" : "warning")
      : isRead
      ? "error"
      : reactionTo(command, key);
    const fix = (name: string): string =>
      flag === undefined
        ? `it has no ${key === "dryRun" ? "dry run" : flagName(key)}. Unset ${name} to run it`
        : `pass ${flagName(key)}, or unset ${name}`;

    if (!isRead && isSet(variable) && reaction !== "none") {
      if (reaction === "error") {
        throw new UsageError(
          `${variable} is set, but does not apply to flowmq ${command}: ${fix(variable)}`,
        );
      }
      warnings.push(
        `${variable} is ignored: it does not apply to flowmq ${command}` +
          (flag === undefined ? ", which has no dry run" : `. Pass ${flagName(key)} to set it`),
      );
    }

    if (!isDestructive || reaction !== "error" || tuningKeys.has(key)) continue;
    const typos = misspelled.filter(([, meant]) => meant === variable).map(([name]) => name);
    // The plural of a list flag can be the valid variable of another command.
    if (flag?.kind === "list" && !(`${key}s` in flags)) typos.push(`${variable}S`);
    const typo = typos.find(isSet);
    if (typo === undefined) continue;
    throw new UsageError(`flowmq ${command} does not run while ${typo} is set: ${fix(typo)}`);
  }
  return warnings;
}
