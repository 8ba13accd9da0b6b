/**
 * Receipts, and the completions that resolve pending publish calls.
 *
 * @module
 */

import type { Published } from "../../lib/wire/mod.ts";
import { addAbortCallback, removeAbortCallback } from "../../lib/runtime/abort_signals.ts";
import type { PartitionLocation } from "../cluster/partitions.ts";
import { asFlowMQError, type FlowMQError, withMaybeApplied } from "../common/errors.ts";
import { messageIdPrefix } from "../common/message_id.ts";

/** A partition as it appears in message ids. */
export type PartitionName = Pick<PartitionLocation, "queue" | "number">;

/** Confirms that a message is stored, and identifies it. */
export interface Receipt {
  /**
   * The message id, such as `orders/0/17`. Accepted by `Client.message()` and
   * `Client.removeMessage()`.
   */
  readonly id: string;
  /** The partition, from 0. */
  readonly partition: number;
  /** The offset in the partition, from 0. */
  readonly offset: number;
  /** The Raft term of the log entry that holds the message. */
  readonly term: number;
  /** The index of the log entry that holds the message. */
  readonly index: number;
  /**
   * Whether the message was deduplicated. Either an earlier attempt stored it and the response was
   * lost, or a message with the same `unique` key is still unacked or was published within
   * `uniqueForMs`. In the second case, this is the receipt of that other message.
   */
  readonly duplicate: boolean;
}

/** One pending publish call. */
export interface Completion {
  /**
   * The position of the call's first message in the call order: the order in which all messages
   * were passed to the publisher.
   */
  readonly order: number;
  readonly timeoutMs: number;
  /** Whether to create a missing queue. */
  readonly create: boolean;
  /** Whether a message that does not fit into the queue fails at once. */
  readonly failsWhenFull: boolean;
  /** Called once for each stored message. `order` is its position in the publisher's call order. */
  confirmed(partition: PartitionName, offset: number, published: Published, order: number): void;
  /**
   * Called when a message failed or its outcome is unknown. Without `order`, it applies to all
   * remaining messages.
   */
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
    readonly failsWhenFull = false,
  ) {
    this.#resolve = resolve;
    this.#reject = reject;
  }

  confirmed(partition: PartitionName, offset: number, published: Published): void {
    const { queue, number } = partition;
    this.#resolve(makeReceipt(messageIdPrefix(queue, number), number, offset, published));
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
  /** The partition of the last receipt, and the prefix of its ids. */
  #partition: PartitionName | undefined;
  #idPrefix = "";

  /** @param order The position of the first message. The others follow consecutively. */
  constructor(
    readonly order: number,
    readonly timeoutMs: number,
    readonly create: boolean,
    count: number,
    resolve: (receipts: Receipt[]) => void,
    reject: (error: unknown) => void,
    readonly failsWhenFull = false,
  ) {
    this.#receipts = new Array(count);
    this.#missing = count;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  confirmed(partition: PartitionName, offset: number, published: Published, order: number): void {
    const { queue, number } = partition;
    if (this.#partition !== partition) this.#idPrefix = messageIdPrefix(queue, number);
    this.#partition = partition;
    this.#receipts[order - this.order] = makeReceipt(this.#idPrefix, number, offset, published);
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

  /**
   * Counts one completed message. Some may succeed and others fail, so the call resolves or rejects
   * only after the last one.
   */
  #ended(): void {
    if (--this.#missing > 0) return;
    if (this.#error === undefined) this.#resolve(this.#receipts);
    else this.#reject(withMaybeApplied(this.#error, this.#maybeApplied));
  }
}

/**
 * Adds an abort signal to a completion, and removes the listener once all messages have completed.
 */
export class AbortableCompletion implements Completion {
  readonly order: number;
  readonly timeoutMs: number;
  readonly create: boolean;
  readonly failsWhenFull: boolean;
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
    this.failsWhenFull = inner.failsWhenFull;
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
  idPrefix: string,
  partition: number,
  offset: number,
  { term, index, duplicate }: Published,
): Receipt {
  return { id: idPrefix + offset, partition, offset, term, index, duplicate };
}
