/**
 * Checks topics from end to end, by what their clients know:
 *
 * - a confirmed message is stored exactly once in each queue that was subscribed to it throughout,
 *   unless a purge removed it in transit;
 * - no message is stored twice in any of those queues, or in one whose filters it does not match;
 * - one publisher's messages with the same key are stored in order, also if the queue grows;
 * - each copy names its topic.
 *
 * `tests/simulation/model/topic_model.ts` checks the subscriptions that come and go.
 *
 * @module
 */

import { TOPIC_HEADER } from "../../../format/topic.ts";
import type { ModelPartition } from "../model/partition_model.ts";
import type { World } from "../world/world.ts";
import type { PublishRecord } from "./queue_checker.ts";

interface TopicPublish {
  readonly record: PublishRecord;
  readonly topic: string;
  /** The permanent subscribers that it matches. */
  readonly queues: readonly string[];
}

type Purged = ReadonlyMap<string, readonly string[]>;

export class TopicChecker {
  readonly #world: World;
  readonly #publishes = new Map<string, TopicPublish>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Records the start of a publish, after the subscriptions of `queues` were confirmed. */
  publishing(record: PublishRecord, topic: string, queues: readonly string[]): void {
    this.#publishes.set(record.id, { record, topic, queues });
  }

  /** @param purged By message name: the queues whose purge removed it in transit. */
  checkEnd(partitions: Iterable<ModelPartition>, purged: Purged = new Map()): void {
    const subscribers = new Set(this.#publishes.values().flatMap(({ queues }) => queues));
    // Keys move only to higher partitions, so this is the order in which a key must be stored.
    const sorted = [...partitions].sort((a, b) => a.number - b.number);
    for (const queue of subscribers) {
      this.#checkQueue(queue, sorted.filter((partition) => partition.queue === queue), purged);
    }
  }

  #checkQueue(queue: string, partitions: readonly ModelPartition[], purged: Purged): void {
    const stored = new Set<string>();
    const newest = new Map<string, PublishRecord>();
    for (const { id, key, headers } of partitions.flatMap(({ messages }) => messages)) {
      const publish = this.#publishes.get(id);
      const what = `${id} in ${queue}`;
      if (!publish?.queues.includes(queue) || headers?.[TOPIC_HEADER] !== publish.topic) {
        throw this.#world.violated("a subscriber gets only matching messages of its topic", what);
      }
      if (stored.has(id)) this.#world.violated("a subscriber gets one copy", what);
      stored.add(id);
      const { record } = publish;
      if (key === undefined || record.state !== "confirmed") continue;
      const line = `${record.publisher} ${key}`;
      if (record.number < (newest.get(line)?.number ?? 0)) {
        const order = `${what} is behind ${newest.get(line)!.id}`;
        this.#world.violated("a topic keeps the order of a key", order);
      }
      newest.set(line, record);
    }
    for (const { record: { id, state }, queues } of this.#publishes.values()) {
      if (state !== "confirmed" || !queues.includes(queue) || stored.has(id)) continue;
      if (purged.get(id)?.includes(queue)) continue;
      this.#world.violated("a confirmed message reaches every subscriber", `${id} in ${queue}`);
    }
    this.#world.counters.add("topics: copies checked", stored.size);
  }
}
