/**
 * The setting `deletionProtection`.
 *
 * Requests to delete or replace a protected queue are rejected. Automatic deletions need no check,
 * because a queue cannot have both.
 *
 * @module
 */

import { refused, type Reply } from "../../../format/replies.ts";
import type { QueueSettings } from "../../../format/settings.ts";

/** Rejects the deletion or replacement of a protected queue. */
export function protectionRejection(name: string, settings: QueueSettings): Reply | undefined {
  if (!settings.deletionProtection) return undefined;
  return refused(
    "queueProtected",
    `Cannot delete queue ${JSON.stringify(name)}: it has deletion protection. ` +
      "Turn that off with: flowmq queue edit QUEUE --no-deletion-protection",
  );
}

/** Returns an error message if a protected queue would be deleted automatically. */
export function protectionProblem(
  { deletionProtection, autoDelete, removeUnusedMs }: QueueSettings,
  isTemporary: boolean,
): string | undefined {
  if (!deletionProtection) return undefined;
  if (isTemporary) {
    return "A temporary queue cannot have deletionProtection. Create a regular queue";
  }
  if (!autoDelete && removeUnusedMs === 0) return undefined;
  const other = autoDelete ? "autoDelete" : `a removeUnusedMs of ${removeUnusedMs}`;
  return `Cannot combine deletionProtection with ${other}, which deletes the queue. ` +
    "Turn off one of them";
}
