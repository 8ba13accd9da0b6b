/**
 * Log replication on the leader: appending entries, sending them to followers, and advancing the
 * commit index.
 *
 * Sends are batched. A follower is marked as `due`, and the next ready sends it everything since
 * the previous one. So entries and the commit index travel together, and a burst of proposals
 * becomes one append.
 *
 * @module
 */

import type { Core } from "./core.ts";
import { isVoter } from "./state/membership.ts";
import type { Progress } from "./state/progress.ts";
import { quorumIndex, quorumVote } from "./state/quorum.ts";
import { confirmReads, registerPostponedReads } from "./reads.ts";
import { isCaughtUp, wake } from "./quiescence.ts";
import type { Entry, EntryKind, NodeId } from "./state/types.ts";

/** Appends the leader's own entries and marks every follower as due. */
export function appendOwn(core: Core, kind: EntryKind, data: readonly Uint8Array[]): number {
  const firstIndex = core.log.lastIndex + 1;
  const entries: Entry[] = new Array(data.length);
  for (let i = 0; i < data.length; i++) {
    entries[i] = { index: firstIndex + i, term: core.term, kind, data: data[i]! };
  }
  core.log.append(entries);
  wake(core);
  markAllDue(core, false);
  return firstIndex;
}

/**
 * Schedules an append for the next ready, unless the follower is blocked then. With `evenIfEmpty`,
 * it is sent even without entries or a new commit index.
 */
export function markDue(core: Core, progress: Progress, evenIfEmpty: boolean): void {
  progress.due = true;
  if (evenIfEmpty) progress.dueEvenIfEmpty = true;
  core.sendsDue = true;
}

export function markAllDue(core: Core, evenIfEmpty: boolean): void {
  for (const [id, progress] of core.progress) {
    if (id !== core.id) markDue(core, progress, evenIfEmpty);
  }
}

/** Builds the pending heartbeats, and the appends for all followers that are marked `due`. */
export function flushSends(core: Core): void {
  if (core.heartbeatDue) broadcastHeartbeat(core);
  if (!core.sendsDue) return;
  core.sendsDue = false;
  for (const [id, progress] of core.progress) {
    if (!progress.due) continue;
    let evenIfEmpty = progress.dueEvenIfEmpty;
    progress.due = false;
    progress.dueEvenIfEmpty = false;
    while (trySend(core, id, progress, evenIfEmpty)) evenIfEmpty = false;
  }
  core.commitUpdateDue = false;
}

/** Sends the commit index to followers that lack it, even if there are no entries to send. */
export function broadcastCommit(core: Core): void {
  core.commitUpdateDue = true;
  for (const [id, progress] of core.progress) {
    if (id !== core.id && progress.lacksCommit(core.log.commitIndex)) {
      markDue(core, progress, false);
    }
  }
}

/**
 * Whether any follower that can be sent an append now has not been sent the latest commit index.
 */
export function hasCommitUpdate({ id, log, progress }: Core): boolean {
  for (const [to, one] of progress) {
    if (to !== id && !one.blocked && one.lacksCommit(log.commitIndex)) return true;
  }
  return false;
}

/** Sends one append or snapshot. Returns whether it sent anything. */
function trySend(core: Core, to: NodeId, progress: Progress, evenIfEmpty: boolean): boolean {
  if (progress.blocked) return false;
  const { log } = core;
  const { nextIndex } = progress;
  const commit = log.commitIndex;
  const ahead = nextIndex <= log.lastIndex;
  const mayCarry = ahead && !(progress.state === "replicate" && progress.inflight.full);
  const maySendCommit = core.commitUpdateDue || core.settings.commitNews === "atOnce";
  const hasNewCommit = maySendCommit && progress.lacksCommit(commit);
  if (!mayCarry && !evenIfEmpty && !hasNewCommit) return false;
  const previousIndex = nextIndex - 1;
  const previousTerm = log.term(previousIndex);
  const hasLog = previousTerm !== undefined && nextIndex >= log.firstIndex;
  if (!hasLog || needsSnapshot(core, to, progress)) {
    return sendSnapshot(core, to, progress);
  }
  // The follower may lack disk space for the log, and a newer snapshot may be much smaller.
  if (progress.stuck && sendSnapshot(core, to, progress)) return true;
  let bytesMax = core.settings.appendBytesMax;
  if (progress.state === "probe") {
    // The first probe often guesses wrong where the logs match and is rejected, so keep it small.
    bytesMax = Math.min(bytesMax, PROBE_BYTES_MAX);
  }
  wake(core);
  const entries = mayCarry ? log.slice(nextIndex, log.lastIndex + 1, bytesMax) : [];
  if (mayCarry && entries.length === 0) return sendSnapshot(core, to, progress);
  let bytes = 0;
  for (let i = 0; i < entries.length; i++) bytes += entries[i]!.data.byteLength;
  core.send({
    kind: "appendRequest",
    from: core.id,
    to,
    term: core.term,
    previousIndex,
    previousTerm,
    commit,
    entries,
  });
  progress.sent(entries.length, bytes, commit);
  return true;
}

const PROBE_BYTES_MAX = 64 * 1024;

/**
 * Whether a member is an empty learner that needs a snapshot, because the log lacks the initial
 * configuration.
 */
export function needsSnapshot(core: Core, id: NodeId, { nextIndex }: Progress): boolean {
  return nextIndex === 1 && core.settings.learnersBeginWith === "snapshot" &&
    !isVoter(core.configuration, id);
}

function sendSnapshot(core: Core, to: NodeId, progress: Progress): boolean {
  // An inactive follower would only block the snapshot transport.
  if (!progress.recentlyActive || !progress.mayTakeSnapshot) return false;
  const snapshot = core.settings.storage.snapshot();
  // Send nothing if there is no snapshot yet, or if the follower already has every entry that it
  // covers.
  if (snapshot === undefined || snapshot.metadata.index <= progress.matchIndex) return false;
  progress.becomeSnapshot(snapshot.metadata.index);
  core.send({ kind: "installSnapshot", from: core.id, to, term: core.term, snapshot });
  return true;
}

/** The current heartbeat interval in ticks. */
export function heartbeatTicks(core: Core): number {
  const { heartbeatTicks, idleHeartbeatTicks } = core.settings;
  return idleHeartbeatTicks > heartbeatTicks && isCaughtUp(core)
    ? idleHeartbeatTicks
    : heartbeatTicks;
}

/**
 * Sends a heartbeat to every member and starts a new confirmation round.
 *
 * @param mayQuiesce Whether to tell them to quiesce if the group is caught up.
 */
export function broadcastHeartbeat(core: Core, mayQuiesce = false): void {
  core.heartbeatDue = false;
  core.heartbeatElapsed = 0;
  const round = ++core.heartbeatRound;
  const commit = core.log.commitIndex;
  const rest = mayQuiesce && isCaughtUp(core);
  if (!rest) wake(core);
  else if (core.quiesceRound === 0) core.quiesceRound = round;
  for (const [to, progress] of core.progress) {
    if (to === core.id) continue;
    // A follower may commit only entries that it is known to have.
    const known = Math.min(progress.matchIndex, commit);
    const heartbeat = { kind: "heartbeat", from: core.id, to, term: core.term, round } as const;
    core.send({ ...heartbeat, commit: known, ...(rest && { rest }) });
    if (known > progress.sentCommit) progress.sentCommit = known;
  }
  // A leader that has become the only voter gets no responses to this round, so confirm its reads
  // here.
  confirmReads(core);
}

/**
 * Commits the index that a quorum has reached, if its entry is from the leader's term (Raft paper,
 * section 5.4.2).
 */
export function advanceCommit(core: Core): boolean {
  const { log } = core;
  const index = quorumIndex(core.configuration, core.matchOf);
  // All entries from `termFirstIndex` onward are from the leader's term.
  if (index <= log.commitIndex || index < core.termFirstIndex) return false;
  const established = core.termCommitted;
  log.commitTo(index);
  if (core.settings.commitNews === "atOnce") markAllDue(core, false);
  if (!established) registerPostponedReads(core);
  return true;
}

/** Counts the leader's own durable entries toward the quorum. */
export function acknowledgeOwn(core: Core): void {
  const own = core.progress.get(core.id);
  if (own !== undefined && own.acknowledge(core.log.durableIndex)) advanceCommit(core);
}

/** Whether a quorum has been active since the last check. Starts the next check period. */
export function quorumActive(core: Core): boolean {
  const active = new Map<NodeId, boolean>();
  for (const [id, progress] of core.progress) {
    if (!isVoter(core.configuration, id)) continue;
    active.set(id, id === core.id || progress.recentlyActive);
  }
  for (const [id, progress] of core.progress) {
    progress.wasActive = progress.recentlyActive;
    progress.recentlyActive = id === core.id;
  }
  return quorumVote(core.configuration, active) === "won";
}

/**
 * After a membership change, commits what the new quorum already has and starts replicating to new
 * members.
 */
export function adaptToMembers(core: Core): void {
  if (!advanceCommit(core)) markAllDue(core, false);
  confirmReads(core);
}
