/**
 * Parses command-line arguments into typed values, according to a command's declaration.
 *
 * In order of precedence, a value comes from the command line, the flag's variable
 * (`variables.ts`), the `--config` file or the declared default. Invalid input throws a
 * {@linkcode UsageError} with a one-line message. `@std/cli/parse-args` does the tokenizing. It is
 * untyped, so only this module uses it.
 *
 * @module
 */

import { parseArgs } from "../terminal/std.ts";
import { closestWord } from "../../lib/text/edit_distance.ts";
import { UsageError } from "../terminal/failures.ts";
import { foreignFlagHint } from "./foreign_flags.ts";
import type { Flag, Flags, FlagValues } from "./flags.ts";

/** A positional argument, such as a queue name. */
export interface Positional {
  /** In uppercase, as shown in help. */
  readonly name: string;
  /** One sentence of help text. */
  readonly help: string;
  /** Whether the argument can be repeated. Only the last positional can. */
  readonly repeats?: boolean;
  readonly optional?: boolean;
  /** Validates and normalizes an argument that does not repeat, or throws a `UsageError`. */
  readonly check?: (text: string) => string;
  /**
   * Whether `-` means the same as omitting the argument, for commands that then use stdin or
   * stdout.
   */
  readonly dashIsStream?: boolean;
}

/** The part of a command's declaration that parsing needs. */
export interface ArgumentSpec<F extends Flags> {
  /** The full command name, such as `queue add`. */
  readonly name: string;
  readonly positionals: readonly Positional[];
  readonly flags: F;
  /** The flags that the `--config` file can also set. None by default. */
  readonly settings?: Flags;
}

/** An explicitly set flag value and its source. */
export interface ExplicitValue {
  readonly value: unknown;
  /** The raw text, with one item for each use of a repeated flag. */
  readonly texts: readonly string[];
  readonly from: "flag" | "variable" | "file";
  /** The flag name, the variable name, or the file and line. */
  readonly place: string;
}

/** Reads a config file. */
export type SettingsReader = (path: string, settings: Flags) => ReadonlyMap<string, ExplicitValue>;

/** The parsed arguments of a command. */
export interface Arguments<F extends Flags> {
  readonly flags: FlagValues<F>;
  readonly positionals: readonly string[];
  /** Whether a trailing `-` (stdin) was removed from the positionals. */
  readonly hasDash: boolean;
  /** The flags that were set explicitly, by key. */
  readonly given: ReadonlyMap<keyof F, ExplicitValue>;
}

/** Returns the command-line form of a flag key, such as `--dry-run` for `dryRun`. */
export function flagName(key: string): string {
  return "--" + key.replaceAll(/[A-Z]/g, (letter) => "-" + letter.toLowerCase());
}

/**
 * Returns a flag and its value placeholder, as shown in help.
 *
 * @returns For example `--lease DURATION`, `--[no-]dead-letter-expired`, or `FLOWMQ_TOKEN=TEXT`
 *   for a secret.
 */
export function flagForm(key: string, flag: Flag): string {
  switch (flag.kind) {
    case "switch":
      return flagName(key);
    case "toggle":
      return flagName(key).replace("--", "--[no-]");
    case "value":
    case "list":
      return `${flag.isSecret ? `${flag.variable}=` : `${flagName(key)} `}${flag.valueName}`;
  }
}

/** The flags that the command line accepts: all but the secrets. */
export function commandLineFlags(flags: Flags): [key: string, flag: Flag][] {
  return Object.entries(flags).filter(([, flag]) => !flag.isSecret);
}

/** The typed result of `parseArgs`. */
interface SplitArguments {
  /** Keyed by flag name without dashes, with one item for each use of the flag. */
  readonly values: ReadonlyMap<string, readonly string[]>;
  readonly positionals: readonly string[];
  /** The number of positionals after `--`, where a dash is literal. */
  readonly literalCount: number;
  /** The first unrecognized flag. */
  readonly unknown: string | undefined;
}

/**
 * The only caller of the untyped parser. Arguments are first normalized to be unambiguous: `-s X`
 * becomes `--server X`, and a switch gets an explicit value so that it never consumes the next
 * argument. That value is a separate argument, because the parser reads `--no-wait=true` as
 * `--wait`.
 */
function split(words: readonly string[], flags: Flags): SplitArguments {
  const switches = new Set<string>();
  const negations = new Map<string, string>();
  const longOfShort = new Map<string, string>();
  const names: string[] = [];
  for (const [key, flag] of Object.entries(flags)) {
    const name = flagName(key).slice(2);
    names.push(name);
    if (takesNoValue(flag)) switches.add(name);
    if (flag.kind === "toggle") negations.set(`no-${name}`, name);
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
    const off = negations.get(name);
    if (off !== undefined) return [`--${off}`, String(!(booleanWords[value] ?? true))];
    return switches.has(name) ? [`--${name}`, value] : [full];
  });

  let unknown: string | undefined;
  // Switches are parsed as strings too, so that this module validates the text after "=".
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

function takesNoValue({ kind }: Flag): boolean {
  return kind === "switch" || kind === "toggle";
}

const booleanWords: Readonly<Record<string, boolean>> = {
  "1": true,
  true: true,
  yes: true,
  on: true,
  "0": false,
  false: false,
  no: false,
  off: false,
};

function parseBoolean(text: string): boolean {
  const truth = booleanWords[text];
  if (truth === undefined) throw new SyntaxError("expected true or false");
  return truth;
}

/** Whether a text turns a switch off. */
export function isFalseWord(text: string): boolean {
  return booleanWords[text.toLowerCase()] === false;
}

/** Parses a flag's value. `label` names the flag, variable or setting in error messages. */
export function parseFlagValue(flag: Flag, texts: readonly string[], label: string): unknown {
  const readText = <T>(text: string, parse: (text: string) => T): T => {
    try {
      return parse(text);
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      const written = flag.isSecret === true ? "(value hidden)" : JSON.stringify(text);
      throw new UsageError(`cannot use ${label} ${written}: ${error.message}`);
    }
  };
  if (flag.kind === "list") return texts.map((text) => readText(text, flag.parse));
  return readText(texts.at(-1)!, flag.kind === "value" ? flag.parse : parseBoolean);
}

/** Returns each flag's explicit value, or its default. */
export function resolveFlagValues<F extends Flags>(
  flags: F,
  given: ReadonlyMap<PropertyKey, ExplicitValue>,
): FlagValues<F> {
  return Object.fromEntries(
    Object.entries(flags).map(([key, flag]) => {
      const found = given.get(key);
      return [key, found === undefined ? flag.default : found.value];
    }),
  ) as FlagValues<F>;
}

/**
 * Parses the arguments of a command.
 *
 * @throws {UsageError} If a flag is unknown, a value is missing or invalid, or the number of
 *   positionals is wrong.
 */
export function parseArguments<F extends Flags>(
  words: readonly string[],
  table: ArgumentSpec<F>,
  environment: (name: string) => string | undefined,
  readSettings: SettingsReader = () => new Map(),
): Arguments<F> {
  const { values, positionals, literalCount, unknown } = split(words, table.flags);
  const seeHelp = `see flowmq ${table.name} --help`;

  const given = new Map<string, ExplicitValue>();
  for (const [key, flag] of Object.entries(table.flags)) {
    const name = flagName(key);
    const texts = values.get(name.slice(2));
    if (texts !== undefined) {
      if (flag.isSecret) {
        throw new UsageError(
          `${name} is not accepted, because other users of this machine can see a command line: ` +
            `pass ${name}-file FILE, or set ${flag.variable}`,
        );
      }
      if (texts.at(-1) === "") {
        throw new UsageError(
          `${name} needs a value: ${flagForm(key, flag)} (or ${name}=… if it starts with a dash)`,
        );
      }
      given.set(key, {
        value: parseFlagValue(flag, texts, name),
        texts,
        from: "flag",
        place: name,
      });
      continue;
    }
    const place = flag.variable;
    if (place === undefined) continue;
    const text = environment(place);
    if (text === undefined || text === "") continue;
    const value = parseFlagValue(flag, [text], `the variable ${place}`);
    given.set(key, { value, texts: [text], from: "variable", place });
  }

  for (const [key, { insteadOf = "" }] of Object.entries(table.flags)) {
    const [one, other] = [given.get(key), given.get(insteadOf)];
    if (one === undefined || other === undefined) continue;
    if (one.from === other.from) {
      throw new UsageError(`${one.place} and ${other.place} are mutually exclusive`);
    }
    given.delete(one.from === "flag" ? insteadOf : key);
  }

  if (unknown !== undefined) {
    const name = unknown.replace(/=.*$/s, "");
    const hint = foreignFlagHint(name, table.flags);
    const suggestion = name.startsWith("--") && hint === undefined
      ? closestWord(name, [
        ...commandLineFlags(table.flags).map(([key]) => flagName(key)),
        "--help",
      ])
      : undefined;
    throw new UsageError(
      `unknown flag ${name}` + (hint === undefined ? "" : `: ${hint}`) +
        (suggestion === undefined ? "" : `; did you mean ${suggestion}?`) +
        ` (${seeHelp}${
          positionals.length > 0 ? "; put -- before text that starts with a dash" : ""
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
    table.positionals[last]?.dashIsStream === true;
  return {
    flags: resolveFlagValues(table.flags, all),
    positionals: hasDash ? positionals.slice(0, last) : positionals,
    hasDash,
    given: all,
  };
}

export function usageLine(table: ArgumentSpec<Flags>): string {
  const words = ["flowmq", table.name];
  for (const positional of table.positionals) {
    const name = positional.repeats === true ? `${positional.name}…` : positional.name;
    words.push(positional.optional === true ? `[${name}]` : name);
  }
  if (Object.keys(table.flags).length > 0) words.push("[flags]");
  return words.join(" ");
}
