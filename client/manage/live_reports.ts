/**
 * Reports on all queues, for those who look again and again. After the first look, the shards only tell what has changed:
 * so ten thousand queues cost little while most of them are quiet.
 *
 * @module
 */

import type { QueueInfo, ReplyTo } from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { WaitOptions } from "../common/options.ts";
import {
  type PartitionReport,
  type QueueReport,
  reportOf,
  STATS_COUNT_MAX,
} from "./queue_report.ts";

/** How often the queues are listed anew, in milliseconds. */
const LIST_MS = 1_000;

/** It takes long to list very many queues. This part of the time may go into it. */
const LIST_SHARE = 0.02;

/** The partitions of a shard. */
interface ShardPartitions {
  /** By their ids: their numbers, and the places of their queues in the list. */
  readonly listed: Map<number, { readonly number: number; readonly place: number }>;
  /** The ids of those for which changes are enough, and of those that must be counted in full. */
  known: number[];
  unknown: number[];
}

/** See the module comment. */
export class LiveReports {
  readonly #core: ClientCore;
  #queues: readonly QueueInfo[] = [];
  #listedAtMs = -Infinity;
  #listMs = 0;
  #shards = new Map<number, ShardPartitions>();
  /** By partition: its last counts. */
  #counts = new Map<number, PartitionReport>();
  /** By shard: up to which entry of its log all that has changed is known. */
  readonly #indexes = new Map<number, number>();
  /** The places of queues whose reports are old. */
  readonly #changed = new Set<number>();
  /** In the order of the list. Those of queues that have not changed are the same as before. */
  #reports: readonly QueueReport[] = [];

  constructor(core: ClientCore) {
    this.#core = core;
  }

  /**
   * Reports on all queues as they are now, or were a second ago.
   *
   * @param options How long to wait for each answer.
   * @returns The reports, sorted by the names of the queues.
   */
  async next(options: WaitOptions = {}): Promise<readonly QueueReport[]> {
    const { nowMs } = this.#core;
    if (nowMs - this.#listedAtMs >= Math.max(LIST_MS, this.#listMs / LIST_SHARE)) {
      const queues = await this.#core.queues.list(options);
      this.#listedAtMs = nowMs;
      this.#listMs = this.#core.nowMs - nowMs;
      this.#take(queues.filter(({ state }) => state !== "deleting"));
    }
    await Promise.all(Array.from(this.#shards, ([id, shard]) => this.#count(id, shard, options)));
    const reports = [...this.#reports];
    for (const place of this.#changed) {
      const queue = this.#queues[place]!;
      const counts = queue.partitions.flatMap(({ id }) => this.#counts.get(id) ?? []);
      reports[place] = reportOf(queue, counts);
    }
    this.#changed.clear();
    return this.#reports = reports;
  }

  #take(queues: readonly QueueInfo[]): void {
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
        // One that has come from another shard has to be counted there first.
        if (counts?.shard === home) this.#counts.set(id, counts);
        (this.#isKnown(id) ? shard.known : shard.unknown).push(id);
      }
    }
  }

  /** Asks a shard what has changed. */
  async #count(id: number, shard: ShardPartitions, options: WaitOptions): Promise<void> {
    const { listed, known, unknown } = shard;
    const answers = await Promise.all([
      ...this.#ask(id, known, this.#indexes.get(id) ?? 0, options),
      ...this.#ask(id, unknown, 0, options),
    ]);
    // A node of an older version tells no index, and everything each time.
    this.#indexes.set(id, Math.min(...answers.map(({ index = 0 }) => index)));
    const changed = answers.flatMap(({ partitions }) => partitions);
    for (const counts of changed) {
      const { number, place } = listed.get(counts.partitionId)!;
      this.#counts.set(counts.partitionId, { ...counts, partition: number, shard: id });
      this.#changed.add(place);
    }
    if (unknown.length === 0 && changed.every(({ receivers }) => receivers === undefined)) return;
    shard.known = [...listed.keys()].filter((one) => this.#isKnown(one));
    shard.unknown = [...listed.keys()].filter((one) => !this.#isKnown(one));
  }

  /** A receiver leaves without an entry in the log, so the shard would not report that as a change. */
  #isKnown(partitionId: number): boolean {
    const counts = this.#counts.get(partitionId);
    return counts !== undefined && counts.receivers === undefined;
  }

  *#ask(
    shard: number,
    ids: readonly number[],
    changedAfter: number,
    options: WaitOptions,
  ): Generator<Promise<ReplyTo<"queueStats">>> {
    for (let at = 0; at < ids.length; at += STATS_COUNT_MAX) {
      const partitionIds = ids.slice(at, at + STATS_COUNT_MAX);
      const wanted = { brief: true, oldest: true, changedAfter };
      const request = { kind: "queueStats", partitionIds, ...wanted } as const;
      yield this.#core.shards.ask("get the counts of all queues", request, options, shard);
    }
  }
}
