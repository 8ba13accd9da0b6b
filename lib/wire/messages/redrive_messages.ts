/**
 * Requests and replies about redrives.
 *
 * @module
 */

import type { DeathReason } from "../../../format/transfer.ts";
import type { RedriveDetails, RedriveInfo, SkippedDeadLetters } from "../../../format/redrive.ts";
import { boolean, type Reader, record, text, u32, uint, word } from "../format/readers.ts";

/** The reasons for which a message is dead-lettered. */
export const DEATH_REASONS: readonly DeathReason[] = [
  "maxDeliveries",
  "rejected",
  "expired",
  "overflow",
];

export const deathReason: Reader<DeathReason> = word(...DEATH_REASONS);

export const skippedDeadLetters: Reader<SkippedDeadLetters> = record({
  cause: word("noOrigin", "leased", "denied", "queueNotFound", "queueFull", "tooLarge", "batch"),
  "queue?": text,
  "bytes?": uint,
  "maxMessages?": uint,
  "maxBytes?": uint,
  offsets: [uint],
});

const redriveDetails: Reader<RedriveDetails> = record({
  scanned: uint,
  missingIds: [text],
  skipped: [skippedDeadLetters],
  "completionJobs?": skippedDeadLetters,
});

export const redriveInfo: Reader<RedriveInfo> = record({
  id: text,
  state: word("running", "done", "cancelled", "failed"),
  "to?": text,
  "diedIn?": text,
  "ratePerSecond?": uint,
  "deathReason?": deathReason,
  "limit?": uint,
  total: uint,
  moved: uint,
  left: uint,
  startedAtMs: uint,
  "endedAtMs?": uint,
  "reason?": text,
});

const name = { partitionId: u32, id: text };

const start = {
  ...name,
  /** The destination queue for all dead letters. */
  "to?": text,
  /** Only dead letters from this source queue. */
  "diedIn?": text,
  "ratePerSecond?": uint,
};

export const redriveRequests = {
  startRedrive: [84, start, "redriveReply"],
  /**
   * Like `startRedrive`, with filters.
   */
  startSelectiveRedrive: [
    87,
    { ...start, "deathReason?": deathReason, "ids?": [text], "limit?": uint, "awaited?": boolean },
    "redriveReply",
  ],
  cancelRedrive: [85, name, "redriveReply"],
  /** Lists redrives, oldest first. With `id`, returns only that redrive, with its details. */
  listRedrives: [86, { partitionId: u32, "id?": text }, "redriveList", "reads"],
} as const;

export const redriveReplies = {
  redriveReply: [165, { redrive: redriveInfo }],
  redriveList: [166, { redrives: [redriveInfo], "details?": redriveDetails }],
} as const;
