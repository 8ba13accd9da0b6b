/**
 * What there is to do: makes each {@linkcode Ready}, and takes the reports that it is durable and applied.
 *
 * @module
 */

import type { Core } from "./core.ts";
import { countVote } from "./elections.ts";
import { invariant } from "./state/invariant.ts";
import { isAwaited, type Leadership, type Ready } from "./state/ready.ts";
import { applyChange, leaveJointIfDue } from "./reconfigure.ts";
import { acknowledgeOwn, flushSends } from "./replication.ts";
import { type Configuration, type Entry, EntryKind, type HardState } from "./state/types.ts";

export function hasReady(core: Core): boolean {
  return core.log.hasUnwritten ||
    core.hasOutput || core.sendsDue || core.heartbeatDue ||
    core.log.hasCommitted ||
    hardStateChanged(core) ||
    core.role !== core.toldLeadership.role || core.leader !== core.toldLeadership.leader ||
    core.configuration !== core.toldConfiguration;
}

/** Takes what there is to do. Each thing is handed out once. */
export function takeReady(core: Core): Ready {
  if (core.role === "leader") flushSends(core);
  const { entries, snapshot } = core.log.takeBatch();
  const hardState = takeHardState(core);
  const committedEntries = core.log.takeCommitted(core.settings.committedBytesMax);
  noteHandedOut(core, committedEntries);
  const ready: Ready = {
    hardState,
    entries,
    snapshot,
    mustPersist: hardState !== undefined || entries.length > 0 || snapshot !== undefined,
    messages: core.takeMessages(),
    messagesAfterPersist: core.takeMessagesAfterPersist(),
    committedEntries,
    readStates: core.takeReadStates(),
    leadership: takeLeadership(core),
    configuration: takeConfiguration(core),
  };
  if (isAwaited(ready)) core.writing.push(ready);
  return ready;
}

function noteHandedOut(core: Core, entries: readonly Entry[]): void {
  let bytes = 0;
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i]!;
    if (entry.kind === EntryKind.configChange) core.changes.push(entry);
    else if (entry.index >= core.termFirstIndex) bytes += entry.data.byteLength;
  }
  if (core.role === "leader") core.uncommittedBytes -= bytes;
}

/** The commit index as far as it may be written: a crash must not put other entries in its place. */
export function commitHint({ log }: Core): number {
  // Until a snapshot is durable, a crash leaves the log that it replaces, whose end may be of no worth.
  if (log.hasPendingSnapshot) return 0;
  return Math.min(log.commitIndex, log.durableIndex);
}

function hardStateChanged(core: Core): boolean {
  const { term, vote, toldHardState: told, appliedChangeIndex } = core;
  if (term !== told.term || vote !== told.vote) return true;
  // Of the commit index alone only a change of members is worth a write.
  return appliedChangeIndex > told.commit && commitHint(core) >= appliedChangeIndex;
}

function takeHardState(core: Core): HardState | undefined {
  if (!hardStateChanged(core)) return undefined;
  // While a snapshot is being written, the hint stays what it was.
  const commit = Math.max(commitHint(core), core.toldHardState.commit);
  core.toldHardState = { term: core.term, vote: core.vote, commit };
  return core.toldHardState;
}

function takeLeadership(core: Core): Leadership | undefined {
  const { toldLeadership: told, role, leader, term } = core;
  if (role === told.role && leader === told.leader && term === told.term) return undefined;
  core.toldLeadership = { role, leader, term };
  return core.toldLeadership;
}

function takeConfiguration(core: Core): Configuration | undefined {
  if (core.configuration === core.toldConfiguration) return undefined;
  core.toldConfiguration = core.configuration;
  return core.configuration;
}

/** A ready, and those before it, are durable: what this node wrote counts from now on. */
export function persisted(core: Core, ready: Ready): void {
  const isNext = !isAwaited(ready) || core.writing.shift() === ready;
  invariant(isNext, "readies become durable in their order");
  core.answersSent(ready.messagesAfterPersist);
  if (core.log.batchDurable(ready)) {
    // The snapshot stands for everything that was handed out before it.
    core.changes.length = 0;
    core.rebuildProgress(ready.snapshot!.metadata.configuration);
  }
  if (core.role === "leader") {
    acknowledgeOwn(core);
  } else if (
    core.role === "candidate" && ready.hardState?.term === core.term &&
    ready.hardState.vote === core.id && !core.votes.has(core.id)
  ) {
    countVote(core, core.id, true);
  }
}

/** Committed entries are applied; membership changes among them take effect. */
export function applied(core: Core, index: number): void {
  core.log.appliedTo(index);
  while (core.changes.length > 0 && core.changes[0]!.index <= index) {
    applyChange(core, core.changes.shift()!);
  }
  leaveJointIfDue(core);
}
