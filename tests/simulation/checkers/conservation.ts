/**
 * Checks that a queue neither loses nor invents messages. At every step and on every replica, the
 * number of messages published to a partition equals the sum of those that are ready, delayed,
 * leased, acked, dead-lettered, expired, purged, dropped or deduplicated.
 *
 * After a replica applies an entry, the counts of every partition in the shard must add up and must
 * match the shard model at that log index. A ledger keeps the model's counts for every index, so
 * the check also covers replicas that lag, restart or restore a snapshot.
 *
 * Not checked: which messages are counted. The model and the state hashes cover that.
 *
 * @module
 */

import type { PartitionStats } from "../../../server/queue/mod.ts";
import { Ledger } from "./ledger.ts";
import type { ModelPartition } from "../model/partition_model.ts";
import type { World } from "../world/world.ts";

/** Message counts by state. */
export type Counts = Pick<
  PartitionStats,
  | "published"
  | "ready"
  | "delayed"
  | "leased"
  | "acked"
  | "dead"
  | "expired"
  | "purged"
  | "dropped"
  | "repeated"
>;

/** The part of a replica that the check reads. */
export interface Replica {
  partition(id: number): { stats(): Counts } | undefined;
}

/**
 * Records the expected message counts of a shard's partitions at every log index, and checks
 * replicas against them.
 */
export class Conservation {
  readonly #shard: number;
  readonly #world: World;
  /** The history of counts, by partition id. A deletion is recorded as `undefined`. */
  readonly #ledgers = new Map<number, Ledger<Counts | undefined>>();

  constructor(shard: number, world: World) {
    this.#shard = shard;
    this.#world = world;
  }

  /** Records the model's counts after an entry. */
  record(index: number, partitions: ReadonlyMap<number, ModelPartition>): void {
    for (const [id, partition] of partitions) {
      let ledger = this.#ledgers.get(id);
      if (ledger === undefined) this.#ledgers.set(id, ledger = new Ledger());
      const counts = { ...partition.counts, published: partition.messages.length };
      if (!areSame(ledger.last, counts)) ledger.write(index, counts);
    }
    for (const [id, ledger] of this.#ledgers) {
      if (!partitions.has(id) && ledger.last !== undefined) ledger.write(index, undefined);
    }
  }

  check(node: number, index: number, replica: Replica): void {
    for (const [id, ledger] of this.#ledgers) {
      const stats = replica.partition(id)?.stats();
      if (stats !== undefined && stats.published !== sumOf(stats)) {
        this.#violated(node, index, id, `${countsText(stats)} does not add up`);
      }
      const expected = ledger.at(index);
      if (areSame(stats, expected)) continue;
      this.#violated(node, index, id, `${countsText(stats)} should be ${countsText(expected)}`);
    }
    this.#world.counters.add("queue: steps whose counts were checked");
  }

  /** The first index from `low` to `high` after which a partition has these counts. */
  find(partition: number, counts: Counts, low: number, high: number): number | undefined {
    return this.#ledgers.get(partition)?.find(low, high, (value) => areSame(value, counts));
  }

  /** The counts of a partition after an entry. */
  at(partition: number, index: number): Counts | undefined {
    return this.#ledgers.get(partition)?.at(index);
  }

  #violated(node: number, index: number, partition: number, details: string): never {
    throw this.#world.violated(
      `published = ${STATES.join(" + ")}`,
      `node ${node}, shard ${this.#shard}, after entry ${index}, partition ${partition}: ${details}`,
    );
  }
}

const STATES = [
  "ready",
  "delayed",
  "leased",
  "acked",
  "dead",
  "expired",
  "purged",
  "dropped",
  "repeated",
] as const satisfies (keyof Counts)[];

function sumOf(counts: Counts): number {
  return STATES.reduce((sum, state) => sum + counts[state], 0);
}

function areSame(a: Counts | undefined, b: Counts | undefined): boolean {
  return a?.published === b?.published && STATES.every((state) => a?.[state] === b?.[state]);
}

/** Formats counts for error messages. */
export function countsText(counts: Counts | undefined): string {
  if (counts === undefined) return "no such partition";
  const states = STATES.map((state) => `${counts[state]} ${state}`);
  return `${counts.published} published, ${states.join(", ")}`;
}
