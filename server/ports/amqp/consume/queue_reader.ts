/**
 * Reads all partitions of a queue, including those that are added later.
 *
 * @module
 */

import {
  ownerChecked,
  plainSettle,
  QueueWatch,
  type SettleOptions,
} from "../../../../client/internal.ts";
import type { Delivery, FlowMQError } from "../../../../client/mod.ts";
import { type QueueInfo, SettleOperation } from "../../../../lib/wire/mod.ts";
import { declaredArgument, isDeclaredByAmqp } from "../topology/queue_declaration.ts";
import { PartitionReader, type ReaderHost } from "./partition_reader.ts";

/** How an unacked message is settled. */
export interface Settlement {
  readonly operation: SettleOperation;
  readonly options: SettleOptions;
}

export const ACK: Settlement = { operation: SettleOperation.ack, options: plainSettle };
export const REJECT: Settlement = { operation: SettleOperation.reject, options: plainSettle };
const RELEASE: Settlement = { operation: SettleOperation.return, options: plainSettle };
const NACK_WITH_BACKOFF: Settlement = { operation: SettleOperation.nack, options: plainSettle };
const NACK: Settlement = { operation: SettleOperation.nack, options: { delayMs: 0 } };

export interface QueueReaderOptions {
  readonly exclusive: boolean;
  /** For `basic.get`: the readers only pull, and do not count as consumers. */
  readonly stopped: boolean;
  /** The prefetch of a new partition. */
  prefetch(): number;
  /** Returns the function to call for each message that a new partition buffers. */
  added?(partition: PartitionReader): () => void;
  /** Called at most once, when the queue can no longer be read. */
  failed(error: FlowMQError): void;
}

export class QueueReader {
  readonly name: string;
  readonly partitions: PartitionReader[] = [];
  /** For `basic.nack` and `basic.reject` with `requeue`. */
  readonly onNack: Settlement;
  /** For `basic.recover`, and for a channel that closes. */
  readonly onAbandon: Settlement;
  readonly #host: ReaderHost;
  readonly #options: QueueReaderOptions;
  readonly #watch: QueueWatch;
  readonly #reportsCount: boolean;
  readonly #isTemporary: boolean;
  #isStopped = false;
  #error: FlowMQError | undefined;

  /** @throws {AmqpError} If the user may have no more consumers. */
  constructor(host: ReaderHost, queue: QueueInfo, options: QueueReaderOptions) {
    host.quota.admit("consumers", queue.partitions.length);
    const { settings } = queue;
    this.name = queue.name;
    this.#host = host;
    this.#options = options;
    this.#isTemporary = queue.owner !== undefined;
    // `x-delivery-limit` counts every requeue. A queue that was created in another way keeps its
    // own rules: a nack is retried with backoff, and a closed consumer is not a failure.
    const isDeclared = isDeclaredByAmqp(settings);
    const hasLimit = isDeclared && settings.maxDeliveries > 0;
    this.onNack = isDeclared ? NACK : NACK_WITH_BACKOFF;
    this.onAbandon = hasLimit ? NACK : RELEASE;
    this.#reportsCount = hasLimit || declaredArgument(settings, "x-queue-type") === "quorum";
    // Only growth is followed: in AMQP, deleting a queue cancels its consumers.
    this.#watch = new QueueWatch(host.core, queue.name, {
      found: (info) => this.#addPartitions(info),
    });
    this.#watch.accept(queue);
  }

  /** The value of the header `x-delivery-count`, if the message gets one. */
  deliveryCountOf({ deliveryCount }: Delivery): number | undefined {
    return this.#reportsCount && deliveryCount > 1 ? deliveryCount - 1 : undefined;
  }

  /** Resolves when the leaders of all partitions have accepted the reader. */
  async attached(): Promise<void> {
    await Promise.all(this.partitions.map((partition) => partition.attached()));
    // A partition may have failed while another was attaching.
    if (this.#error !== undefined) throw this.#error;
  }

  /** Stops receiving. Messages that were sent can still be settled. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#watch.stop();
    await Promise.all(this.partitions.map((partition) => partition.stop()));
  }

  #addPartitions({ partitions }: QueueInfo): void {
    const { exclusive, stopped, prefetch, added } = this.#options;
    const partitionCount = partitions.length;
    for (const { id: partitionId, number, shard } of partitions.slice(this.partitions.length)) {
      const location = { queue: this.name, partitionId, number, shard };
      const share = { prefetch: prefetch(), partitionCount, stopped };
      const partition: PartitionReader = new PartitionReader(
        this.#host,
        location,
        { share, exclusive },
        {
          buffered: () => onBuffered?.(),
          failed: (error) => this.#fail(error),
          grown: (count) => this.#watch.grown(count),
        },
      );
      const onBuffered = added?.(partition);
      this.partitions.push(partition);
    }
  }

  #fail(error: FlowMQError): void {
    if (this.#isStopped || this.#error !== undefined) return;
    this.#watch.stop();
    this.#error = error;
    if (!this.#isTemporary) return this.#options.failed(error);
    // If the queue was deleted because its session expired in shard 0, the connection must close.
    // Some programs would exit on a `basic.cancel` that came first, instead of reconnecting.
    void ownerChecked(this.#host.core).then(() => {
      if (!this.#isStopped) this.#options.failed(error);
    });
  }
}
