/**
 * The publishers of a partition's jobs, by range of offsets: see `docs/internals/design/jobs.md`.
 * A range is kept while it has a live message, a retained message or a job record.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import type { PartOf } from "../../../format/machine_snapshot.ts";
import { ANY_PUBLISHER } from "../../../format/users.ts";
import { FEATURE_DEFAULTS, type FeatureHost, type PartitionFeature } from "../features/feature.ts";
import { JOBS } from "../features/jobs.ts";
import { hashKey } from "../structures/key_hash.ts";
import { sortedNumbers } from "../structures/large_collections.ts";
import { RangeIndex } from "../structures/range_index.ts";

/** The publisher of a job that only users with `consume` may read. */
const UNKNOWN_PUBLISHER = 1;

/** Fewer ranges than this are not worth a sweep. */
const SWEPT_RANGES_MIN = 64;

interface PublisherShard {
  readonly level: number;
  readonly access: { readonly isOpen: boolean };
}

/** The number that identifies a user as a publisher, in every shard and in backups. */
export function publisherIdOf(user: string | undefined): number {
  return user === undefined ? UNKNOWN_PUBLISHER : hashKey(user);
}

export function recordsPublishers({ level, access }: PublisherShard): boolean {
  return !access.isOpen && hasFeature(level, "jobPublishers");
}

/** The publisher to record for new jobs, given the one that their command names, if any. */
export function publisherFor(shard: PublisherShard, named: number | undefined): number {
  return recordsPublishers(shard) ? named || UNKNOWN_PUBLISHER : ANY_PUBLISHER;
}

/** Call for each new range of messages, before any of them can end. */
export function setPublisher({ features }: FeatureHost, from: number, publisher: number): void {
  if (publisher === (features.get(JOB_PUBLISHERS)?.newest ?? ANY_PUBLISHER)) return;
  features.ensure(JOB_PUBLISHERS).append(from, publisher);
}

export const JOB_PUBLISHERS: PartitionFeature<RangeIndex, PartOf<"jobPublishers">> = {
  ...FEATURE_DEFAULTS,
  create: () => new RangeIndex(),
  isUnused: (_, host) => neededCount(host) === 0,
  isIdle: (ranges) => ranges.size === 0,
  memoryBytes: (ranges) => ranges.memoryBytes,
  retainedBytes: null,
  release: null,
  published(ranges, host) {
    if (ranges.size > SWEPT_RANGES_MIN + 2 * neededCount(host)) dropUnneeded(ranges, host);
  },
  ending: null,
  purging: null,
  logEntries: null,
  retention: null,
  checkInvariants: (ranges) => ranges.checkInvariants(),
  capture: (ranges) =>
    ranges.capture().parts().map((part) => ({ kind: "jobPublishers" as const, ...part })),
  parts: {
    jobPublishers: {
      restore: (ranges, part) => ranges.restore(part),
      moved: null,
      restored: null,
      retains: null,
      needs: { feature: "jobPublishers", subject: "The publishers of jobs" },
    },
  },
};

/** An upper bound for the number of offsets whose publisher is still needed. */
function neededCount({ messages, features }: FeatureHost): number {
  const jobs = features.get(JOBS);
  if (jobs?.isPurging) return Infinity;
  let count = messages.count + (jobs?.recordCount ?? 0);
  for (const { feature, state } of features.active) count += feature.retention?.count(state) ?? 0;
  return count;
}

function dropUnneeded(ranges: RangeIndex, { messages, features }: FeatureHost): void {
  const needed = sortedNumbers(
    messages.offsets(),
    features.get(JOBS)?.records.offsets() ?? [],
    ...features.active.map(({ feature, state }) => feature.retention?.offsets(state) ?? []),
  );
  let next = 0;
  ranges.dropGaps((start, end) => {
    while (next < needed.length && needed[next]! < start) next++;
    return needed[next]! < end;
  }, messages.nextOffset);
}
