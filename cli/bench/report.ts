/**
 * The text and JSON output of `flowmq bench`.
 *
 * @module
 */

import {
  formatBytes,
  formatCount,
  formatMany,
  formatMs,
  formatTable,
  right,
} from "../terminal/format.ts";
import type { Paint } from "../terminal/terminal.ts";
import type { CheckVerdict } from "./checker.ts";
import { type Figures, figuresOf, median, medianFigures, type Percentiles } from "./figures.ts";
import { type BenchLoad, describeLoad } from "./load.ts";
import type { RunResult } from "./run.ts";

/** The results of one load. */
export interface BenchReport {
  readonly load: BenchLoad;
  readonly runs: readonly Figures[];
  /** The median of each figure. */
  readonly figures: Figures;
  /** The results of `--check`, summed over all runs. */
  readonly check: CheckVerdict | undefined;
  /** Injected faults, summed over all runs. */
  readonly faults: Readonly<Record<string, number>>;
  /** The ratio of TLS throughput to plaintext throughput in each run. */
  readonly tlsRatios?: readonly number[];
}

/** Builds the report of the TLS runs, compared with the plaintext runs. */
export function encryptedReport(plain: BenchReport, results: readonly RunResult[]): BenchReport {
  const report = reportOf(plain.load, results);
  const tlsRatios = report.runs.map(({ messagesPerSecond }, i) => {
    return messagesPerSecond / plain.runs[i]!.messagesPerSecond;
  });
  return { ...report, tlsRatios };
}

/** Combines one or more runs of a load. */
export function reportOf(load: BenchLoad, results: readonly RunResult[]): BenchReport {
  const runs = results.map((result) => figuresOf(load, result));
  const verdicts = results.flatMap(({ check }) => check ?? []);
  const faults: Record<string, number> = {};
  for (const result of results) {
    for (const [kind, count] of Object.entries(result.faults)) {
      faults[kind] = (faults[kind] ?? 0) + count;
    }
  }
  const check = verdicts.length === 0 ? undefined : verdicts.reduce(sumVerdicts);
  return { load, runs, figures: medianFigures(runs), check, faults };
}

function sumVerdicts(a: CheckVerdict, b: CheckVerdict): CheckVerdict {
  const sum = Object.fromEntries(
    Object.entries(a).map(([name, count]) => [
      name,
      Number(count) + Number(b[name as keyof CheckVerdict]),
    ]),
  );
  return { ...sum, ok: a.ok && b.ok } as unknown as CheckVerdict;
}

/** The headline latency of a workload that measures several. */
function mainLatency({ delivery, confirm }: Figures): Percentiles | undefined {
  return delivery ?? confirm;
}

export function benchJson(report: BenchReport): Record<string, unknown> {
  const { load, runs, figures, check, faults, tlsRatios } = report;
  const { workload, ...amounts } = load;
  const several = runs.length > 1;
  return {
    workload,
    ...amounts,
    runs: runs.length,
    deno: Deno.version.deno,
    ...(tlsRatios && { tlsRatio: median(tlsRatios), tlsRatioOfRuns: tlsRatios }),
    ...figures,
    ...mainLatency(figures),
    ...(several && { messagesPerSecondOfRuns: runs.map((run) => run.messagesPerSecond) }),
    ...(several && figures.limitRatio !== undefined && {
      limitRatioOfRuns: runs.map((run) => run.limitRatio),
      limitP50RatioOfRuns: runs.map((run) => run.limitP50Ratio),
      limitP99RatioOfRuns: runs.map((run) => run.limitP99Ratio),
      limitCpuRatioOfRuns: runs.map((run) => run.limitCpuRatio),
    }),
    ...(Object.keys(faults).length > 0 && { faultsInjected: faults }),
    ...(check && { check }),
  };
}

/** Formats reports as a throughput table, a latency table and one line per check. */
export function benchTables(reports: readonly BenchReport[], paint: Paint): string[] {
  const tables = [rateTable(reports, paint), latencyTable(reports, paint)];
  const checks = reports.flatMap((report) => checkLine(report, paint) ?? []);
  return [...tables, checks].filter((lines) => lines.length > 0)
    .flatMap((lines, i) => i === 0 ? lines : ["", ...lines]);
}

const times = (ratio: number | undefined) => ratio === undefined ? "" : `${ratio.toFixed(2)} ×`;
const percent = (share: number | undefined) => share && `${(100 * share).toFixed(0)} %`;

function labelOf({ load, tlsRatios }: BenchReport): string {
  return tlsRatios === undefined ? load.workload : `${load.workload}, TLS`;
}

/** The cells of a report, by the title of their column. */
function rateCells(report: BenchReport, paint: Paint): Record<string, string | undefined> {
  const { load, runs, figures, tlsRatios } = report;
  const { nodes, limit } = figures;
  const ratios = runs.map(({ limitRatio }) => percent(limitRatio));
  return {
    "workload": labelOf(report),
    "size": formatBytes(load.size),
    "clients": load.consumers === 0 ? String(load.clients) : `${load.clients} + ${load.consumers}`,
    "batch": String(load.batch),
    "messages/s": paint.bold(formatCount(figures.messagesPerSecond)),
    "vs. plaintext": tlsRatios && percent(median(tlsRatios)) || undefined,
    "MB/s": figures.megabytesPerSecond.toFixed(1),
    "CPU": nodes && `${nodes.cpuSeconds.toFixed(1)} s`,
    "per million": nodes && `${nodes.cpuSecondsPerMillion.toFixed(1)} s`,
    "memory": nodes && formatBytes(nodes.memoryBytes),
    "peak": nodes && formatBytes(nodes.memoryPeakBytes),
    "bare pipeline": limit && formatCount(limit.messagesPerSecond),
    "ratio": percent(figures.limitRatio) || undefined,
    "ratio per run": runs.length > 1 && ratios[0] !== undefined ? ratios.join(", ") : undefined,
    "pipeline CPU per million": limit?.nodes && `${limit.nodes.cpuSecondsPerMillion.toFixed(1)} s`,
    "CPU ratio": times(figures.limitCpuRatio),
  };
}

const LEFT_ALIGNED: readonly string[] = ["workload", "ratio per run"];

/** A column is shown only if some report has a value for it. */
function rateTable(reports: readonly BenchReport[], paint: Paint): string[] {
  const rows = reports.map((report) => rateCells(report, paint));
  const titles = Object.keys(rows[0] ?? {}).filter((title) => rows.some((row) => row[title]));
  return formatTable(
    titles.flatMap((title) => LEFT_ALIGNED.includes(title) ? { title } : right(title)),
    rows.map((row) => titles.map((title) => row[title] ?? "")),
    paint.dim,
  );
}

function latencyTable(reports: readonly BenchReport[], paint: Paint): string[] {
  const compared = reports.some(({ figures }) => figures.limitP50Ratio !== undefined);
  const ratioTitles = compared ? ["p50 ratio", "p99 ratio"] : [];
  const columns = [
    "latency",
    "until",
    ...right("p50", "p90", "p99", "p99.9", "max", ...ratioTitles),
  ];
  const rows = reports.flatMap((report) => {
    const { figures } = report;
    const { confirm, delivery, lateness, gaps, limitP50Ratio, limitP99Ratio } = figures;
    const row = (until: string, latency: Percentiles, ...ratios: string[]) => [
      labelOf(report),
      until,
      ...[latency.p50Ms, latency.p90Ms, latency.p99Ms, latency.p999Ms, latency.maxMs].map(formatMs),
      ...ratios,
    ];
    return [
      ...(confirm ? [row("confirmed", confirm, times(limitP50Ratio), times(limitP99Ratio))] : []),
      ...(delivery ? [row("delivered", delivery)] : []),
      ...(lateness ? [row("sent (late)", lateness)] : []),
      ...Object.entries(gaps ?? {}).map(([kind, { medianMs, p99Ms, maxMs }]) => [
        labelOf(report),
        `gap: ${kind}`,
        ...[formatMs(medianMs), "", formatMs(p99Ms), "", formatMs(maxMs)],
      ]),
    ];
  });
  return rows.length === 0 ? [] : formatTable(columns, rows, paint.dim);
}

function checkLine({ load, check, faults }: BenchReport, paint: Paint): string | undefined {
  if (check === undefined) return undefined;
  const faultSummary = Object.entries(faults).map(([kind, count]) => `${kind} ${count} ×`).join(
    ", ",
  );
  const counts = (["lost", "duplicated", "reordered", "corrupted", "redelivered"] as const)
    .map((name) => `${formatCount(check[name])} ${name}`);
  return `${check.ok ? paint.green("ok") : paint.red("FAILED")}  ${describeLoad(load)}: ` +
    `${formatMany(check.confirmed, "message")} confirmed, ${formatCount(check.acked)} acked, ` +
    counts.join(", ") + (faultSummary === "" ? "" : ` (${faultSummary})`);
}
