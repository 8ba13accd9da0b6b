/**
 * Chart series: per-minute history from the nodes, followed by the per-second samples of this page.
 *
 * @module
 */

import type { Trend } from "../../http/common/shapes.ts";

/** The values at one point in time, by name; `null` if unknown. */
export type Values<Name extends string> = { readonly [N in Name]: number | null };

export interface Series<Name extends string> {
  readonly times: number[];
  readonly values: { readonly [N in Name]: (number | null)[] };
}

type Minute = Trend["minutes"][number];

const MINUTE_MS = 60_000;

/** Points further apart than this many milliseconds are drawn with a gap. */
const GAP_MS = 90_000;

/**
 * Merges the per-minute history with the live samples.
 *
 * @param read Selects the values of a minute.
 * @param samples The live samples, in time order.
 */
export function series<Name extends string>(
  names: readonly Name[],
  minutes: readonly Minute[],
  read: (minute: Minute) => Values<Name>,
  samples: readonly (Values<Name> & { readonly atMs: number })[] = [],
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
  // Skip samples without values: a rate is unknown until there are two samples.
  const known = samples.filter((one) => names.some((name) => one[name] !== null));
  const firstSampleMs = known[0]?.atMs ?? Infinity;
  for (const minute of minutes) {
    // A minute's counts are taken at its end.
    const atMs = Date.parse(minute.at) + MINUTE_MS;
    if (atMs < firstSampleMs) put(atMs, read(minute));
  }
  for (const one of known) put(one.atMs, one);
  return { times, values };
}

/** The per-second rates of a minute. */
export function ratesOf({ published, acked }: Minute): Values<"published" | "acked"> {
  return { published: published / 60, acked: acked / 60 };
}
