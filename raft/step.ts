/**
 * Message dispatch: first by term, then by role (Raft paper, section 5.1).
 *
 * @module
 */

import type { Core } from "./core.ts";
import { countVote, handleVoteRequest, learnCommit, respondPreVote } from "./elections.ts";
import { invariant } from "./state/invariant.ts";
import type { Message } from "./state/messages.ts";
import { wake, wakeAll } from "./quiescence.ts";
import { stepFollower } from "./step_follower.ts";
import { stepLeader } from "./step_leader.ts";
import { becomeFollower } from "./transitions.ts";

/** Handles a message from another node. */
export function step(core: Core, message: Message): void {
  invariant(
    message.to === core.id,
    () => `a message for node ${message.to} must not reach node ${core.id}`,
  );
  if (message.kind !== "heartbeat" && message.kind !== "heartbeatResponse") {
    if (message.from === core.leader) wake(core);
    else wakeAll(core);
  }
  if (message.term > core.term) {
    if (!handleHigherTerm(core, message)) return;
  } else if (message.term < core.term) {
    return handleLowerTerm(core, message);
  }
  if (message.kind === "voteRequest" || message.kind === "preVoteRequest") {
    handleVoteRequest(core, message);
  } else if (core.role === "follower") {
    stepFollower(core, message);
  } else if (core.role === "leader") {
    stepLeader(core, message);
  } else {
    stepCandidate(core, message);
  }
}

/** Moves to a higher term if the message requires it. Returns whether to process the message. */
function handleHigherTerm(core: Core, message: Message): boolean {
  // A leader that campaigns has stepped down. The election timer may never show that, because any
  // large message from its node resets it (`reportReceiving()`).
  const isCampaign = message.kind === "preVoteRequest" || message.kind === "voteRequest";
  if (isCampaign && message.from === core.leader) core.leader = 0;
  switch (message.kind) {
    case "voteRequest":
      // Ignore the request while the leader is alive, so that a removed or partitioned node cannot
      // depose it.
      if (core.settings.checkQuorum && core.hasLiveLeader && !message.leaderTransfer) return false;
      becomeFollower(core, message.term, 0);
      return true;
    case "preVoteRequest":
      return !(core.settings.checkQuorum && core.hasLiveLeader);
    case "preVoteResponse":
      // A granted pre-vote carries the term that this node would campaign in, so only a rejection
      // raises its term.
      if (!message.granted) becomeFollower(core, message.term, 0);
      return true;
    case "appendRequest":
    case "heartbeat":
    case "installSnapshot":
      becomeFollower(core, message.term, message.from);
      return true;
    default:
      becomeFollower(core, message.term, 0);
      return true;
  }
}

/** Ignores most messages from an earlier term, but tells some senders that their term is stale. */
function handleLowerTerm(core: Core, message: Message): void {
  if (message.kind === "preVoteRequest") {
    respondPreVote(core, message, false);
  } else if (message.kind === "heartbeat" || message.kind === "appendRequest") {
    // Respond with the newer term, which makes the stale leader step down. Without this it might
    // never learn of that term, because this node may send no vote requests, or they may be
    // ignored.
    const { preVote, checkQuorum } = core.settings;
    if (preVote || checkQuorum || !core.promotable) core.acknowledge(message.from, 0);
  }
}

/** Handles a message of the current term on a candidate or pre-candidate. */
function stepCandidate(core: Core, message: Message): void {
  switch (message.kind) {
    case "appendRequest":
    case "heartbeat":
    case "installSnapshot":
      // Another node is the leader of this term.
      becomeFollower(core, core.term, message.from);
      return stepFollower(core, message);
    case "voteResponse":
      learnCommit(core, message);
      if (core.role === "candidate") countVote(core, message.from, message.granted);
      return;
    case "preVoteResponse":
      learnCommit(core, message);
      // Ignore late responses to an earlier pre-vote.
      if (core.role !== "preCandidate") return;
      if (message.granted && message.term !== core.term + 1) return;
      countVote(core, message.from, message.granted);
  }
}
