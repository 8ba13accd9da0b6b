/**
 * Brings dead letters back, in steps: so one sees how far it is, and can stop it.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { ask, path } from "../api/ask.ts";
import type { DeadLetter } from "../api/json_forms.ts";

/** Which dead letters: all, those of a reason, or those that were chosen. */
export interface Choice {
  readonly reason?: string | undefined;
  readonly ids?: readonly string[] | undefined;
}

interface Report {
  readonly moved: number;
  readonly left: readonly { readonly id: string; readonly error: { readonly detail: string } }[];
}

export interface Progress {
  readonly queue: string;
  readonly moved: number;
  readonly total: number;
}

/** What is under way; one at a time. */
export const progress = signal<Progress | undefined>(undefined);

let isStopped = false;

/** Ends after the step that is under way. */
export function stop(): void {
  isStopped = true;
}

/** How many go in one step. */
const STEP = 250;

/**
 * Brings them back.
 *
 * @param total How many there are, as far as one knows.
 * @returns What to say about it.
 */
export async function redrive(queue: string, choice: Choice, total: number): Promise<string> {
  isStopped = false;
  let moved = 0;
  const left = new Map<string, string>();
  const step = async (json: object) => {
    const report = await ask<Report>(`POST ${path`/queues/${queue}`}/dead-letters:redrive`, {
      json,
    });
    moved += report.moved;
    for (const { id, error } of report.left) left.set(id, error.detail);
    progress.value = { queue, moved, total };
    return report.moved;
  };
  progress.value = { queue, moved, total };
  try {
    if (choice.ids !== undefined) {
      for (let at = 0; at < choice.ids.length && !isStopped; at += STEP) {
        await step({ ids: choice.ids.slice(at, at + STEP) });
      }
    } else if (choice.reason !== undefined) {
      while (!isStopped) {
        const ids = await idsOf(queue, choice.reason);
        const next = ids.filter((id) => !left.has(id));
        if (next.length === 0 || await step({ ids: next }) === 0) break;
      }
    } else {
      while (!isStopped && await step({ limit: STEP }) === STEP);
    }
  } finally {
    progress.value = undefined;
  }
  const [reason] = left.values();
  return `${moved} on their way back to their queue` +
    (reason === undefined ? "" : `; ${left.size} stay: ${reason}`);
}

async function idsOf(queue: string, reason: string): Promise<string[]> {
  const { deadLetters } = await ask<{ deadLetters: readonly DeadLetter[] }>(
    `GET ${path`/queues/${queue}`}/dead-letters`,
    { query: { reason, max: STEP, preview: 0 } },
  );
  return deadLetters.map(({ id }) => id);
}
