/**
 * Time series charts, drawn by uPlot, which renders thousands of points in under a millisecond.
 *
 * @module
 */

import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { isDark } from "../state/theme.ts";
import { brief, moment } from "../words/numbers.ts";

export interface Line {
  readonly name: string;
  /** A CSS color variable, such as `--in`. */
  readonly colour: string;
  readonly values: readonly (number | null)[];
  readonly isFilled?: boolean;
}

interface ChartProps {
  /** The accessible label. */
  readonly label: string;
  /** In milliseconds since 1970. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  /** The maximum time range, in milliseconds. */
  readonly spanMs: number;
  readonly format?: (value: number) => string;
}

const HEIGHT = 168;

/** The minimum time range, in seconds. A new cluster has no history. */
const LEAST_S = 60;

function dataOf({ times, lines }: ChartProps): uPlot.AlignedData {
  return [times.map((ms) => ms / 1_000), ...lines.map(({ values }) => [...values])];
}

function make(place: HTMLElement, props: ChartProps): uPlot {
  const style = getComputedStyle(place);
  // A canvas cannot resolve CSS variables or `light-dark()`.
  const colour = (name: string) => {
    place.style.color = `var(${name})`;
    const { color } = getComputedStyle(place);
    place.style.color = "";
    return color;
  };
  const format = props.format ?? brief;
  const axis = {
    stroke: colour("--soft"),
    grid: { stroke: colour("--grid"), width: 1 },
    ticks: { show: false },
    font: `11px ${style.fontFamily}`,
  };
  return new uPlot(
    {
      width: place.clientWidth,
      height: HEIGHT,
      padding: [8, 24, 0, 0],
      cursor: { y: false, drag: { x: false, y: false }, points: { size: 6 } },
      legend: { live: true },
      scales: {
        x: {
          range: (_, first, last) => {
            const end = last ?? Date.now() / 1_000;
            const start = Math.max(first ?? end, end - props.spanMs / 1_000);
            return [Math.min(start, end - LEAST_S), end];
          },
        },
        // A minimum range keeps a single message from looking like a spike.
        y: { range: (_, __, most) => [0, Math.max(4, (most ?? 0) * 1.1)] },
      },
      axes: [
        { ...axis, size: 24, space: 70, values: (_, times) => hoursOf(times) },
        { ...axis, size: 44, space: 32, values: (_, values) => values.map(brief) },
      ],
      series: [
        { value: (_, time) => time === null ? "" : moment(new Date(time * 1_000).toISOString()) },
        ...props.lines.map((line) => ({
          label: line.name,
          stroke: colour(line.colour),
          width: 1.5,
          ...(line.isFilled === true ? { fill: faint(colour(line.colour)) } : {}),
          points: { show: false },
          value: (_: uPlot, value: number | null) => value === null ? "" : format(value),
        })),
      ],
    },
    dataOf(props),
    place,
  );
}

/** A translucent version of a color. */
function faint(colour: string): string {
  return colour.replace(/^rgb\((.*)\)$/, "rgba($1, 0.1)");
}

/** Formats times of day, with seconds only if needed to tell them apart. */
function hoursOf(times: readonly number[]): string[] {
  const length = times.every((time) => time % 60 === 0) ? 5 : 8;
  return times.map((time) => new Date(time * 1_000).toTimeString().slice(0, length));
}

export function Chart(props: ChartProps) {
  const place = useRef<HTMLDivElement>(null);
  const chart = useRef<uPlot>(undefined);
  const isDarkNow = isDark();
  const names = props.lines.map(({ name }) => name).join();
  useEffect(() => {
    const element = place.current!;
    const made = chart.current = make(element, props);
    const watch = new ResizeObserver(() => {
      made.setSize({ width: element.clientWidth, height: HEIGHT });
    });
    watch.observe(element);
    return () => {
      watch.disconnect();
      made.destroy();
    };
  }, [isDarkNow, names, props.spanMs]);
  useEffect(() => chart.current!.setData(dataOf(props)), [props.times.length, props.times.at(-1)]);
  return <div class="chart" role="img" aria-label={props.label} ref={place} />;
}
