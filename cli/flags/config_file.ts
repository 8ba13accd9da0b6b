/**
 * Reads the `--config` file: TOML settings with the same names and values as the flags.
 *
 * The file is parsed one setting at a time, so that one error does not hide another and each has a
 * line number. `@std/toml` parses only the values, because it reports no line numbers and silently
 * drops duplicate keys.
 *
 * @module
 */

import { parseToml } from "../terminal/std.ts";
import { closestWord } from "../../lib/text/edit_distance.ts";
import { type ExplicitValue, flagName, parseFlagValue } from "./arguments.ts";
import { fileFailure } from "../terminal/describe_error.ts";
import { UsageError } from "../terminal/failures.ts";
import type { Flag, Flags } from "./flags.ts";
import { dirname, resolve } from "../terminal/paths.ts";
import { decodeText } from "../terminal/text_input.ts";

/** An invalid setting. */
export interface ConfigProblem {
  readonly line: number;
  /** The name as written in the file. */
  readonly name: string;
  /** One line that states the problem and the fix. */
  readonly problem: string;
}

export interface ConfigFile {
  /** The valid settings, by flag key. */
  readonly settings: ReadonlyMap<string, ExplicitValue & { readonly line: number }>;
  readonly problems: readonly ConfigProblem[];
}

/** Returns the name of a flag's setting in the config file, such as `log-level` for `logLevel`. */
export function settingName(key: string): string {
  return flagName(key).slice(2);
}

/**
 * Returns the settings in a config file.
 *
 * @throws {UsageError} If any setting is invalid.
 */
export function loadSettings(path: string, flags: Flags): ConfigFile["settings"] {
  const { settings, problems: [first, ...others] } = readConfig(path, flags);
  if (first === undefined) return settings;
  const more = others.length === 0
    ? ""
    : ` (and ${others.length} more: see flowmq config check ${path})`;
  throw new UsageError(`${path}:${first.line}: ${first.problem}${more}`);
}

/**
 * Reads a config file, collecting all problems instead of throwing.
 *
 * @throws {UsageError} If the file cannot be read.
 */
export function readConfig(path: string, flags: Flags): ConfigFile {
  const settings = new Map<string, ExplicitValue & { readonly line: number }>();
  const problems: ConfigProblem[] = [];
  const lines = new Map<string, number>();
  const keys = new Map(Object.keys(flags).map((key) => [settingName(key), key]));
  for (const { line, name, written, value } of parseEntries(readFile(path))) {
    try {
      const key = keys.get(name);
      if (key === undefined) throw new UsageError(unknownSettingMessage(name, keys.keys()));
      const earlier = lines.get(name);
      if (earlier !== undefined) {
        throw new UsageError(`${name} is already set on line ${earlier}: remove one of them`);
      }
      lines.set(name, line);
      const flag = flags[key]!;
      if (value === undefined) throw new UsageError(invalidValueMessage(name, written, flag));
      const texts = toFlagTexts(value, name, flag, path);
      const read = parseFlagValue(flag, texts, name);
      if (typeof read === "string" && typeof value !== "string") {
        throw new UsageError(invalidValueMessage(name, String(value), flag));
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

/** A raw setting from the file. */
interface Entry {
  readonly line: number;
  readonly name: string;
  /** The text after the equals sign. */
  readonly written: string;
  /** The parsed value, or `undefined` if the text is not valid TOML. */
  readonly value: unknown;
}

/**
 * Matches `NAME = VALUE` or `[SECTION]`. Tolerates a wrong or missing equals sign, so that the
 * error can still name the setting.
 */
const entryPattern = /^(["']?)([^"'\s=:[]+|\[.*?\]+)\1\s*(=|:|\s|$)\s*(.*)$/s;

function* parseEntries(text: string): Generator<Entry> {
  const lines = text.split(/\r\n?|\n/);
  for (let i = 0; i < lines.length; i++) {
    const first = lines[i]!.trim();
    if (first === "" || first.startsWith("#")) continue;
    const line = i + 1;
    const [, , name = first, sign, rest = ""] = entryPattern.exec(first) ?? [];
    let written = rest;
    let value = sign === "=" ? readToml(written) : undefined;
    // An array may span several lines.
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
    const { value, ...others } = parseToml(`value = ${written}`);
    // Reject control characters and U+FFFD. They are signs of a mistake: TOML reads the `\f` in
    // "C:\flowmq" as a form feed, and U+FFFD replaces undecodable bytes.
    const isText = !/[\p{Cc}\uFFFD]/u.test([value].flat().join(""));
    return isText && Object.keys(others).length === 0 ? value : undefined;
  } catch {
    return undefined;
  }
}

function unknownSettingMessage(name: string, names: Iterable<string>): string {
  if (name.startsWith("[")) return `sections are not supported: remove ${name}`;
  const suggestion = closestWord(name, names);
  return `unknown setting ${name}` +
    (suggestion === undefined
      ? " (flowmq config print lists them all)"
      : `; did you mean ${suggestion}?`);
}

/** Suggests the correct form of an invalid TOML value, such as an unquoted string. */
function invalidValueMessage(name: string, written: string, flag: Flag): string {
  const text = written.replace(/(^|\s)#.*$/s, "").replaceAll(/^["'“”„‘’\s]+|["'“”‘’;,\s]+$/g, "");
  const isSwitch = flag.kind === "switch" || flag.kind === "toggle";
  const corrected = isSwitch
    ? String(!/^(no|off|false)$/i.test(text))
    : written.startsWith("[")
    ? `["…", "…"]`
    : quoted(flag.isSecret === true || text === "" ? "…" : text);
  return `cannot read the value of ${name}: write ${name} = ${corrected}`;
}

/**
 * Quotes a TOML string. Prefers single quotes if the text has backslashes, which are literal there.
 */
function quoted(text: string): string {
  return text.includes("\\") && !text.includes("'") ? `'${text}'` : JSON.stringify(text);
}

/** Converts a TOML value to its command-line form. */
function toFlagTexts(value: unknown, name: string, flag: Flag, path: string): string[] {
  const parts = [value].flat().map((part) => {
    if (part !== "" && ["string", "number", "boolean"].includes(typeof part)) return String(part);
    throw new UsageError(`${name} has an empty or unsupported value: remove it to use the default`);
  });
  if (flag.kind === "list") return parts;
  if (flag.kind === "value" && flag.hasParts === true) return [parts.join(",")];
  if (Array.isArray(value)) throw new UsageError(`${name} must be a single value, not a list`);
  const [text] = parts as [string];
  if (flag.kind === "value" && flag.isPath === true && /^[~$]/.test(text)) {
    throw new UsageError(
      `${name} starts with ${text[0]}, which is not expanded: use an absolute path`,
    );
  }
  // Relative paths are resolved against the config file, not the working directory.
  return [flag.kind === "value" && flag.isPath === true ? resolve(dirname(path), text) : text];
}
