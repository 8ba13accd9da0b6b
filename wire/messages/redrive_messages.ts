/**
 * Redrives that go on by themselves.
 *
 * @module
 */

import type { RedriveInfo } from "../../queue/format/redrive.ts";
import { type Reader, record, text, u32, uint, word } from "../format/readers.ts";
import { needs } from "./message_table.ts";

const redriveInfo: Reader<RedriveInfo> = record({
  id: text,
  state: word("running", "done", "cancelled", "failed"),
  "to?": text,
  "diedIn?": text,
  "ratePerSecond?": uint,
  total: uint,
  moved: uint,
  left: uint,
  startedAtMs: uint,
  "endedAtMs?": uint,
  "reason?": text,
});

const name = { partitionId: u32, id: text };

export const redriveRequests = {
  startRedrive: needs("redrives", [
    84,
    {
      ...name,
      /** Where all letters go. */
      "to?": text,
      /** Only those that died in this queue. */
      "diedIn?": text,
      "ratePerSecond?": uint,
    },
    "redriveReply",
  ]),
  cancelRedrive: needs("redrives", [85, name, "redriveReply"]),
  /** The oldest come first. */
  listRedrives: needs("redrives", [86, { partitionId: u32 }, "redriveList", "reads"]),
} as const;

export const redriveReplies = {
  redriveReply: [165, { redrive: redriveInfo }],
  redriveList: [166, { redrives: [redriveInfo] }],
} as const;
