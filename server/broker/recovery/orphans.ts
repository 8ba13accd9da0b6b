/**
 * Finds orphans: partitions of other shards that become unreachable in a recovery, because
 * shard 0 lags behind or loses its end, and its catalog does not list them there.
 *
 * @module
 */

import type { PartitionIdentity, ShardMachine, Transfer } from "../../queue/mod.ts";
import { transfersIn } from "../backup/pending_copies.ts";
import type { LogReplay } from "../snapshots/log_replay.ts";

export type RolledBackCatalog = NonNullable<ShardMachine["catalog"]>;

/** The catalog with which a recovery resumes, if this finished replay of shard 0 stopped early. */
export function rolledBackCatalog(replay: LogReplay): RolledBackCatalog | undefined {
  const hasStopped = replay.lostIndex !== undefined || replay.failure !== undefined;
  return hasStopped ? replay.machine.catalog : undefined;
}

export function isOrphan(
  catalog: RolledBackCatalog,
  shard: number,
  { id, queueName }: PartitionIdentity,
): boolean {
  return !catalog.find(queueName)?.partitions.some((one) =>
    one.id === id && (one.shard === shard || one.movingTo === shard)
  );
}

/** Whether a transfer is dropped for lack of its target. A dead-letter queue is created instead. */
export function isStranded(catalog: RolledBackCatalog, { target, death }: Transfer): boolean {
  const needsTarget = death === undefined || death.route !== undefined && !death.route.byKey;
  return needsTarget && catalog.find(target.queue) === undefined;
}

/**
 * Adds the live messages of a shard's orphans, and its stranded transfers, to `counts`, by queue.
 */
export function countOrphans(
  catalog: RolledBackCatalog,
  machine: ShardMachine,
  counts: Map<string, number>,
): void {
  for (const view of machine.readablePartitions()) {
    if (!isOrphan(catalog, machine.shard, view.identity)) continue;
    const { queueName } = view.identity;
    const { ready, delayed, leased } = view.stats();
    counts.set(queueName, (counts.get(queueName) ?? 0) + ready + delayed + leased);
  }
  for (const { target } of transfersIn(machine).filter((one) => isStranded(catalog, one))) {
    counts.set(target.queue, (counts.get(target.queue) ?? 0) + 1);
  }
}

/** A partition that is not in the shard that the catalog names. */
export interface MisplacedPartition {
  readonly name: string;
  readonly number: number;
  readonly id: number;
  /** Its shard in the catalog, followed by those that it has moved to. */
  readonly shards: readonly number[];
  /** Whether the last of them lacks it too. */
  readonly isMissing: boolean;
}

/**
 * Finds the opposite case: partitions that the catalog lists in a shard that does not have them. It
 * does not matter why: a shard may have lost their creation or arrival, or shard 0 their move or
 * deletion.
 */
export class Placements {
  readonly #catalog: RolledBackCatalog;
  /** By shard and partition: the shard that has it, as far as that one knows. */
  readonly #places = new Map<number, Map<number, number>>();

  constructor(catalog: RolledBackCatalog) {
    this.#catalog = catalog;
  }

  add(machine: ShardMachine): void {
    const places = new Map<number, number>();
    for (const { id } of this.#catalog.list().flatMap(({ partitions }) => partitions)) {
      const place = machine.identity(id) ? machine.shard : machine.locationOf(id);
      if (typeof place === "number") places.set(id, place);
    }
    this.#places.set(machine.shard, places);
  }

  /** Omits those whose moves lead to a shard that was not added. */
  misplaced(): MisplacedPartition[] {
    const queues = this.#catalog.list().filter(({ state }) => state === "ready");
    return queues.flatMap(({ name, partitions }) =>
      partitions.flatMap(({ id, number, shard: home }) => {
        const shards: number[] = [];
        let next: number | undefined = home;
        while (next !== undefined && !shards.includes(next)) {
          if (!this.#places.has(next)) return [];
          shards.push(next);
          next = this.#places.get(next)!.get(id);
        }
        const isMissing = next !== shards.at(-1);
        return isMissing || shards.length > 1 ? [{ name, number, id, shards, isMissing }] : [];
      })
    );
  }
}
