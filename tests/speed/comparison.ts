/**
 * Measures a row in interleaved rounds, so that a machine whose speed drifts affects all contenders
 * alike.
 *
 * @module
 */

import { median } from "../../cli/bench/figures.ts";
import { formatTable } from "../../cli/terminal/format.ts";
import type { Figures } from "./row.ts";

export interface Contender {
  readonly name: string;
  measure(): Promise<Figures>;
}

/** Returns the figures of each contender, one element per round. */
export async function interleave(
  contenders: readonly Contender[],
  rounds: number,
): Promise<Figures[][]> {
  const runs = contenders.map((): Figures[] => []);
  const order = [...contenders.keys()];
  for (let round = 0; round < rounds; round++) {
    for (const at of order) runs[at]!.push(await contenders[at]!.measure());
    // A run can suffer from the one before it, so no contender is always first.
    order.reverse();
  }
  return runs;
}

/**
 * Formats the median of each figure. Each contender after the first also gets the first one's ratio
 * to it: the median of the rounds' ratios, and their range.
 */
export function formatComparison(
  title: string,
  names: readonly string[],
  runs: readonly (readonly Figures[])[],
): string[] {
  const labels = new Set(runs.flat().flatMap((figures) => Object.keys(figures)));
  const cells = [...labels].map((label) => {
    const [first = [], ...others] = runs.map((rounds) => rounds.map((one) => one[label] ?? NaN));
    const compared = others.flatMap((values) => [
      formatMedian(values),
      formatRatios(values.map((value, round) => first[round]! / value)),
    ]);
    return [label, formatMedian(first), ...compared];
  });
  const titles = names.flatMap((name, at) => at === 0 ? [name] : [name, "ratio"]);
  return formatTable([title, ...titles], cells);
}

function formatMedian(values: readonly number[]): string {
  if (!values.every(Number.isFinite)) return "-";
  return median(values).toLocaleString("en-US", { maximumSignificantDigits: 3 });
}

function formatRatios(ratios: readonly number[]): string {
  if (!ratios.every(Number.isFinite)) return "-";
  const [middle, low, high] = [median(ratios), Math.min(...ratios), Math.max(...ratios)]
    .map((ratio) => ratio.toFixed(2));
  return ratios.length === 1 ? middle! : `${middle} (${low} to ${high})`;
}
