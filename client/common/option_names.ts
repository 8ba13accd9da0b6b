/**
 * Detects unknown options.
 *
 * Scripts are not always type-checked, and `{ delay: 60_000 }` instead of `delayMs` would publish
 * immediately. A misspelled name therefore throws where it would change how a message is sent.
 * Other unknown names only log a warning, so that existing programs keep working.
 *
 * @module
 */

import { editDistance } from "../../text/edit_distance.ts";
import { warnOnce } from "./warnings.ts";

export type OptionNames<T> = readonly (keyof T & string)[];

/** Option names from other queue systems, with hints to the FlowMQ equivalent. */
const fromElsewhere: ReadonlyMap<string, string> = new Map(Object.entries({
  runAt: "`at` is the time at which a message is due",
  startAfter: "`at` is the time at which a message is due, `delayMs` how long it waits",
  scheduledAt: "`at` is the time at which a message is due",
  expires: "`ttlMs` is how long a message lives",
  expiration: "`ttlMs` is how long a message lives",
  persistent: "each message is stored on the disks of a majority of the nodes",
  jobId: "`unique` keeps a message from being stored twice",
  attempts: "`maxDeliveries`, a setting of the queue, is how often a message may fail",
  noAck: "each message has to be acked, by its `ack()`",
  autoAck: "each message has to be acked, by its `ack()`",
  concurrency: "`work()` has a handler do several jobs at a time",
  teamSize: "`concurrency` is how many jobs a worker does at a time",
  prefetch:
    "`concurrency` is how many jobs a worker does at a time, and it holds no other messages",
  lockDuration: "`leaseMs` is how long a message stays with a worker that has stopped",
  visibilityTimeout: "`leaseMs` is how long a message stays with a consumer that has stopped",
}));

/**
 * Checks a call's options for unknown names.
 *
 * @param what The operation, as in "Cannot publish with option …".
 * @param vital The options whose misspelling throws instead of warning.
 * @throws {TypeError} when a name resembles a vital option, or there are vital options and
 *   `options` is not an object.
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
  vital: OptionNames<T> = [],
): void {
  if (typeof options !== "object") {
    const problem = `options that are no object: current value is ${typeof options}`;
    if (vital.length > 0) throw new TypeError(`Cannot ${what} with ${problem}`);
    return warnOnce(`${what} with no object`, `ignores (to ${what}) ${problem}`);
  }
  let strangers: string[] | undefined;
  for (const name in options) {
    if (isKnownOrAbsent(name, options, known)) continue;
    const meant = meantBy(name, known);
    if (meant !== undefined && vital.includes(meant)) {
      throw new TypeError(
        `Cannot ${what} with option ${
          JSON.stringify(name)
        } as there is none: it is called ${meant}`,
      );
    }
    if (!warnOfName(what, name, meant)) (strangers ??= []).push(JSON.stringify(name));
  }
  if (strangers === undefined) return;
  warnOnce(
    what,
    `ignores ${strangers.slice(0, 5).join(", ")} (to ${what}): there is no such option`,
  );
}

/**
 * Like `checkOptionNames`, for an object that may have unrelated fields, such as a database row.
 * Warns only about names that resemble an option or belong to another queue system. Never throws.
 */
export function checkFieldNames<T>(what: string, object: object, known: OptionNames<T>): void {
  for (const name in object) {
    if (isKnownOrAbsent(name, object, known)) continue;
    warnOfName(what, name, meantBy(name, known));
  }
}

function isKnownOrAbsent(name: string, options: object, known: readonly string[]): boolean {
  if (known.includes(name)) return true;
  const value = (options as Record<string, unknown>)[name];
  return value === undefined || value === null;
}

/** Warns about an unknown option if there is a hint for it, and returns whether there was. */
function warnOfName(what: string, name: string, meant: string | undefined): boolean {
  const hint = meant === undefined ? fromElsewhere.get(name) : `it is called ${meant}`;
  if (hint === undefined) return false;
  warnOnce(
    `${what} ${meant ?? name}`,
    `ignores option ${JSON.stringify(name)} (to ${what}): ${hint}`,
  );
  return true;
}

/** The maximum number of cached unknown names per option list. */
const namesMax = 1_000;

/** Caches `meantBy`, because thousands of rows usually have the same fields. */
const meanings = new WeakMap<readonly string[], Map<string, string | undefined>>();

/** Returns the option that an unknown name is a misspelling of, if any. */
function meantBy<Name extends string>(name: string, known: readonly Name[]): Name | undefined {
  let found = meanings.get(known);
  if (found === undefined || found.size >= namesMax) meanings.set(known, found = new Map());
  if (!found.has(name)) found.set(name, known.find((one) => isNear(name, one)));
  return found.get(name) as Name | undefined;
}

function isNear(name: string, option: string): boolean {
  const plain = withoutUnit(name);
  const real = withoutUnit(option);
  if (plain === real) return true;
  // "created" is a common database column, not a misspelling of "create".
  if (plain === `${real}d`) return false;
  const length = Math.min(plain.length, real.length);
  return length >= 5 && editDistance(plain, real) <= (length >= 8 ? 2 : 1);
}

/** `delayMs`, `delay_ms`, `delay` and `delaySeconds` count as one word. */
function withoutUnit(name: string): string {
  const word = name.replaceAll(/[_-]/g, "");
  return word.replace(/(?<=[a-z])(Ms|MS|ms|Millis|Milliseconds|Secs?|Seconds|Mins?|Minutes)$/, "")
    .toLowerCase();
}
