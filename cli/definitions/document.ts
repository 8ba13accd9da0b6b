/**
 * The text of a definitions file: YAML, or JSON, which is a subset of it.
 *
 * @module
 */

import {
  DEFAULT_SCALAR_STYLE_RULES,
  dump,
  SCALAR_STYLE,
  type ScalarLayout,
} from "npm:js-yaml@5.7.1";
import { countValues } from "../../lib/text/lossless_json.ts";
import { formatCount } from "../terminal/format.ts";
import { safeLine } from "../terminal/safe_text.ts";
import { hasExportedSections } from "./file_version.ts";
import type { Finding, Path } from "./model.ts";
import { DEFINITIONS_LIMIT, hasTooManyValues, isTooDeep, VALUES_MAX } from "./syntax/limits.ts";
import { plainValueProblem } from "./syntax/mistakes.ts";
import {
  lineCounter,
  type LineFinding,
  type Place,
  readYaml,
  type Syntax,
  UNREAD,
} from "./syntax/yaml.ts";

export type { LineFinding };

export interface ParsedDocument {
  /** `undefined` if there are `problems`. */
  readonly value: unknown;
  /** Syntax errors and duplicate keys. */
  readonly problems: readonly LineFinding[];
  /** Whether the text cannot have been truncated: it is JSON, or ends with YAML's end marker. */
  readonly isComplete: boolean;
  /** 1 for an export that states no version (`file_version.ts`). */
  readonly impliedVersion: number | undefined;
  readonly lastLine: number;
  locate(finding: Finding): LineFinding;
}

export function parseText(saved: string): ParsedDocument {
  const text = saved.replaceAll(/\r\n?/g, "\n");
  const syntax = refuseManyValues(text) ?? readPlainJson(text) ?? readYaml(text);
  const { value, problems, invisibles, isComplete } = syntax;
  const isExport = hasExportedSections(value) && hasExportedLayout(text, value);
  // An export of version 1 does not quote these values, and its names are those of a cluster.
  const all = isExport ? problems : [...problems, ...invisibles].sort((a, b) => a.line - b.line);
  return {
    value: all.length === 0 ? value : undefined,
    problems: all,
    impliedVersion: isExport ? 1 : undefined,
    isComplete,
    lastLine: lineCounter(text)(text.trimEnd().length),
    locate: ({ path = [], first, message }) => ({
      line: lineAt(syntax.root, path),
      message: first ? `${message} (the first is on line ${lineAt(syntax.root, first)})` : message,
    }),
  };
}

function refuseManyValues(text: string): Syntax | undefined {
  if (!hasTooManyValues(text)) return undefined;
  const message = `The file has more than ${formatCount(VALUES_MAX)} lines or values, the limit ` +
    `for definitions: ${DEFINITIONS_LIMIT.fix}`;
  return { ...UNREAD, problems: [{ line: 1, message }] };
}

/** Reads JSON in which {@linkcode readYaml} would find no problem, in a fraction of the time. */
function readPlainJson(text: string): Syntax | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (typeof value !== "object" || isTooDeep(value) || /\d\.000\b/.test(text)) return undefined;
  const kept = JSON.stringify(value);
  // `JSON.parse()` keeps only the last of duplicate keys.
  if (countValues(kept) < countValues(text) || kept.includes('"__proto__"')) return undefined;
  // RabbitMQ exports one line. Otherwise the lines are read when the first finding needs them.
  let root = text.trimEnd().includes("\n") ? undefined : UNREAD.root;
  return {
    ...UNREAD,
    value,
    isComplete: true,
    get root(): Place {
      return root ??= readYaml(text).root;
    },
  };
}

/** Releases differ in how they quote and escape values, so this compares the rest. */
function hasExportedLayout(text: string, value: unknown): boolean {
  const written = text.trim();
  if (written.endsWith("\n...")) {
    return indentationOf(written) === indentationOf(writeText(value, "yaml").trim());
  }
  const unquoted = (json: string): string => json.replaceAll(/["\\]/g, "").trim();
  const json = written.includes("\n") ? writeText(value, "json") : safeLine(JSON.stringify(value));
  return unquoted(json) === unquoted(written);
}

/** The value of an explicit key (`? key`) counts as part of that key's line. */
function indentationOf(yaml: string): string {
  return yaml.replaceAll(/\n *: /g, "").replaceAll(/((?: |- )*)[^\n]*/g, "$1");
}

/** The line of the key or item at a path, or else of the closest one that encloses it. */
function lineAt(place: Place, [part, ...rest]: Path): number {
  const child = part === undefined ? undefined : place.children?.get(part);
  return child === undefined ? place.line : lineAt(child, rest);
}

export function writeText(value: unknown, format: "yaml" | "json"): string {
  if (format === "json") return JSON.stringify(value, null, 2) + "\n";
  // The default rules quote words such as `no`, which tools like Helm would read as booleans.
  const scalarStyleRules = [quoteAmbiguous, ...Object.values(DEFAULT_SCALAR_STYLE_RULES)];
  const yaml = dump(value, {
    noRefs: true,
    lineWidth: -1,
    quoteStyle: "double",
    maxOutputLength: Infinity,
    maxDepth: Infinity,
    scalarStyleRules,
  });
  return `${yaml}...\n`;
}

/** Keeps each value on one line, and quotes what the reader would report as a mistake. */
function quoteAmbiguous(layout: ScalarLayout): void {
  const { value } = layout.node;
  if (value.includes("\n") || plainValueProblem(value)) layout.style = SCALAR_STYLE.DOUBLE_QUOTED;
}
