/**
 * Prepares a shard's state for recovery after a loss of quorum.
 *
 * Each surviving replica may lack a different number of its shard's last entries. One shard may
 * therefore have seen IDs that another has forgotten and would reuse:
 *
 * - outbox transfers: the target shard would drop new ones as duplicates;
 * - partitions and queues: a new queue would get a partition that already exists;
 * - queue and user revisions: the other shards would ignore changes as outdated.
 *
 * Clients have seen offsets that would be reused too: a stored job id would name another job.
 *
 * All of these counters are therefore advanced by a large margin. Log indexes are reused, so an
 * unfinished move discards the job results and the state that it has received, and gets them again.
 *
 * A partition may also have older or newer settings than the catalog, which therefore sends its own
 * to every partition again.
 *
 * @module
 */

import { FEATURES, hasFeature, ShardMachine, type SnapshotPart } from "../../queue/mod.ts";
import type { MemberList } from "../../queue/mod.ts";
import type { QueueSnapshot } from "../../../format/machine_snapshot.ts";
import { offsetOutOfReach } from "../../queue/catalog/offset_floors.ts";
import { skippedTo } from "../../queue/structures/offset_gaps.ts";

/** The margin for transfer IDs: more than a survivor can have missed. */
export const TRANSFERS_AHEAD = 2 ** 32;

/**
 * The margin for queue IDs, partition IDs and revisions: more than a survivor can have missed, yet
 * a small share of the 4,294,967,295 partition IDs.
 */
const NUMBERS_AHEAD = 1_000_000;

/**
 * Returns the state machine with which a shard resumes.
 *
 * @param machine The state after the last log entry. At least one entry must have been applied.
 * @param term The term of that entry.
 * @param nowMs The current date.
 * @param members For shard 0: the new member list.
 * @param shardCount How many shards are recovered. A pending addition of more is canceled.
 * @param moved By id, the shards of the partitions whose move the catalog has lost.
 */
export function machineAfterLoss(
  machine: ShardMachine,
  term: number,
  nowMs: number,
  members?: MemberList,
  shardCount: number = Infinity,
  moved: ReadonlyMap<number, number> = new Map(),
): ShardMachine {
  const { appliedIndex: index, timestampMs } = machine;
  // A snapshot has a member list only from this level on. The leader raises it further.
  const isRaised = members !== undefined && !hasFeature(machine.level, "members");
  const lostMs = nowMs - timestampMs - machine.calendarAheadMs;
  const offsetFloor = hasFeature(machine.level, "uniqueIds")
    ? offsetOutOfReach(machine.highestOffset, lostMs)
    : undefined;
  const restorer = ShardMachine.restorer({ shard: machine.shard, checksInvariants: false });
  let count = 0;
  const take = (part: SnapshotPart) => {
    restorer.take(part);
    count++;
  };
  let isArriving = false;
  for (const part of machine.capture().parts()) {
    if (isArriving && (part.kind === "carried" || part.kind === "copiedRecords")) continue;
    isArriving = part.kind === "arrival" && part.sealed === undefined;
    if (part.kind === "arrival" && isArriving) {
      const { results: _, ...messages } = part;
      take(messages);
    } else if (part.kind === "shard") {
      const { catalog, access = { revision: 0 }, shards } = part;
      take({
        ...part,
        // Step back one index, so that the `raiseLevel` below is applied as the last entry.
        appliedIndex: isRaised ? index - 1 : index,
        ...(members && { members }),
        ...(shards && (shards.coming ?? 0) > shardCount && { shards: { count: shards.count } }),
        ...(catalog && {
          catalog: {
            ...(offsetFloor !== undefined && { offsetFloor }),
            nextQueueId: catalog.nextQueueId + NUMBERS_AHEAD,
            nextPartitionId: catalog.nextPartitionId + NUMBERS_AHEAD,
          },
        }),
        // Force a full copy of the users to the other shards, which may have users that this
        // replica of shard 0 has missed, even if it never had any.
        ...(machine.shard === 0 && hasFeature(machine.level, "users") && {
          access: {
            revision: access.revision + NUMBERS_AHEAD,
            removedAt: access.revision + NUMBERS_AHEAD,
          },
        }),
      });
      take({ kind: "outbox", nextId: machine.outbox.newestId + 1 + TRANSFERS_AHEAD });
    } else if (part.kind === "queues") {
      take({ ...part, queues: part.queues.map((queue) => queueAfterLoss(queue, moved)) });
    } else if (part.kind === "partition" && offsetFloor !== undefined && !part.isTopic) {
      take({ ...part, ...skippedTo(part, offsetFloor) });
    } else if (part.kind === "carried" && part.part.kind === "partition") {
      // The lost nodes may have lifted a quarantine, and used the partition's next offsets.
      const { part: frozen } = part;
      const skips = offsetFloor !== undefined && !frozen.isTopic &&
        machine.quarantine.rejectionFor(frozen.id);
      take(skips ? { ...part, part: { ...frozen, ...skippedTo(frozen, offsetFloor) } } : part);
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

function queueAfterLoss(queue: QueueSnapshot, moved: ReadonlyMap<number, number>): QueueSnapshot {
  const { state, restoration, unsettled, updating = [] } = queue;
  const revision = (queue.revision ?? 0) + NUMBERS_AHEAD;
  if (state === "deleting" || restoration !== undefined) return { ...queue, revision };
  const partitions = queue.partitions.map((one) =>
    one.movingTo === undefined ? { ...one, shard: moved.get(one.id) ?? one.shard } : one
  );
  // A partition has one task at a time, and the others end with an update.
  const idle = partitions.filter(({ id, isCancelled }) => !unsettled.includes(id) && !isCancelled);
  const ids = new Set([...updating, ...idle.map(({ id }) => id)]);
  return { ...queue, revision, partitions, updating: [...ids].sort((a, b) => a - b) };
}
