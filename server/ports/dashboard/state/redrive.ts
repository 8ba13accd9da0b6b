/**
 * Retries or deletes dead letters, and reports the progress and the outcome. The cluster runs the
 * redrives.
 *
 * @module
 */

import { ApiError, endpoint, fetchJson } from "../api/request.ts";
import type { Redrive } from "../../http/common/shapes.ts";
import { pluralize } from "../format/numbers.ts";
import { applyInRequests, progress, report, type Target } from "./job_actions.ts";
import { notify } from "./notices.ts";

export type DeadLetterAction = "retry" | "delete";

const NOUN = "dead letter";

const ACTIONS = {
  retry: { template: "POST /v1/queues/{queue}/dead-letters:redrive", verb: "Retried" },
  delete: { template: "POST /v1/queues/{queue}/dead-letters:delete", verb: "Deleted" },
} as const;

/**
 * The number of ids per request. Even with the longest queue name, they fit the node's size limit
 * for JSON bodies.
 */
const BATCH = 500;
const POLL_MS = 250;

/** Splits dead letters into requests, each for one dead-letter queue. */
function* batchesOf(letters: readonly Target[]): Generator<Target[]> {
  for (const same of Map.groupBy(letters, ({ queueId }) => queueId).values()) {
    for (let i = 0; i < same.length; i += BATCH) yield same.slice(i, i + BATCH);
  }
}

/**
 * Retries or deletes these dead letters, and shows the outcomes.
 *
 * @returns The ids of the dead letters that the cluster confirmed as retried or deleted.
 */
export function applyToDeadLetters(
  queue: string,
  action: DeadLetterAction,
  letters: readonly Target[],
): Promise<string[]> {
  const { template, verb } = ACTIONS[action];
  return applyInRequests(queue, verb, NOUN, [...batchesOf(letters)], async (batch) => {
    const json = { ids: batch.map(({ id }) => id), queueId: batch[0]!.queueId };
    const target = endpoint(template, { queue });
    const result = await fetchJson(target, { json }).catch((error) => {
      if (!(error instanceof ApiError && "left" in error.problem)) throw error;
      return error.problem as typeof target.result;
    });
    const problems = new Map(result.left.map(({ id, error }) => [id, error]));
    // If the response omits some failures, any of the other dead letters may be among them.
    const unknown = "unlisted" in result ? "The outcome is unknown. Refresh the list" : undefined;
    return batch.map((letter) => {
      const { name, detail = unknown } = problems.get(letter.id) ?? {};
      const isGone = name === "messageNotFound";
      return { ...letter, isDone: detail === undefined, isGone, text: detail ?? verb };
    });
  });
}

/**
 * Retries all dead letters of a queue with a background redrive, and shows the outcome.
 *
 * @param total The expected number, for the progress bar.
 */
export async function retryAll(queue: string, total: number): Promise<void> {
  const { verb } = ACTIONS.retry;
  // The id makes the request idempotent, because a browser resends it if the connection breaks.
  // `randomUUID()` is not used because it needs HTTPS.
  const redriveId = crypto.getRandomValues(new BigUint64Array(1))[0]!.toString(36);
  let current: Redrive | undefined = await fetchJson(
    endpoint("POST /v1/queues/{queue}/redrives", { queue }),
    { json: { redriveId } },
  );
  const { id } = current;
  const stop = async () =>
    void await fetchJson(
      endpoint("POST /v1/queues/{queue}/redrives/{redrive}:cancel", { queue, redrive: id }),
    );
  try {
    while (current?.state === "running") {
      progress.value = { queue, verb, done: current.moved, total, stop };
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      const { redrives } = await fetchJson(endpoint("GET /v1/queues/{queue}/redrives", { queue }));
      current = redrives.find((one) => one.id === id);
    }
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return notify(`The redrive has started, but its progress is unknown. ${error.message}`, true);
  } finally {
    progress.value = undefined;
  }
  if (current === undefined) {
    return notify("The result of the redrive is no longer available", true);
  }
  const { state, moved, left } = current;
  if (state !== "done") {
    return notify(`Redrive ${state} after ${pluralize(moved, "dead letter")}`, true);
  }
  const causes = "The others are leased, or their queue is unknown, deleted or not permitted. " +
    "The completion job of an unsuccessful batch is retried only if you select it";
  report(verb, moved, moved + left, NOUN, causes);
}
