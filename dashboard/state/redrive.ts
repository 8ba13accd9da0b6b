/**
 * Starts a redrive in the cluster, and follows its progress.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { ask, path, Refusal } from "../api/ask.ts";

/** Selects dead letters: all, those with a reason, or those with these ids. */
export interface Choice {
  readonly reason?: string | undefined;
  readonly ids?: readonly string[] | undefined;
}

interface Report {
  readonly moved: number;
  readonly left: readonly { readonly error: { readonly detail: string } }[];
}

interface BackgroundRedrive {
  readonly id: string;
  readonly state: string;
  readonly moved: number;
  readonly left: number;
}

export interface Progress {
  readonly queue: string;
  /** Set for a background redrive, which can be cancelled. */
  readonly id?: string;
  readonly moved: number;
  readonly total: number;
}

/** The redrive that this tab has started, while it runs. */
export const progress = signal<Progress | undefined>(undefined);

const POLL_MS = 250;

/** Cancels the running redrive. */
export async function stop(): Promise<void> {
  const { queue, id } = progress.value ?? {};
  if (queue === undefined || id === undefined) return;
  await ask(`POST ${path`/queues/${queue}/redrives/${id}`}:cancel`);
}

/**
 * Redrives dead letters, and returns a summary for the user.
 *
 * @param total The expected number, for the progress bar.
 */
export async function redrive(queue: string, choice: Choice, total: number): Promise<string> {
  progress.value = { queue, moved: 0, total };
  try {
    // A few letters need no progress bar, and the report has the error of each.
    const started = choice.ids === undefined ? await start(queue, choice) : undefined;
    if (started !== undefined) return await follow(queue, started, total);
    const route = `POST ${path`/queues/${queue}`}/dead-letters:redrive`;
    const { moved, left } = await ask<Report>(route, { json: choice });
    return summary(moved, left.length, left[0]?.error.detail);
  } finally {
    progress.value = undefined;
  }
}

/** Starts a background redrive; `undefined` if the cluster's upgrade does not allow it yet. */
async function start(queue: string, choice: Choice): Promise<BackgroundRedrive | undefined> {
  try {
    return await ask(`POST ${path`/queues/${queue}/redrives`}`, { json: choice });
  } catch (error) {
    if (error instanceof Refusal && error.code === "unknownRequest") return undefined;
    throw error;
  }
}

async function follow(queue: string, started: BackgroundRedrive, total: number): Promise<string> {
  const { id } = started;
  let current: BackgroundRedrive | undefined = started;
  while (current?.state === "running") {
    progress.value = { queue, id, moved: current.moved, total };
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    const route = `GET ${path`/queues/${queue}/redrives`}`;
    const { redrives } = await ask<{ redrives: readonly BackgroundRedrive[] }>(route);
    current = redrives.find((one) => one.id === id);
  }
  if (current === undefined) throw new Error("The result of the redrive is no longer available");
  const { state, moved, left } = current;
  const causes = "they are leased, or their queue is unknown, deleted or not permitted";
  return (state === "done" ? "" : `Redrive ${state}: `) + summary(moved, left, causes);
}

function summary(moved: number, left: number, cause: string | undefined): string {
  return `${moved} on their way back to their queue` +
    (left === 0 ? "" : `; ${left} stay: ${cause}`);
}
