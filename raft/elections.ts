/**
 * Campaigns and votes (Raft paper, sections 5.2 and 5.4.1; thesis, sections 4.2.3 and 9.6).
 *
 * A candidate requests votes while its own vote is still being written, but does not become leader
 * until that vote is durable. Otherwise it could crash, forget the vote, campaign again in the same
 * term, and write different entries at the same indexes. It does not request votes until its log is
 * durable, because a crash could lose the log tail that the votes were granted for.
 *
 * @module
 */

import { lacks, raiseFloor } from "./commit_floor.ts";
import type { Core } from "./core.ts";
import { isVoter } from "./state/membership.ts";
import type {
  PreVoteRequest,
  PreVoteResponse,
  VoteRequest,
  VoteResponse,
} from "./state/messages.ts";
import { quorumVote } from "./state/quorum.ts";
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
} from "./transitions.ts";

/**
 * Starts a campaign if this node is eligible. With `leaderTransfer` the leader requested it, so
 * pre-vote is skipped and voters vote even if they have a live leader.
 */
export function campaign(core: Core, leaderTransfer: boolean): void {
  if (core.role === "leader" || !core.promotable) return;
  // With an unapplied membership change, this node does not know the current voters.
  if (core.log.hasUnappliedChange) return;
  if (core.settings.preVote && !leaderTransfer) {
    becomePreCandidate(core);
    requestVotes(core, false);
    countVote(core, core.id, true);
  } else {
    becomeCandidate(core);
    requestVotes(core, leaderTransfer);
  }
}

function requestVotes(core: Core, leaderTransfer: boolean): void {
  const { lastIndex, lastTerm, durableIndex } = core.log;
  const isDurable = durableIndex === lastIndex;
  const from = core.id;
  for (const to of core.progress.keys()) {
    if (to === from || !isVoter(core.configuration, to)) continue;
    if (core.role === "preCandidate") {
      const term = core.term + 1;
      core.send({ kind: "preVoteRequest", from, to, term, lastIndex, lastTerm });
    } else {
      const term = core.term;
      const request = { kind: "voteRequest", from, to, term, lastIndex, lastTerm } as const;
      if (isDurable) core.send({ ...request, leaderTransfer });
      else core.sendAfterPersist({ ...request, leaderTransfer });
    }
  }
}

/** Counts a vote in this node's campaign, including its own. */
export function countVote(core: Core, from: number, granted: boolean): void {
  if (!core.votes.has(from)) core.votes.set(from, granted);
  const result = quorumVote(core.configuration, core.votes);
  if (result === "lost") {
    becomeFollower(core, core.term, 0);
  } else if (result === "won" && core.votes.has(core.id)) {
    // A sole voter is exempt: an operator has recovered the group from its log.
    const { lastIndex, lastTerm } = core.log;
    if (core.votes.size > 1 && lacks(lastIndex, lastTerm, core.commitFloor)) return;
    if (core.role === "preCandidate") {
      becomeCandidate(core);
      requestVotes(core, false);
    } else {
      becomeLeader(core);
    }
  }
}

/** Responds to a vote request in this node's term, or to a pre-vote request in any term. */
export function handleVoteRequest(core: Core, request: VoteRequest | PreVoteRequest): void {
  const canVote = core.vote === request.from ||
    (core.vote === 0 && core.leader === 0) ||
    (request.kind === "preVoteRequest" && request.term > core.term);
  const granted = canVote && core.log.isUpToDate(request.lastIndex, request.lastTerm) &&
    !lacks(request.lastIndex, request.lastTerm, core.commitFloor);
  if (request.kind === "preVoteRequest") {
    respondPreVote(core, request, granted);
    return;
  }
  if (granted) {
    core.electionElapsed = 0;
    core.vote = request.from;
  }
  core.sendAfterPersist({
    kind: "voteResponse",
    from: core.id,
    to: request.from,
    term: core.term,
    granted,
    ...commitInfo(core),
  });
}

function commitInfo(core: Core): { commit: number; commitTerm: number } {
  const commit = core.log.commitIndex;
  return { commit, commitTerm: core.log.term(commit) ?? 0 };
}

/**
 * Adopts a voter's commit index if this node's log has the same entry at that index. Otherwise it
 * raises the commit floor.
 */
export function learnCommit(core: Core, message: VoteResponse | PreVoteResponse): void {
  const { commit = 0, commitTerm = 0 } = message;
  if (commitTerm === 0 || commit <= core.log.commitIndex) return;
  if (!core.log.matches(commit, commitTerm)) return raiseFloor(core, commit, commitTerm);
  core.log.commitTo(commit);
  // If that committed a membership change, stop campaigning: the voters are unknown until it is
  // applied.
  if (core.log.hasUnappliedChange && core.role !== "follower") becomeFollower(core, core.term, 0);
}

export function respondPreVote(core: Core, request: PreVoteRequest, granted: boolean): void {
  core.sendAfterPersist({
    kind: "preVoteResponse",
    from: core.id,
    to: request.from,
    // A grant carries the requested term. A rejection carries this node's term, so that a stale
    // sender catches up.
    term: granted ? request.term : core.term,
    granted,
    ...commitInfo(core),
  });
}
