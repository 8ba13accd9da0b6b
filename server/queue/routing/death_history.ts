/**
 * The history of a message that is dead-lettered repeatedly, and the detection of cycles in it.
 *
 * The history is a JSON array in one header, with an entry per queue and reason, most recent first.
 * Expiry and overflow are **automatic**: they need no consumer, so a cycle of them would never end.
 * The **automatic run** is the entries since the last failure in a consumer.
 *
 * @module
 */

import {
  DEATH_HISTORY_BOUNDS,
  DEATH_HISTORY_HEADER,
  type DeathEntry,
  deathHistoryOf,
  IS_AUTOMATIC,
} from "../../../format/transfer.ts";

type Headers = { readonly [name: string]: string };

/** Adds a death to a history, regardless of its bounds. */
export function withDeath(
  history: readonly DeathEntry[],
  death: Omit<DeathEntry, "count" | "first">,
): readonly DeathEntry[] {
  const known = history.find(({ queue, reason }) =>
    queue === death.queue && reason === death.reason
  );
  const entry: DeathEntry = known === undefined
    ? { ...death, count: 1, ...(history.length === 0 ? { first: true } : {}) }
    : { ...known, count: known.count + 1 };
  return [entry, ...history.filter((one) => one !== known)];
}

/** The value of the header. Evicts the least recent entries that exceed the bounds. */
export function formatDeathHistory(history: readonly DeathEntry[]): string {
  const kept = [...history];
  while (kept.length > 1 && !fits(kept)) {
    kept.splice(kept.at(-1)!.first && kept.length > 2 ? -2 : -1, 1);
  }
  return JSON.stringify(kept);
}

/** Renames the queues in the history, for a restore. Returns the same object if none changes. */
export function renamedDeathHistory(headers: Headers, nameOf: (queue: string) => string): Headers {
  const history = deathHistoryOf(headers);
  if (history.every(({ queue }) => nameOf(queue) === queue)) return headers;
  const renamed = history.map((entry) => ({ ...entry, queue: nameOf(entry.queue) }));
  return { ...headers, [DEATH_HISTORY_HEADER]: formatDeathHistory(renamed) };
}

function fits(history: readonly DeathEntry[]): boolean {
  const { entriesMax, lengthMax } = DEATH_HISTORY_BOUNDS;
  return history.length <= entriesMax && JSON.stringify(history).length <= lengthMax;
}

function automaticRunOf(history: readonly DeathEntry[]): readonly DeathEntry[] {
  const end = history.findIndex(({ reason }) => !IS_AUTOMATIC[reason]);
  return end < 0 ? history : history.slice(0, end);
}

/** The queues that a dead letter must not enter, because that would close an automatic cycle. */
export function cycleQueuesOf(headers: Headers): readonly string[] | undefined {
  if (headers[DEATH_HISTORY_HEADER] === undefined) return undefined;
  const run = automaticRunOf(deathHistoryOf(headers));
  return run.length === 0 ? undefined : run.map(({ queue }) => queue);
}

/**
 * Whether a dead letter must be dropped to end an automatic cycle.
 *
 * @param before The history before this death.
 * @param to Its destination: a topic or a queue.
 */
export function isInCycle(
  before: readonly DeathEntry[],
  death: Omit<DeathEntry, "count" | "first">,
  to: { readonly topic: string; readonly routingKey: string } | { readonly queue: string },
): boolean {
  if (!IS_AUTOMATIC[death.reason]) return false;
  // The message has returned by a link that does not check for cycles, such as `feeds`.
  if (automaticRunOf(before).some(({ queue }) => queue === death.queue)) return true;
  const history = withDeath(before, death);
  const run = automaticRunOf(history);
  // Evicting a part of the run would hide a cycle.
  if (!fits(history.filter((entry) => entry.first || run.includes(entry)))) return true;
  if ("queue" in to) return run.some(({ queue }) => queue === to.queue);
  // With n queues that expire into their own topic, a message would otherwise take n! paths.
  const passes = run.filter(({ topic, routingKey }) =>
    topic === to.topic && routingKey === to.routingKey
  );
  return passes.length >= DEATH_HISTORY_BOUNDS.topicPassesMax;
}
