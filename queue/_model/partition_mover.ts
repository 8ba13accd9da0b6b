/**
 * A test helper that moves a partition between shards, as the move reconciler does
 * (`broker/reconcilers/move_reconciler.ts`).
 *
 * @module
 */

import type { Command } from "../format/commands.ts";
import type { ShardMachine } from "../machine/machine.ts";
import type { SnapshotPart } from "../format/machine_snapshot.ts";
import type { Reply } from "../format/replies.ts";

/** The source or target shard of a move. */
export interface Port {
  readonly machine: ShardMachine;
  apply(command: Command): Reply;
}

/** The most consecutive offsets of unneeded messages that one `arriveMessages` command may span. */
const GAP_MAX = 2;
const PARTS_AT_ONCE = 3;

/** Copies the messages of a partition that have not arrived yet. */
export function copyMessages(from: Port, to: Port, partitionId: number, countMax = 5): void {
  const { shard: _, ...move } = moveOf(from, partitionId);
  for (let after = 0;;) {
    const { machine } = from;
    const partition = machine.partition(partitionId) ?? machine.departure(partitionId)!.partition;
    const places = partition.needed(after, countMax);
    if (places.length === 0) return;
    const first = places[0]!.offset;
    let end = first + 1;
    for (const { offset } of places) if (offset - end <= GAP_MAX) end = offset + 1;
    const reply = to.apply({
      kind: "arriveMessages",
      partitionId,
      revision: move.revision,
      after,
      firstOffset: first,
      count: end - first,
    });
    const { isThere, copiedTo } = progressIn(reply);
    if (isThere) return;
    after = copiedTo;
  }
}

/** Copies the job results of a closed partition, in one command. */
function copyResults(from: Port, to: Port, partitionId: number): void {
  const { results } = from.machine.departure(partitionId)!.partition;
  if (!results?.storedBytes) return;
  const { revision } = moveOf(from, partitionId);
  const [end, bytes] = [from.machine.appliedIndex + 1, results.storedBytes];
  progressIn(to.apply({ kind: "arriveResults", partitionId, revision, after: 0, end, bytes }));
}

/** Closes a partition, and moves all of it to another shard. */
export function movePartition(from: Port, to: Port, partitionId: number): void {
  copyMessages(from, to, partitionId);
  from.apply({ kind: "closePartition", partitionId });
  copyMessages(from, to, partitionId);
  copyResults(from, to, partitionId);
  const { revision } = moveOf(from, partitionId);
  for (let after = 0;;) {
    const { closedMs, calendarAheadMs, parts } = from.machine.departure(partitionId)!;
    const all = structuredClone([...parts()]) as SnapshotPart[];
    const reply = to.apply({
      kind: "arriveState",
      partitionId,
      revision,
      after,
      parts: all.slice(after, after + PARTS_AT_ONCE),
      isLast: after + PARTS_AT_ONCE >= all.length,
      from: from.machine.shard,
      closedMs,
      calendarAheadMs,
    });
    const { isThere, parts: taken } = progressIn(reply);
    if (isThere) break;
    after = taken;
  }
  from.apply({ kind: "leavePartition", partitionId, revision, shard: to.machine.shard });
}

function progressIn(reply: Reply): Extract<Reply, { kind: "arriving" }> {
  if (reply.kind === "arriving") return reply;
  throw new Error(`A partition does not arrive: ${JSON.stringify(reply)}`);
}

function moveOf({ machine }: Port, partitionId: number): { shard: number; revision: number } {
  return machine.moveOf(partitionId)!;
}
