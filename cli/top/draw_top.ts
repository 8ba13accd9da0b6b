/**
 * Renders `flowmq top`, as pure functions from the statistics and the terminal size to lines of
 * text.
 *
 * @module
 */

import type { Overview } from "../../server/ports/http/common/overview.ts";
import type {
  LiveClusterStats,
  LiveNodeStats,
  LiveQueueStats,
} from "../../server/ports/http/common/shapes.ts";
import {
  formatBytes,
  formatCount,
  formatMany,
  formatMs,
  formatRate,
  formatTable,
  oneLine,
  pad,
  right,
  visibleLength,
  wrap,
} from "../terminal/format.ts";
import { withoutColors } from "../terminal/safe_text.ts";
import { type Paint, paintFor } from "../terminal/terminal.ts";
import { type ColumnName, COLUMNS, queuesInOrder } from "./queue_order.ts";
import { INITIAL_STATE, type TopState } from "./top_state.ts";

/** The data to render. */
export interface TopView {
  readonly clusterId: string;
  /** Absent until the first statistics arrive. */
  readonly overview?: Overview | undefined;
  /** Node and shard data, if it is newer than `overview`. */
  readonly cluster?: LiveClusterStats | undefined;
  /** Why the last refresh failed. */
  readonly problem?: string | undefined;
  /**
   * Why the selected queue's messages are waiting, one sentence per partition. Absent until loaded.
   */
  readonly reasons?: readonly string[] | undefined;
}

export interface Area {
  readonly columns: number;
  readonly rows: number;
}

/** The widths of the numeric columns. */
const WIDTHS = COLUMNS.slice(1).map((title) => Math.max(5, title.length));

/** In a narrow terminal, trailing numeric columns are dropped to keep this width for names. */
const NAME_COLUMNS_MIN = 16;
const NAME_COLUMNS_MAX = 64;

/** The node table gets at most 1/`NODES_SHARE` of the rows. */
const NODES_SHARE = 5;

/** A terminal with fewer rows than this shows only the queue table. */
const ROWS_MIN = 12;

/**
 * A fixed number of rows for explanations, so that the queue table does not shift when they change.
 */
const REASON_ROWS = 3;

const KEYS = "↑↓ select  ←→ sort  r reverse  / search  q quit";

/** Returns the number of queues per page. */
export function pageRowsOf(view: TopView, area: Area): number {
  const { rows } = area;
  const head = headLines(view, rows, paintFor(false)).length;
  // The column titles and the key help take one row each.
  return Math.max(1, rows - head - footRows(rows) - 2);
}

function footRows(rows: number): number {
  return rows < ROWS_MIN ? 0 : REASON_ROWS + 1;
}

/** Renders exactly as many lines as the terminal has rows, none wider than the terminal. */
export function drawTop(view: TopView, state: TopState, area: Area, paint: Paint): string[] {
  const { columns, rows } = area;
  const pageRows = pageRowsOf(view, area);
  const queues = view.overview === undefined ? [] : queuesInOrder(view.overview, state);
  const at = queues.findIndex(({ name }) => name === state.selected);
  const start = at < 0 ? 0 : at - at % pageRows;
  const shown = queues.slice(start, start + pageRows);
  const atMs = view.overview?.atMs ?? 0;
  const above = [
    ...headLines(view, rows, paint),
    titleLine(state.column, columns, paint),
    ...shown.map((queue) => queueLine(queue, atMs, columns, queue.name === state.selected, paint)),
    ...(view.overview !== undefined && queues.length === 0 ? [emptyLine(state)] : []),
  ];
  const foot = footRows(rows) === 0 ? [] : ["", ...reasonLines(view, state, columns, paint)];
  const place = queues.length <= pageRows
    ? ""
    : `${formatCount(start + 1)}–${formatCount(start + shown.length)} of ${
      formatCount(queues.length)
    }`;
  const gap = Math.max(0, rows - above.length - foot.length - 1);
  const lines = [...above, ...Array<string>(gap).fill(""), ...foot];
  return [...lines.slice(0, rows - 1), keyLine(state, place, columns, paint)]
    .map((line) => fit(line, columns));
}

function headLines(view: TopView, rows: number, paint: Paint): string[] {
  if (rows < ROWS_MIN) return [];
  const nodeRows = Math.max(1, Math.floor(rows / NODES_SHARE));
  return [
    ...summaryLines(view, paint),
    ...nodeLines(view, nodeRows, paint),
    findingLine(view, paint),
  ];
}

/** The cluster's worst problem, or a blank line, so that the queue table does not shift. */
function findingLine({ overview, cluster = overview }: TopView, paint: Paint): string {
  const [worst] = cluster?.findings ?? [];
  if (worst === undefined) return "";
  return (worst.severity === "critical" ? paint.red : paint.yellow)(
    oneLine(worst.message, Infinity),
  );
}

/** Renders the non-interactive output: all queues, and no key help. */
export function drawPage(
  clusterId: string,
  overview: Overview,
  columns: number,
  paint: Paint,
): string[] {
  const queues = queuesInOrder(overview, INITIAL_STATE);
  return [
    ...headLines({ clusterId, overview }, Infinity, paint),
    titleLine(INITIAL_STATE.column, columns, paint),
    ...queues.map((queue) => queueLine(queue, overview.atMs, columns, false, paint)),
    ...(queues.length === 0 ? [emptyLine(INITIAL_STATE)] : []),
  ].map((line) => line.trimEnd());
}

/** Renders only the cluster summary, for when queue statistics are unavailable. */
export function drawCluster(clusterId: string, cluster: LiveClusterStats, paint: Paint): string[] {
  return headLines({ clusterId, cluster }, Infinity, paint).map((line) => line.trimEnd());
}

/** Truncates an overlong line, which also drops its colors. */
function fit(line: string, columns: number): string {
  return visibleLength(line) <= columns ? line : oneLine(withoutColors(line), columns);
}

function summaryLines(
  { clusterId, overview, cluster = overview }: TopView,
  paint: Paint,
): string[] {
  const title = `${paint.bold("flowmq top")}  cluster ${clusterId}`;
  if (cluster === undefined) return [title];
  const { nodes, shards: { count, leaderless } } = cluster;
  const unreachableIds = nodes.filter(({ connected }) => !connected).map(({ id }) => id);
  const health = [
    formatMany(nodes.length, "node") +
    (unreachableIds.length === 0 ? "" : paint.red(`, unreachable: ${unreachableIds.join(", ")}`)),
    formatMany(count, "shard") +
    (leaderless.length === 0 ? "" : paint.red(`, no leader: ${leaderless.join(", ")}`)),
  ].join("  ");
  if (overview === undefined) return [`${title}  ${health}`];
  const queues = [...overview.queues.values()];
  const total = (count: (queue: LiveQueueStats) => number) =>
    queues.reduce((sum, queue) => sum + count(queue), 0);
  return [
    `${title}  ${health}`,
    [
      `in ${paint.bold(`${formatRate(total(({ rates }) => rates.published))}/s`)}`,
      `out ${paint.bold(`${formatRate(total(({ rates }) => rates.acked))}/s`)}`,
      `${formatCount(total(({ ready }) => ready))} ready`,
      `${formatCount(total(({ leased }) => leased))} leased`,
      `${formatCount(total(({ delayed }) => delayed))} delayed`,
      formatMany(queues.length, "queue"),
    ].join("  "),
  ];
}

/** Renders the node table. If the nodes do not all fit, unhealthy ones come first. */
function nodeLines(
  { overview, cluster = overview }: TopView,
  rowsMax: number,
  paint: Paint,
): string[] {
  if (cluster === undefined) return [];
  const { nodes } = cluster;
  const shown = nodes.length <= rowsMax
    ? nodes
    : [...nodes.filter((node) => !isHealthy(node)), ...nodes.filter(isHealthy)].slice(
      0,
      rowsMax - 1,
    );
  const left = nodes.filter((node) => !shown.includes(node));
  const table = formatTable(
    ["node", "state", ...right("leads"), "version", ...right("disk free", "memory", "uptime")],
    shown.map((node) => {
      const { id, leads, version, diskFreeBytes, isDiskLow, memoryBytes, uptimeMs } = node;
      const freeSpace = diskFreeBytes == null ? "-" : formatBytes(diskFreeBytes);
      return [
        String(id),
        stateCell(node, paint),
        formatCount(leads),
        version ?? "-",
        isDiskLow === true ? paint.red(freeSpace) : freeSpace,
        memoryBytes === undefined ? "-" : formatBytes(memoryBytes),
        uptimeMs === undefined ? "-" : formatMs(uptimeMs),
      ];
    }),
    paint.dim,
  );
  if (left.length === 0) return table;
  const others = left.every(isHealthy) ? "all healthy" : paint.red("some unhealthy");
  return [...table, `and ${formatMany(left.length, "other node")}, ${others}`];
}

function isHealthy({ connected, state = "up", isDiskLow = false }: LiveNodeStats): boolean {
  return connected && state === "up" && !isDiskLow;
}

function stateCell(
  { connected, state, membership, isDrained }: LiveNodeStats,
  paint: Paint,
): string {
  const isDown = !connected || state === "down" || state === "cut off";
  const told = state ?? (connected ? "connected" : "unreachable");
  const change = membership === "joining" || membership === "leaving"
    ? `, ${membership}`
    : isDrained
    ? ", drained"
    : "";
  return (isDown ? paint.red : told === "up" ? paint.green : paint.yellow)(told) + change;
}

function titleLine(sorted: ColumnName, columns: number, paint: Paint): string {
  const [queue, ...others] = COLUMNS.map((name) => name === sorted ? name.toUpperCase() : name);
  return row(`  ${queue}`, others, columns, paint.dim);
}

function queueLine(
  queue: LiveQueueStats,
  atMs: number,
  columns: number,
  isSelected: boolean,
  paint: Paint,
): string {
  const { name, condition, ready, leased, delayed, dead, oldestAt, rates, consumers } = queue;
  const suffix = ["paused", "stalled", "failing", "halted", "quarantined"].includes(condition)
    ? ` ${condition}`
    : "";
  const width = nameWidth(columns) - 2 - suffix.length;
  const shown = oneLine(name, Math.max(1, width)) + (suffix === "" ? "" : paint.yellow(suffix));
  const cells = [
    shortCount(ready),
    shortCount(leased),
    shortCount(delayed),
    shortCount(dead),
    oldestAt === undefined ? "-" : shortAge(atMs - Date.parse(oldestAt)),
    shortRate(rates.published),
    shortRate(rates.acked),
    shortCount(consumers),
  ];
  if (condition === "noConsumer") cells[7] = paint.yellow(cells[7]!);
  return isSelected
    ? row(`> ${paint.bold(shown)}`, cells, columns)
    : row(`  ${shown}`, cells, columns);
}

function row(
  name: string,
  cells: readonly string[],
  columns: number,
  paint: (text: string) => string = (text) => text,
): string {
  const numbers = widthsIn(columns).map((width, i) => ` ${pad(cells[i]!, width, "right")}`);
  return paint(pad(name, nameWidth(columns)) + numbers.join(""));
}

/** Names get the width that the numbers leave, capped so that the numbers stay close to them. */
function nameWidth(columns: number): number {
  const left = columns - widthsIn(columns).reduce((sum, width) => sum + width + 1, 0);
  return Math.min(left, NAME_COLUMNS_MAX);
}

/** Returns the widths of the numeric columns that fit. */
function widthsIn(columns: number): number[] {
  let end = 0;
  return WIDTHS.filter((width) => (end += width + 1) <= columns - NAME_COLUMNS_MIN);
}

function emptyLine({ search }: TopState): string {
  return search === ""
    ? "  no queues yet: create one with flowmq queue add or flowmq pub"
    : "  no queue matches the search";
}

/** Shows why the last refresh failed, or else why the selected queue is waiting. */
function reasonLines(
  { problem, reasons }: TopView,
  { selected: chosen }: TopState,
  columns: number,
  paint: Paint,
): string[] {
  if (problem !== undefined) return textLines(problem, columns).map(paint.red);
  if (chosen === undefined) {
    return textLines("Select a queue to see why its messages are waiting.", columns);
  }
  const text = reasons?.map((reason) => `${reason}.`).join(" ") ?? "…";
  return textLines(text, columns);
}

/**
 * Wraps text into exactly `REASON_ROWS` lines. The text may contain untrusted queue and client
 * names.
 */
function textLines(text: string, columns: number): string[] {
  const lines = wrap(oneLine(text, Infinity), columns);
  const last = oneLine(lines.slice(REASON_ROWS - 1).join(" "), columns);
  return Array.from({ length: REASON_ROWS }, (_, i) => {
    return (i === REASON_ROWS - 1 ? last : lines[i]) ?? "";
  });
}

function keyLine(state: TopState, place: string, columns: number, paint: Paint): string {
  const { isTyping, search } = state;
  const keys = isTyping
    ? `search: ${search}_  (Enter to apply, Esc to clear)`
    : search === ""
    ? KEYS
    : `search: ${search}  (Esc to clear)`;
  const text = oneLine(keys, columns - place.length - 1);
  return paint.dim(pad(text, columns - place.length) + place);
}

/** Formats a count in at most five characters. */
function shortCount(count: number): string {
  if (count < 100_000) return String(count);
  for (const [unit, size] of [["k", 1e3], ["M", 1e6], ["G", 1e9]] as const) {
    const value = count / size;
    if (value < 999.5) return `${value < 9.95 ? value.toFixed(1) : value.toFixed(0)}${unit}`;
  }
  return `${(count / 1e12).toFixed(0)}T`;
}

function shortRate(rate: number): string {
  return rate < 100 ? formatRate(rate) : shortCount(Math.round(rate));
}

/** Formats an age in at most four characters. */
function shortAge(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1_000));
  if (seconds < 100) return `${seconds}s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 100) return `${minutes}m`;
  const hours = Math.round(minutes / 60);
  return hours < 48 ? `${hours}h` : `${Math.round(hours / 24)}d`;
}
