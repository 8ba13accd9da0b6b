/**
 * Message handling on a follower.
 *
 * @module
 */

import { raiseFloor } from "./commit_floor.ts";
import type { Core } from "./core.ts";
import { campaign, learnCommit } from "./elections.ts";
import type { AppendRequest, Heartbeat, InstallSnapshot, Message } from "./state/messages.ts";

/** Handles any message of the current term except a vote request. */
export function stepFollower(core: Core, message: Message): void {
  switch (message.kind) {
    case "appendRequest":
      recordLeaderContact(core, message.from);
      handleAppend(core, message);
      if (message.commit > core.log.lastIndex) raiseFloor(core, message.commit, message.term);
      return;
    case "heartbeat":
      recordLeaderContact(core, message.from);
      return handleHeartbeat(core, message);
    case "installSnapshot":
      recordLeaderContact(core, message.from);
      return handleSnapshot(core, message);
    case "timeoutNow":
      return campaign(core, true);
    case "voteResponse":
    case "preVoteResponse":
      return learnCommit(core, message);
  }
}

function recordLeaderContact(core: Core, leader: number): void {
  core.electionElapsed = 0;
  core.leader = leader;
}

/** Handles the leader's entries (Raft paper, figure 2, AppendEntries). */
function handleAppend(core: Core, message: AppendRequest): void {
  const { log } = core;
  const { from, previousIndex, previousTerm, entries } = message;
  if (previousIndex <= log.commitIndex) {
    const shared = entries[Math.min(log.commitIndex - previousIndex, entries.length) - 1];
    const { index, term } = shared ?? { index: previousIndex, term: previousTerm };
    if (log.contradictsCommitted(index, term)) {
      // Report divergence only if the sender has committed the conflicting entry. Otherwise it may
      // just be a deposed leader.
      if (message.commit >= firstDifference(core, message)) core.divergedIndex = index;
      return;
    }
  }
  if (previousIndex < log.commitIndex) {
    // The append is stale. Committed entries match the leader's, so acknowledge up to the commit
    // index.
    core.acknowledge(from, log.commitIndex);
    return;
  }
  const lastIndex = log.tryAppend(previousIndex, previousTerm, entries);
  if (lastIndex !== undefined) {
    log.commitTo(Math.min(message.commit, lastIndex));
    core.acknowledge(from, lastIndex);
    return;
  }
  // The hint lets the leader skip all its entries of later terms, so finding the match point takes
  // a few rounds regardless of log length.
  const hint = log.lastAgreeing(Math.min(previousIndex, log.lastIndex), previousTerm);
  core.rejectAppend({
    kind: "appendResponse",
    from: core.id,
    to: from,
    term: core.term,
    rejected: true,
    index: previousIndex,
    hintIndex: hint.index,
    hintTerm: hint.term,
  });
}

/** The first index of an append that conflicts with the committed log. One must exist. */
function firstDifference({ log }: Core, message: AppendRequest): number {
  const { previousIndex, previousTerm, entries } = message;
  if (log.contradictsCommitted(previousIndex, previousTerm)) return previousIndex;
  return entries.find(({ index, term }) => log.contradictsCommitted(index, term))!.index;
}

function handleHeartbeat(core: Core, message: Heartbeat): void {
  if (message.commit > core.log.lastIndex) {
    // A heartbeat's commit index never exceeds what this node acknowledged. So its disk has lost
    // entries, and the node cannot be trusted.
    core.lostIndex = message.commit;
    return;
  }
  core.log.commitTo(message.commit);
  core.isQuiesced = message.rest === true;
  core.send({
    kind: "heartbeatResponse",
    from: core.id,
    to: message.from,
    term: core.term,
    round: message.round,
  });
}

function handleSnapshot(core: Core, message: InstallSnapshot): void {
  const { snapshot, from } = message;
  const { index, term } = snapshot.metadata;
  if (core.log.contradictsCommitted(index, term)) {
    core.divergedIndex = Math.min(index, core.log.commitIndex);
    return;
  }
  restore(core, snapshot);
  core.acknowledge(from, core.log.commitIndex);
}

function restore(core: Core, snapshot: InstallSnapshot["snapshot"]): void {
  const { index, term } = snapshot.metadata;
  const { log } = core;
  if (index <= log.commitIndex) return;
  // Accept the snapshot even if it does not list this node as a member: it may predate the node's
  // joining.
  if (log.matches(index, term)) {
    // The log already has every entry that the snapshot covers.
    log.commitTo(index);
    return;
  }
  // The configuration follows the applied index, so it changes once the snapshot is durable.
  log.restore(snapshot);
}
