/**
 * Translates the job batch parts of a snapshot, for a move or a restore.
 *
 * @module
 */

import { type JobBatchPart, type MemberPlace, renameTicket } from "../format/job_batch.ts";

/** Shifts the log times. The other times are dates. */
export function shiftedJobBatchPart(part: JobBatchPart, shiftMs: number): JobBatchPart {
  if (part.kind === "jobBatches") {
    const batches = part.batches.map((one) =>
      one.dropAtMs === undefined ? one : { ...one, dropAtMs: one.dropAtMs + shiftMs }
    );
    return { ...part, batches };
  }
  if (part.kind === "memberLists") {
    const lists = part.lists.map((one) =>
      one.finishedAtMs === undefined ? one : { ...one, finishedAtMs: one.finishedAtMs + shiftMs }
    );
    return { ...part, lists };
  }
  if (part.kind !== "batchSources") return part;
  const sources = part.sources.map((one) =>
    one.canceledAtMs === undefined ? one : { ...one, canceledAtMs: one.canceledAtMs + shiftMs }
  );
  return { ...part, sources };
}

/**
 * Renames queues, and cuts the links to queues that are not restored. Otherwise a restored copy of
 * the members would complete the original batch, and a copy of the batch would cancel the original
 * members.
 */
export function restoredJobBatchPart(
  part: JobBatchPart,
  nameOf: (queue: string) => string | undefined,
): JobBatchPart {
  const renamed = <Place extends MemberPlace>(one: Place) => ({
    ...one,
    queue: nameOf(one.queue) ?? "",
  });
  const linked = <Source extends { readonly ticket: string }>(one: Source) => {
    const ticket = renameTicket(one.ticket, nameOf);
    return ticket === undefined ? [] : [{ ...one, ticket }];
  };
  switch (part.kind) {
    case "jobBatches":
      return part;
    case "batchReports":
      return { ...part, reports: part.reports.map(renamed) };
    case "memberPlaces":
      return {
        ...part,
        batches: part.batches.map((one) => ({ ...one, places: one.places.map(renamed) })),
      };
    case "batchSources":
      return { ...part, sources: part.sources.flatMap(linked) };
    case "memberLists":
      return { ...part, lists: part.lists.flatMap(linked) };
    case "batchMembers":
      return { ...part, tickets: part.tickets.map((one) => renameTicket(one, nameOf) ?? "") };
  }
}
