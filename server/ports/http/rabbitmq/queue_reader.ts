/**
 * Finds and counts queues for one request. Unlike the client's reports, it counts only the selected
 * queues, and never returns a partial count.
 *
 * @module
 */

import { type ClientCore, ifQueueExists } from "../../../../client/internal.ts";
import { consumersOf } from "../../../../lib/health/queue_health.ts";
import type { PartitionCounts, QueueInfo } from "../../../../lib/wire/mod.ts";
import type { HttpRequest } from "../common/host.ts";
import { RequestError } from "../common/problem.ts";
import type { QueueReport } from "../../../../client/mod.ts";

/** The timeout for each request to a shard, and for a moving partition to arrive. */
const TIMEOUT_MS = 5_000;

/** The delay before a queue with a missing partition is looked up again. */
const MOVE_PAUSE_MS = 50;

/** The most partitions in one request to a shard, so that no response blocks the event loop. */
const PARTITIONS_MAX = 1_000;

export type QueueRef = Pick<QueueInfo, "id" | "name" | "partitions">;

export interface CountedQueue extends Pick<QueueReport, "name" | "ready" | "leased" | "consumers"> {
  readonly id: number;
  /** Lifetime totals. */
  readonly published: number;
  readonly delivered: number;
}

type CountedPartition = PartitionCounts & Pick<CountedQueue, "delivered">;

export class QueueReader {
  readonly #core: ClientCore;
  readonly #wait: { readonly timeoutMs: number; readonly signal: AbortSignal };

  constructor(core: ClientCore, { signal }: Pick<HttpRequest, "signal">) {
    this.#core = core;
    this.#wait = { timeoutMs: TIMEOUT_MS, signal };
  }

  /** Bypasses the client's cache, which would keep every name. */
  async find(name: string): Promise<QueueRef | undefined> {
    const found = this.#core.queues.request("look up", { kind: "findQueue", name }, this.#wait);
    const queue = await ifQueueExists(found, undefined);
    return queue?.state === "deleting" || queue?.topic !== undefined ? undefined : queue;
  }

  /** Lists the queues that the user may see and whose names have a prefix, sorted by name. */
  async *list(prefix: string): AsyncGenerator<QueueRef[]> {
    for await (const page of this.#core.queues.pages(this.#wait)) {
      yield page.filter(({ name, state }) => state === "ready" && name.startsWith(prefix));
    }
  }

  /** Counts queues, and keeps their order. Omits queues that were deleted meanwhile. */
  async count(queues: readonly QueueRef[]): Promise<CountedQueue[]> {
    const counted = new Map<string, CountedQueue>();
    const untilMs = this.#core.nowMs + TIMEOUT_MS;
    for (let pending = queues;;) {
      const partitions = await this.#countPartitions(pending);
      const incomplete: string[] = [];
      for (const queue of pending) {
        const own = queue.partitions.flatMap(({ id }) => partitions.get(id) ?? []);
        if (own.length === queue.partitions.length) counted.set(queue.name, sumOf(queue, own));
        else incomplete.push(queue.name);
      }
      if (incomplete.length === 0) return queues.flatMap(({ name }) => counted.get(name) ?? []);
      if (this.#core.nowMs >= untilMs) {
        const detail = `Queue ${JSON.stringify(incomplete[0])} is being moved or created: retry`;
        throw new RequestError(detail, "overloaded", 503);
      }
      await this.#core.pause(MOVE_PAUSE_MS, this.#wait.signal);
      const found = await Promise.all(incomplete.map((name) => this.find(name)));
      pending = found.filter((queue) => queue !== undefined);
    }
  }

  /** By partition id. A partition that has left its shard is missing. */
  async #countPartitions(queues: readonly QueueRef[]): Promise<Map<number, CountedPartition>> {
    const counts = new Map<number, CountedPartition>();
    const byShard = Map.groupBy(queues.flatMap(({ partitions }) => partitions), (one) => one.shard);
    await Promise.all(Array.from(byShard, async ([shard, own]) => {
      for (let at = 0; at < own.length; at += PARTITIONS_MAX) {
        const partitionIds = own.slice(at, at + PARTITIONS_MAX).map(({ id }) => id);
        const { partitions, delivered } = await this.#core.shards.request(
          "count the messages",
          { kind: "queueStats", partitionIds, brief: true, delivered: true },
          this.#wait,
          shard,
        );
        for (const [i, one] of partitions.entries()) {
          counts.set(one.partitionId, { ...one, delivered: delivered![i]! });
        }
      }
    }));
    return counts;
  }
}

function sumOf({ id, name }: QueueRef, partitions: readonly CountedPartition[]): CountedQueue {
  const sum = (field: "ready" | "leased" | "published" | "delivered") =>
    partitions.reduce((total, one) => total + one[field], 0);
  return {
    id,
    name,
    ready: sum("ready"),
    leased: sum("leased"),
    consumers: consumersOf({ partitions }),
    published: sum("published"),
    delivered: sum("delivered"),
  };
}
