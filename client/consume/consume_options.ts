/**
 * Consumer options and their validation.
 *
 * @module
 */

import { argumentRangeError, prefetchMax, QUEUE_SETTINGS } from "../../lib/wire/mod.ts";
import { signalOf } from "../common/deadline.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { clientLimits, inRange, msInRange, wholeMs } from "../common/options.ts";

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
  const leaseMs = consumerLeaseMs(options.leaseMs);
  const extendForMs = wholeMs(options.extendForMs ?? clientLimits.extendForMsDefault);
  const { partitions, drain = false, create = false, exclusive = false } = options;
  const signal = signalOf(options.signal);
  inRange("prefetch", prefetch, 1, prefetchMax);
  inRange("extendForMs", extendForMs, 0, Number.MAX_SAFE_INTEGER);
  if (partitions !== undefined && !arePartitionNumbers(partitions)) {
    throw argumentRangeError(
      `Cannot consume from partitions ${JSON.stringify(partitions)}: ` +
        "expected a non-empty array of distinct partition numbers",
    );
  }
  return { prefetch, partitions, leaseMs, extendForMs, signal, drain, create, exclusive };
}

/** Validates the `leaseMs` of a consumer or a worker. */
export function consumerLeaseMs(leaseMs: number | undefined): number | undefined {
  const { min, max } = QUEUE_SETTINGS.leaseMs;
  return leaseMs === undefined ? undefined : msInRange("leaseMs", leaseMs, min, max);
}

function arePartitionNumbers(numbers: readonly number[]): boolean {
  const { max } = QUEUE_SETTINGS.partitions;
  return numbers.length > 0 && new Set(numbers).size === numbers.length &&
    numbers.every((one) => Number.isSafeInteger(one) && one >= 0 && one < max);
}
