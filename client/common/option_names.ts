/**
 * Detects unknown options.
 *
 * Scripts are not always type-checked, and `{ delay: 60_000 }` instead of `delayMs` would publish
 * immediately. A call therefore throws for every option that it does not know.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";
import { editDistance } from "../../lib/text/edit_distance.ts";
import { warnOnce } from "./warnings.ts";

export type OptionNames<T> = readonly (keyof T & string)[];

/** Option names from other queue systems, with hints to the FlowMQ equivalent. */
const foreignOptionHints: ReadonlyMap<string, string> = new Map(Object.entries({
  tz: "use `timeZone` for a schedule's time zone",
  checkpoint: "save it first, with `saveCheckpoint()`",
  runAt: "use `at` to schedule a message",
  startAfter: "use `at` to schedule a message, or `delayMs` to delay it",
  scheduledAt: "use `at` to schedule a message",
  expires: "use `ttlMs` to set a TTL",
  expiration: "use `ttlMs` to set a TTL",
  persistent: "every message is persisted on a majority of the nodes",
  attempts: "the queue setting `maxDeliveries` limits the number of attempts",
  noAck: "every message must be acked with `ack()`",
  autoAck: "every message must be acked with `ack()`",
  concurrency: "use `work()` to run jobs concurrently",
  teamSize: "use `concurrency` to set the number of concurrent jobs",
  prefetch: "use `concurrency`: a worker leases only the messages that it is processing",
  lockDuration: "use `leaseMs` to set how soon the job of a stalled worker is redelivered",
  visibilityTimeout: "use `leaseMs` to set the visibility timeout",
}));

/**
 * Checks a call's options for unknown names.
 *
 * @param what The operation, as in "Cannot publish with option …".
 * @throws {TypeError} when an option is unknown, or `options` is not an object.
 *
 * @example Usage
 * ```ts
 * import { checkOptionNames } from "./option_names.ts";
 *
 * checkOptionNames<{ delayMs: number }>("publish", { delayMs: 5 }, ["delayMs"]);
 * ```
 */
export function checkOptionNames<T>(what: string, options: object, known: OptionNames<T>): void {
  if (typeof options !== "object") {
    throw argumentTypeError(
      `Cannot ${what} with options that are not an object: current type is ${typeof options}`,
    );
  }
  for (const name in options) {
    if (isKnownOrAbsent(name, options, known)) continue;
    const hint = hintFor(name, known) ?? `the options are ${known.join(", ")}`;
    throw argumentTypeError(`Cannot ${what} with unknown option ${JSON.stringify(name)}: ${hint}`);
  }
}

/**
 * Like `checkOptionNames`, for an object that may have unrelated fields, such as a database row.
 * Warns only about names that resemble an option or belong to another queue system. Never throws.
 */
export function checkFieldNames<T>(what: string, object: object, known: OptionNames<T>): void {
  for (const name in object) {
    if (isKnownOrAbsent(name, object, known)) continue;
    const hint = hintFor(name, known);
    if (hint === undefined) continue;
    warnOnce(
      `${what} ${closestOption(name, known) ?? name}`,
      `ignores unknown option ${JSON.stringify(name)} in a call to ${what}: ${hint}`,
    );
  }
}

function isKnownOrAbsent(name: string, options: object, known: readonly string[]): boolean {
  if (known.includes(name)) return true;
  const value = (options as Record<string, unknown>)[name];
  return value === undefined || value === null;
}

function hintFor(name: string, known: readonly string[]): string | undefined {
  const suggestion = closestOption(name, known);
  return suggestion === undefined ? foreignOptionHints.get(name) : `did you mean ${suggestion}?`;
}

/** The maximum number of cached unknown names per option list. */
const namesMax = 1_000;

/** Caches `closestOption`, because thousands of rows usually have the same fields. */
const suggestionCache = new WeakMap<readonly string[], Map<string, string | undefined>>();

/** Returns the option that an unknown name is a misspelling of, if any. */
function closestOption<Name extends string>(
  name: string,
  known: readonly Name[],
): Name | undefined {
  let found = suggestionCache.get(known);
  if (found === undefined || found.size >= namesMax) suggestionCache.set(known, found = new Map());
  if (!found.has(name)) found.set(name, known.find((one) => isSimilar(name, one)));
  return found.get(name) as Name | undefined;
}

function isSimilar(name: string, option: string): boolean {
  const plain = withoutUnit(name);
  const real = withoutUnit(option);
  if (plain === real) return true;
  // "created" is a common database column, not a misspelling of "create".
  if (plain === `${real}d`) return false;
  const length = Math.min(plain.length, real.length);
  return length >= 5 && editDistance(plain, real) <= (length >= 8 ? 2 : 1);
}

/** Normalizes a name, so that `delayMs`, `delay_ms`, `delay` and `delaySeconds` compare equal. */
function withoutUnit(name: string): string {
  const word = name.replaceAll(/[_-]/g, "");
  return word.replace(/(?<=[a-z])(Ms|MS|ms|Millis|Milliseconds|Secs?|Seconds|Mins?|Minutes)$/, "")
    .toLowerCase();
}
