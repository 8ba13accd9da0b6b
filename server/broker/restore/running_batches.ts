/**
 * The job batches that are running at a backup or a restore.
 *
 * @module
 */

import { parseTicket } from "../../../format/job_batch.ts";
import type { ShardMachine, SnapshotPart } from "../../queue/mod.ts";

/** The unfinished members in one queue, of the batches whose completion jobs are in another. */
export interface BatchLink {
  readonly queue: string;
  readonly completionQueue: string;
  readonly count: number;
}

/** Lists the links of a shard's members. A restore cuts those of which it has only one end. */
export function batchLinksOf(machine: ShardMachine): BatchLink[] {
  if (machine.jobBatches.isEmpty) return [];
  const links = new Map<string, BatchLink>();
  for (const [id] of machine.flows()) {
    for (const { ticket, ranges, canceledAtMs } of machine.jobBatches.sourcesOf(id)) {
      const queue = machine.identity(id)!.queueName;
      const completionQueue = parseTicket(ticket)!.queue;
      if (ranges.size === 0 || canceledAtMs !== undefined || queue === completionQueue) continue;
      const key = JSON.stringify([queue, completionQueue]);
      const count = ranges.values().reduce((sum, { live }) => sum + live, 0);
      links.set(key, { queue, completionQueue, count: count + (links.get(key)?.count ?? 0) });
    }
  }
  return [...links.values()];
}

/** The offsets of the completion jobs of a partition's running batches. */
export function runningBatchesOf(machine: ShardMachine, partitionId: number): Set<number> {
  const batches = machine.jobBatches.batchesOf(partitionId).values();
  return new Set(batches.filter(({ isFinished }) => !isFinished).map(({ offset }) => offset));
}

/**
 * Postpones the expiry of running batches. It is a date, so unlike a TTL it would otherwise pass
 * while the batch is in a backup.
 */
export function* withLaterExpiry(
  parts: Iterable<SnapshotPart>,
  running: ReadonlySet<number>,
  laterMs: number,
): Generator<SnapshotPart> {
  const later = (offset: number, ms: number) => running.has(offset) ? ms + laterMs : ms;
  for (const part of parts) {
    if (running.size > 0 && part.kind === "delayed") {
      yield { ...part, dueMs: part.dueMs.map((ms, at) => later(part.offset[at]!, ms)) };
    } else if (part.kind === "jobBatches") {
      const batches = part.batches
        .map((one) => ({ ...one, expiresAtMs: later(one.offset, one.expiresAtMs) }));
      yield { ...part, batches };
    } else yield part;
  }
}
