/**
 * The responses of the reference model: those of the machine, without error messages.
 *
 * @module
 */

import type { RefusalReason, Reply } from "../format/replies.ts";

export type ModelReply =
  | Exclude<Reply, { kind: "refused" } | { kind: "settled" }>
  | { kind: "refused"; reason: RefusalReason }
  | { kind: "settled"; statuses: number[] };

export function refused(reason: RefusalReason): ModelReply {
  return { kind: "refused", reason };
}
