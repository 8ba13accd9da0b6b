/**
 * From words on the command line to typed values, by a command's table.
 *
 * A value comes from the command line, else from the flag's variable (`variables.ts`), else from the file
 * that `--config` names, else from the table's default. Whatever is wrong throws a
 * {@linkcode UsageError} with one line for a person. `@std/cli/parse-args` does the splitting; it knows
 * nothing of types, so it is used here only.
 *
 * @module
 */

import { parseArgs } from "npm:deno-std@1.4.0/cli/parse_args.js";
import { closestWord } from "../../text/edit_distance.ts";
import { UsageError } from "../terminal/failures.ts";
import { foreignFlagHint } from "./foreign_flags.ts";
import type { Flag, Flags, FlagValues } from "./flags.ts";
import { variableOf } from "./variables.ts";

/** An argument without a flag, such as the name of a queue. */
export interface Positional {
  /** In capitals, as help shows it. */
  readonly name: string;
  /** One sentence for people. */
  readonly help: string;
  /** Whether there may be several, one behind the other; only the last one of a command. */
  readonly repeats?: boolean;
  /** Whether the command does without it. */
  readonly optional?: boolean;
  /** Whether a dash stands for leaving it out, as it does where a command reads stdin then. */
  readonly dashIsStdin?: boolean;
}

/** The part of a command's description that parsing needs. */
export interface ArgumentTable<F extends Flags> {
  /** The words that call the command, such as `queue add`. */
  readonly name: string;
  readonly positionals: readonly Positional[];
  readonly flags: F;
  /** The flags that the file of `--config` may set as well; none where left out. */
  readonly settings?: Flags;
}

/** What a flag was given, and where. */
export interface Given {
  readonly value: unknown;
  /** As it was written; several of a flag that was repeated. */
  readonly texts: readonly string[];
  readonly from: "flag" | "variable" | "file";
  /** The name of the flag or of the variable, or the file with its line. */
  readonly place: string;
}

/** Reads a file of settings. */
export type SettingsReader = (path: string, settings: Flags) => ReadonlyMap<string, Given>;

/** What a command is called with. */
export interface Arguments<F extends Flags> {
  readonly flags: FlagValues<F>;
  readonly positionals: readonly string[];
  /** Whether a dash stood for stdin behind them. */
  readonly hasDash: boolean;
  /** The flags whose value is not the default, by key. */
  readonly given: ReadonlyMap<keyof F, Given>;
}

/** Says how a flag is written on the command line. */
export function flagName(key: string): string {
  return "--" + key.replaceAll(/[A-Z]/g, (letter) => "-" + letter.toLowerCase());
}

/**
 * Says how a flag is shown in help, with what follows it.
 *
 * @returns For example `--lease DURATION`, or `--[no-]dead-letter-expired`.
 */
export function flagForm(key: string, flag: Flag): string {
  switch (flag.kind) {
    case "switch":
      return flagName(key);
    case "toggle":
      return flagName(key).replace("--", "--[no-]");
    case "value":
    case "list":
      return `${flagName(key)} ${flag.valueName}`;
  }
}

/** What `parseArgs` found, given a type. */
interface SplitArguments {
  /** By flag name without dashes; each use of a flag is one item. */
  readonly values: ReadonlyMap<string, readonly string[]>;
  readonly positionals: readonly string[];
  /** How many of the positionals stand behind `--`, where a dash is a dash. */
  readonly literalCount: number;
  /** The first word that looks like a flag and is none. */
  readonly unknown: string | undefined;
}

/**
 * The one place that touches the untyped parser. Words are brought to a form that leaves it no
 * choice: `-s X` becomes `--server X`, and a switch gets its value, so that it never swallows the
 * word behind it. Two words and no equals sign, as the parser reads `--no-wait=true` as `--wait`.
 */
function split(words: readonly string[], flags: Flags): SplitArguments {
  const switches = new Set<string>();
  const switchedOff = new Map<string, string>();
  const longOfShort = new Map<string, string>();
  const names: string[] = [];
  for (const [key, flag] of Object.entries(flags)) {
    const name = flagName(key).slice(2);
    names.push(name);
    if (takesNoValue(flag)) switches.add(name);
    if (flag.kind === "toggle") switchedOff.set(`no-${name}`, name);
    if (flag.short !== undefined) longOfShort.set(flag.short, name);
  }

  const end = words.indexOf("--");
  const before = end < 0 ? words : words.slice(0, end);
  const normal = before.flatMap((word) => {
    const long = /^-[A-Za-z]/.test(word) ? longOfShort.get(word[1]!) : undefined;
    const full = long === undefined
      ? word
      : word.length === 2
      ? `--${long}`
      : `--${long}=${word.slice(2)}`;
    const { name = "", value = "true" } =
      /^--(?<name>[^=]+)(=(?<value>.*))?$/s.exec(full)?.groups ?? {};
    const off = switchedOff.get(name);
    if (off !== undefined) return [`--${off}`, String(!(truths[value] ?? true))];
    return switches.has(name) ? [`--${name}`, value] : [full];
  });

  let unknown: string | undefined;
  // Switches too are read as text: what stands behind "=" is checked here and not by the parser.
  const literal = end < 0 ? [] : words.slice(end + 1);
  const parsed = parseArgs([...normal, "--", ...literal], {
    string: [...names, "_"],
    collect: names,
    unknown(word: string, key?: string): boolean {
      if (key === undefined) return true;
      unknown ??= word;
      return false;
    },
  }) as { _: string[] } & Record<string, string[]>;

  const values = new Map<string, readonly string[]>();
  for (const name of names) {
    const found = parsed[name];
    if (found !== undefined && found.length > 0) values.set(name, found);
  }
  return { values, positionals: parsed._.map(String), literalCount: literal.length, unknown };
}

/** Whether a flag says all by being there. */
function takesNoValue({ kind }: Flag): boolean {
  return kind === "switch" || kind === "toggle";
}

const truths: Readonly<Record<string, boolean>> = {
  "1": true,
  true: true,
  yes: true,
  on: true,
  "0": false,
  false: false,
  no: false,
  off: false,
};

/** Reads what a flag was given. `shown` names the flag, the variable or the setting in the error. */
export function readValue(flag: Flag, texts: readonly string[], shown: string): unknown {
  const last = texts.at(-1)!;
  const readText = <T>(text: string, parse: (text: string) => T): T => {
    try {
      return parse(text);
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      const written = flag.isSecret === true ? "as it is" : JSON.stringify(text);
      throw new UsageError(`cannot use ${shown} ${written}: ${error.message}`);
    }
  };
  switch (flag.kind) {
    case "switch":
    case "toggle":
      return readText(last, (text) => {
        const truth = truths[text];
        if (truth === undefined) throw new SyntaxError("it is on or off: true or false");
        return truth;
      });
    case "value":
      return readText(last, flag.parse);
    case "list":
      return texts.map((text) => readText(text, flag.parse));
  }
}

/** Takes each flag's value from what was given, else its default. */
export function valuesOf<F extends Flags>(
  flags: F,
  given: ReadonlyMap<PropertyKey, Given>,
): FlagValues<F> {
  return Object.fromEntries(
    Object.entries(flags).map(([key, flag]) => {
      const found = given.get(key);
      return [key, found === undefined ? flag.default : found.value];
    }),
  ) as FlagValues<F>;
}

/**
 * Reads the arguments of a command.
 *
 * @throws {UsageError} If a flag is unknown or lacks its value, a value is not one the flag takes,
 * or there are too many or too few positionals.
 */
export function parseArguments<F extends Flags>(
  words: readonly string[],
  table: ArgumentTable<F>,
  environment: (name: string) => string | undefined,
  readSettings: SettingsReader = () => new Map(),
): Arguments<F> {
  const { values, positionals, literalCount, unknown } = split(words, table.flags);
  const seeHelp = `see flowmq ${table.name} --help`;

  const given = new Map<string, Given>();
  for (const [key, flag] of Object.entries(table.flags)) {
    const name = flagName(key);
    const texts = values.get(name.slice(2));
    if (texts !== undefined) {
      if (texts.at(-1) === "") {
        throw new UsageError(
          `${name} needs a value: ${
            flagForm(key, flag)
          } (or ${name}=… for one that starts with a dash)`,
        );
      }
      given.set(key, { value: readValue(flag, texts, name), texts, from: "flag", place: name });
      continue;
    }
    const place = variableOf(table.name, key);
    if (place === undefined) continue;
    const text = environment(place);
    if (text === undefined || text === "") continue;
    const value = readValue(flag, [text], `the variable ${place}`);
    given.set(key, { value, texts: [text], from: "variable", place });
  }

  for (const [key, { insteadOf = "" }] of Object.entries(table.flags)) {
    const [one, other] = [given.get(key), given.get(insteadOf)];
    if (one === undefined || other === undefined) continue;
    if (one.from === other.from) {
      throw new UsageError(`${one.place} and ${other.place} exclude each other`);
    }
    given.delete(one.from === "flag" ? insteadOf : key);
  }

  if (unknown !== undefined) {
    const name = unknown.replace(/=.*$/s, "");
    const hint = foreignFlagHint(name, table.flags);
    const close = name.startsWith("--") && hint === undefined
      ? closestWord(name, [...Object.keys(table.flags).map(flagName), "--help"])
      : undefined;
    throw new UsageError(
      `unknown flag ${name}` + (hint === undefined ? "" : `: ${hint}`) +
        (close === undefined ? "" : `; did you mean ${close}?`) +
        ` (${seeHelp}${
          positionals.length > 0 ? "; write -- before text that starts with a dash" : ""
        })`,
    );
  }
  const missing = table.positionals[positionals.length];
  if (missing !== undefined && missing.optional !== true) {
    throw new UsageError(`${missing.name} is missing: ${usageLine(table)} (${seeHelp})`);
  }
  const extra = positionals[table.positionals.length];
  if (extra !== undefined && table.positionals.at(-1)?.repeats !== true) {
    throw new UsageError(
      `unexpected argument ${JSON.stringify(extra)}: ${usageLine(table)} (${seeHelp})`,
    );
  }
  const path = given.get("config")?.texts.at(-1);
  const inFile = table.settings === undefined || path === undefined
    ? []
    : readSettings(path, table.settings);
  const all = new Map([...inFile, ...given]);
  const last = positionals.length - 1;
  const hasDash = literalCount === 0 && positionals[last] === "-" &&
    table.positionals[last]?.dashIsStdin === true;
  return {
    flags: valuesOf(table.flags, all),
    positionals: hasDash ? positionals.slice(0, last) : positionals,
    hasDash,
    given: all,
  };
}

/** Shows how a command is called. */
export function usageLine(table: ArgumentTable<Flags>): string {
  const words = ["flowmq", table.name];
  for (const positional of table.positionals) {
    const name = positional.repeats === true ? `${positional.name}…` : positional.name;
    words.push(positional.optional === true ? `[${name}]` : name);
  }
  if (Object.keys(table.flags).length > 0) words.push("[flags]");
  return words.join(" ");
}
