/**
 * The queues that block messages in transit, for the cluster's findings and for `explain`.
 *
 * @module
 */

import { describeName } from "../../format/topic.ts";
import { describeCorruptTransit } from "../text/corruption_advice.ts";
import { formatMany } from "../text/counts.ts";
import type { TransitBacklog, TransitStatus } from "../wire/mod.ts";

/** More findings would hide the cluster's other problems. */
const NAMED_MAX = 5;

/** One message for each blocking queue, given the reports of the shards' leaders. */
export function transitProblems(shards: readonly TransitStatus[]): string[] {
  const merged = mergeBacklogs(shards.flatMap(({ blocked }) => blocked));
  const named = merged.slice(0, NAMED_MAX).map(describeBacklog);
  const hasMore = merged.length > NAMED_MAX ||
    shards.some(({ blocked, blockedQueues }) => blockedQueues > blocked.length);
  const more = "Other queues block messages in transit. To list them, run: flowmq queue ls";
  return hasMore ? [...named, more] : named;
}

/** Adds up the backlogs that several shards have for one queue. The largest comes first. */
export function mergeBacklogs(backlogs: readonly TransitBacklog[]): TransitBacklog[] {
  const byQueue = new Map<string, TransitBacklog>();
  for (const one of backlogs) {
    const other = byQueue.get(one.queue);
    const sources = [...new Set([...other?.sources ?? [], ...one.sources])];
    const count = one.count + (other?.count ?? 0);
    const corrupt = (one.corrupt ?? 0) + (other?.corrupt ?? 0);
    byQueue.set(one.queue, { ...one, ...other, count, ...corrupt > 0 && { corrupt }, sources });
  }
  return [...byQueue.values()].sort((a, b) => b.count - a.count);
}

export function describeBacklog(
  { queue, count, obstacle, corrupt, sources }: TransitBacklog,
): string {
  const from = sources.length === 0 ? "" : ` from ${sources.map(describeName).join(", ")}`;
  const subject = `${formatMany(count, "message")} in transit${from}`;
  if (corrupt !== undefined) {
    return `${subject} cannot reach ${describeName(queue)}. ${
      describeCorruptTransit(queue, corrupt)
    }`;
  }
  return `${subject} ${count === 1 ? "is" : "are"} ` +
    `blocked by ${describeName(queue)}. ${obstacle}. They arrive once it accepts messages again.`;
}
