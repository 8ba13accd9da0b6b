/**
 * Role transitions.
 *
 * @module
 */

import type { Core } from "./core.ts";
import { invariant } from "./state/invariant.ts";
import { appendOwn, flushSends } from "./replication.ts";
import { EntryKind, NO_COMMIT, type NodeId } from "./state/types.ts";

/** Clears the state of the previous role, and of the previous term if the term changes. */
function reset(core: Core, term: number): void {
  invariant(term >= core.term, () => `terms must not decrease: ${core.term} to ${term}`);
  if (term !== core.term) {
    core.term = term;
    core.vote = 0;
  }
  core.leader = 0;
  core.electionElapsed = 0;
  core.heartbeatElapsed = 0;
  core.isQuiesced = false;
  core.quiesceRound = 0;
  core.drawElectionTimeout();
  core.votes.clear();
  core.transferee = 0;
  core.pendingChangeIndex = 0;
  core.termFirstIndex = 0;
  core.uncommittedBytes = 0;
  core.heartbeatRound = 0;
  core.heartbeatDue = false;
  core.sendsDue = false;
  core.commitUpdateDue = false;
  core.postponedReads = [];
  core.pendingReads = [];
}

/** Becomes a follower in this term or a later one. */
export function becomeFollower(core: Core, term: number, leader: NodeId): void {
  // Flush pending sends before stepping down, because followers can still use them (the commit
  // index, for example).
  if (core.role === "leader" && term === core.term) {
    core.commitUpdateDue = true;
    flushSends(core);
  }
  reset(core, term);
  core.role = "follower";
  core.leader = leader;
}

/** Starts a pre-vote. Term and vote are unchanged. */
export function becomePreCandidate(core: Core): void {
  invariant(core.role !== "leader", "a leader must not campaign");
  core.role = "preCandidate";
  core.leader = 0;
  core.votes.clear();
}

/** Campaigns in the next term. The node's own vote counts once it is durable. */
export function becomeCandidate(core: Core): void {
  invariant(core.role !== "leader", "a leader must not campaign");
  reset(core, core.term + 1);
  core.role = "candidate";
  core.vote = core.id;
}

/**
 * Becomes leader: resets each member's progress and appends an empty entry of the new term, without
 * which entries of earlier terms cannot be committed (Raft paper, section 5.4.2).
 */
export function becomeLeader(core: Core): void {
  invariant(core.role === "candidate", "only a candidate may become leader");
  reset(core, core.term);
  core.role = "leader";
  core.leader = core.id;
  core.commitFloor = NO_COMMIT;
  const lastIndex = core.log.lastIndex;
  for (const id of core.progress.keys()) {
    const progress = core.newProgress(false);
    progress.nextIndex = lastIndex + 1;
    core.progress.set(id, progress);
  }
  const own = core.progress.get(core.id);
  invariant(own !== undefined, "a leader must be a member");
  own.matchIndex = core.log.durableIndex;
  own.recentlyActive = true;
  // The log may hold an unapplied membership change, so allow no new one until the whole log is
  // applied.
  core.pendingChangeIndex = lastIndex;
  core.termFirstIndex = lastIndex + 1;
  appendOwn(core, EntryKind.command, [new Uint8Array(0)]);
}
