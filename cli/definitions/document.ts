/**
 * The text of a definitions file: YAML, or JSON, which is a subset of it.
 *
 * @module
 */

import {
  Document,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  type Pair,
  parseDocument,
  visit,
} from "npm:yaml@2.9.1";
import { safeLine } from "../terminal/safe_text.ts";
import { hasExportedSections } from "./file_version.ts";
import type { Finding, Path } from "./model.ts";

/** A finding whose line is known. */
export interface LineFinding {
  readonly line: number;
  readonly message: string;
}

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

/** Every queue of a cluster may use one anchor. */
const ALIASES_MAX = 100_000;

const NO_COMMENTS = "JSON has no // comments: remove it, or start it with #";

const NO_BREAK_SPACE = "The line has a no-break space (U+00A0): replace it with a normal space";

const INVISIBLE_CHARACTER = "The value starts or ends with an invisible character";

/** A name that is copied with such a character looks the same, but names another queue. */
const INVISIBLE_EDGE = /^[\p{Zs}\p{Cf}]|[\p{Zs}\p{Cf}]$/u;

/** Explains a syntax error in a text that was written for another format. */
const FOREIGN_SYNTAX = [
  [/^\s*\[\[[\w.]+\]\]\s*$|^\s*\w+ = /m, "The file looks like TOML: write YAML or JSON"],
  [/(^|\s)\/\/ /m, NO_COMMENTS],
  [/^[ -]*\u00a0|^[^#\n]*(:\u00a0|\u00a0:)/m, NO_BREAK_SPACE],
] as const;

export function parseText(saved: string): ParsedDocument {
  // YAML allows CR as a line end, but the library does not.
  const text = saved.replaceAll(/\r\n?/g, "\n");
  const lineCounter = new LineCounter();
  // Pretty errors would quote the file, which may contain secrets. The library's own check for
  // duplicate keys takes quadratic time, and does not name the key.
  const document = parseDocument(text, {
    lineCounter,
    merge: true,
    prettyErrors: false,
    stringKeys: true,
    uniqueKeys: false,
  });
  const lineAt = (offset: number): number => Math.max(1, lineCounter.linePos(offset).line);
  const lineOf = (node: unknown): number => lineAt(isNode(node) ? node.range?.[0] ?? 0 : 0);
  // Later errors are mostly consequences of the first.
  const problems: LineFinding[] = [...document.errors, ...document.warnings].slice(0, 1)
    .map(({ code, pos, message }) => ({
      line: lineAt(pos[0]),
      message: code === "MULTIPLE_DOCS"
        ? "The file has several YAML documents: merge them into one"
        : `Invalid YAML or JSON: ${message.replace(/: .*/s, "")}`,
    }));
  const foreign = FOREIGN_SYNTAX.find(([start]) => problems.length > 0 && start.test(text));
  if (foreign !== undefined) {
    problems[0] = { line: lineAt(text.search(foreign[0])), message: foreign[1] };
  }
  const anchors = new Set<string>();
  const invisibles: LineFinding[] = [];
  visit(document, (role, node, ancestors) => {
    if (isAlias(node) && !anchors.has(node.source)) {
      const message = "Unknown YAML alias: put a value that starts with * in quotes";
      problems.push({ line: lineOf(node), message });
    }
    if (isNode(node) && !isAlias(node) && node.anchor) anchors.add(node.anchor);
    const key = role === "value" ? String((ancestors.at(-1) as Pair).key) : undefined;
    const mistake = isScalar(node) && node.type === "PLAIN" && plainValueProblem(node.source!, key);
    if (mistake && mistake !== foreign?.[1]) {
      const list = mistake.startsWith(INVISIBLE_CHARACTER) ? invisibles : problems;
      list.push({ line: lineOf(node), message: mistake });
    }
    if (!isMap(node)) return;
    const seen = new Map<unknown, unknown>();
    for (const { key } of node.items) {
      if (!isScalar(key)) continue;
      if (key.value === "__proto__") {
        problems.push({ line: lineOf(key), message: 'The key "__proto__" is reserved: rename it' });
      }
      const first = seen.get(key.value);
      if (first === undefined) seen.set(key.value, key);
      else {
        const message = `Duplicate key ${
          JSON.stringify(key.value)
        }: remove one of the two (the first is on line ${lineOf(first)})`;
        problems.push({ line: lineOf(key), message });
      }
    }
  });
  let value: unknown;
  try {
    if (problems.length === 0) value = document.toJS({ maxAliasCount: ALIASES_MAX });
  } catch (error) {
    problems.push({ line: 1, message: `Invalid YAML: ${(error as Error).message}` });
  }
  const isExport = hasExportedSections(value) && hasExportedLayout(text, value);
  // An export of version 1 does not quote these values, and its names are those of a cluster.
  const all = isExport ? problems : [...problems, ...invisibles].sort((a, b) => a.line - b.line);
  const { contents, directives } = document;
  return {
    value: all.length === 0 ? value : undefined,
    problems: all,
    impliedVersion: isExport ? 1 : undefined,
    isComplete: directives.docEnd || isCollection(contents) && contents.flow === true,
    lastLine: lineAt(text.trimEnd().length),
    locate: ({ path = [], first, message }) => ({
      line: lineOf(nodeAt(contents, path)),
      message: first
        ? `${message} (the first is on line ${lineOf(nodeAt(contents, first))})`
        : message,
    }),
  };
}

/** Compares without quotes and escapes, because releases differ in the values that they quote. */
function hasExportedLayout(text: string, value: unknown): boolean {
  const layoutOf = (one: string): string => one.replaceAll(/["\\]/g, "").trim();
  return [writeText(value, "yaml"), writeText(value, "json"), safeLine(JSON.stringify(value))]
    .map(layoutOf).includes(layoutOf(text));
}

/**
 * Valid YAML that is almost never meant. In quotes, it is accepted.
 *
 * @param key The key whose value the text is, if any.
 */
function plainValueProblem(text: string, key?: string): string | undefined {
  if (key === undefined && /^(-?|\w+:)\u00a0|^\w+\u00a0$/.test(text)) return NO_BREAK_SPACE;
  const [invisible] = INVISIBLE_EDGE.exec(text) ?? [];
  if (invisible !== undefined) {
    const code = invisible.codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0");
    return `${INVISIBLE_CHARACTER} (U+${code}): remove it, or put the value in quotes`;
  }
  if (/^[“”‘’„]/.test(text)) return 'The value starts with a typographic quote: use "';
  if (text.startsWith("//")) return NO_COMMENTS;
  // A duration or a limit that is a thousand times too small would delete messages.
  if (/Ms$|ttl|max/.test(key ?? "") && /^[1-9]\d{0,2}\.000$/.test(text)) {
    return `${text} is read as ${Number(text)}: write the number without a separator`;
  }
  if (!text.includes("${")) return undefined;
  return "Variables are not expanded in values: write the value, or put it in quotes to keep the ${";
}

/** The key or item at a path, or else the closest one that encloses it. */
function nodeAt(root: unknown, path: Path): unknown {
  let [found, value] = [root, root];
  for (const part of path) {
    if (isSeq(value) && typeof part === "number") {
      found = value = value.items[part] ?? value;
      continue;
    }
    if (!isMap(value)) break;
    const pair = value.items.find(({ key }) => isScalar(key) && key.value === part);
    if (pair === undefined) break;
    [found, value] = [pair.key, pair.value];
  }
  return found;
}

export function writeText(value: unknown, format: "yaml" | "json"): string {
  if (format === "json") return JSON.stringify(value, null, 2) + "\n";
  // `compat` quotes words such as `no`, which tools like Helm would read as booleans.
  const document = new Document(value, { aliasDuplicateObjects: false, compat: "yaml-1.1" });
  visit(document, {
    Scalar(_, node) {
      const needsQuotes = typeof node.value === "string" && plainValueProblem(node.value);
      if (needsQuotes) node.type = "QUOTE_DOUBLE";
    },
  });
  const yaml = document.toString({
    blockQuote: false,
    doubleQuotedAsJSON: true,
    lineWidth: 0,
    singleQuote: false,
  });
  return `${yaml}...\n`;
}
