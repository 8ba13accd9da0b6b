/**
 * The columns of `flowmq top`, and sorting queues by them.
 *
 * @module
 */

import type { Overview } from "../../server/ports/http/common/overview.ts";
import type { LiveQueueStats } from "../../server/ports/http/common/shapes.ts";

/** The sortable columns, from left to right. */
export const COLUMNS = [
  "queue",
  "ready",
  "leased",
  "delayed",
  "dead",
  "oldest",
  "in/s",
  "out/s",
  "consumers",
] as const;

export type ColumnName = typeof COLUMNS[number];

export interface QueueOrder {
  readonly column: ColumnName;
  /** Reverses the default order, which is descending for numbers and ascending for names. */
  readonly isReversed: boolean;
  /** A substring that queue names must contain. */
  readonly search: string;
}

/** The sort key of each numeric column. For `oldest`, an older message gives a higher key. */
const VALUES: {
  readonly [Name in Exclude<ColumnName, "queue">]: (queue: LiveQueueStats) => number;
} = {
  ready: ({ ready }) => ready,
  leased: ({ leased }) => leased,
  delayed: ({ delayed }) => delayed,
  dead: ({ dead }) => dead,
  oldest: ({ oldestAt }) => oldestAt === undefined ? -Infinity : -Date.parse(oldestAt),
  "in/s": ({ rates }) => rates.published,
  "out/s": ({ rates }) => rates.acked,
  consumers: ({ consumers }) => consumers,
};

/** Filters and sorts the queues. Ties are ordered by name. */
export function queuesInOrder(
  { queues }: Pick<Overview, "queues">,
  { column, isReversed, search }: QueueOrder,
): LiveQueueStats[] {
  const wanted = search.toLowerCase();
  const found = [...queues.values()].filter(({ name }) => name.toLowerCase().includes(wanted));
  const sign = isReversed ? -1 : 1;
  if (column === "queue") return found.sort((a, b) => sign * byName(a, b));
  const valued = found.map((queue) => ({ queue, value: VALUES[column](queue) }));
  valued.sort((a, b) => {
    if (a.value === b.value) return byName(a.queue, b.queue);
    return a.value > b.value ? -sign : sign;
  });
  return valued.map(({ queue }) => queue);
}

function byName(a: LiveQueueStats, b: LiveQueueStats): number {
  return a.name < b.name ? -1 : 1;
}
