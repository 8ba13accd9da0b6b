/**
 * Retries or deletes dead letters, and reports the progress and the outcome. The cluster runs the redrives.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { ApiError, endpoint, fetchJson } from "../api/request.ts";
import type { Redrive } from "../../http/common/shapes.ts";
import { count, pluralize } from "../format/numbers.ts";
import { formatError, notify } from "./notices.ts";

export type DeadLetterAction = "retry" | "delete";

export interface Progress {
  readonly queue: string;
  /** "Retried" or "Deleted". */
  readonly verb: string;
  readonly done: number;
  readonly total: number;
  readonly stop: () => Promise<void>;
}

/** The action that this tab has started, while it runs. */
export const progress = signal<Progress | undefined>(undefined);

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

/** A recreated dead-letter queue reuses ids, so the node also checks the id of the queue. */
interface DeadLetterRef {
  readonly id: string;
  readonly queueId?: number | undefined;
}

/** Splits dead letters into requests, each for one dead-letter queue. */
function* batchesOf(
  letters: readonly DeadLetterRef[],
): Generator<{ ids: string[]; queueId: number | undefined }> {
  for (const queueId of new Set(letters.map(({ queueId }) => queueId))) {
    const ids = letters.filter((letter) => letter.queueId === queueId).map(({ id }) => id);
    for (let i = 0; i < ids.length; i += BATCH) yield { ids: ids.slice(i, i + BATCH), queueId };
  }
}

/**
 * Retries or deletes these dead letters, and shows the outcome. It continues only while this tab is
 * open.
 *
 * @returns The ids of the dead letters that the cluster confirmed as retried or deleted.
 */
export async function applyToDeadLetters(
  queue: string,
  action: DeadLetterAction,
  letters: readonly DeadLetterRef[],
): Promise<string[]> {
  const { template, verb } = ACTIONS[action];
  const confirmed: string[] = [];
  let done = 0;
  let problem: string | undefined;
  let isStopped = false;
  const stop = () => Promise.resolve(void (isStopped = true));
  try {
    for (const batch of batchesOf(letters)) {
      if (isStopped) break;
      progress.value = { queue, verb, done, total: letters.length, stop };
      const result = await fetchJson(endpoint(template, { queue }), { json: batch });
      const { left } = result;
      done += "moved" in result ? result.moved : result.deleted;
      problem ??= left[0]?.error.detail;
      const failed = new Set(left.map(({ id }) => id));
      if (!("unlisted" in result)) confirmed.push(...batch.ids.filter((id) => !failed.has(id)));
    }
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    problem = formatError(error);
  } finally {
    progress.value = undefined;
  }
  report(
    verb,
    done,
    letters.length,
    problem ?? (isStopped ? "Stopped" : "Refresh to see the others"),
  );
  return confirmed;
}

/**
 * Retries all dead letters of a queue with a background redrive, and shows the outcome.
 *
 * @param total The expected number, for the progress bar.
 */
export async function retryAll(queue: string, total: number): Promise<void> {
  const { verb } = ACTIONS.retry;
  let current: Redrive | undefined;
  try {
    // The id makes the request idempotent, because a browser resends it if the connection breaks.
    // `randomUUID()` is not used because it needs HTTPS.
    const redriveId = crypto.getRandomValues(new BigUint64Array(1))[0]!.toString(36);
    current = await fetchJson(endpoint("POST /v1/queues/{queue}/redrives", { queue }), {
      json: { redriveId },
    });
  } catch (error) {
    if (!(error instanceof ApiError && error.code === "unknownRequest")) throw error;
    // Fall back to a synchronous redrive: background redrives are unavailable until the rolling
    // upgrade is finalized.
    const { moved, left, unlisted = 0 } = await fetchJson(
      endpoint("POST /v1/queues/{queue}/dead-letters:redrive", { queue }),
    );
    return report(verb, moved, moved + left.length + unlisted, left[0]?.error.detail);
  }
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
  const causes = "The others are leased, or their queue is unknown, deleted or not permitted";
  report(verb, moved, moved + left, causes);
}

/**
 * Shows a success only if all dead letters were processed. Otherwise the notice stays until it is
 * dismissed.
 */
function report(verb: string, done: number, wanted: number, problem = ""): void {
  if (done === wanted) notify(`${verb} ${pluralize(done, "dead letter")}`);
  else notify(`${verb} ${count(done)} of ${pluralize(wanted, "dead letter")}. ${problem}`, true);
}
