/**
 * Formats numbers and tables for display.
 *
 * @module
 */

import { eastAsianWidth } from "npm:get-east-asian-width@1.7.0";
import { threeDigits } from "../../lib/text/sizes.ts";
import { safeLine, withoutColors } from "./safe_text.ts";
import { formatCount, formatMany } from "../../lib/text/counts.ts";
import type { Paint } from "./terminal.ts";

export { formatBytes } from "../../lib/text/sizes.ts";

export { formatCount, formatMany };

/** Formats a duration with three digits and a suitable unit. */
export function formatMs(ms: number): string {
  if (ms < 999.5) return `${threeDigits(ms)} ms`;
  if (ms < 59_950) return `${threeDigits(ms / 1_000)} s`;
  const seconds = Math.round(ms / 1_000);
  if (seconds < 3_600) return twoUnits(seconds, 60, "min", "s");
  const minutes = Math.round(seconds / 60);
  if (minutes < 1_440) return twoUnits(minutes, 60, "h", "min");
  return twoUnits(Math.round(minutes / 60), 24, "d", "h");
}

/** Splits a count of `small` units into `large` ones and a remainder, which is omitted if 0. */
function twoUnits(count: number, perLarge: number, large: string, small: string): string {
  const rest = count % perLarge;
  return `${Math.floor(count / perLarge)} ${large}${rest === 0 ? "" : ` ${rest} ${small}`}`;
}

/** Formats a rate, with one decimal if it is below 100. */
export function formatRate(rate: number): string {
  if (rate >= 100) return formatCount(Math.round(rate));
  return rate === 0 ? "0" : rate < 0.05 ? "<0.1" : rate.toFixed(1);
}

export interface Column {
  readonly title: string;
  /** Defaults to left. */
  readonly align?: "left" | "right";
}

/** Creates right-aligned columns, for numbers. */
export function right(...titles: string[]): Column[] {
  return titles.map((title) => ({ title, align: "right" }));
}

/**
 * Returns the display width of text, ignoring color marks (the placeholders for ANSI codes in
 * `safe_text.ts`).
 */
export function visibleLength(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  const letters = withoutColors(text).replaceAll(/[\p{Mn}\p{Me}\u200c\u200d]/gu, "");
  let width = 0;
  for (const letter of letters) width += eastAsianWidth(letter.codePointAt(0)!);
  return width;
}

/** Pads text with spaces to a display width. */
export function pad(text: string, width: number, align: "left" | "right" = "left"): string {
  const space = " ".repeat(Math.max(0, width - visibleLength(text)));
  return align === "right" ? space + text : text + space;
}

/**
 * Formats a table. Each column is as wide as its widest cell, with two spaces between columns.
 * Cells may contain color marks, and newlines in cells are escaped.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const lines = formatTable(
 *   ["queue", ...right("ready")],
 *   [["mail", "7"], ["x", "1,200"]],
 * );
 * assertEquals(lines, ["queue  ready", "mail       7", "x      1,200"]);
 * ```
 */
export function formatTable(
  titles: readonly (string | Column)[],
  cells: readonly (readonly string[])[],
  paintTitle: (text: string) => string = (text) => text,
): string[] {
  const columns = titles.map((one): Column => typeof one === "string" ? { title: one } : one);
  const rows = cells.map((row) => row.map(safeLine));
  const widths = columns.map((column, i) =>
    rows.reduce(
      (width, row) => Math.max(width, visibleLength(row[i] ?? "")),
      visibleLength(column.title),
    )
  );
  function formatRow(row: readonly string[], paint: (text: string) => string): string {
    const parts = columns.map((column, i) => pad(paint(row[i] ?? ""), widths[i]!, column.align));
    return parts.join("  ").trimEnd();
  }
  return [
    formatRow(columns.map((column) => column.title), paintTitle),
    ...rows.map((row) => formatRow(row, (text) => text)),
  ];
}

/** A cell of a table. A number is a count, and is aligned right. */
export type Cell = string | number | { readonly right: string } | undefined;

/** Creates a right-aligned cell, for a quantity or an id. */
export function alignRight(text: string | number): Cell {
  return { right: String(text) };
}

/**
 * Formats rows whose keys are the titles of the columns. A cell that is `undefined` shows a dash,
 * and a column with only such cells is omitted. Without rows, there are no lines.
 */
export function formatRows(rows: readonly Record<string, Cell>[], paint: Paint): string[] {
  if (rows.length === 0) return [];
  const titles = Object.keys(rows[0]!).filter((title) =>
    rows.some((row) => row[title] !== undefined)
  );
  const isText = (cell: Cell = ""): boolean => typeof cell === "string";
  return formatTable(
    titles.flatMap((title) => rows.every((row) => isText(row[title])) ? { title } : right(title)),
    rows.map((row) => titles.map((title) => textOf(row[title]))),
    paint.dim,
  );
}

function textOf(cell: Cell = "-"): string {
  if (typeof cell === "object") return cell.right;
  return typeof cell === "number" ? formatCount(cell) : cell;
}

/** Wraps text at spaces. */
export function wrap(text: string, width: number): string[] {
  const lines: string[] = [];
  for (const paragraph of text.split("\n")) {
    let line = "";
    for (const word of paragraph.split(" ")) {
      if (line !== "" && visibleLength(line) + 1 + visibleLength(word) > width) {
        lines.push(line);
        line = word;
      } else {
        line = line === "" ? word : `${line} ${word}`;
      }
    }
    lines.push(line);
  }
  return lines;
}

/** Makes untrusted text a safe single line, truncated with an ellipsis to `columns`. */
export function oneLine(text: string, columns: number): string {
  const line = safeLine(text.replaceAll(/[\r\n\t]+/g, " "));
  if (visibleLength(line) <= columns) return line;
  let start = "";
  let left = columns - 1;
  for (const letter of line) {
    left -= visibleLength(letter);
    if (left < 0) break;
    start += letter;
  }
  return `${start}…`;
}
