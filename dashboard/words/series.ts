/**
 * Lines for charts: the minutes that the nodes remember, and behind them the seconds that this page has seen.
 *
 * @module
 */

import type { Trend } from "../../http/common/shapes.ts";

/** Values of one moment, by name. `null` where nobody knows. */
export type Values<Name extends string> = { readonly [N in Name]: number | null };

export interface Series<Name extends string> {
  readonly times: number[];
  readonly values: { readonly [N in Name]: (number | null)[] };
}

type Minute = Trend["minutes"][number];

const MINUTE_MS = 60_000;

/** Where more time than this lies between two points, the line has a gap, in milliseconds. */
const GAP_MS = 90_000;

/**
 * Joins both.
 *
 * @param read What to show of a minute.
 * @param seen Later moments, in their order.
 */
export function series<Name extends string>(
  names: readonly Name[],
  minutes: readonly Minute[],
  read: (minute: Minute) => Values<Name>,
  seen: readonly (Values<Name> & { readonly atMs: number })[] = [],
): Series<Name> {
  const times: number[] = [];
  const values = Object.fromEntries(
    names.map((name) => [name, [] as (number | null)[]]),
  ) as Series<Name>["values"];
  const add = (atMs: number, one: Values<Name> | undefined) => {
    times.push(atMs);
    for (const name of names) values[name].push(one === undefined ? null : one[name]);
  };
  const put = (atMs: number, one: Values<Name>) => {
    const last = times.at(-1);
    if (last !== undefined && atMs - last > GAP_MS) add(last + 1, undefined);
    add(atMs, one);
  };
  // Before somebody has counted twice, there are no rates.
  const known = seen.filter((one) => names.some((name) => one[name] !== null));
  const seenFrom = known[0]?.atMs ?? Infinity;
  for (const minute of minutes) {
    // The numbers are those of its end.
    const atMs = Date.parse(minute.at) + MINUTE_MS;
    if (atMs < seenFrom) put(atMs, read(minute));
  }
  for (const one of known) put(one.atMs, one);
  return { times, values };
}

/** Messages a second, of a minute. */
export function ratesOf({ published, acked }: Minute): Values<"published" | "acked"> {
  return { published: published / 60, acked: acked / 60 };
}
