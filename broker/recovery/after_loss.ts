/**
 * Prepares the state of a shard for going on after a loss.
 *
 * The replicas that survive may lack the last entries of their shards, each some others. So one shard may know of things
 * by numbers that another one has forgotten, and would give again:
 *
 * - transfers from the outbox: the shard of their target would take new ones for repeats, and drop them;
 * - partitions and queues: a new queue would get into a partition that is there already;
 * - revisions of queues and of users: the other shards would ignore changes as old ones.
 *
 * Therefore all of these numbers go on far ahead.
 *
 * @module
 */

import { FEATURES, hasFeature, ShardMachine, type SnapshotPart } from "../../queue/mod.ts";
import type { MemberList } from "../../queue/mod.ts";

/** More transfers than a survivor can lack. */
const TRANSFERS_AHEAD = 2 ** 32;

/** More queues, partitions and changes than a survivor can lack. There can be 4,294,967,295 partitions. */
const NUMBERS_AHEAD = 1_000_000;

/**
 * Makes the machine with which a shard goes on.
 *
 * @param machine That after the last entry of the log. It must have applied one.
 * @param term The term of that entry.
 * @param members For shard 0: the nodes of the cluster from now on.
 * @param shardCount How many shards are recovered. A pending addition of more is canceled.
 */
export function machineAfterLoss(
  machine: ShardMachine,
  term: number,
  members?: MemberList,
  shardCount: number = Infinity,
): ShardMachine {
  const { appliedIndex: index, timestampMs } = machine;
  // Raising the level further than the member list needs would end a held upgrade.
  const isRaised = members !== undefined && !hasFeature(machine.level, "members");
  const restorer = ShardMachine.restorer({ shard: machine.shard });
  let count = 0;
  const take = (part: SnapshotPart) => {
    restorer.take(part);
    count++;
  };
  for (const part of machine.capture().parts()) {
    if (part.kind === "shard") {
      const { catalog, access, shards } = part;
      take({
        ...part,
        // As if the last command had raised the level.
        appliedIndex: isRaised ? index - 1 : index,
        ...(members && { members }),
        ...(shards && (shards.coming ?? 0) > shardCount && { shards: { count: shards.count } }),
        ...(catalog && {
          catalog: {
            nextQueueId: catalog.nextQueueId + NUMBERS_AHEAD,
            nextPartitionId: catalog.nextPartitionId + NUMBERS_AHEAD,
          },
        }),
        // Copies are made anew as a whole: they may have users that this shard does not know.
        ...(access && machine.shard === 0 && {
          access: {
            revision: access.revision + NUMBERS_AHEAD,
            removedAt: access.revision + NUMBERS_AHEAD,
          },
        }),
      });
      take({ kind: "outbox", nextId: machine.outbox.newestId + 1 + TRANSFERS_AHEAD });
    } else if (part.kind === "queues") {
      const queues = part.queues.map((queue) => {
        return { ...queue, revision: (queue.revision ?? 0) + NUMBERS_AHEAD };
      });
      take({ ...part, queues });
    } else if (part.kind === "end") {
      take({ ...part, parts: count });
    } else if (part.kind !== "outbox") {
      take(part);
    }
  }
  const next = restorer.finish();
  if (isRaised) {
    next.apply({ index, term, timestampMs }, { kind: "raiseLevel", level: FEATURES.members });
  }
  return next;
}
