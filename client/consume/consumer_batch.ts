/**
 * A batch of deliveries that are settled together.
 *
 * @module
 */

import { SettleOperation } from "../../lib/wire/mod.ts";
import { Delivery, type NackOptions, type ReleaseOptions } from "./delivery.ts";
import { FlowMQError } from "../common/errors.ts";
import { checkNoOptions } from "../common/option_names.ts";
import { plainSettle, readSettleOptions, type SettleOptions, withReason } from "./settle_batch.ts";

/** Some messages of a batch could not be settled. */
export class BatchSettleError extends FlowMQError {
  /** The messages that failed, each with the error that its own `ack()` would have thrown. */
  readonly failures: ReadonlyMap<Delivery, FlowMQError>;

  /**
   * Creates the error.
   *
   * @param failures The messages that failed, with their errors. Must not be empty.
   * @param count The size of the batch.
   */
  constructor(failures: ReadonlyMap<Delivery, FlowMQError>, count: number) {
    const [first] = failures.values();
    const maybeApplied = [...failures.values()].some((error) => error.maybeApplied);
    super(
      `Cannot settle ${failures.size} of ${count} messages. First error: ${first!.message}`,
      {
        code: first!.code,
        maybeApplied,
        cause: first,
      },
    );
    this.name = "BatchSettleError";
    this.failures = failures;
  }
}

/**
 * A non-empty batch of messages from `Consumer.batches()`, in delivery order.
 *
 * Settling the batch skips messages that you have already settled individually, so you can reject
 * one bad message and ack the rest together.
 *
 * @example Usage
 * ```ts ignore
 * for await (const batch of client.queue("orders").consume({ prefetch: 1_000 }).batches(100)) {
 *   await store(batch.deliveries.map((delivery) => delivery.json()));
 *   await batch.ack();
 * }
 * ```
 */
export class ConsumerBatch<Value = unknown> implements Iterable<Delivery<Value>> {
  /** The messages. */
  readonly deliveries: readonly Delivery<Value>[];
  #requeueErrors: ReadonlyMap<Delivery<Value>, FlowMQError> = new Map();
  /** Whether `ack()`, `nack()` or `reject()` was called, whatever the result. */
  #isSettleRequested = false;

  /**
   * Use `Consumer.batches()` to get batches.
   *
   * @ignore
   */
  constructor(deliveries: readonly Delivery<Value>[]) {
    this.deliveries = deliveries;
  }

  /** The number of messages. */
  get length(): number {
    return this.deliveries.length;
  }

  /** Iterates over the messages. */
  [Symbol.iterator](): Iterator<Delivery<Value>> {
    return this.deliveries[Symbol.iterator]();
  }

  /**
   * Acks the messages. Once this resolves, they are never redelivered.
   *
   * @returns Resolves when all acks are committed.
   * @throws {BatchSettleError} when some messages could not be acked. The error lists them; the
   *   others are acked.
   */
  async ack(): Promise<void> {
    checkNoOptions("ack a batch", arguments[0]);
    this.#throwFor(await this.#settle(SettleOperation.ack, plainSettle));
  }

  /**
   * Nacks the messages; see `Delivery.nack()`. If a lease is lost or the cluster does not respond,
   * the message is redelivered anyway, and {@linkcode notReturned} lists it.
   *
   * @param options The retry delay and the reason.
   * @returns Resolves when each nack is committed or has failed.
   */
  async nack(options: NackOptions = {}): Promise<void> {
    this.#requeueErrors = await this.#settle(
      SettleOperation.nack,
      readSettleOptions("nack", options),
    );
  }

  /**
   * Requeues the messages without counting a failure; see `Delivery.release()`.
   * {@linkcode notReturned} lists the messages that could not be released.
   *
   * @param options The redelivery delay and the reason.
   * @returns Resolves when each release is committed or has failed.
   */
  async release(options: Omit<ReleaseOptions, "checkpoint"> = {}): Promise<void> {
    this.#requeueErrors = await this.#settle(
      SettleOperation.return,
      readSettleOptions("release", options),
    );
  }

  /** The messages for which {@linkcode nack} or {@linkcode release} failed, each with its error. */
  get notReturned(): ReadonlyMap<Delivery<Value>, FlowMQError> {
    return this.#requeueErrors;
  }

  /**
   * Rejects the messages, which dead-letters them; see `Delivery.reject()`.
   *
   * @param reason A string or an error that explains the rejection.
   * @returns Resolves when all rejections are committed.
   * @throws {BatchSettleError} when some messages could not be rejected. The others are rejected.
   */
  async reject(reason?: unknown): Promise<void> {
    this.#throwFor(await this.#settle(SettleOperation.reject, withReason(reason)));
  }

  /**
   * Called when the application leaves its loop during this batch; see `Delivery.nackOnLoopExit()`.
   *
   * @ignore
   */
  nackOnLoopExit(maxDeliveries?: number): void {
    if (this.#isSettleRequested) return;
    for (const delivery of this.deliveries) delivery.nackOnLoopExit(maxDeliveries);
  }

  #throwFor(failures: ReadonlyMap<Delivery<Value>, FlowMQError>): void {
    if (failures.size > 0) throw new BatchSettleError(failures, this.length);
  }

  /** Settles the messages that were not settled individually, and returns those that failed. */
  async #settle(
    operation: SettleOperation,
    options: SettleOptions,
  ): Promise<ReadonlyMap<Delivery<Value>, FlowMQError>> {
    this.#isSettleRequested = true;
    const failures = new Map<Delivery<Value>, FlowMQError>();
    for (const part of Delivery.settleAll(this.deliveries, operation, options)) {
      const { isComplete, errorOf } = await part.outcome;
      if (isComplete) continue;
      for (const [i, delivery] of part.deliveries.entries()) {
        const error = errorOf(part.position + i);
        if (error !== undefined) failures.set(delivery as Delivery<Value>, error);
      }
    }
    return failures;
  }
}
