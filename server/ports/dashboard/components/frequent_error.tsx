/**
 * The most frequent error of a queue whose jobs keep failing.
 *
 * @module
 */

import { endpoint } from "../api/request.ts";
import type { LiveQueueStats } from "../../http/common/shapes.ts";
import { deadLetterQueueNameOf } from "../state/dead_letter_counts.ts";
import { useResource } from "../state/resource.ts";
import { hasPermission } from "../state/session.ts";
import { groupByError } from "../format/errors.ts";

const REFRESH_MS = 15_000;

/** The tab with the failing jobs of a queue. */
export function failingStateOf({ retrying, dead }: LiveQueueStats): "retrying" | "failed" {
  return retrying || dead === 0 ? "retrying" : "failed";
}

/**
 * Groups the errors of the newest page of failing jobs. It is empty without the permission to list
 * them.
 */
export function FrequentError(
  { queue, state = failingStateOf(queue) }: { queue: LiveQueueStats; state?: string },
) {
  const source = state === "failed" ? deadLetterQueueNameOf(queue) : queue.name;
  const mayList = hasPermission("consume", source);
  const { value } = useResource(
    mayList ? endpoint("GET /v1/queues/{queue}/jobs", { queue: queue.name }) : undefined,
    { state },
    { everyMs: REFRESH_MS },
  );
  const errors = value?.jobs.flatMap(({ error }) => error ? { detail: error } : []);
  const title = groupByError(errors ?? [])[0]?.title;
  if (title !== undefined) return [", most often with ", <q key="error">{title}</q>];
  // Without job records, only dead letters have an error.
  return value && state === "retrying" && <FrequentError queue={queue} state="failed" />;
}
