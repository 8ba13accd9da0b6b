/**
 * Finds orphans: partitions of other shards that become unreachable when a recovery discards the
 * end of shard 0, because the catalog no longer lists them there.
 *
 * @module
 */

import type { PartitionIdentity, ShardMachine } from "../../queue/mod.ts";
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

/** Adds the live messages of a shard's orphans to `counts`, by queue. */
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
}

/** The opposite case: the partitions that the catalog lists in a shard that has lost their creation. */
export function missingPartitions(
  catalog: RolledBackCatalog,
  machine: ShardMachine,
): { readonly name: string; readonly number: number }[] {
  return catalog.list().filter(({ state }) => state === "ready").flatMap(({ name, partitions }) =>
    partitions.filter(({ id, shard }) =>
      shard === machine.shard && !machine.identity(id) && machine.locationOf(id) === undefined
    ).map(({ number }) => ({ name, number }))
  );
}
