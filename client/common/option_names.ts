/**
 * Detects unknown options.
 *
 * Scripts are not always type-checked, and `{ delay: 60_000 }` instead of `delayMs` would publish
 * immediately. A misspelled name therefore throws where it would change how a message is sent.
 * Other unknown names only log a warning, so that existing programs keep working, unless the call
 * then deletes or moves more than the caller meant.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";
import { editDistance } from "../../lib/text/edit_distance.ts";
import { warnOnce } from "./warnings.ts";

export type OptionNames<T> = readonly (keyof T & string)[];

/** Option names from other queue systems, with hints to the FlowMQ equivalent. */
const foreignOptionHints: ReadonlyMap<string, string> = new Map(Object.entries({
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
 * @param strict The options whose misspelling throws instead of warning.
 * @throws {TypeError} when an unknown name resembles a `strict` option, or there are `strict`
 *   options and `options` is not an object.
 *
 * @example Usage
 * ```ts
 * import { checkOptionNames } from "./option_names.ts";
 *
 * checkOptionNames<{ delayMs: number }>("publish", { delayMs: 5 }, ["delayMs"]);
 * ```
 */
export function checkOptionNames<T>(
  what: string,
  options: object,
  known: OptionNames<T>,
  strict: OptionNames<T> = [],
): void {
  if (typeof options !== "object") {
    const problem = `options that are not an object: current type is ${typeof options}`;
    if (strict.length > 0) throw argumentTypeError(`Cannot ${what} with ${problem}`);
    return warnOnce(`${what} with no object`, `ignores ${problem} (in a call to ${what})`);
  }
  let unknownNames: string[] | undefined;
  for (const name in options) {
    if (isKnownOrAbsent(name, options, known)) continue;
    const suggestion = closestOption(name, known);
    if (suggestion !== undefined && strict.includes(suggestion)) {
      throw argumentTypeError(
        `Cannot ${what} with unknown option ${JSON.stringify(name)}: did you mean ${suggestion}?`,
      );
    }
    if (!warnWithHint(what, name, suggestion)) (unknownNames ??= []).push(JSON.stringify(name));
  }
  if (unknownNames === undefined) return;
  const names = unknownNames.slice(0, 5).join(", ");
  warnOnce(`${what} ${names}`, `ignores unknown options in a call to ${what}: ${names}`);
}

/**
 * Like `checkOptionNames`, for calls where any ignored name would do harm, such as a deletion that
 * loses its condition.
 *
 * @throws {TypeError} when an option is unknown.
 */
export function rejectUnknownOptions<T>(
  what: string,
  options: object,
  known: OptionNames<T>,
): void {
  for (const name in options) {
    if (isKnownOrAbsent(name, options, known)) continue;
    const suggestion = closestOption(name, known);
    const hint = suggestion === undefined
      ? `the options are ${known.join(", ")}`
      : `did you mean ${suggestion}?`;
    throw argumentTypeError(`Cannot ${what} with unknown option ${JSON.stringify(name)}: ${hint}`);
  }
}

/** What a destructive call affects: the one thing that it names, or all messages of a queue. */
export type Extent = "one" | "all";

/** Options of other calls and systems that control how a call runs, and select nothing. */
const harmlessOption =
  /^(force|ifexists|create|failwhenfull|concurrency|prefetch|(wait|lease|grace)ms|\w*timeout\w*)$/;

/** A dry run, a condition or a selection. */
const limitingOption = new RegExp(
  "dry|empty|unused|only|condition|filter|" +
    "^(if|unless|when|where|expect|except|keep|older|newer|idle|preview|simulate|check|validate)|" +
    "^((message|queue)?ids?|keys?|partitions?|offsets?|state|status|limit|max|count|" +
    "before|after|since|until|version|etag|\\d+)$",
);

/**
 * Whether ignoring an option could make a call delete or move more than the caller meant. Any name
 * can be a filter for all messages, but a call on one thing can only be conditional or partial.
 * Nested fields count at any depth.
 *
 * @param known The options that the call applies, whose misspellings also count.
 * @param ids The ids of the one thing, which an `id` may repeat.
 */
export function mayLimit(
  extent: Extent,
  name: string,
  value: unknown,
  known: readonly string[],
  ids: readonly unknown[] = [],
): boolean {
  const seen = new Set<unknown>();
  const fields: [string, unknown][] = [[name, value]];
  for (const [name, value] of fields) {
    if ((value ?? false) === false) continue;
    if (extent === "one" && name === "id" && ids.includes(value)) continue;
    const word = name.replaceAll(/[_-]/g, "").toLowerCase();
    const limits = extent === "all" || limitingOption.test(word) ||
      closestOption(name, known) !== undefined;
    if (limits && !harmlessOption.test(word)) return true;
    if (typeof value !== "object" || seen.has(value)) continue;
    seen.add(value);
    for (const field of Object.entries(value as object)) fields.push(field);
  }
  return false;
}

/**
 * Like `checkOptionNames`, for a released call that deletes or moves messages.
 *
 * @throws {TypeError} when an unknown option may be meant to limit the call.
 */
export function checkDestructiveOptions<T>(
  what: string,
  options: object,
  known: OptionNames<T>,
  extent: Extent = "all",
): void {
  if (typeof options !== "object") {
    throw argumentTypeError(
      `Cannot ${what} with options that are not an object: current type is ${typeof options}`,
    );
  }
  const risky = Object.entries(options)
    .filter(([name, value]) => mayLimit(extent, name, value, known));
  rejectUnknownOptions(what, Object.fromEntries(risky), known);
  checkOptionNames(what, options, known);
}

/**
 * Checks the options of a request that changes the cluster.
 *
 * @throws {TypeError} when the caller asks for a dry run, which no request has.
 */
export function rejectDryRun(what: string, options: object): void {
  for (const name in options) {
    if (!/^dry[-_]?run$/i.test(name) || !(options as Record<string, unknown>)[name]) continue;
    throw argumentTypeError(
      `Cannot ${what} with option ${JSON.stringify(name)}: it has no dry run`,
    );
  }
}

/**
 * Like `checkOptionNames`, for an object that may have unrelated fields, such as a database row.
 * Warns only about names that resemble an option or belong to another queue system. Never throws.
 */
export function checkFieldNames<T>(what: string, object: object, known: OptionNames<T>): void {
  for (const name in object) {
    if (isKnownOrAbsent(name, object, known)) continue;
    warnWithHint(what, name, closestOption(name, known));
  }
}

function isKnownOrAbsent(name: string, options: object, known: readonly string[]): boolean {
  if (known.includes(name)) return true;
  const value = (options as Record<string, unknown>)[name];
  return value === undefined || value === null;
}

/** Warns about an unknown option if there is a hint for it, and returns whether there was. */
function warnWithHint(what: string, name: string, suggestion: string | undefined): boolean {
  const hint = suggestion === undefined
    ? foreignOptionHints.get(name)
    : `did you mean ${suggestion}?`;
  if (hint === undefined) return false;
  warnOnce(
    `${what} ${suggestion ?? name}`,
    `ignores unknown option ${JSON.stringify(name)} in a call to ${what}: ${hint}`,
  );
  return true;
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
