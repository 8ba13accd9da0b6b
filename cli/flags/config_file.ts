/**
 * Reads the `--config` file: TOML settings with the same names and values as the flags.
 *
 * @module
 */

import { parse, TomlError } from "npm:smol-toml@1.9.1";
import { decodeText } from "../../lib/text/decode_text.ts";
import { closestWord } from "../../lib/text/edit_distance.ts";
import { type ExplicitValue, flagName, parseFlagValue } from "./arguments.ts";
import { type InputLimit, readFileWithin } from "../terminal/bounded_input.ts";
import { UsageError } from "../terminal/failures.ts";
import type { Flag, Flags } from "./flags.ts";
import { dirname, resolve } from "../terminal/paths.ts";

/** A file with every setting and 64 nodes has less than a tenth of this size. */
export const CONFIG_LIMIT: InputLimit = {
  bytesMax: 256 * 1024,
  kind: "a config file",
  fix: "check the path",
};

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
 * Reads a config file, and collects the problems of all its settings. After a syntax error, that
 * error is the only problem.
 *
 * @throws {UsageError} If the file cannot be read.
 */
export function readConfig(path: string, flags: Flags): ConfigFile {
  const settings = new Map<string, ExplicitValue & { readonly line: number }>();
  const problems: ConfigProblem[] = [];
  const keys = new Map(Object.keys(flags).map((key) => [settingName(key), key]));
  // A file may have CR line ends, or the no-break spaces of a copied example. TOML allows neither.
  const lines = decodeText(readFileWithin(path, CONFIG_LIMIT), path).split(/\r\n?|\n/)
    .map((line) => line.trim().replace(/^([\w-]+)\s*=\s*/, "$1 = "));
  let document: Record<string, unknown>;
  try {
    document = parse(lines.join("\n"));
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    return { settings, problems: [syntaxProblem(error, lines, (name) => flags[keys.get(name)!])] };
  }
  const firstLines = firstLinesOf(lines);
  for (const [name, value] of Object.entries(document)) {
    const line = firstLines.get(name) ?? 1;
    const text = lines[line - 1]!;
    try {
      if (text.startsWith("[")) throw new UsageError(`sections are not supported: remove ${text}`);
      const key = keys.get(name);
      if (key === undefined) throw new UsageError(unknownSettingMessage(name, keys.keys()));
      const flag = flags[key]!;
      const texts = toFlagTexts(value, name, flag, path);
      const read = parseFlagValue(flag, texts, name);
      // A control character is a mistake: TOML reads the `\f` in "C:\flowmq" as a form feed.
      if (/\p{Cc}/u.test(texts.join("")) || typeof read === "string" && typeof value !== "string") {
        throw new UsageError(invalidValueMessage(name, text.replace(NAME, ""), flag));
      }
      settings.set(key, { value: read, texts, from: "file", place: `${path}:${line}`, line });
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      problems.push({ line, name, problem: error.message });
    }
  }
  return { settings, problems };
}

/** The name at the start of a line. It serves only to locate a setting in messages. */
const NAME = /^\[*\s*["']?([\w-]+)["']?\s*[=:.\]\s]\s*/;

/** The first line that starts with each name. */
function firstLinesOf(lines: readonly string[]): Map<string | undefined, number> {
  return new Map(lines.map((text, at) => [NAME.exec(text)?.[1], at + 1] as const).reverse());
}

function syntaxProblem(
  { line, message }: TomlError,
  lines: readonly string[],
  flagOf: (name: string) => Flag | undefined,
): ConfigProblem {
  const text = lines[line - 1] ?? "";
  const name = NAME.exec(text)?.[1] ?? "";
  const flag = flagOf(name);
  // The rest of the message quotes the file, which may contain secrets.
  const reason = message.split("\n")[0]!.replace("Invalid TOML document", "invalid TOML");
  if (flag === undefined) return { line, name, problem: reason };
  const first = firstLinesOf(lines).get(name)!;
  const problem = first < line
    ? `${name} is already set on line ${first}: remove one of them`
    : `${invalidValueMessage(name, text.replace(NAME, ""), flag)} (${reason})`;
  return { line, name, problem };
}

function unknownSettingMessage(name: string, names: Iterable<string>): string {
  const suggestion = closestWord(name, names);
  return `unknown setting ${name}` +
    (suggestion === undefined
      ? " (flowmq config print lists them all)"
      : `; did you mean ${suggestion}?`);
}

/** The lookbehind keeps the search linear. */
const EDGE_PUNCTUATION = /^["'“”„‘’\s]+|(?<!["'“”‘’;,\s])["'“”‘’;,\s]+$/g;

/** Suggests the correct form of an invalid TOML value, such as an unquoted string. */
function invalidValueMessage(name: string, written: string, flag: Flag): string {
  const text = written.replace(/(^|\s)#.*$/s, "").replaceAll(EDGE_PUNCTUATION, "");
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
