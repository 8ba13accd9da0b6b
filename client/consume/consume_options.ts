/**
 * Consumer options and their validation.
 *
 * @module
 */

import { showValue } from "../../lib/runtime/realms.ts";
import {
  argumentRangeError,
  argumentTypeError,
  prefetchMax,
  QUEUE_SETTINGS,
} from "../../lib/wire/mod.ts";
import { signalOf } from "../common/deadline.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { clientLimits, wholeMs } from "../common/options.ts";

/** Options for `consume()`. */
export interface ConsumeOptions {
  /**
   * The maximum number of unsettled messages that the consumer leases, across all
   * partitions. @default {100}
   */
  readonly prefetch?: number | undefined;
  /**
   * The partition numbers to consume from, without duplicates.
   * @default {all partitions, including those added later}
   */
  readonly partitions?: readonly number[] | undefined;
  /**
   * The lease duration (visibility timeout), from 100 ms to one day.
   * @default {the queue's leaseMs}
   */
  readonly leaseMs?: number | undefined;
  /**
   * How long the client automatically extends the lease of an unsettled message, including a
   * prefetched one that the loop has not reached. Set it higher than your longest job: after this
   * time the message is redelivered to another consumer. With 0, you must call `extendLease()`
   * yourself.
   * @default {3_600_000}
   */
  readonly extendForMs?: number | undefined;
  /** Ends the iteration by throwing the signal's reason. `close()` ends it without an error. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Ends the iteration when no message is ready. You can still settle messages afterward, and the
   * consumer detaches when all are settled.
   * @default {false}
   */
  readonly drain?: boolean | undefined;
  /** Creates the queue with the default settings if it does not exist. @default {false} */
  readonly create?: boolean | undefined;
  /**
   * Makes this the only consumer of its partitions. It fails with the code `exclusiveConsumer` if
   * there are others, and so do later ones until it stops. @default {false}
   */
  readonly exclusive?: boolean | undefined;
}

const consumeOptionNames: OptionNames<ConsumeOptions> = [
  "prefetch",
  "partitions",
  "leaseMs",
  "extendForMs",
  "signal",
  "drain",
  "create",
  "exclusive",
];

/** Validated consumer options, with defaults. */
export type CheckedConsumeOptions = ReturnType<typeof checkConsumeOptions>;

/**
 * Validates consumer options.
 *
 * @throws {TypeError} when an option has the wrong type or is misspelled.
 * @throws {RangeError} when an option is out of range.
 */
export function checkConsumeOptions(options: ConsumeOptions) {
  checkOptionNames("consume", options, consumeOptionNames);
  const { prefetch = 100 } = options;
  const leaseMs = wholeMs(options.leaseMs);
  const extendForMs = wholeMs(options.extendForMs ?? clientLimits.extendForMsDefault);
  const { partitions, drain = false, create = false, exclusive = false } = options;
  const signal = signalOf(options.signal);
  checkPrefetch(prefetch, 1);
  for (const [name, value] of Object.entries({ drain, create, exclusive })) {
    if (typeof value === "boolean") continue;
    throw argumentTypeError(
      `Cannot consume messages: ${name} must be true or false, but is ${showValue(value)}`,
    );
  }
  if (!Number.isSafeInteger(extendForMs) || extendForMs < 0) {
    throw argumentRangeError(
      "Cannot consume messages: extendForMs must be a non-negative integer, " +
        `but is ${showValue(extendForMs)}`,
    );
  }
  const { min, max } = QUEUE_SETTINGS.leaseMs;
  if (
    leaseMs !== undefined &&
    (!Number.isSafeInteger(leaseMs) || leaseMs < min || leaseMs > max)
  ) {
    throw argumentRangeError(
      `Cannot consume messages: leaseMs must be an integer from ${min} to ${max}, ` +
        `but is ${showValue(options.leaseMs)}`,
    );
  }
  if (partitions !== undefined && !arePartitionNumbers(partitions)) {
    throw argumentRangeError(
      `Cannot consume from partitions ${JSON.stringify(partitions)}: ` +
        "expected a non-empty array of distinct partition numbers",
    );
  }
  return { prefetch, partitions, leaseMs, extendForMs, signal, drain, create, exclusive };
}

/** @throws {RangeError} when the prefetch is out of range. */
export function checkPrefetch(prefetch: number, min: number): void {
  if (Number.isSafeInteger(prefetch) && prefetch >= min && prefetch <= prefetchMax) return;
  throw argumentRangeError(
    `Cannot consume messages: prefetch must be an integer from ${min} to ${prefetchMax}, ` +
      `but is ${showValue(prefetch)}`,
  );
}

function arePartitionNumbers(numbers: readonly number[]): boolean {
  const { max } = QUEUE_SETTINGS.partitions;
  return numbers.length > 0 && new Set(numbers).size === numbers.length &&
    numbers.every((one) => Number.isSafeInteger(one) && one >= 0 && one < max);
}
