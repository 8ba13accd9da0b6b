/**
 * Detects unknown options.
 *
 * Scripts are not always type-checked, and `{ delay: 60_000 }` instead of `delayMs` would publish
 * immediately. A call therefore throws for every option that it does not know.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";
import { showValue } from "../../lib/runtime/realms.ts";
import { editDistance } from "../../lib/text/edit_distance.ts";

export type OptionNames<T> = readonly (keyof T & string)[];

/** Option names from other queue systems, with hints to the FlowMQ equivalent. */
const foreignOptionHints: ReadonlyMap<string, string> = new Map(Object.entries({
  tz: "use `timeZone` for a schedule's time zone",
  checkpoint: "save it first, with `saveCheckpoint()`",
  result: "use `answer` for the result of a job",
  caCerts: "use `tls: { caCerts }` to trust a certificate authority",
  ssl: "use `tls` to encrypt the connection",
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

/** The options that are on or off. Their code tests for truth, so `"false"` would turn them on. */
const switchNames: ReadonlySet<string> = new Set(
  ("acceptExisting all create details drain end exclusive failWhenFull force ifEmpty ifUnused " +
    "joinBatch keyRuns leased shared skipCooldowns sqs temporary unfinished").split(" "),
);

/**
 * Checks a call's options for unknown names.
 *
 * @param what The operation, as in "Cannot publish with option …".
 * @throws {TypeError} when an option is unknown, a switch is not a boolean, or `options` is not an
 *   object.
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
    const value = (options as Record<string, unknown>)[name];
    if (value === undefined) continue;
    if (!(known as readonly string[]).includes(name)) {
      if (value === null) continue;
      const hint = hintFor(name, known);
      throw argumentTypeError(
        `Cannot ${what} with unknown option ${JSON.stringify(name)}: ${hint}`,
      );
    }
    if (typeof value !== "boolean" && switchNames.has(name)) {
      throw argumentTypeError(
        `Cannot ${what}: ${name} must be true or false, but is ${showValue(value)}`,
      );
    }
  }
}

/** For a method without options, where a caller may expect those of a similar method. */
export function checkNoOptions(what: string, argument: unknown): void {
  if (argument !== undefined) checkOptionNames(what, argument as object, []);
}

/** The error for extra arguments, as in BullMQ's `add(name, data, options)`. */
export function extraArgumentsError(signature: string): TypeError {
  return argumentTypeError(
    `Cannot call ${signature} with more arguments: a job's name and data both belong in the body. ` +
      "To use the method in map() or forEach(), wrap it in an arrow function",
  );
}

function hintFor(name: string, known: readonly string[]): string {
  if (known.length === 0) return "the method has no options";
  const suggestion = known.find((one) => isSimilar(name, one));
  if (suggestion !== undefined) return `did you mean ${suggestion}?`;
  return foreignOptionHints.get(name) ?? `the options are ${known.join(", ")}`;
}

function isSimilar(name: string, option: string): boolean {
  const plain = withoutUnit(name);
  const real = withoutUnit(option);
  if (plain === real) return true;
  const length = Math.min(plain.length, real.length);
  return length >= 5 && editDistance(plain, real) <= (length >= 8 ? 2 : 1);
}

/** Normalizes a name, so that `delayMs`, `delay_ms`, `delay` and `delaySeconds` compare equal. */
function withoutUnit(name: string): string {
  const word = name.replaceAll(/[_-]/g, "");
  return word.replace(/(?<=[a-z])(Ms|MS|ms|Millis|Milliseconds|Secs?|Seconds|Mins?|Minutes)$/, "")
    .toLowerCase();
}
