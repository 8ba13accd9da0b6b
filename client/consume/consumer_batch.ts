/**
 * Several messages that a consumer holds, and settles together.
 *
 * @module
 */

import { SettleOperation } from "../../wire/mod.ts";
import { Delivery, type NackOptions, type ReleaseOptions } from "./delivery.ts";
import { FlowMQError } from "../common/errors.ts";
import { plainSettle, readSettleOptions, type SettleOptions, withReason } from "./settle_batch.ts";

/** Some messages of a batch could not be settled. */
export class BatchSettleError extends FlowMQError {
  /** The messages that failed, each with the error that its own `ack()` would have thrown. */
  readonly failures: ReadonlyMap<Delivery, FlowMQError>;

  /**
   * Makes the error.
   *
   * @param failures At least one message, with its error.
   * @param count How many messages the batch has.
   */
  constructor(failures: ReadonlyMap<Delivery, FlowMQError>, count: number) {
    const [first] = failures.values();
    const maybeApplied = [...failures.values()].some((error) => error.maybeApplied);
    super(
      `Cannot settle ${failures.size} of ${count} messages, the first of them: ${first!.message}`,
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
 * Messages that came from `Consumer.batches()`: one or more, in the order in which they came.
 *
 * Settling the batch leaves out the messages that you have acked, nacked or rejected one by one. So you can
 * reject a bad message, and ack the others together.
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
  #notReturned: ReadonlyMap<Delivery<Value>, FlowMQError> = new Map();
  /** Whether `ack()`, `nack()` or `reject()` was called, whatever the result. */
  #isSpokenFor = false;

  /**
   * Batches are made by consumers.
   *
   * @ignore
   */
  constructor(deliveries: readonly Delivery<Value>[]) {
    this.deliveries = deliveries;
  }

  /** How many messages it has. */
  get length(): number {
    return this.deliveries.length;
  }

  /** Iterates over the messages. */
  [Symbol.iterator](): Iterator<Delivery<Value>> {
    return this.deliveries[Symbol.iterator]();
  }

  /**
   * Acks the messages: once this has resolved, nobody gets them again.
   *
   * @returns When all acks are stored.
   * @throws {BatchSettleError} when some messages could not be acked. The error has them with the reasons;
   *   the others are acked.
   */
  async ack(): Promise<void> {
    this.#throwFor(await this.#settle(SettleOperation.ack, plainSettle));
  }

  /**
   * Gives the messages back; see `Delivery.nack()`. This never throws: where a lease is lost or the cluster does
   * not answer, the message is delivered again anyway. {@linkcode notReturned} tells.
   *
   * @param options How long they wait, and why.
   * @returns When the cluster has stored it, as far as that is possible.
   */
  async nack(options: NackOptions = {}): Promise<void> {
    this.#notReturned = await this.#settle(
      SettleOperation.nack,
      readSettleOptions("nack", options),
    );
  }

  /**
   * Gives the messages back although nothing was wrong with them; see `Delivery.release()`. This never throws;
   * {@linkcode notReturned} tells which could not be given back.
   *
   * @param options How long they wait, and why.
   * @returns When the cluster has stored it, as far as that is possible.
   */
  async release(options: ReleaseOptions = {}): Promise<void> {
    this.#notReturned = await this.#settle(
      SettleOperation.return,
      readSettleOptions("release", options),
    );
  }

  /** The messages that {@linkcode nack} or {@linkcode release} could not give back, each with the reason. */
  get notReturned(): ReadonlyMap<Delivery<Value>, FlowMQError> {
    return this.#notReturned;
  }

  /**
   * Rejects the messages: they go to the dead letters. See `Delivery.reject()`.
   *
   * @param reason Why, for people: a text, or what was thrown.
   * @returns When all rejections are stored.
   * @throws {BatchSettleError} when some messages could not be rejected; the others are.
   */
  async reject(reason?: unknown): Promise<void> {
    this.#throwFor(await this.#settle(SettleOperation.reject, withReason(reason)));
  }

  /**
   * The application has left its loop at this batch; see `Delivery.leave()`.
   *
   * @ignore
   */
  leave(maxDeliveries?: number): void {
    if (this.#isSpokenFor) return;
    for (const delivery of this.deliveries) delivery.leave(maxDeliveries);
  }

  #throwFor(failures: ReadonlyMap<Delivery<Value>, FlowMQError>): void {
    if (failures.size > 0) throw new BatchSettleError(failures, this.length);
  }

  /** Settles all of them that were not settled one by one, and returns those that failed. */
  async #settle(
    operation: SettleOperation,
    options: SettleOptions,
  ): Promise<ReadonlyMap<Delivery<Value>, FlowMQError>> {
    this.#isSpokenFor = true;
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
