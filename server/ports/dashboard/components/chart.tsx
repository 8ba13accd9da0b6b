/**
 * Time series charts, drawn by uPlot, which renders thousands of points in under a millisecond.
 *
 * @module
 */

import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { isDark } from "../state/theme.ts";
import { compactCount, formatTime } from "../format/numbers.ts";

export interface Line {
  readonly name: string;
  /** A CSS color variable, such as `--in`. */
  readonly color: string;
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
const RANGE_S_MIN = 60;

function dataOf({ times, lines }: ChartProps): uPlot.AlignedData {
  return [times.map((ms) => ms / 1_000), ...lines.map(({ values }) => [...values])];
}

function createPlot(container: HTMLElement, props: ChartProps): uPlot {
  const style = getComputedStyle(container);
  // A canvas cannot resolve CSS variables or `light-dark()`, so read the computed color from the
  // container.
  const cssColor = (name: string) => {
    container.style.color = `var(${name})`;
    const { color } = getComputedStyle(container);
    container.style.color = "";
    return color;
  };
  const format = props.format ?? compactCount;
  const axis = {
    stroke: cssColor("--soft"),
    grid: { stroke: cssColor("--grid"), width: 1 },
    ticks: { show: false },
    font: `11px ${style.fontFamily}`,
  };
  return new uPlot(
    {
      width: container.clientWidth,
      height: HEIGHT,
      padding: [8, 24, 0, 0],
      cursor: { y: false, drag: { x: false, y: false }, points: { size: 6 } },
      legend: { live: true },
      scales: {
        x: {
          range: (_, first, last) => {
            const end = last ?? Date.now() / 1_000;
            const start = Math.max(first ?? end, end - props.spanMs / 1_000);
            return [Math.min(start, end - RANGE_S_MIN), end];
          },
        },
        // A minimum range keeps a single message from looking like a spike.
        y: { range: (_, __, most) => [0, Math.max(4, (most ?? 0) * 1.1)] },
      },
      axes: [
        { ...axis, size: 24, space: 70, values: (_, times) => formatTimesOfDay(times) },
        { ...axis, size: 44, space: 32, values: (_, values) => values.map(compactCount) },
      ],
      series: [
        {
          value: (_, time) => time === null ? "" : formatTime(new Date(time * 1_000).toISOString()),
        },
        ...props.lines.map((line) => ({
          label: line.name,
          stroke: cssColor(line.color),
          width: 1.5,
          ...(line.isFilled === true ? { fill: translucent(cssColor(line.color)) } : {}),
          points: { show: false },
          value: (_: uPlot, value: number | null) => value === null ? "" : format(value),
        })),
      ],
    },
    dataOf(props),
    container,
  );
}

/** A translucent version of a color. */
function translucent(cssColor: string): string {
  return cssColor.replace(/^rgb\((.*)\)$/, "rgba($1, 0.1)");
}

/** Formats times of day, with seconds only if needed to tell them apart. */
function formatTimesOfDay(times: readonly number[]): string[] {
  const length = times.every((time) => time % 60 === 0) ? 5 : 8;
  return times.map((time) => new Date(time * 1_000).toTimeString().slice(0, length));
}

export function Chart(props: ChartProps) {
  const container = useRef<HTMLDivElement>(null);
  const chart = useRef<uPlot>(undefined);
  const isDarkNow = isDark();
  const names = props.lines.map(({ name }) => name).join();
  useEffect(() => {
    const element = container.current!;
    const plot = chart.current = createPlot(element, props);
    const watch = new ResizeObserver(() => {
      plot.setSize({ width: element.clientWidth, height: HEIGHT });
    });
    watch.observe(element);
    return () => {
      watch.disconnect();
      plot.destroy();
    };
  }, [isDarkNow, names, props.spanMs]);
  useEffect(() => chart.current!.setData(dataOf(props)), [props.times.length, props.times.at(-1)]);
  return <div class="chart" role="img" aria-label={props.label} ref={container} />;
}
