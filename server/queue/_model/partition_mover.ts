/**
 * A test helper that moves a partition between shards, as the move reconciler does
 * (`server/broker/reconcilers/move_reconciler.ts`).
 *
 * @module
 */

import type { Command } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import type { ShardMachine } from "../machine/machine.ts";
import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import type { Reply } from "../../../format/replies.ts";

/** The source or target shard of a move. */
export interface Port {
  readonly machine: ShardMachine;
  apply(command: Command): Reply;
}

/** The most consecutive offsets of unneeded messages that one `arriveMessages` command may span. */
const GAP_MAX = 2;
const PARTS_AT_ONCE = 3;
const RECORD_BYTES_MAX = 200;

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

/** Copies the job results that have not arrived yet, and returns their progress. */
export function copyResults(from: Port, to: Port, partitionId: number): number {
  const { revision } = moveOf(from, partitionId);
  for (let after = 0;;) {
    const results = [...jobsOf(from, partitionId)?.storedResults(after) ?? []];
    if (results.length === 0) return after;
    const end = results.at(-1)!.entryIndex + 1;
    const bytes = results.reduce((sum, { length }) => sum + length, 0);
    const reply = to.apply({ kind: "arriveResults", partitionId, revision, after, end, bytes });
    after = progressIn(reply).copiedTo;
    if (progressIn(reply).isThere) return after;
  }
}

/** Copies the job results and records that have not arrived yet. */
export function copyJobs(from: Port, to: Port, partitionId: number): void {
  const resultsEnd = copyResults(from, to, partitionId);
  if (!hasFeature(from.machine.level, "copiedRecords")) return;
  const { revision } = moveOf(from, partitionId);
  for (let after = 0;;) {
    const run = jobsOf(from, partitionId)?.records.runAfter(after, resultsEnd, RECORD_BYTES_MAX);
    if (run === undefined) return;
    const { firstOffset, storedBytes, records } = run;
    const fields = { partitionId, revision, after, firstOffset, resultsEnd, storedBytes, records };
    const { isThere, copiedTo } = progressIn(to.apply({ kind: "arriveRecords", ...fields }));
    if (isThere) return;
    if (copiedTo === after) throw new Error("The job records do not arrive");
    after = copiedTo;
  }
}

function jobsOf({ machine }: Port, partitionId: number) {
  return (machine.partition(partitionId) ?? machine.departure(partitionId)!.partition).results;
}

/** Closes a partition, and moves all of it to another shard. */
export function movePartition(from: Port, to: Port, partitionId: number): void {
  copyMessages(from, to, partitionId);
  from.apply({ kind: "closePartition", partitionId });
  copyMessages(from, to, partitionId);
  copyJobs(from, to, partitionId);
  const { revision } = moveOf(from, partitionId);
  const { checkpoints } = from.machine.departure(partitionId)!.partition;
  for (const { offset, bytes } of checkpoints?.values() ?? []) {
    const value = new Uint8Array(bytes);
    progressIn(to.apply({ kind: "arriveCheckpoint", partitionId, revision, offset, value }));
  }
  for (let after = 0;;) {
    const { closedMs, calendarAheadMs, uncopiedParts } = from.machine.departure(partitionId)!;
    const all = structuredClone([...uncopiedParts()]) as SnapshotPart[];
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
