/**
 * The options of a consumer, and their checks.
 *
 * @module
 */

import { showValue } from "../../runtime/realms.ts";
import { prefetchMax, QUEUE_SETTINGS } from "../../wire/mod.ts";
import { signalOf } from "../common/deadline.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { clientLimits, wholeMs } from "../common/options.ts";

/** Settings of `consume()`. */
export interface ConsumeOptions {
  /** How many messages the consumer may hold at once, all partitions together. @default {100} */
  readonly prefetch?: number | undefined;
  /**
   * The numbers of the partitions to take from, each once.
   * @default {all partitions, also those that the queue gets later}
   */
  readonly partitions?: readonly number[] | undefined;
  /**
   * How long a message stays with the consumer unless the lease is extended: 100 ms to a day.
   * @default {the queue's leaseMs}
   */
  readonly leaseMs?: number | undefined;
  /**
   * How long the client extends the lease of a message that is not settled; this includes messages that the
   * loop has not taken yet. Set it higher than your longest job: after this time another consumer gets the
   * message as well. With 0 the client extends nothing, and `extendLease()` is up to you.
   * @default {3_600_000}
   */
  readonly extendForMs?: number | undefined;
  /** Ends the iteration with the signal's reason as an error. `close()` ends it without one. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Whether the iteration ends when no message is ready. You can still settle messages after that; the
   * consumer detaches when all of them are settled.
   * @default {false}
   */
  readonly drain?: boolean | undefined;
  /** Whether a queue that does not exist is created, with the default settings. @default {false} */
  readonly create?: boolean | undefined;
}

const consumeOptionNames: OptionNames<ConsumeOptions> = [
  "prefetch",
  "partitions",
  "leaseMs",
  "extendForMs",
  "signal",
  "drain",
  "create",
];

/** The options of a consumer, checked, with the defaults filled in. */
export type CheckedConsumeOptions = ReturnType<typeof checkConsumeOptions>;

/**
 * Checks the options of a consumer.
 *
 * @throws {TypeError} when an option has the wrong type, or is misspelt.
 * @throws {RangeError} when an option is out of its range.
 */
export function checkConsumeOptions(options: ConsumeOptions) {
  checkOptionNames("consume", options, consumeOptionNames);
  const { prefetch = 100 } = options;
  const leaseMs = wholeMs(options.leaseMs);
  const extendForMs = wholeMs(options.extendForMs ?? clientLimits.extendForMsDefault);
  const { partitions, drain = false, create = false } = options;
  const signal = signalOf(options.signal);
  if (!Number.isSafeInteger(prefetch) || prefetch < 1 || prefetch > prefetchMax) {
    throw new RangeError(
      `Cannot consume with a prefetch outside 1 to ${prefetchMax}: current value is ${
        showValue(prefetch)
      }`,
    );
  }
  for (const [name, value] of Object.entries({ drain, create })) {
    if (typeof value === "boolean") continue;
    throw new TypeError(
      `Cannot consume with ${name} neither true nor false: current value is ${showValue(value)}`,
    );
  }
  if (!Number.isSafeInteger(extendForMs) || extendForMs < 0) {
    throw new RangeError(
      `Cannot consume with an extendForMs that is not a whole number of 0 or more: ` +
        `current value is ${showValue(extendForMs)}`,
    );
  }
  const { min, max } = QUEUE_SETTINGS.leaseMs;
  if (
    leaseMs !== undefined &&
    (!Number.isSafeInteger(leaseMs) || leaseMs < min || leaseMs > max)
  ) {
    throw new RangeError(
      `Cannot consume with a leaseMs that is not a whole number from ${min} to ${max}: ` +
        `current value is ${showValue(options.leaseMs)}`,
    );
  }
  if (partitions !== undefined && !areNumbersOfPartitions(partitions)) {
    throw new RangeError(
      "Cannot consume from partitions that are not one or more different whole numbers from 0: " +
        `current value is ${JSON.stringify(partitions)}`,
    );
  }
  return { prefetch, partitions, leaseMs, extendForMs, signal, drain, create };
}

function areNumbersOfPartitions(numbers: readonly number[]): boolean {
  const { max } = QUEUE_SETTINGS.partitions;
  return numbers.length > 0 && new Set(numbers).size === numbers.length &&
    numbers.every((one) => Number.isSafeInteger(one) && one >= 0 && one < max);
}
