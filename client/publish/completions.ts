/**
 * Those who wait for messages to be confirmed.
 *
 * @module
 */

import type { Published } from "../../wire/mod.ts";
import { addAbortCallback, removeAbortCallback } from "../../runtime/abort_signals.ts";
import type { PartitionPlace } from "../cluster/partitions.ts";
import { asFlowMQError, type FlowMQError, withDoubt } from "../common/errors.ts";
import { formatMessageId } from "../common/message_id.ts";

/** A partition as message ids name it. */
export type PartitionName = Pick<PartitionPlace, "queue" | "number">;

/** Where a published message is stored. */
export interface Receipt {
  /** The id of the message, as in `orders/0/17`: for `Client.message()` and `Client.removeMessage()`. */
  readonly id: string;
  /** The partition, from 0. */
  readonly partition: number;
  /** The message's place in the partition, from 0. */
  readonly offset: number;
  /** Term of the log entry that holds it. */
  readonly term: number;
  /** Index of the log entry that holds it. */
  readonly index: number;
  /**
   * Whether the message was there before. Either an earlier attempt had stored it and its answer was lost, or
   * a message with the same `unique` is not acked yet, or was published within `uniqueForMs`: then the receipt is that
   * of the other message.
   */
  readonly duplicate: boolean;
}

/** One call that publishes: waits for its messages. */
export interface Completion {
  /** The place of its first message in all that its publisher publishes. */
  readonly order: number;
  /** How long it may take until a message is confirmed. */
  readonly timeoutMs: number;
  /** Whether a queue that does not exist is created. */
  readonly create: boolean;
  /** A message is stored. Called once for each message; `order` is its place in all that its publisher publishes. */
  confirmed(partition: PartitionName, offset: number, published: Published, order: number): void;
  /** A message is not stored, or perhaps not. Without an `order`, that goes for all that are left. */
  failed(error: unknown, order?: number): void;
}

/** Waits for a single message. */
export class SingleCompletion implements Completion {
  readonly #resolve: (receipt: Receipt) => void;
  readonly #reject: (error: unknown) => void;

  constructor(
    readonly order: number,
    readonly timeoutMs: number,
    readonly create: boolean,
    resolve: (receipt: Receipt) => void,
    reject: (error: unknown) => void,
  ) {
    this.#resolve = resolve;
    this.#reject = reject;
  }

  confirmed(partition: PartitionName, offset: number, published: Published): void {
    this.#resolve(makeReceipt(partition, offset, published));
  }

  failed(error: unknown): void {
    this.#reject(error);
  }
}

/** Waits for the messages of one `publishBatch()`, and collects their receipts. */
export class ReceiptCollector implements Completion {
  readonly #receipts: Receipt[];
  readonly #resolve: (receipts: Receipt[]) => void;
  readonly #reject: (error: unknown) => void;
  #missing: number;
  /** The error of the first message that failed. */
  #error: FlowMQError | undefined;
  /** Whether any message is stored, or may be. */
  #maybeApplied = false;

  /** @param order That of the first message: the others follow without a gap. */
  constructor(
    readonly order: number,
    readonly timeoutMs: number,
    readonly create: boolean,
    count: number,
    resolve: (receipts: Receipt[]) => void,
    reject: (error: unknown) => void,
  ) {
    this.#receipts = new Array(count);
    this.#missing = count;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  confirmed(partition: PartitionName, offset: number, published: Published, order: number): void {
    this.#receipts[order - this.order] = makeReceipt(partition, offset, published);
    this.#maybeApplied = true;
    this.#ended();
  }

  failed(error: unknown, order?: number): void {
    if (order === undefined) return this.#reject(error);
    const reason = asFlowMQError(error);
    this.#error ??= reason;
    this.#maybeApplied ||= reason.maybeApplied;
    this.#ended();
  }

  /** Some messages may be stored and others not: the answer has to wait for the last one. */
  #ended(): void {
    if (--this.#missing > 0) return;
    if (this.#error === undefined) this.#resolve(this.#receipts);
    else this.#reject(withDoubt(this.#error, this.#maybeApplied));
  }
}

/** Adds an AbortSignal to another completion, and stops listening to the signal when all messages are answered. */
export class AbortableCompletion implements Completion {
  readonly order: number;
  readonly timeoutMs: number;
  readonly create: boolean;
  readonly #inner: Completion;
  readonly #signal: AbortSignal;
  readonly #onAbort: () => void;
  #missing: number;

  constructor(
    inner: Completion,
    count: number,
    signal: AbortSignal,
    aborted: (completion: Completion) => void,
  ) {
    this.order = inner.order;
    this.timeoutMs = inner.timeoutMs;
    this.create = inner.create;
    this.#inner = inner;
    this.#missing = count;
    this.#signal = signal;
    this.#onAbort = () => {
      inner.failed(signal.reason);
      aborted(this);
    };
    addAbortCallback(signal, this.#onAbort);
  }

  confirmed(partition: PartitionName, offset: number, published: Published, order: number): void {
    this.#ended(1);
    this.#inner.confirmed(partition, offset, published, order);
  }

  failed(error: unknown, order?: number): void {
    this.#ended(order === undefined ? this.#missing : 1);
    this.#inner.failed(error, order);
  }

  #ended(count: number): void {
    this.#missing -= count;
    if (this.#missing === 0) removeAbortCallback(this.#signal, this.#onAbort);
  }
}

function makeReceipt(
  { queue, number: partition }: PartitionName,
  offset: number,
  published: Published,
): Receipt {
  const { term, index, duplicate } = published;
  const id = formatMessageId({ queue, partition, offset });
  return { id, partition, offset, term, index, duplicate };
}
