/**
 * Connects deduplication (`deduplicator.ts`) and debouncing (`debounce.ts`) to a partition.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import type { PartOf } from "../../../format/machine_snapshot.ts";
import { Deduplicator, type DedupState } from "../messages/deduplicator.ts";
import { FEATURE_DEFAULTS, type PartitionFeature } from "./feature.ts";

type Part = PartOf<"uniques" | "remembered" | "fingerprints">;

export const DEDUPLICATION: PartitionFeature<Deduplicator, Part> = {
  ...FEATURE_DEFAULTS,
  create: ({ ranges, messages, shard }) => new Deduplicator(ranges, messages, shard),
  isUnused: (dedup) => dedup.isEmpty,
  isIdle: (dedup) => dedup.isEmpty,
  memoryBytes: (dedup) => dedup.memoryBytes,
  retainedBytes: (dedup) => ({ dedupBytes: dedup.windowBytes }),
  release: (dedup) => dedup.releaseBudget(),
  // Only now, because a replaced message may belong to the batch, whose event must come first.
  published(_, host, { replacements }) {
    if (replacements === undefined) return;
    for (const [offset, byOffset] of replacements) host.replace(offset, byOffset);
  },
  ending(dedup, { identity, shard }, offset, { counter }) {
    dedup.noteEnd(offset);
    if (counter !== "acked" || !dedup.hasWindows || !hasFeature(shard.level, "memberKeys")) return;
    // A batch member has now run, so its window can apply to all messages.
    dedup.shareWindow(identity.number, offset, shard.nowMs);
  },
  purging(dedup, { identity }) {
    if (identity.settings.purgeDeduplication) dedup.clearWindows();
  },
  // The keys without a window are all stale, and would otherwise stay until new ones are added.
  drained: (dedup) => dedup.clearLiveKeys(),
  deadlines: {
    firstMs: (dedup) => dedup.firstDeadlineMs,
    advance: (dedup, _, nowMs, countMax) => dedup.dropExpired(nowMs, countMax),
  },
  logEntries: null,
  retention: null,
  checkInvariants: (dedup) => dedup.checkInvariants(),
  capture: (dedup) => partsOfKeys(dedup.capture()),
  parts: {
    uniques: {
      restore: (dedup, part) => dedup.liveKeys.restore(part),
      moved: (part, { shiftMs, termOf }) => ({
        ...part,
        term: part.offset.map(termOf),
        ...part.burstAtMs && { burstAtMs: part.burstAtMs.map((ms) => ms + shiftMs) },
      }),
      restored: null,
      retains: null,
      needs: null,
    },
    remembered: {
      restore: (dedup, part) => dedup.windows.restore(part),
      // The index and term stay, so that a duplicate gets the original receipt.
      moved: (part, { shiftMs }) => ({ ...part, endsMs: part.endsMs.map((ms) => ms + shiftMs) }),
      restored: null,
      retains: null,
      needs: null,
    },
    fingerprints: {
      restore: (dedup, part) => dedup.hashed.restore(part),
      // The first base is that of `endsMs`.
      moved: (part, { shiftMs }) => ({
        ...part,
        bases: part.bases.with(0, part.bases[0]! + shiftMs),
      }),
      // Snapshots below `windowCounts` have no total.
      restored: ({ total: _, ...part }) => part,
      retains: null,
      needs: { feature: "windowFingerprints", subject: "compact deduplication windows" },
    },
  },
};

function* partsOfKeys({ alive, remembered, hashed }: DedupState): Generator<Part> {
  for (const part of alive?.parts() ?? []) yield { kind: "uniques", ...part };
  for (const part of remembered?.parts() ?? []) yield { kind: "remembered", ...part };
  for (const part of hashed?.parts() ?? []) yield { kind: "fingerprints", ...part };
}
