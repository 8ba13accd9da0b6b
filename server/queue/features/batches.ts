/**
 * Connects job batches and their members (`job_batches.ts`) to a partition.
 *
 * @module
 */

import { JobBatches } from "../batches/job_batches.ts";
import { type JobBatchPart, type MemberPlace, renameTicket } from "../../../format/job_batch.ts";
import {
  FEATURE_DEFAULTS,
  type Move,
  type PartitionFeature,
  type PartRules,
  type Restore,
} from "./feature.ts";

const BATCH_PARTS = { feature: "jobBatches", subject: "Job batches" } as const;
const LIST_PARTS = { feature: "memberLists", subject: "These job batches" } as const;

export const BATCHES: PartitionFeature<JobBatches, JobBatchPart> = {
  ...FEATURE_DEFAULTS,
  create: (host) => new JobBatches(host, host.messages, host.shard),
  // `job_batch_index.ts` discards it, when it updates the shard's totals.
  isUnused: null,
  isIdle: () => false,
  memoryBytes: (batches) => batches.memoryBytes,
  retainedBytes: (batches) => ({ batchBytes: batches.retainedBytes }),
  release: null,
  published(batches, _, { given: { members }, firstOffset, repeats, nowMs }) {
    if (members !== undefined) batches.members.join(firstOffset, members, repeats, nowMs);
  },
  due: (batches, _, offset) => batches.due(offset),
  ending: (batches, _, offset, { member }) => batches.ending(offset, member),
  purging: (batches, _, { member }) => batches.purging(member),
  deadlines: {
    firstMs: (batches) => batches.firstDeadlineMs,
    advance: (batches, _, nowMs, countMax) => batches.advanceTime(nowMs, countMax),
  },
  logEntries: null,
  retention: null,
  checkInvariants: (batches) => batches.checkInvariants(),
  capture: (batches) => batches.capture(),
  parts: {
    jobBatches: rules(BATCH_PARTS),
    batchReports: rules(BATCH_PARTS),
    batchSources: rules(BATCH_PARTS),
    batchMembers: rules(BATCH_PARTS),
    memberPlaces: rules(LIST_PARTS),
    memberLists: rules(LIST_PARTS),
  },
};

/** The translations keep a part's kind. */
function rules<Part extends JobBatchPart>(
  needs: typeof BATCH_PARTS | typeof LIST_PARTS,
): PartRules<JobBatches, Part> {
  return {
    restore: (batches, part) => batches.restore(part),
    moved: (part, move) => movedPart(part, move) as Part,
    restored: (part, restore) => restoredPart(part, restore) as Part,
    retains: null,
    needs,
  };
}

/** Shifts the log times. The other times are dates. */
function movedPart(part: JobBatchPart, { shiftMs }: Move): JobBatchPart {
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
function restoredPart(part: JobBatchPart, { nameOf }: Restore): JobBatchPart {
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
