/**
 * The copies of a topic in the reference model.
 *
 * @module
 */

import type { MessageLabels } from "../../../format/feeds.ts";
import { CopiesModel } from "./copies_model.ts";
import type { ModelMessage } from "./message_model.ts";
import type { OutboxModel } from "./outbox_model.ts";

/** A queue that a message is routed to. */
export interface ModelRoute {
  readonly message: ModelMessage;
  readonly queue: string;
  readonly partitions: number;
}

export class TopicCopiesModel extends CopiesModel {
  /** The queues that wait for their turn, because the outbox had no capacity for any copy. */
  #turns: string[] = [];

  get size(): number {
    return this.lanes.flatMap(({ messages }) => messages).length;
  }

  /** Copies a batch: by queue, then by partition, then by offset. */
  copyAll(
    routes: readonly ModelRoute[],
    labels: Pick<MessageLabels, "partitionOf">,
    outbox: OutboxModel,
  ): void {
    for (const queue of new Set(routes.map(({ queue }) => queue).sort())) {
      const copies = routes.filter((one) => one.queue === queue).map(({ message, partitions }) => ({
        message,
        partition: labels.partitionOf(message.position, partitions) ?? message.offset % partitions,
      })).sort((a, b) => a.partition - b.partition);
      for (const { message, partition } of copies) this.add(message, { queue, partition }, outbox);
      if (outbox.isHalfFull) this.#wait(queue);
    }
  }

  override flush(outbox: OutboxModel, freed: readonly string[] = []): void {
    for (const queue of freed) this.#wait(queue);
    while (this.#turns.length > 0 && !outbox.isHalfFull) {
      const queue = this.#turns.shift()!;
      const lanes = this.lanes.filter(({ target }) => target.queue === queue);
      this.resume(lanes.sort((a, b) => a.target.partition - b.target.partition), outbox);
      if (outbox.isHalfFull) this.#wait(queue);
    }
  }

  override drop(queue: string): number {
    this.#turns = this.#turns.filter((other) => other !== queue);
    return super.drop(queue);
  }

  #wait(queue: string): void {
    const hasCopies = this.lanes.some(({ target }) => target.queue === queue);
    if (hasCopies && !this.#turns.includes(queue)) this.#turns.push(queue);
  }
}
