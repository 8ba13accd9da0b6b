/**
 * Fetches messages for `basic.get`.
 *
 * The channel keeps a stopped consumer for each queue that it polls, so the leases belong to its
 * session. Polling an empty queue is one read, and writes nothing to the log.
 *
 * @module
 */

import { QueueNotFoundError } from "../../../../client/mod.ts";
import { prefetchMax } from "../../../../lib/wire/mod.ts";
import type { ChannelContext } from "../common/context.ts";
import { AmqpError } from "../common/errors.ts";
import { findQueue } from "../topology/queue_lookup.ts";
import type { PartitionReader, ReaderHost } from "./partition_reader.ts";
import { QueueReader } from "./queue_reader.ts";

/** The number of queues whose readers are kept. Others close when their messages are settled. */
const QUEUES_MAX = 64;

/** A partition that has buffered a message. */
export interface Polled {
  readonly queue: QueueReader;
  readonly partition: PartitionReader;
  /** The number of ready messages that remain in the queue. */
  readonly messageCount: number;
}

export class QueuePoller {
  readonly #channel: ChannelContext;
  readonly #host: ReaderHost;
  /** By AMQP name, oldest first. */
  readonly #queues = new Map<string, QueueReader>();
  #turn = 0;

  constructor(channel: ChannelContext, host: ReaderHost) {
    this.#channel = channel;
    this.#host = host;
  }

  /** Resolves with `undefined` if no message is available. */
  async poll(name: string): Promise<Polled | undefined> {
    const known = this.#queues.get(name);
    try {
      if (known !== undefined) return await this.#pull(known);
    } catch (error) {
      // Another queue may have the name by now.
      if (!(error instanceof QueueNotFoundError)) throw error;
      this.#forget(name, known!);
    }
    const info = await findQueue(this.#channel, name, { needs: "consume" });
    if (!this.#channel.isOpen) return undefined;
    const queue: QueueReader = new QueueReader(this.#host, info, {
      exclusive: false,
      stopped: true,
      prefetch: () => 0,
      failed: () => this.#forget(name, queue),
    });
    this.#queues.set(name, queue);
    if (this.#queues.size > QUEUES_MAX) this.#forget(...this.#queues.entries().next().value!);
    return await this.#pull(queue);
  }

  /** Stops all readers, and returns their partitions. */
  close(): PartitionReader[] {
    const partitions = [...this.#queues.values()].flatMap((queue) => queue.partitions);
    for (const [name, queue] of this.#queues) this.#forget(name, queue);
    return partitions;
  }

  #forget(name: string, queue: QueueReader): void {
    if (this.#queues.get(name) === queue) this.#queues.delete(name);
    void queue.stop();
  }

  async #pull(queue: QueueReader): Promise<Polled | undefined> {
    const counts = queue.partitions.length === 1 ? [1] : await this.#readyCounts(queue);
    const first = this.#turn++;
    const order = counts.map((_, at) => (first + at) % counts.length);
    const nonEmpty = order.filter((at) => counts[at]! > 0);
    // Even the poll of an empty queue must reach a partition, to count as a use of the queue.
    for (const at of nonEmpty.length > 0 ? nonEmpty : [order[0]!]) {
      const partition = queue.partitions[at]!;
      if (partition.unsettled >= prefetchMax) {
        throw new AmqpError(
          "PRECONDITION_FAILED",
          `the channel has ${prefetchMax} unacknowledged messages of one queue: acknowledge some`,
        );
      }
      counts[at] = await partition.pull();
      if (partition.takenCount === partition.bufferedCount) continue;
      return { queue, partition, messageCount: counts.reduce((sum, count) => sum + count) };
    }
    return undefined;
  }

  /** By partition number. */
  async #readyCounts({ name, partitions }: QueueReader): Promise<number[]> {
    const stats = await this.#channel.client.queue(name).info();
    return partitions.map((_, number) => stats.partitions[number]?.ready ?? 0);
  }
}
