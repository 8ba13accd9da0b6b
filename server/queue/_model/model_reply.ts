/**
 * The responses of the reference model: those of the machine, without error messages.
 *
 * @module
 */

import type { RejectionReason, Reply } from "../../../format/replies.ts";

export type ModelReply =
  | Exclude<Reply, { kind: "refused" | "settled" | "settledGroup" }>
  | { kind: "refused"; reason: RejectionReason }
  | { kind: "settled"; statuses: number[] }
  | { kind: "settledGroup"; replies: ModelReply[] };

export function refused(reason: RejectionReason): ModelReply {
  return { kind: "refused", reason };
}
