/**
 * Applies an action to selected jobs, and reports the progress and the outcome for each job.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { ApiError, endpoint, fetchJson } from "../api/request.ts";
import { stateNameOf } from "../format/jobs.ts";
import { count, pluralize } from "../format/numbers.ts";
import { formatError, notify } from "./notices.ts";
import { placeOf } from "./route.ts";

/** A message to act on. A recreated queue reuses ids, so the node also checks the queue's id. */
export interface Target {
  readonly id: string;
  readonly queueId?: number | undefined;
  /** The id that the job's row shows, if the job has since become a dead letter or was redriven. */
  readonly message?: string | undefined;
  /** The custom id, if the row shows that instead. */
  readonly jobId?: string | undefined;
}

export interface Outcome extends Target {
  /** Whether the cluster confirmed the action. */
  readonly isDone: boolean;
  /** Whether the message was not found. Its job may continue as another message. */
  readonly isGone?: boolean;
  text: string;
}

/** The number of outcomes that are listed. An action can cover 100,000 dead letters. */
export const OUTCOMES_MAX = 1_000;

export interface Progress {
  readonly queue: string;
  /** The action in the past tense, such as "Retried". */
  readonly verb: string;
  readonly done: number;
  readonly total: number;
  readonly stop: () => Promise<void>;
}

/** The action that this tab has started, while it runs. */
export const progress = signal<Progress | undefined>(undefined);

/** The outcomes of the last action, the failures first. */
export const lastOutcomes = signal<{ queue: string; outcomes: Outcome[] } | undefined>(undefined);

const VERBS = { promote: 'Applied "Run now" to', cancel: "Canceled", delete: "Deleted" } as const;

export type JobAction = keyof typeof VERBS;

/** The responses that confirm an action. */
const SUCCESSES: readonly JobResponse[] = [
  "promoted",
  "canceledWaiting",
  "canceledRunning",
  "removed",
];

type JobResponse = keyof typeof RESPONSE_TEXTS;

const RESPONSE_TEXTS = {
  promoted: "Ready to run now",
  canceledWaiting: "Canceled",
  canceledRunning: "Canceled while it was running",
  removed: "Deleted",
  ready: "The job is already waiting for a worker",
  leased: "The job is already running",
  gone: "Not applied: the message had left the queue",
  finished: "Not applied: the message had left the queue",
  alreadyCanceled: "The job was already canceled",
  unknown: "The outcome is unknown. Check the state of the job",
};

async function request(action: JobAction, { id, queueId }: Target): Promise<JobResponse> {
  const path = "/v1/queues/{queue}/messages/{partition}/{offset}";
  const place = placeOf(id)!;
  const options = { query: { queueId } };
  switch (action) {
    case "promote":
      return (await fetchJson(endpoint(`POST ${path}:promote`, place), options)).promotion;
    case "cancel":
      return (await fetchJson(endpoint(`POST ${path}:cancel`, place), options)).cancellation;
    case "delete":
      return (await fetchJson(endpoint(`DELETE ${path}`, place), options)).removal;
  }
}

async function outcomeOf(action: JobAction, job: Target): Promise<Outcome> {
  const response = await request(action, job);
  const isGone = response === "gone" || response === "finished";
  return { ...job, isDone: SUCCESSES.includes(response), isGone, text: RESPONSE_TEXTS[response] };
}

/**
 * Adds the job's current state to each outcome whose message is gone, because the job may still
 * run.
 */
async function addJobStates(outcomes: readonly Outcome[]): Promise<void> {
  const template = "GET /v1/queues/{queue}/messages/{partition}/{offset}/job";
  let isReachable = true;
  for (const outcome of outcomes.filter(({ isGone }) => isGone)) {
    const place = isReachable ? placeOf(outcome.message ?? outcome.id) : undefined;
    const job = place && await fetchJson(endpoint(template, place)).catch((error) => {
      if (!(error instanceof ApiError)) throw error;
      return void (isReachable = !isOutage(error));
    });
    const redriven = job && job.messageId !== job.id ? ` (redriven as ${job.messageId})` : "";
    // A dead letter may name a message of an earlier redrive, whose record stays "failed".
    const mayBeStale = job?.state === "failed" && redriven === "" && outcome.id !== job.id;
    outcome.text += job && !mayBeStale
      ? `. The job is now ${stateNameOf(job)}${redriven}`
      : ". The job's state is unknown: it may have finished, or have been redriven";
  }
}

/** During an outage, each further request would wait for its own timeout. */
function isOutage({ status }: ApiError): boolean {
  return status === 0 || status >= 500;
}

/** Applies an action to one job, and shows the outcome as a notification. */
export async function applyToJob(action: JobAction, job: Target): Promise<void> {
  const outcome = await outcomeOf(action, job);
  await addJobStates([outcome]);
  notify(`${job.id}: ${outcome.text}`, !outcome.isDone);
}

export function applyToJobs(
  queue: string,
  action: JobAction,
  jobs: readonly Target[],
): Promise<string[]> {
  const send = async ([job]: readonly Target[]) => [await outcomeOf(action, job!)];
  return applyInRequests(queue, VERBS[action], "job", jobs.map((job) => [job]), send);
}

/**
 * Sends the requests of an action in turn, and shows the outcomes. It continues only while this tab
 * is open.
 *
 * @param requests The messages of each request.
 * @returns The ids for which the cluster confirmed the action.
 */
export async function applyInRequests(
  queue: string,
  verb: string,
  noun: string,
  requests: readonly (readonly Target[])[],
  send: (targets: readonly Target[]) => Promise<Outcome[]>,
): Promise<string[]> {
  const total = requests.flat().length;
  const done: Outcome[] = [];
  const failed: Outcome[] = [];
  const fail = (targets: readonly Target[], text: string) =>
    failed.push(...targets.map((target) => ({ ...target, isDone: false, text })));
  let isStopped = false;
  const stop = () => Promise.resolve(void (isStopped = true));
  lastOutcomes.value = undefined;
  for (const targets of requests) {
    progress.value = { queue, verb, done: done.length, total, stop };
    try {
      if (isStopped) fail(targets, "Stopped before its request was sent");
      else for (const one of await send(targets)) (one.isDone ? done : failed).push(one);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      fail(targets, formatError(error));
      isStopped ||= isOutage(error);
    } finally {
      progress.value = undefined;
    }
  }
  await addJobStates(failed.slice(0, OUTCOMES_MAX));
  lastOutcomes.value = { queue, outcomes: [...failed, ...done] };
  report(verb, done.length, total, noun, failed[0]?.text);
  return done.map(({ id }) => id);
}

/**
 * Shows a success only if the action was applied to all. Otherwise the notice stays until it is
 * dismissed.
 */
export function report(
  verb: string,
  done: number,
  total: number,
  noun: string,
  problem = "",
): void {
  if (done === total) notify(`${verb} ${pluralize(done, noun)}`);
  else notify(`${verb} ${count(done)} of ${pluralize(total, noun)}. ${problem}`, true);
}
