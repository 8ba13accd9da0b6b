/**
 * Incremental reports on all queues, for callers that poll. After the first poll the shards return
 * only changes, so 10,000 mostly idle queues cost little.
 *
 * @module
 */

import { ErrorCode, type QueueInfo, type ReplyTo } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { hasCode } from "../common/errors.ts";
import type { WaitOptions } from "../common/options.ts";
import {
  type PartitionReport,
  type QueueReport,
  reportOf,
  STATS_COUNT_MAX,
} from "./queue_report.ts";

/** How often the queue list is refreshed. */
const LIST_MS = 1_000;

/** The maximum fraction of time spent listing queues, which is slow when there are very many. */
const LIST_SHARE = 0.02;

/** The partitions of a shard. */
interface ShardPartitions {
  /** By partition id: the partition number, and its queue's index in the list. */
  readonly listed: Map<number, { readonly number: number; readonly place: number }>;
  /** The ids of partitions that need only changes (`known`), or full counts (`unknown`). */
  known: number[];
  unknown: number[];
}

export interface LiveReport extends QueueReport {
  /** Set if a partition is in a halted shard. Its counts are then the last known ones, if any. */
  readonly isHalted?: true;
}

export class LiveReports {
  readonly #core: ClientCore;
  #queues: readonly QueueInfo[] = [];
  #listedAtMs = -Infinity;
  #listMs = 0;
  #shards = new Map<number, ShardPartitions>();
  /** The latest counts, by partition id. */
  #counts = new Map<number, PartitionReport>();
  /** By shard: the log index up to which `#counts` reflects all changes. */
  readonly #indexes = new Map<number, number>();
  /** The indexes in `#queues` of the queues whose reports must be rebuilt. */
  readonly #changed = new Set<number>();
  /**
   * The last reports, in the order of `#queues`. Until the list is refreshed, an unchanged queue
   * keeps the same report object.
   */
  #reports: readonly LiveReport[] = [];
  readonly #halted = new Set<number>();

  constructor(core: ClientCore) {
    this.#core = core;
  }

  /**
   * Returns reports on all queues, up to about a second old.
   *
   * @param options The timeout for each request.
   * @returns The reports, sorted by queue name.
   */
  async next(options: WaitOptions = {}): Promise<readonly LiveReport[]> {
    const { nowMs } = this.#core;
    if (nowMs - this.#listedAtMs >= Math.max(LIST_MS, this.#listMs / LIST_SHARE)) {
      const queues = await this.#core.queues.list(options);
      this.#listedAtMs = nowMs;
      this.#listMs = this.#core.nowMs - nowMs;
      this.#setQueues(queues.filter(({ state }) => state !== "deleting"));
    }
    await Promise.all(Array.from(this.#shards, ([id, shard]) => this.#poll(id, shard, options)));
    const reports = [...this.#reports];
    for (const place of this.#changed) {
      const queue = this.#queues[place]!;
      const counts = queue.partitions.flatMap(({ id }) => this.#counts.get(id) ?? []);
      const isHalted = queue.partitions.some(({ shard }) => this.#halted.has(shard));
      reports[place] = { ...reportOf(queue, counts), ...isHalted && { isHalted } };
    }
    this.#changed.clear();
    return this.#reports = reports;
  }

  #setQueues(queues: readonly QueueInfo[]): void {
    const before = this.#counts;
    this.#queues = queues;
    this.#reports = [];
    this.#changed.clear();
    this.#counts = new Map();
    this.#shards = new Map();
    for (const [place, { partitions }] of queues.entries()) {
      this.#changed.add(place);
      for (const { id, number, shard: home } of partitions) {
        let shard = this.#shards.get(home);
        if (shard === undefined) {
          this.#shards.set(home, shard = { listed: new Map(), known: [], unknown: [] });
        }
        shard.listed.set(id, { number, place });
        const counts = before.get(id);
        // A partition that has moved from another shard needs a full count first.
        if (counts?.shard === home) this.#counts.set(id, counts);
        (this.#isKnown(id) ? shard.known : shard.unknown).push(id);
      }
    }
  }

  /** A halted shard does not keep the queues of the others from being reported. */
  async #poll(id: number, shard: ShardPartitions, options: WaitOptions): Promise<void> {
    const wasHalted = this.#halted.has(id);
    try {
      await this.#count(id, shard, options);
      this.#halted.delete(id);
    } catch (error) {
      if (!hasCode(error, ErrorCode.shardHalted)) throw error;
      this.#halted.add(id);
      // A repair may change partitions without a log entry.
      this.#indexes.delete(id);
    }
    if (wasHalted === this.#halted.has(id)) return;
    for (const { place } of shard.listed.values()) this.#changed.add(place);
  }

  /** Updates `#counts` with the counts that have changed in one shard. */
  async #count(id: number, shard: ShardPartitions, options: WaitOptions): Promise<void> {
    const { listed, known, unknown } = shard;
    const responses = await Promise.all([
      ...this.#requestStats(id, known, this.#indexes.get(id) ?? 0, options),
      ...this.#requestStats(id, unknown, 0, options),
    ]);
    this.#indexes.set(id, Math.min(...responses.map(({ index = 0 }) => index)));
    const changed = responses.flatMap(({ partitions }) => partitions);
    // Job records expire without a change of the other counts, so their numbers would be stale.
    for (const { completedRecords: _completed, canceledRecords: _canceled, ...counts } of changed) {
      const { number, place } = listed.get(counts.partitionId)!;
      this.#counts.set(counts.partitionId, { ...counts, partition: number, shard: id });
      this.#changed.add(place);
    }
    if (unknown.length === 0 && changed.every(({ receivers }) => receivers === undefined)) return;
    shard.known = [...listed.keys()].filter((one) => this.#isKnown(one));
    shard.unknown = [...listed.keys()].filter((one) => !this.#isKnown(one));
  }

  /**
   * Whether fetching only changes is enough for a partition. It is not while it has sessionless
   * receivers: they leave without a log entry, so the shard would not report that as a change.
   */
  #isKnown(partitionId: number): boolean {
    const counts = this.#counts.get(partitionId);
    return counts !== undefined && counts.receivers === undefined;
  }

  *#requestStats(
    shard: number,
    ids: readonly number[],
    changedAfter: number,
    options: WaitOptions,
  ): Generator<Promise<ReplyTo<"queueStats">>> {
    for (let at = 0; at < ids.length; at += STATS_COUNT_MAX) {
      const partitionIds = ids.slice(at, at + STATS_COUNT_MAX);
      const wanted = { brief: true, oldest: true, changedAfter };
      const request = { kind: "queueStats", partitionIds, ...wanted } as const;
      yield this.#core.shards.request("get the counts of all queues", request, options, shard);
    }
  }
}
