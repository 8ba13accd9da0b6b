/**
 * Session ids and schedule numbers are log indexes, so different shards assign the same ones. When
 * a partition moves, its ids move with it, and must be distinguishable from those of the new shard.
 *
 * In a foreign shard, the high bits of an id encode the shard that assigned it. Back in its home
 * shard, it has its original value.
 *
 * @module
 */

/** Above all log indexes, and low enough to leave bits for a shard number: see `limits_test.ts`. */
const HOME = 2 ** 43;

/**
 * The maximum number of shards whose ids can be distinguished. Uses half of the range; the other
 * half is for restored ids.
 */
export const HOMES_MAX = 510;

/** The pseudo-shard that represents the shards of a backed-up cluster. */
export const BACKUP_HOME = HOMES_MAX;

/** The maximum number of sessions or schedules that can be restored per partition. */
const RESTORED_MAX = 2 ** 17;

/** Translates an id from shard `from` to shard `shard`. */
export function translateId(shard: number, id: number, from: number): number {
  const home = id < HOME ? from : Math.floor(id / HOME) - 1;
  const own = id % HOME;
  return home === shard ? own : (home + 1) * HOME + own;
}

/**
 * The id of a session, or the number of a schedule, that is restored from a backup. It is unique
 * because restored partitions get new ids, which are never reused.
 *
 * @param place The position of the session or schedule among those of its partition, from 0.
 */
export function restoredId(partitionId: number, place: number): number {
  return (BACKUP_HOME + 2) * HOME + partitionId * RESTORED_MAX + place % RESTORED_MAX;
}

/** Whether an id was assigned by another shard. */
export function isForeign(id: number): boolean {
  return id >= HOME;
}
