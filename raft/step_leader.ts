/**
 * Message handling on a leader.
 *
 * @module
 */

import type { Core } from "./core.ts";
import type { AppendResponse, HeartbeatResponse, Message } from "./state/messages.ts";
import type { Progress } from "./state/progress.ts";
import { confirmReads } from "./reads.ts";
import { advanceCommit, markDue } from "./replication.ts";
import { sendTimeoutNow } from "./transfer.ts";

/** Handles any message of the current term except a vote request. */
export function stepLeader(core: Core, message: Message): void {
  switch (message.kind) {
    case "appendResponse": {
      const progress = core.progress.get(message.from);
      if (progress !== undefined) handleAppendResponse(core, progress, message);
      return;
    }
    case "heartbeatResponse": {
      const progress = core.progress.get(message.from);
      if (progress !== undefined) handleHeartbeatResponse(core, progress, message);
      return;
    }
    case "appendRequest":
    case "heartbeat":
    case "installSnapshot":
      // Two leaders in one term means that a voter's disk lost its vote. The two logs may then
      // differ even where indexes and terms are equal.
      core.divergedIndex = Math.max(1, core.log.commitIndex);
  }
}

function handleAppendResponse(core: Core, progress: Progress, message: AppendResponse): void {
  progress.recentlyActive = true;
  if (message.rejected) {
    handleRejection(core, progress, message);
    return;
  }
  if (message.index > core.log.lastIndex) {
    // A leader has every entry that a follower can acknowledge, unless it was rolled back.
    core.lostIndex = message.index;
    return;
  }
  const advanced = progress.acknowledge(message.index);
  if (!advanced && !(progress.state === "probe" && progress.matchIndex === message.index)) return;
  if (progress.state === "probe") {
    progress.becomeReplicate();
  } else if (progress.state === "snapshot") {
    // Resume replication if the log has the follower's next entry, which the snapshot or appends
    // that overtook it may have brought about.
    if (progress.matchIndex + 1 >= core.log.firstIndex) {
      // Go through `probe`, which resets the commit index recorded as sent with the snapshot.
      progress.becomeProbe();
      progress.becomeReplicate();
    }
  } else {
    progress.inflight.freeTo(message.index);
    progress.paused = progress.inflight.full;
  }
  advanceCommit(core);
  // Send more entries if the follower is behind. If it is not, the new commit index waits for the
  // next tick, unless `commitNews` is `atOnce`.
  const isBehind = progress.nextIndex <= core.log.lastIndex;
  if (isBehind || core.settings.commitNews === "atOnce") markDue(core, progress, false);
  if (message.from === core.transferee && progress.matchIndex === core.log.lastIndex) {
    sendTimeoutNow(core);
  }
}

function handleRejection(core: Core, progress: Progress, message: AppendResponse): void {
  let agreeing = message.hintIndex;
  if (message.hintTerm > 0) {
    agreeing = core.log.lastAgreeing(message.hintIndex, message.hintTerm).index;
  }
  if (!progress.reject(message.index, agreeing)) return;
  if (progress.state === "replicate") progress.becomeProbe();
  markDue(core, progress, true);
}

function handleHeartbeatResponse(core: Core, progress: Progress, message: HeartbeatResponse): void {
  progress.recentlyActive = true;
  // A probe or a whole window may have been lost. Another append, even an empty one, detects that.
  progress.paused = false;
  if (progress.matchIndex < core.log.lastIndex || progress.state === "probe") {
    markDue(core, progress, true);
  }
  if (progress.state === "probe") progress.stalledRounds++;
  if (message.round > progress.ackedRound) {
    progress.ackedRound = message.round;
    confirmReads(core);
  }
}
