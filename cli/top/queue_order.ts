/**
 * The columns of `flowmq top`, and the order of queues by them.
 *
 * @module
 */

import type { Overview } from "../../http/common/overview.ts";
import type { QueueNumbers } from "../../http/common/shapes.ts";

/** The columns, from left to right, by which the queues can be sorted. */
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

/** A column. */
export type ColumnName = typeof COLUMNS[number];

/** Which queues are shown, and in which order. */
export interface QueueOrder {
  readonly column: ColumnName;
  /** From the smallest number, or the last name, on. */
  readonly isReversed: boolean;
  /** A part of their names. */
  readonly search: string;
}

/** The numbers in a column; the oldest message has the highest one. */
const VALUES: { readonly [Name in Exclude<ColumnName, "queue">]: (queue: QueueNumbers) => number } =
  {
    ready: ({ ready }) => ready,
    leased: ({ leased }) => leased,
    delayed: ({ delayed }) => delayed,
    dead: ({ dead }) => dead,
    oldest: ({ oldestAt }) => oldestAt === undefined ? -Infinity : -Date.parse(oldestAt),
    "in/s": ({ rates }) => rates.published,
    "out/s": ({ rates }) => rates.acked,
    consumers: ({ consumers }) => consumers,
  };

/** The queues that are to be shown, in their order. Those with the same number are in the order of their names. */
export function queuesInOrder(
  { queues }: Pick<Overview, "queues">,
  { column, isReversed, search }: QueueOrder,
): QueueNumbers[] {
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

function byName(a: QueueNumbers, b: QueueNumbers): number {
  return a.name < b.name ? -1 : 1;
}
