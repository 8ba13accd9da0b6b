/**
 * The options and outcomes of settles, and the batch in which a session sends them.
 *
 * @module
 */

import {
  messageTimeMsMax,
  reasonBytesMax,
  type SettleCommand,
  type Settled,
  type SettleOperation,
  SettleStatus,
  utf8Length,
} from "../../lib/wire/mod.ts";
import { type FlowMQError, LeaseExpiredError } from "../common/errors.ts";
import { JobCanceledError } from "../common/job_canceled.ts";
import { formatMessageId } from "../common/message_id.ts";
import { hasMessage, reasonOf, stackOf } from "./failure_reason.ts";
import type { AckPublishGroup } from "./ack_publish_group.ts";
import { checkOptionNames } from "../common/option_names.ts";
import type { PartitionLocation } from "../cluster/partitions.ts";
import { inRange } from "../common/options.ts";
import { SettleList } from "./settle_list.ts";

/** The optional fields of a nack, release or rejection. */
export type SettleOptions = Pick<SettleCommand, "delayMs" | "reason" | "stack" | "blocksKey">;

const settleOptionNames: readonly string[] = ["delayMs", "reason"];

/** For acks, extensions, and nacks without options. */
export const plainSettle: SettleOptions = {};

/** Whether the caller passed a reason instead of options, as in `nack(error)`. */
function isBareReason(given: unknown): boolean {
  return typeof given !== "object" || given === null || hasMessage(given);
}

/** The reason in the argument of a nack or a release. */
export function reasonIn(given: unknown): unknown {
  return isBareReason(given) ? given : (given as { readonly reason?: unknown }).reason;
}

/** Validates the options of a nack or a release. */
export function readSettleOptions(
  what: "nack" | "release",
  given: unknown,
  known = settleOptionNames,
): SettleOptions {
  if (isBareReason(given)) return withReason(given);
  const options = given as Record<string, unknown>;
  checkOptionNames<typeof options>(what, options, known);
  const { delayMs, reason } = options;
  if (delayMs === undefined || delayMs === null) return withReason(reason);
  // The time left until a moment that has just passed is negative.
  const waitMs = typeof delayMs === "number" ? Math.max(0, Math.ceil(delayMs)) : delayMs as number;
  return { delayMs: inRange("delayMs", waitMs, 0, messageTimeMsMax), ...withReason(reason) };
}

const keyBlockingErrors = new WeakSet<object>();

/**
 * Marks an error for which FlowMQ itself rejects a message. The program has not chosen to skip that
 * message, so its dead letter blocks its key.
 */
export function blockingKey(error: unknown): unknown {
  if (hasMessage(error)) keyBlockingErrors.add(error);
  return error;
}

/** The options of a rejection, or a nack or a release without a delay. */
export function withReason(value: unknown): SettleOptions {
  const reason = reasonOf(value);
  if (reason === undefined) return plainSettle;
  const stack = stackOf(value, reasonBytesMax - utf8Length(reason));
  const options = stack === undefined ? { reason } : { reason, stack };
  return keyBlockingErrors.has(value as object) ? { ...options, blocksKey: true } : options;
}

/** The log position at which an ack, nack, rejection, extension or release was committed. */
export interface AckResult {
  /** The partition, from 0. */
  readonly partition: number;
  /** The message's offset in the partition. */
  readonly offset: number;
  /** The Raft term of the log entry that holds the ack, not the message. */
  readonly term: number;
  /** The index of the log entry that holds the ack, not the message. */
  readonly index: number;
}

/** The outcome of a batch. A position is the index of a message in the batch. */
export interface SettleOutcome {
  /** Whether every message was settled. */
  readonly isComplete: boolean;
  /** The error for a message, or `undefined` if it was settled. */
  readonly errorOf: (position: number) => FlowMQError | undefined;
  /** The result for a message. Throws if it was not settled. */
  readonly resultOf: (position: number) => AckResult;
}

/** The outcome of a batch in which no message was settled. */
export function unsettled(errorOf: (position: number) => FlowMQError): SettleOutcome {
  const resultOf = (position: number) => {
    throw errorOf(position);
  };
  return { isComplete: false, errorOf, resultOf };
}

/** A settle command of a session, with its retry state and its outcome. */
export class SettleBatch extends SettleList {
  /** The number of send attempts that may have taken effect. */
  attemptsInDoubt = 0;
  /** When the attempt that the cluster has answered was sent, on `Session.elapsed`. */
  sentMs = -Infinity;
  /** Set after a temporary rejection, such as overload. The next sweep resends the batch. */
  isDeferred = false;
  /** The last overload or disk-full error. */
  rejection: FlowMQError | undefined;
  /** One promise for the whole batch is much cheaper than one for each message. */
  readonly #outcome = Promise.withResolvers<SettleOutcome>();

  constructor(
    operation: SettleOperation,
    options: SettleOptions,
    /** The consumer id at the time that the batch was created. */
    readonly consumerId: number,
    /** When the batch times out, on the monotonic clock. */
    readonly deadlineMs: number,
    publishGroup?: AckPublishGroup,
  ) {
    super(operation, options, publishGroup);
  }

  /** Whether a settle with this operation and these options can join the batch. */
  isFor(operation: SettleOperation, options: SettleOptions): boolean {
    return this.publishGroup === undefined && this.operation === operation &&
      this.options.delayMs === options.delayMs && this.options.blocksKey === options.blocksKey &&
      this.options.reason === options.reason && this.options.stack === options.stack;
  }

  /** The outcome of the batch; never rejects. */
  get outcome(): Promise<SettleOutcome> {
    return this.#outcome.promise;
  }

  /** The result for one message. Rejects if it was not settled. */
  result(position: number): Promise<AckResult> {
    return this.#outcome.promise.then(({ resultOf }) => resultOf(position));
  }

  /**
   * Resolves the batch from the broker's response.
   *
   * @param expiryReason Explains an expired lease, if the client knows the reason.
   */
  complete(
    { number, queue }: PartitionLocation,
    settled: Settled,
    expiryReason: (offset: number, deliveryCount: number) => string | undefined,
  ): void {
    const { offsets, deliveryCounts } = this;
    const { term, index } = settled;
    const statuses = this.statusesOf(settled.statuses, this.attemptsInDoubt > 1);
    let isComplete = true;
    for (let i = 0; i < statuses.length; i++) isComplete &&= statuses[i] === SettleStatus.ok;
    const errorOf = (position: number) => {
      if (statuses[position] === SettleStatus.ok) return undefined;
      const offset = offsets[position]!;
      if (statuses[position] === SettleStatus.canceled) {
        return new JobCanceledError(formatMessageId({ queue, partition: number, offset }));
      }
      const detail = expiryReason(offset, deliveryCounts[position]!);
      return new LeaseExpiredError(queue, number, offset, { detail });
    };
    const resultOf = (position: number) => {
      const error = errorOf(position);
      if (error !== undefined) throw error;
      return { partition: number, offset: offsets[position]!, term, index };
    };
    this.#outcome.resolve({ isComplete, errorOf, resultOf });
  }

  /** Resolves this batch with the outcomes of `batches`, which each retry one of its messages. */
  splitInto(batches: readonly SettleBatch[]): void {
    void Promise.all(batches.map(({ outcome }) => outcome)).then((outcomes) =>
      this.#outcome.resolve({
        isComplete: outcomes.every(({ isComplete }) => isComplete),
        errorOf: (position) => outcomes[position]!.errorOf(0),
        resultOf: (position) => outcomes[position]!.resultOf(0),
      })
    );
  }

  /** Fails every message in the batch. */
  fail(errorOf: (offset: number) => FlowMQError): void {
    this.#outcome.resolve(unsettled((position) => errorOf(this.offsets[position]!)));
  }
}
