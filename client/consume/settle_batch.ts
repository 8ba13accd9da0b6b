/**
 * A batch of acks, nacks, rejections, extensions or releases for messages of one partition: one frame.
 *
 * @module
 */

import {
  messageTimeMsMax,
  reasonBytesMax,
  type SettleCommand,
  type Settled,
  SettleOperation,
  SettleStatus,
  utf8Length,
} from "../../wire/mod.ts";
import { type FlowMQError, LeaseExpiredError } from "../common/errors.ts";
import { withResolvers } from "../common/node_20.ts";
import { hasMessage, reasonOf, stackOf } from "./failure_reason.ts";
import type { Posting } from "./posting.ts";
import { checkFieldNames, type OptionNames } from "../common/option_names.ts";
import type { PartitionPlace } from "../cluster/partitions.ts";
import { warnOnce } from "../common/warnings.ts";

/** What a nack, a release or a rejection says besides. */
export type SettleOptions = Pick<SettleCommand, "delayMs" | "reason" | "stack">;

const settleOptionNames: OptionNames<Omit<SettleOptions, "stack">> = ["delayMs", "reason"];

/** For an ack or an extension, and a nack that says nothing more. */
export const plainSettle: SettleOptions = {};

/**
 * Reads the options of a nack or a release. This never throws: it runs where an error is being handled, and
 * the message would be lost to the worker, and the worker to the queue.
 */
export function readSettleOptions(what: "nack" | "release", given: unknown): SettleOptions {
  if (given === undefined || given === null) return plainSettle;
  // As in `nack(error)`.
  if (typeof given !== "object" || hasMessage(given)) return withReason(given);
  checkFieldNames(what, given, settleOptionNames);
  const { delayMs, reason } = given as { readonly delayMs?: unknown; readonly reason?: unknown };
  const waitMs = delayMs === undefined || delayMs === null ? undefined : usableDelay(what, delayMs);
  return waitMs === undefined ? withReason(reason) : { delayMs: waitMs, ...withReason(reason) };
}

/** The options of a rejection, or a nack or a release without a delay. */
export function withReason(value: unknown): SettleOptions {
  const reason = reasonOf(value);
  if (reason === undefined) return plainSettle;
  const stack = stackOf(value, reasonBytesMax - utf8Length(reason));
  return stack === undefined ? { reason } : { reason, stack };
}

/** How long a message waits that was released with a delay that cannot be. At once, it would come again and again. */
const oddReleaseMs = 1_000;

/** A delay as a whole number. One that has passed is none; one that cannot be leaves it to the queue's back-off. */
function usableDelay(what: "nack" | "release", delayMs: unknown): number | undefined {
  const wholeMs = typeof delayMs === "number" ? Math.max(0, Math.ceil(delayMs)) : NaN;
  if (wholeMs <= messageTimeMsMax) return wholeMs;
  const instead = what === "nack"
    ? "leaves it to the queue how long a message waits"
    : "releases a message for a second";
  warnOnce(
    `delay of a ${what}`,
    `${instead}: the delayMs of a ${what} is a number up to ${messageTimeMsMax}`,
  );
  return what === "nack" ? undefined : oddReleaseMs;
}

/** Where the cluster has stored an ack, nack, rejection, extension or release. */
export interface AckResult {
  /** The partition, from 0. */
  readonly partition: number;
  /** The message's offset in the partition. */
  readonly offset: number;
  /** Term of the log entry that holds the ack, not the message. */
  readonly term: number;
  /** Index of the log entry that holds the ack, not the message. */
  readonly index: number;
}

/** What became of a batch. A position is the place of a message in the batch. */
export interface SettleOutcome {
  /** Whether all of them are settled. */
  readonly isComplete: boolean;
  /** Why a message is not settled; `undefined` where it is. */
  readonly errorOf: (position: number) => FlowMQError | undefined;
  /** Where the ack of a message is stored; throws if it is not. */
  readonly resultOf: (position: number) => AckResult;
}

/** The outcome of a batch of which no message is settled. */
export function unsettled(errorOf: (position: number) => FlowMQError): SettleOutcome {
  const resultOf = (position: number) => {
    throw errorOf(position);
  };
  return { isComplete: false, errorOf, resultOf };
}

/** Whether a retry gets the same status. After a nack, a rejection or a release, it finds the lease lost. */
export function isIdempotent(operation: SettleOperation): boolean {
  return operation === SettleOperation.ack || operation === SettleOperation.extend;
}

/** A batch of acks, of nacks, of rejections, of extensions or of releases. */
export class SettleBatch {
  /** The messages. */
  readonly offsets: number[] = [];
  /** The delivery count of each: only that delivery is settled. */
  readonly deliveryCounts: number[] = [];
  /** How many attempts to send it may have been carried out: those that were not surely refused. */
  attemptsInDoubt = 0;
  /** Whether the broker had no room for it: the next sweep sends it again. */
  isPutOff = false;
  /** Releases are sent as nacks: the cluster has nodes that know no release. */
  isForOlder = false;
  /** The error when the broker last had no room for it. */
  refusal: FlowMQError | undefined;
  /** One promise for the whole batch is much cheaper than one for each message. */
  readonly #outcome = withResolvers<SettleOutcome>();

  /** Makes an empty batch. */
  constructor(
    /** Whether these are acks, nacks, rejections, extensions or releases. */
    readonly operation: SettleOperation,
    /** The same for all messages in it. */
    readonly options: SettleOptions,
    /** The number of the consumer when the batch was made. */
    readonly consumerId: number,
    /** When its time is up, by the monotonic clock. */
    readonly deadlineMs: number,
    /** The messages that are published with it, if any. */
    readonly posting?: Posting,
  ) {}

  /** How many messages are in it. */
  get count(): number {
    return this.offsets.length;
  }

  /** Whether a message that is settled like this may join the batch. */
  isFor(operation: SettleOperation, options: SettleOptions): boolean {
    return this.posting === undefined && this.operation === operation &&
      this.options.delayMs === options.delayMs &&
      this.options.reason === options.reason && this.options.stack === options.stack;
  }

  /** The outcome of the batch; never rejects. */
  get outcome(): Promise<SettleOutcome> {
    return this.#outcome.promise;
  }

  /** Adds a message, and returns its position. */
  add(offset: number, deliveryCount: number): number {
    this.deliveryCounts.push(deliveryCount);
    return this.offsets.push(offset) - 1;
  }

  /** Where the ack of one message is stored; rejects if it is not. */
  result(position: number): Promise<AckResult> {
    return this.#outcome.promise.then(({ resultOf }) => resultOf(position));
  }

  /**
   * The broker has answered.
   *
   * @param whyOver Says why the lease of a delivery is over, if the client knows.
   */
  complete(
    { number, queue }: PartitionPlace,
    { term, index, statuses }: Settled,
    whyOver: (offset: number, deliveryCount: number) => string | undefined,
  ): void {
    const { offsets, deliveryCounts } = this;
    const wasDoneBefore = this.#wasDoneBefore();
    const isSettled = (status: number) => wasDoneBefore || status === SettleStatus.ok;
    const errorOf = (position: number) =>
      isSettled(statuses[position]!)
        ? undefined
        : new LeaseExpiredError(queue, number, offsets[position]!, {
          detail: whyOver(offsets[position]!, deliveryCounts[position]!),
        });
    const resultOf = (position: number) => {
      const error = errorOf(position);
      if (error !== undefined) throw error;
      return { partition: number, offset: offsets[position]!, term, index };
    };
    this.#outcome.resolve({ isComplete: statuses.every(isSettled), errorOf, resultOf });
  }

  /** Each of its messages is settled by a batch of its own. */
  splitInto(batches: readonly SettleBatch[]): void {
    void Promise.all(batches.map(({ outcome }) => outcome)).then((outcomes) =>
      this.#outcome.resolve({
        isComplete: outcomes.every(({ isComplete }) => isComplete),
        errorOf: (position) => outcomes[position]!.errorOf(0),
        resultOf: (position) => outcomes[position]!.resultOf(0),
      })
    );
  }

  /** No message of the batch is settled. */
  fail(errorOf: (offset: number) => FlowMQError): void {
    this.#outcome.resolve(unsettled((position) => errorOf(this.offsets[position]!)));
  }

  /** Whether a lost lease may be the result of an earlier attempt. */
  #wasDoneBefore(): boolean {
    return this.attemptsInDoubt > 1 && !isIdempotent(this.operation);
  }
}
