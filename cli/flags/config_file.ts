/**
 * The file of `--config`: settings in TOML, each with the name and the values of its flag.
 *
 * The file is read setting by setting, so that one mistake hides no other, and every setting has a line to
 * name. `@std/toml` reads the values only: it tells no lines, and of two settings with one name it drops one.
 *
 * @module
 */

import { parse } from "npm:deno-std@1.4.0/toml/parse.js";
import { closestWord } from "../../text/edit_distance.ts";
import { flagName, type Given, readValue } from "./arguments.ts";
import { fileFailure } from "../terminal/describe_error.ts";
import { UsageError } from "../terminal/failures.ts";
import type { Flag, Flags } from "./flags.ts";
import { dirname, resolve } from "../terminal/paths.ts";
import { decodeText } from "../terminal/text_input.ts";

/** A setting that cannot be used. */
export interface Problem {
  readonly line: number;
  /** As it is written in the file. */
  readonly name: string;
  /** What is wrong, and what to write; one line. */
  readonly problem: string;
}

/** What a file says. */
export interface ConfigFile {
  /** By the keys of the flags. */
  readonly settings: ReadonlyMap<string, Given & { readonly line: number }>;
  readonly problems: readonly Problem[];
}

/** Says how a setting is called in a file. */
export function settingName(key: string): string {
  return flagName(key).slice(2);
}

/**
 * Reads a file of settings for a command to use.
 *
 * @throws {UsageError} If anything in it cannot be used.
 */
export function settingsOf(path: string, flags: Flags): ConfigFile["settings"] {
  const { settings, problems: [first, ...others] } = readConfig(path, flags);
  if (first === undefined) return settings;
  const more = others.length === 0
    ? ""
    : ` (and ${others.length} more: see flowmq config check ${path})`;
  throw new UsageError(`${path}:${first.line}: ${first.problem}${more}`);
}

/**
 * Reads a file of settings, with all that is wrong in it.
 *
 * @throws {UsageError} If the file cannot be read.
 */
export function readConfig(path: string, flags: Flags): ConfigFile {
  const settings = new Map<string, Given & { readonly line: number }>();
  const problems: Problem[] = [];
  const lines = new Map<string, number>();
  const keys = new Map(Object.keys(flags).map((key) => [settingName(key), key]));
  for (const { line, name, written, value } of entriesOf(readFile(path))) {
    try {
      const key = keys.get(name);
      if (key === undefined) throw new UsageError(unknown(name, keys.keys()));
      const earlier = lines.get(name);
      if (earlier !== undefined) {
        throw new UsageError(
          `${name} is there twice, on line ${earlier} too: leave one of them out`,
        );
      }
      lines.set(name, line);
      const flag = flags[key]!;
      if (value === undefined) throw new UsageError(unreadable(name, written, flag));
      const texts = textsOf(value, name, flag, path);
      const read = readValue(flag, texts, name);
      if (typeof read === "string" && typeof value !== "string") {
        throw new UsageError(unreadable(name, String(value), flag));
      }
      settings.set(key, { value: read, texts, from: "file", place: `${path}:${line}`, line });
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      problems.push({ line, name, problem: error.message });
    }
  }
  return { settings, problems };
}

function readFile(path: string): string {
  try {
    return decodeText(Deno.readFileSync(path));
  } catch (error) {
    throw new UsageError(`cannot read ${path}: ${fileFailure(error)}`);
  }
}

/** A setting as it stands in the file. */
interface Entry {
  readonly line: number;
  readonly name: string;
  /** What stands behind the equals sign. */
  readonly written: string;
  /** What TOML makes of it; `undefined` if it is no TOML. */
  readonly value: unknown;
}

/** `NAME = VALUE`, or `[SECTION]`. The sign may be wrong or missing, so that the name can be told then, too. */
const entryPattern = /^(["']?)([^"'\s=:[]+|\[.*?\]+)\1\s*(=|:|\s|$)\s*(.*)$/s;

function* entriesOf(text: string): Generator<Entry> {
  const lines = text.split(/\r\n?|\n/);
  for (let i = 0; i < lines.length; i++) {
    const first = lines[i]!.trim();
    if (first === "" || first.startsWith("#")) continue;
    const line = i + 1;
    const [, , name = first, sign, rest = ""] = entryPattern.exec(first) ?? [];
    let written = rest;
    let value = sign === "=" ? readToml(written) : undefined;
    // A list may go over several lines.
    while (
      value === undefined && written.startsWith("[") && i + 1 < lines.length &&
      !/^\s*[\w-]+\s*=/.test(lines[i + 1]!)
    ) {
      written += `\n${lines[++i]!.trim()}`;
      if (lines[i]!.includes("]")) value = readToml(written);
    }
    yield { line, name, written, value };
  }
}

function readToml(written: string): unknown {
  try {
    const { value, ...others } = parse(`value = ${written}`) as Record<string, unknown>;
    // `\f` in "C:\flowmq" is a control character to TOML, and U+FFFD was no text.
    const isText = !/[\p{Cc}\uFFFD]/u.test([value].flat().join(""));
    return isText && Object.keys(others).length === 0 ? value : undefined;
  } catch {
    return undefined;
  }
}

function unknown(name: string, names: Iterable<string>): string {
  if (name.startsWith("[")) return `settings stand in no section: leave ${name} out`;
  const close = closestWord(name, names);
  return `unknown setting ${name}` +
    (close === undefined ? " (flowmq config print lists them all)" : `; did you mean ${close}?`);
}

/** Says what to write instead of a value that is no TOML, such as text without quotes. */
function unreadable(name: string, written: string, flag: Flag): string {
  const text = written.replace(/(^|\s)#.*$/s, "").replaceAll(/^["'“”„‘’\s]+|["'“”‘’;,\s]+$/g, "");
  const isSwitch = flag.kind === "switch" || flag.kind === "toggle";
  const right = isSwitch
    ? String(!/^(no|off|false)$/i.test(text))
    : written.startsWith("[")
    ? `["…", "…"]`
    : quoted(flag.isSecret === true || text === "" ? "…" : text);
  return `cannot read the value of ${name}: write ${name} = ${right}`;
}

/** Text as TOML has it: in single quotes, a backslash is a backslash. */
function quoted(text: string): string {
  return text.includes("\\") && !text.includes("'") ? `'${text}'` : JSON.stringify(text);
}

/** Brings a value to the form that it has on the command line. */
function textsOf(value: unknown, name: string, flag: Flag, path: string): string[] {
  const parts = [value].flat().map((part) => {
    if (part !== "" && ["string", "number", "boolean"].includes(typeof part)) return String(part);
    throw new UsageError(`${name} has no value that can be used: leave it out for the default`);
  });
  if (flag.kind === "list") return parts;
  if (flag.kind === "value" && flag.hasParts === true) return [parts.join(",")];
  if (Array.isArray(value)) throw new UsageError(`${name} takes one value, and no list`);
  const [text] = parts as [string];
  if (flag.kind === "value" && flag.isPath === true && /^[~$]/.test(text)) {
    throw new UsageError(
      `${name} starts with ${text[0]}, which is not expanded: write the whole path`,
    );
  }
  // Paths in a file begin where the file is, wherever the node is started.
  return [flag.kind === "value" && flag.isPath === true ? resolve(dirname(path), text) : text];
}
