/**
 * The custom ids of the unfinished jobs in a queue without job records, so that such a job can be
 * found and canceled. In a queue with records, the job table has the ids.
 *
 * @module
 */

import type { PartOf } from "../../../format/machine_snapshot.ts";
import { invariant } from "../structures/invariant.ts";
import { sortedNumbers } from "../structures/large_collections.ts";
import { CustomIds, partsOfCustomIds } from "./custom_ids.ts";
import { FEATURE_DEFAULTS, type PartitionFeature } from "./feature.ts";
import { JOBS } from "./jobs.ts";

export const LIVE_IDS: PartitionFeature<{ ids: CustomIds }, PartOf<"liveIds">> = {
  ...FEATURE_DEFAULTS,
  create: () => ({ ids: new CustomIds() }),
  applySettings(live, { features }) {
    if (features.get(JOBS)?.adoptIds(live.ids)) live.ids = new CustomIds();
  },
  isUnused: ({ ids }) => ids.size === 0,
  isIdle: ({ ids }) => ids.size === 0,
  memoryBytes: ({ ids }) => ids.memoryBytes,
  retainedBytes: null,
  release: null,
  published: null,
  ending: ({ ids }, _, offset) => void ids.delete(offset),
  purging(live, { messages }) {
    const leased = new CustomIds();
    for (const offset of sortedNumbers(messages.leases.offsets())) {
      const id = live.ids.idOf(offset);
      if (id !== undefined) leased.add(offset, id);
    }
    live.ids = leased;
  },
  logEntries: null,
  retention: null,
  checkInvariants({ ids }, { messages }) {
    for (const offset of ids.offsets()) invariant(messages.has(offset), "A live id has a live job");
  },
  capture: ({ ids }) =>
    partsOfCustomIds(ids.capture()).map((part) => ({ ...part, kind: "liveIds" as const })),
  parts: {
    liveIds: {
      restore: ({ ids }, part) => part.id.forEach((id, at) => ids.add(part.offset[at]!, id)),
      moved: null,
      restored: null,
      retains: null,
      needs: { feature: "liveJobIds", subject: "These custom job ids" },
    },
  },
};
