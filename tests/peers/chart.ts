/**
 * `deno task bench chart`: generates `docs/guide/jobs.svg` from `docs/guide/jobs.json`.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";
import type { Results } from "./results.ts";

export const resultsPath = `${repositoryRoot}docs/guide/jobs.json`;
export const chartPath = `${repositoryRoot}docs/guide/jobs.svg`;

const margin = 16;
const labelWidth = 190;
const panelWidth = 206;
/** The rest of a panel is for the figure after the longest bar. */
const barWidthMax = 134;
const barHeight = 18;
const rowHeight = 28;
const rowsTop = 72;

/** The chart has its own background, because a page's theme can differ from the system's. */
const style = `
  text { font: 13px system-ui, sans-serif; fill: #1f2328 }
  .heading { font-weight: 600 }
  .note { font-size: 12px; fill: #59636e }
  .background { fill: #ffffff }
  .flowmq { fill: #0969da }
  .peer { fill: #8c959f }
  @media (prefers-color-scheme: dark) {
    text { fill: #f0f6fc }
    .note { fill: #9198a1 }
    .background { fill: #0d1117 }
    .flowmq { fill: #4493f8 }
    .peer { fill: #656c76 }
  }
`;

function escape(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
}

function label(x: number, y: number, text: string, className?: string): string {
  const attribute = className === undefined ? "" : ` class="${className}"`;
  return `<text x="${x}" y="${y}"${attribute}>${escape(text)}</text>`;
}

function rowTop(row: number): number {
  return rowsTop + row * rowHeight;
}

/** The bars of one load. Each panel has its own linear scale, which starts at zero. */
function panel({ systems }: Results, index: number): string[] {
  const left = margin + labelWidth + index * panelWidth;
  const loads = systems.map(({ loads }) => loads[index]!);
  const highest = Math.max(...loads.map(({ jobsPerSecond }) => jobsPerSecond));
  const { inFlight } = loads[0]!;
  return [
    label(
      left,
      rowsTop - 12,
      `${inFlight} ${inFlight === 1 ? "job" : "jobs"} in flight`,
      "heading",
    ),
    ...loads.flatMap(({ jobsPerSecond }, row) => {
      const width = Math.max(1, Math.round(barWidthMax * jobsPerSecond / highest));
      const color = systems[row]!.name === "FlowMQ" ? "flowmq" : "peer";
      const figure = jobsPerSecond.toLocaleString("en", { maximumSignificantDigits: 3 });
      return [
        `<rect x="${left}" y="${rowTop(row)}" width="${width}" height="${barHeight}" ` +
        `class="${color}"/>`,
        label(left + width + 6, rowTop(row) + 14, figure),
      ];
    }),
  ];
}

/** Renders the results as an SVG bar chart, with one panel for each load. */
export function renderChart(results: Results): string {
  const { systems, machine, rounds } = results;
  const { loads } = systems[0]!;
  const width = margin + labelWidth + loads.length * panelWidth;
  const noteY = rowTop(systems.length) + 16;
  const height = noteY + margin;
  const title = "Jobs per second, published and processed, each synced to disk (higher is better)";
  const deno = /deno ([\d.]+)/.exec(systems[0]!.versions.flowmq!)![1];
  const note =
    `FlowMQ on Deno ${deno}. Servers and one Node.js ${machine.node} client share ${machine.cores} cores. ` +
    `${rounds === 1 ? "One round" : `Median of ${rounds} rounds`}. Each panel has its own scale.`;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" ` +
    `viewBox="0 0 ${width} ${height}" role="img">`,
    `<title>${title}</title>`,
    `<style>${style}</style>`,
    `<rect width="${width}" height="${height}" rx="6" class="background"/>`,
    label(margin, margin + 12, title, "heading"),
    ...systems.map(({ name, setup }, row) => label(margin, rowTop(row) + 14, `${name}, ${setup}`)),
    ...loads.flatMap((_, index) => panel(results, index)),
    label(margin, noteY, note, "note"),
    "</svg>\n",
  ].join("\n");
}

/** Renders the results that are in the repository. */
export async function currentChart(): Promise<string> {
  return renderChart(JSON.parse(await Deno.readTextFile(resultsPath)) as Results);
}

if (import.meta.main) await Deno.writeTextFile(chartPath, await currentChart());
