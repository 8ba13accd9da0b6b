/**
 * What a follower does with a message of its own term.
 *
 * @module
 */

import type { Core } from "./core.ts";
import { campaign, learnCommit } from "./elections.ts";
import type { AppendRequest, Heartbeat, InstallSnapshot, Message } from "./state/messages.ts";

/** Takes a message of this node's term that is no request for a vote. */
export function stepFollower(core: Core, message: Message): void {
  switch (message.kind) {
    case "appendRequest":
      heard(core, message.from);
      return handleAppend(core, message);
    case "heartbeat":
      heard(core, message.from);
      return handleHeartbeat(core, message);
    case "installSnapshot":
      heard(core, message.from);
      return handleSnapshot(core, message);
    case "timeoutNow":
      return campaign(core, true);
    case "voteResponse":
    case "preVoteResponse":
      return learnCommit(core, message);
  }
}

function heard(core: Core, leader: number): void {
  core.electionElapsed = 0;
  core.leader = leader;
}

/** Takes the leader's entries (Raft paper, figure 2, AppendEntries). */
function handleAppend(core: Core, message: AppendRequest): void {
  const { log } = core;
  const { from, previousIndex, previousTerm, entries } = message;
  if (previousIndex <= log.commitIndex) {
    const shared = entries[Math.min(log.commitIndex - previousIndex, entries.length) - 1];
    const { index, term } = shared ?? { index: previousIndex, term: previousTerm };
    if (log.contradictsCommitted(index, term)) {
      // Until the leader has committed its entry, it may just be a deposed one.
      if (message.commit >= firstDifference(core, message)) core.divergedIndex = index;
      return;
    }
  }
  if (previousIndex < log.commitIndex) {
    // An old message: the logs agree up to the commit index.
    core.acknowledge(from, log.commitIndex);
    return;
  }
  const lastIndex = log.tryAppend(previousIndex, previousTerm, entries);
  if (lastIndex !== undefined) {
    log.commitTo(Math.min(message.commit, lastIndex));
    core.acknowledge(from, lastIndex);
    return;
  }
  // With index and term of where this log may still agree, the leader skips all of its own entries
  // of later terms: a handful of rounds, however long the logs are.
  const hint = log.lastAgreeing(Math.min(previousIndex, log.lastIndex), previousTerm);
  core.refuse({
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

/** The first position of an append that contradicts the committed log. There must be one. */
function firstDifference({ log }: Core, message: AppendRequest): number {
  const { previousIndex, previousTerm, entries } = message;
  if (log.contradictsCommitted(previousIndex, previousTerm)) return previousIndex;
  return entries.find(({ index, term }) => log.contradictsCommitted(index, term))!.index;
}

function handleHeartbeat(core: Core, message: Heartbeat): void {
  if (message.commit > core.log.lastIndex) {
    // This node has acknowledged that entry in this term, and its disk has lost it: it cannot be trusted.
    core.lostIndex = message.commit;
    return;
  }
  core.log.commitTo(message.commit);
  core.isResting = message.rest === true;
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
  // The snapshot may well be older than this node's membership, and not name it among the members.
  if (log.matches(index, term)) {
    // Everything the snapshot stands for is here.
    log.commitTo(index);
    return;
  }
  // The configuration goes with the applied index: it changes once the snapshot is durable.
  log.restore(snapshot);
}
