/**
 * The copies of a topic. Its partition is in shard 0, so it routes with the catalog itself.
 *
 * A topic may have thousands of lanes, so no command visits them all. A waiting lane resumes when a
 * transfer to its queue completes. If the outbox has no capacity for any copy, there may be no such
 * transfer, and the queues take turns instead.
 *
 * @module
 */

import type { CopiesPart } from "../../../format/machine_snapshot.ts";
import { ROUTING_KEY_HEADER, topicNameOf } from "../../../format/topic.ts";
import {
  listPositions,
  type Positions,
  routeBatch,
  type RoutedMessage,
  type TopicGraph,
} from "../routing/topic_graph.ts";
import { invariant } from "../structures/invariant.ts";
import {
  captureLane,
  Copies,
  type CopyOutbox,
  type NewBatch,
  type PlaceOf,
  type WaitingCopies,
} from "./copies.ts";
import { cycleQueuesOf } from "../routing/death_history.ts";

/** The shard state that a topic depends on. */
export interface TopicShard {
  readonly outbox: CopyOutbox;
  readonly limits: { readonly topicCopies: number; readonly topicCopyPages: number };
  /** Absent outside shard 0. */
  readonly catalog?:
    | {
      readonly topics: TopicGraph;
      find(name: string): { readonly partitions: { readonly length: number } } | undefined;
    }
    | undefined;
}

export class TopicCopies extends Copies {
  readonly #shard: TopicShard;
  /** The topic's catalog name. */
  readonly #name: string;
  /** The queues that wait for their turn, in order. */
  readonly #due = new Set<string>();

  constructor(shard: TopicShard, name: string) {
    super(shard.outbox, topicNameOf(name) ?? name);
    this.#shard = shard;
    this.#name = name;
  }

  override get isUnused(): boolean {
    return false;
  }

  override get isFull(): boolean {
    const { topicCopies, topicCopyPages } = this.#shard.limits;
    return this.size >= topicCopies || this.pageCount >= topicCopyPages;
  }

  /** The subscriptions are in the catalog. */
  override applySettings(): void {}

  override copy(batch: NewBatch): void {
    const { firstOffset, count } = batch;
    const { catalog } = this.#shard;
    const messages = Array.from(
      { length: count },
      (_, position) =>
        batch.isStored(firstOffset + position)
          ? messageToRoute(batch.labels.headersOf(position))
          : undefined,
    );
    const isMatched = new Uint8Array(count);
    // Most subscribers get the same messages, and have the same number of partitions.
    const splits = new Map<string, Split>();
    const routes = catalog === undefined ? [] : routeBatch(catalog.topics, this.#name, messages);
    for (const [queue, positions] of routes) {
      const partitions = catalog!.find(queue)!.partitions.length;
      const key = `${partitions}/${positions.toString(32)}`;
      let split = splits.get(key);
      if (split === undefined) {
        splits.set(key, split = splitByPartition(batch, positions, partitions));
        for (const [, own] of split) for (const position of own) isMatched[position] = 1;
      }
      for (const [partition, own] of split) this.send({ queue, partition }, batch, own);
      if (this.outbox.isFullForCopies) this.#enqueue(queue);
    }
    for (const [position, message] of messages.entries()) {
      if (message !== undefined) batch.routed(firstOffset + position, isMatched[position] === 1);
    }
  }

  override flush(placeOf: PlaceOf, freed: readonly string[] | undefined): void {
    for (const queue of freed ?? [...this.queues].sort()) this.#enqueue(queue);
    for (const queue of this.#due) {
      if (this.outbox.isFullForCopies) return;
      this.#due.delete(queue);
      for (const lane of this.#sortedLanesTo(queue)) this.resume(lane, placeOf);
      if (this.outbox.isFullForCopies) this.#enqueue(queue);
    }
  }

  /** Call when a queue has gained partitions. */
  targetGrown(queue: string, nextOffset: number): void {
    this.markGrown(queue, nextOffset);
  }

  override discard(queue: string): number {
    this.#due.delete(queue);
    return super.discard(queue);
  }

  /** The order of the lanes is canonical, except that it preserves the turns. */
  override capture(): readonly WaitingCopies[] {
    const others = [...this.queues].filter((queue) => !this.#due.has(queue)).sort();
    return [...others, ...this.#due].flatMap((queue) => {
      const turn = this.#due.has(queue) && { isDue: true };
      return this.#sortedLanesTo(queue).map((lane) => ({ ...captureLane(lane), ...turn }));
    });
  }

  override restore(part: CopiesPart): void {
    super.restore(part);
    if (part.isDue) this.#enqueue(part.queue);
  }

  override checkInvariants(nextOffset: number): void {
    super.checkInvariants(nextOffset);
    for (const queue of this.#due) {
      invariant(this.lanesTo(queue).size > 0, "Only queues with pending copies wait for a turn");
    }
  }

  #enqueue(queue: string): void {
    if (this.lanesTo(queue).size > 0) this.#due.add(queue);
  }

  /** Older partitions come first, because their copies may hold back those for newer ones. */
  #sortedLanesTo(queue: string): WaitingCopies[] {
    return [...this.lanesTo(queue)].sort((a, b) => a.target.partition - b.target.partition);
  }
}

/** What the router needs to know about a message with these headers. */
function messageToRoute(headers: { readonly [name: string]: string }): RoutedMessage {
  return { routingKey: headers[ROUTING_KEY_HEADER], headers, excluded: cycleQueuesOf(headers) };
}

/** The positions of a batch's messages for each partition, sorted by partition. */
type Split = readonly (readonly [partition: number, positions: readonly number[]])[];

function splitByPartition(
  { firstOffset, labels }: NewBatch,
  positions: Positions,
  partitions: number,
): Split {
  const all = listPositions(positions);
  if (partitions === 1) return [[0, all]];
  // Messages without a key are distributed round-robin.
  const partitionOf = (position: number) =>
    labels.partitionOf(position, partitions) ?? (firstOffset + position) % partitions;
  return [...Map.groupBy(all, partitionOf)].sort(([a], [b]) => a - b);
}
