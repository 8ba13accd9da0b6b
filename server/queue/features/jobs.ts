/**
 * Connects the job records (`job_table.ts`) to a partition.
 *
 * @module
 */

import { renameBatchId } from "../../../format/job_batch.ts";
import { moveRecords, resultLocator, storedResultsIn } from "../../../format/job_record.ts";
import type { DeathReason } from "../../../format/transfer.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { FEATURE_DEFAULTS, type PartitionFeature } from "./feature.ts";
import type { FactsPart } from "./job_facts.ts";
import { renameBatches } from "./job_records.ts";
import { type JobPart, JobTable, partsOfJobs } from "./job_table.ts";

export const NEEDS_FACTS = { feature: "jobFacts", subject: "These job records" } as const;

const FACT_RULES = {
  restore: ({ facts }: JobTable, part: FactsPart) => facts.restore(part),
  retains: null,
  needs: NEEDS_FACTS,
};

export const JOBS: PartitionFeature<JobTable, JobPart | FactsPart> = {
  ...FEATURE_DEFAULTS,
  create: (host) => new JobTable(host, host.shard),
  isEnabled: ({ settings }) => settings.resultTtlMs > 0,
  needsSetting: true,
  isUnused: (_, { identity }) => identity.settings.resultTtlMs === 0,
  isIdle: (jobs) => jobs.isEmpty,
  memoryBytes: (jobs, { messages }) => jobs.memoryBytes(messages.count),
  retainedBytes: (jobs, { messages }) => ({ resultBytes: jobs.finishedBytes(messages.count) }),
  release: (jobs) => jobs.close(),
  // Drops the facts of duplicates. `lifecycle.ts` has already stored the facts of all new messages,
  // because the `published` hook of another feature can end a message.
  published(jobs, _, { firstOffset, repeats }) {
    for (const { position } of repeats ?? []) jobs.facts.delete(firstOffset + position);
  },
  delivered: (jobs, _, offset) => jobs.facts.delivered(offset),
  released: (jobs, _, offset) => jobs.leaseEnded(offset),
  failed(jobs, _, offset, { event, reason }) {
    jobs.leaseEnded(offset);
    jobs.failed(offset, event === "nacked" || event === "rejected" ? reason : event);
  },
  parked: (jobs, _, offset, reason) => jobs.parked(offset, reason),
  ending(jobs, { messages }, offset, { job }, { attempts, detail, result }) {
    const isCounted = attempts !== undefined && messages.leaseOf(offset) !== NO_SLOT;
    jobs.end(
      offset,
      job === "deathReason" ? detail as DeathReason : job,
      isCounted ? attempts : messages.deliveryCountOf(offset),
      job === "replaced" ? new TextEncoder().encode(detail) : result,
    );
  },
  purging: (jobs, { messages }) => jobs.purge(messages),
  deadlines: {
    firstMs: (jobs, { shard }) => jobs.isPurging ? shard.nowMs : jobs.firstDeadlineMs,
    advance: (jobs, host, _nowMs, countMax) => {
      const wasPurging = jobs.isPurging;
      const count = jobs.recordPurged(countMax);
      if (wasPurging && !jobs.isPurging) host.dropUnneeded();
      return count + jobs.dropExpired(countMax - count);
    },
  },
  logEntries: {
    data: "results",
    firstIndex: (jobs) => jobs.firstEntryIndex,
    *indexesIn(part) {
      if (part.kind !== "jobRecords") return;
      let last = 0;
      for (const { entryIndex } of storedResultsIn(part.records)) {
        if (entryIndex !== last) yield last = entryIndex;
      }
    },
    bytes: (jobs) => jobs.storedBytes,
    dependents: null,
  },
  retention: null,
  checkInvariants: (jobs, { messages }) => jobs.checkInvariants(messages),
  capture: (jobs, omitsCopied) => jobs.isEmpty ? [] : partsOfJobs(jobs.capture(omitsCopied)),
  parts: {
    jobNotes: {
      restore: (jobs, part) => jobs.restore(part),
      moved: null,
      restored: null,
      retains: null,
      needs: null,
    },
    jobRecords: {
      restore: (jobs, part) => jobs.restore(part),
      moved: (part, { shiftMs, backup, resultAt }) => {
        const pause = backup
          ? { forMs: (part.pause?.forMs ?? 0) + backup.ageMs, untilMs: backup.restoredMs }
          : part.pause && { ...part.pause, untilMs: part.pause.untilMs + shiftMs };
        const locateNext = resultLocator(resultAt, part.storedBytes ?? 0);
        const records = moveRecords(part.records, shiftMs - (backup?.ageMs ?? 0), locateNext);
        return { ...part, records, ...pause && { pause } };
      },
      restored: (part, { nameOf }) => ({
        ...part,
        records: renameBatches(part.records, (id) => renameBatchId(id, nameOf)),
      }),
      retains: null,
      needs: null,
    },
    purgedJobs: {
      restore: (jobs, part) => jobs.restore(part),
      moved: (part, { shiftMs, backup }) => {
        const { purge } = part;
        if (purge === undefined) return part;
        return {
          ...part,
          purge: { ...purge, endedMs: purge.endedMs + shiftMs - (backup?.ageMs ?? 0) },
        };
      },
      restored: null,
      retains: null,
      needs: { feature: "slicedPurges", subject: "Purges in progress" },
    },
    customIds: {
      restore: (jobs, part) => jobs.restore(part),
      moved: null,
      restored: null,
      retains: null,
      needs: null,
    },
    publishTimes: {
      ...FACT_RULES,
      moved: (part, { shiftMs, backup }) => ({
        ...part,
        value: part.value.map((ms) => ms + shiftMs - (backup?.ageMs ?? 0)),
      }),
      restored: null,
    },
    attemptStarts: {
      ...FACT_RULES,
      moved: (part, { shiftMs }) => ({
        ...part,
        pairs: part.pairs.map((value, at) => at % 2 === 0 ? value : value + shiftMs),
      }),
      // An attempt does not continue in a restored queue.
      restored: () => undefined,
    },
    jobLabels: {
      ...FACT_RULES,
      moved: null,
      restored: (part, { nameOf }) =>
        part.label === "key"
          ? part
          : { ...part, value: part.value.map((id) => renameBatchId(id, nameOf)) },
    },
  },
};
