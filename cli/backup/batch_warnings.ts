/**
 * Warns of the job batches that a restore separates from their members.
 *
 * @module
 */

import type { BatchLink } from "../../server/broker/restore/running_batches.ts";
import { formatMany } from "../terminal/format.ts";

const WARNINGS_MAX = 10;

/**
 * @param current The links in the cluster.
 * @param replaced The queues that the restore replaces.
 */
export function replacedMembersWarnings(
  current: readonly BatchLink[],
  replaced: { has(queue: string): boolean },
): string[] {
  const cut = current.filter((one) =>
    replaced.has(one.queue) && !replaced.has(one.completionQueue)
  );
  return warningsAbout(
    cut,
    (members, completionQueue) =>
      `--replace discards ${members}, so their batches in queue ${completionQueue} cannot ` +
      "complete. Restore both queues together, or cancel the batches with flowmq batch cancel",
  );
}

/**
 * @param saved The links in the backup.
 * @param isRestored Takes a name in the backup.
 */
export function separatedBatchWarnings(
  saved: readonly BatchLink[],
  isRestored: (queue: string) => boolean,
): string[] {
  return [
    ...warningsAbout(
      saved.filter((one) => isRestored(one.queue) && !isRestored(one.completionQueue)),
      (members, completionQueue) =>
        `the restore has ${members}, but not their batches in queue ${completionQueue}, so they ` +
        "run as ordinary jobs",
    ),
    ...warningsAbout(
      saved.filter((one) => !isRestored(one.queue) && isRestored(one.completionQueue)),
      (members, completionQueue) =>
        `the restore lacks ${members}, so their batches in queue ${completionQueue} cannot ` +
        "complete. Restore both queues together, or cancel the batches with flowmq batch cancel",
    ),
  ];
}

/** One warning per pair of queues. The links of a pair may come from several shards. */
function warningsAbout(
  links: readonly BatchLink[],
  describe: (members: string, completionQueue: string) => string,
): string[] {
  const pairs = Map.groupBy(links, (one) => JSON.stringify([one.queue, one.completionQueue]));
  const shown = pairs.values().take(WARNINGS_MAX).map((all) => {
    const count = all.reduce((sum, { count }) => sum + count, 0);
    const { queue, completionQueue } = all[0]!;
    const members = `${formatMany(count, "unfinished batch member")} of queue ${
      JSON.stringify(queue)
    }`;
    return `warning: ${describe(members, JSON.stringify(completionQueue))}`;
  }).toArray();
  const more = pairs.size - shown.length;
  return more === 0 ? shown : [...shown, `the same applies to ${formatMany(more, "more queue")}`];
}
