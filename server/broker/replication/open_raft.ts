/**
 * Sets up the Raft core of a shard.
 *
 * @module
 */

import { Raft } from "../../../raft/mod.ts";
import type { ShardStore } from "../../../storage/mod.ts";
import type { RaftTimings, ShardLimits } from "../common/config.ts";

/**
 * The maximum bytes of committed entries in one `Ready`, so that applying them takes only a few
 * milliseconds.
 */
const APPLY_BYTES_MAX = 256 << 10;

/** Creates a Raft core from the state on disk. */
export function openRaft(
  store: ShardStore,
  { electionTicks, heartbeatTicks }: RaftTimings,
  limits: ShardLimits,
  random: () => number,
): Raft {
  const raft = new Raft({
    id: store.replica,
    electionTicks,
    heartbeatTicks,
    idleHeartbeatTicks: Math.max(
      heartbeatTicks,
      Math.min(2 * heartbeatTicks, Math.floor(electionTicks / 2)),
    ),
    storage: store,
    appliedIndex: store.storedSnapshot?.index ?? 0,
    appendBytesMax: limits.appendBytesMax,
    inflightMessagesMax: limits.inflightMessagesMax,
    inflightBytesMax: limits.inflightBytesMax,
    uncommittedBytesMax: limits.uncommittedBytesMax,
    committedBytesMax: APPLY_BYTES_MAX,
    // Send a new commit index on the next tick instead of at once, because followers need not apply
    // promptly. Under load, the next append carries it anyway.
    commitNews: "tick",
    learnersBeginWith: "snapshot",
    random,
  });
  raft.reportCommit(store.commitFloor);
  return raft;
}
