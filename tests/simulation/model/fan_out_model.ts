/**
 * Models fan-out: one copy of a message for each target queue, in offset order. The model does not
 * predict when copies enter the outbox, and only requires that all have by the end.
 *
 * @module
 */

import type { QueueSettings, TransferTarget } from "../../../server/queue/mod.ts";
import { partitionOfKey } from "../../../lib/wire/mod.ts";
import type { ModelMessage } from "./message_model.ts";

/** Queues with this prefix are repeatedly created and deleted. */
const FLEETING = "extra-";

/** Whether a queue may be deleted at any time, with all its messages. */
export function isEphemeral(queue: string): boolean {
  return queue.startsWith(FLEETING);
}

/** The fan-out copies of one partition. */
export class FanOutModel {
  /** The messages whose copies have not entered the outbox yet, by target partition. */
  readonly #waiting = new Map<string, ModelMessage[]>();

  /** Number of copies that are not yet in the outbox. */
  get size(): number {
    return this.#waiting.values().reduce((sum, { length }) => sum + length, 0);
  }

  /** The copies that are not yet in the outbox. */
  list(): { name: string; target: TransferTarget }[] {
    return [...this.#waiting].flatMap(([lane, messages]) => {
      const at = lane.lastIndexOf("/");
      const target = { queue: lane.slice(0, at), partition: Number(lane.slice(at + 1)) };
      return messages.map(({ id }) => ({ name: id, target }));
    });
  }

  /** Copies a newly stored message. Returns the number of target queues. */
  copy(
    message: ModelMessage,
    { feeds }: QueueSettings,
    feedPartitions: readonly number[],
  ): number {
    const fed = new Map<string, number>();
    for (const [at, { queue, key }] of feeds.entries()) {
      const partitions = feedPartitions[at] ?? 0;
      const isMeant = key === undefined || key === message.key;
      if (isMeant && partitions > 0) fed.set(queue, partitions);
    }
    return this.copyTo(message, fed);
  }

  /** Copies a message to queues, given with their partition counts. Returns their number. */
  copyTo(message: ModelMessage, fed: ReadonlyMap<string, number>): number {
    for (const [queue, partitions] of fed) {
      const partition = message.key === undefined
        ? message.offset % partitions
        : partitionOfKey(message.key, partitions);
      const lane = laneOf({ queue, partition });
      if (this.#waiting.get(lane)?.push(message) === undefined) this.#waiting.set(lane, [message]);
    }
    return fed.size;
  }

  /** Drops the copies for a deleted queue. */
  drop(queue: string): void {
    for (const lane of this.#waiting.keys()) {
      if (lane.slice(0, lane.lastIndexOf("/")) === queue) this.#waiting.delete(lane);
    }
  }

  /**
   * Removes and returns the next message to copy to a target, if the entry at `entryIndex` stored
   * it.
   */
  take(target: TransferTarget, entryIndex: number): ModelMessage | undefined {
    const waiting = this.#waiting.get(laneOf(target));
    return waiting?.[0]?.index === entryIndex ? waiting.shift() : undefined;
  }
}

function laneOf({ queue, partition }: TransferTarget): string {
  return `${queue}/${partition}`;
}
