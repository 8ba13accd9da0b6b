/**
 * Fan-out in the reference model: a list of pending copies per target partition.
 *
 * @module
 */

import type { Feed, MessageLabels } from "../../../format/feeds.ts";
import type { ModelMessage } from "./message_model.ts";
import type { OutboxModel } from "./outbox_model.ts";
import type { TransferTarget } from "../../../format/transfer.ts";

interface Lane {
  readonly target: TransferTarget;
  readonly messages: ModelMessage[];
}

export class CopiesModel {
  /** The pending copies per target partition, in the order in which the targets started to wait. */
  lanes: Lane[] = [];
  /** By queue: the waiting messages that were routed before it grew. */
  readonly #outdated = new Map<string, ModelMessage[]>();

  /** @param topic The name of the topic, if the copies are those of one. */
  constructor(readonly topic?: string) {}

  /** Called when a target queue gains partitions. */
  grown(queue: string): void {
    const lanes = this.lanes.filter(({ target }) => target.queue === queue);
    this.#outdated.set(queue, lanes.flatMap(({ messages }) => messages));
  }

  #isOutdated({ queue }: TransferTarget, message: ModelMessage): boolean {
    return this.#outdated.get(queue)?.includes(message) ?? false;
  }

  /**
   * Sends a copy, unless an earlier copy that may have the same key still waits for an older
   * partition.
   */
  #send(message: ModelMessage, to: TransferTarget, outbox: OutboxModel): boolean {
    const isBehind = this.lanes.some(({ target, messages }) =>
      target.queue === to.queue && target.partition < to.partition &&
      messages.some((one) => one.offset < message.offset && this.#isOutdated(target, one))
    );
    return !isBehind && send(message, to, outbox, this.topic);
  }

  /** Copies a message once to each matching queue, and returns the number of those queues. */
  copy(
    message: ModelMessage,
    feeds: readonly Feed[],
    feedPartitions: readonly number[],
    labels: MessageLabels,
    outbox: OutboxModel,
  ): number {
    const partitionsOf = new Map<string, number>();
    for (const [at, feed] of feeds.entries()) {
      const partitions = feedPartitions[at] ?? 0;
      if (partitions > 0 && isFor(feed, labels, message.position)) {
        partitionsOf.set(feed.queue, partitions);
      }
    }
    // In the order in which the queues first appear.
    for (const queue of new Set(feeds.map(({ queue }) => queue))) {
      const partitions = partitionsOf.get(queue);
      if (partitions === undefined) continue;
      const own = labels.partitionOf(message.position, partitions);
      this.add(message, { queue, partition: own ?? message.offset % partitions }, outbox);
    }
    return partitionsOf.size;
  }

  /** Sends pending copies while the outbox has capacity. */
  flush(outbox: OutboxModel, _freed?: readonly string[]): void {
    this.resume(this.lanes, outbox);
  }

  /** Drops the copies for a queue, and returns their number. */
  drop(queue: string): number {
    const lost = this.lanes.filter(({ target }) => target.queue === queue);
    this.lanes = this.lanes.filter((lane) => !lost.includes(lane));
    return lost.flatMap(({ messages }) => messages).length;
  }

  protected add(message: ModelMessage, target: TransferTarget, outbox: OutboxModel): void {
    const lane = this.lanes.find((one) => isSame(one.target, target));
    if (lane !== undefined) lane.messages.push(message);
    else if (!this.#send(message, target, outbox)) this.lanes.push({ target, messages: [message] });
  }

  protected resume(lanes: readonly Lane[], outbox: OutboxModel): void {
    for (const { target, messages } of lanes) {
      const isFullAbove = outbox.transfers.some(({ target: other }) =>
        other.queue === target.queue && other.partition > target.partition &&
        !outbox.takesFor(other)
      );
      if (isFullAbove && this.#isOutdated(target, messages[0]!)) continue;
      while (messages.length > 0 && this.#send(messages[0]!, target, outbox)) messages.shift();
    }
    this.lanes = this.lanes.filter(({ messages }) => messages.length > 0);
  }
}

function send(
  { entryIndex, position, publishedBy }: ModelMessage,
  target: TransferTarget,
  outbox: OutboxModel,
  topic: string | undefined,
): boolean {
  if (!outbox.takesFor(target, topic !== undefined)) return false;
  outbox.put({ target, entryIndex, position, as: "copy", ...(topic && { topic }), ...publishedBy });
  return true;
}

function isSame(a: TransferTarget, b: TransferTarget): boolean {
  return a.queue === b.queue && a.partition === b.partition;
}

function isFor({ key, headers = {} }: Feed, labels: MessageLabels, position: number): boolean {
  const own = labels.headersOf(position);
  const ownKey = labels.keyOf(position);
  return (key === undefined || ownKey !== undefined && like(key).test(ownKey)) &&
    Object.entries(headers).every(([name, value]) => like(value).test(own[name] ?? "\n"));
}

function like(pattern: string): RegExp {
  return new RegExp(`^${pattern.split("*").map((part) => RegExp.escape(part)).join(".*")}$`);
}
