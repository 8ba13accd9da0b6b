/**
 * The commit floor: the highest commit that a node has heard of, but that its own log lacks.
 *
 * A candidate without a committed entry cannot win while all disks keep what they synced, because a
 * majority has that entry. A rolled-back disk breaks this. A node therefore also rejects every
 * candidate below its floor, including itself. That never prevents an election that Raft allows.
 *
 * @module
 */

import type { Core } from "./core.ts";
import { type CommitPoint, NO_COMMIT } from "./state/types.ts";

/** Records a commit that another node has reported. */
export function raiseFloor(core: Core, index: number, term: number): void {
  if (index <= core.commitFloor.index || core.role === "leader") return;
  const point = { index, term };
  if (lacks(core.log.lastIndex, core.log.lastTerm, point)) core.commitFloor = point;
}

/** Whether a log with this last entry is certain to lack a commit. */
export function lacks(lastIndex: number, lastTerm: number, commit: CommitPoint): boolean {
  return lastIndex < commit.index && lastTerm <= commit.term;
}

/** The floor, if the durable part of this node's log has not reached it. */
export function missingCommit({ log, commitFloor }: Core): CommitPoint {
  const { durableIndex, lastTerm } = log;
  return lacks(durableIndex, log.term(durableIndex) ?? lastTerm, commitFloor)
    ? commitFloor
    : NO_COMMIT;
}
