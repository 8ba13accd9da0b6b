/**
 * The flag types. A flag is data: help text, a default and a parser. Its name comes from its key in
 * the command's declaration: `messageBytesMax` is `--message-bytes-max` on the command line, and
 * `FLOWMQ_MESSAGE_BYTES_MAX` in the environment if `withVariables()` gives it a variable.
 *
 * @module
 */

import {
  parseChoice,
  parseChoices,
  parseCluster,
  parseDurationWithin,
  parseExpiry,
  parseHeader,
  parseInteger,
  parseIntegers,
  parseLocalTime,
  parseNodeHosts,
  parseOrigin,
  parsePastLocalTime,
  parsePermissions,
  parseRate,
  parseServers,
  parseSizeWithin,
  parseUsableAddress,
} from "./flag_values.ts";
import { parseTag } from "../../lib/text/tags.ts";

/** The user-facing properties of a flag. */
interface FlagInfo {
  /** One or two sentences. */
  readonly help: string;
  /** A heading under which help lists the flag, after the command's other flags. */
  readonly section?: string | undefined;
  /** A one-letter alias: `s` for `-s`. */
  readonly short?: string | undefined;
  /**
   * Set if the value must never be printed. Only the flag's variable can set it, because the
   * command line is visible in the process list and in the shell's history.
   */
  readonly isSecret?: boolean | undefined;
  /**
   * The key of another flag that supplies the same value, as `tokenFile` does for `token`. If one
   * is on the command line, the other's environment variable is ignored.
   */
  readonly insteadOf?: string | undefined;
}

interface FlagBase<T> extends FlagInfo {
  readonly default: T;
  /** The default as shown in help. Empty to show none. */
  readonly defaultText: string;
  /** The environment variable that also sets the flag. Only `withVariables()` assigns it. */
  readonly variable?: string;
}

/** A boolean flag that takes no value. */
export interface SwitchFlag extends FlagBase<boolean> {
  readonly kind: "switch";
}

/** A three-state flag: true as `--name`, false as `--no-name`, and otherwise `undefined`. */
export interface ToggleFlag extends FlagBase<boolean | undefined> {
  readonly kind: "toggle";
}

/** Traits that determine how a value is read from a config file. */
interface ValueTraits {
  /** Set for the path of a file or directory. */
  readonly isPath?: boolean;
  /** Set for a comma-separated list. */
  readonly hasParts?: boolean;
}

export interface ValueFlag<T> extends FlagBase<T>, ValueTraits {
  readonly kind: "value";
  /** The placeholder in help, in uppercase. */
  readonly valueName: string;
  /** Parses the value. Throws an error that explains why it is invalid. */
  parse(text: string): T;
}

/** A repeatable flag. */
export interface ListFlag<T> extends FlagBase<readonly T[]> {
  readonly kind: "list";
  /** The placeholder for one value in help, in uppercase. */
  readonly valueName: string;
  /** Parses one value. Throws an error that explains why it is invalid. */
  parse(text: string): T;
}

// deno-lint-ignore no-explicit-any
export type Flag = SwitchFlag | ToggleFlag | ValueFlag<any> | ListFlag<any>;

/** The flags of a command by key. */
export type Flags = Readonly<Record<string, Flag>>;

/** The parsed values of a set of flags. */
export type FlagValues<F extends Flags> = { readonly [K in keyof F]: F[K]["default"] };

export interface FlagOptions extends FlagInfo {
  /** The placeholder in help. Each flag type has its own default. */
  readonly valueName?: string;
  /** The default as shown in help, if the value itself is not informative. */
  readonly defaultText?: string;
}

/** A factory for one flag type, with optional bounds. */
interface FlagFactory<T, Bounds> {
  /** Creates a flag with a default, given in command-line form. */
  (options: FlagOptions & Bounds & { readonly default: string | number }): ValueFlag<T>;
  /** Creates an optional flag, which defaults to `undefined`. */
  (options: FlagOptions & Bounds): ValueFlag<T | undefined>;
}

function defineFlagType<T, Bounds = unknown>(
  valueName: string,
  parse: (text: string, bounds: Bounds) => T,
  traits: ValueTraits = {},
): FlagFactory<T, Bounds> {
  function make(options: FlagOptions & Bounds & { readonly default?: string | number }) {
    const written = options.default?.toString();
    return {
      kind: "value",
      ...flagInfo(options, written),
      ...traits,
      valueName: options.valueName ?? valueName,
      default: written === undefined ? undefined : parse(written, options),
      parse: (text: string) => parse(text, options),
    };
  }
  return make as FlagFactory<T, Bounds>;
}

function flagInfo({ defaultText, ...options }: FlagOptions, written = "") {
  const { help, short, isSecret, insteadOf } = options;
  return { help, short, defaultText: defaultText ?? written, isSecret, insteadOf };
}

export const textFlag = defineFlagType("TEXT", (text) => text);

/** The path of a file or directory. */
export const pathFlag = defineFlagType("FILE", (text) => text, { isPath: true });

export const integerFlag = defineFlagType("N", parseInteger);

/** Comma-separated integers. */
export const integersFlag = defineFlagType("N,…", parseIntegers, { hasParts: true });

/** A rate, per second. */
export const rateFlag = defineFlagType("N[/s|/m|/h]", parseRate);

/** A duration, in milliseconds. */
export const durationFlag = defineFlagType("DURATION", parseDurationWithin);

/** A number of bytes. */
export const sizeFlag = defineFlagType("SIZE", parseSizeWithin);

/** A point in time, which may be in the future. */
export const timeFlag = defineFlagType("TIME", parseLocalTime);

/** `HOST:PORT`. */
export const addressFlag = defineFlagType("HOST:PORT", parseUsableAddress);

/** Comma-separated addresses. An omitted port means the default client port. */
export const serversFlag = defineFlagType("HOST:PORT[,…]", parseServers, { hasParts: true });

/** The members of a cluster. */
export const clusterFlag = defineFlagType("ID=HOST:PORT,…", parseCluster, { hasParts: true });

/** The hosts of each node. Commas separate the nodes. */
export const nodeHostsFlag = defineFlagType("HOST,…", parseNodeHosts, { hasParts: true });

/** Comma-separated permissions. */
export const permissionsFlag = defineFlagType("VERB=QUEUE,…", parsePermissions, { hasParts: true });

/** A future time, either absolute or as a duration from now. */
export const expiryFlag = defineFlagType("TIME", parseExpiry);

/** A past time, in milliseconds since the epoch. */
export function pastTimeFlag(options: FlagOptions): ValueFlag<number | undefined> {
  const help = `${options.help} A time such as 2026-01-31T12:00Z, or 10m for 10 minutes ago.`;
  return defineFlagType("TIME", parsePastLocalTime)({ ...options, help });
}

/** One of a fixed set of choices. */
export function choiceFlag<const C extends string>(
  choices: readonly C[],
  options: FlagOptions & { readonly default: NoInfer<C> },
): ValueFlag<C>;
export function choiceFlag<const C extends string>(
  choices: readonly C[],
  options: FlagOptions,
): ValueFlag<C | undefined>;
export function choiceFlag<const C extends string>(
  choices: readonly C[],
  options: FlagOptions,
): ValueFlag<C | undefined> {
  return defineFlagType(choices.join("|"), (text) => parseChoice(text, choices))(options);
}

/** A comma-separated subset of the choices. Empty by default. */
export function choicesFlag<const C extends string>(
  choices: readonly C[],
  options: FlagOptions,
): ValueFlag<readonly C[]> {
  const parse = (text: string): readonly C[] => parseChoices(text, choices);
  return {
    ...defineFlagType(choices.join(","), parse, { hasParts: true })(options),
    default: [],
    parse,
  };
}

/** True if present. */
export function switchFlag(options: FlagOptions): SwitchFlag {
  return { kind: "switch", ...flagInfo(options), default: false };
}

/** True as `--name`, false as `--no-name`, and otherwise `undefined`. */
export function toggleFlag(options: FlagOptions): ToggleFlag {
  return { kind: "toggle", ...flagInfo(options), default: undefined };
}

function defineListType<T>(
  valueName: string,
  parse: (text: string) => T,
): (options: FlagOptions) => ListFlag<T> {
  return (options) => ({
    kind: "list",
    ...flagInfo(options),
    valueName: options.valueName ?? valueName,
    default: [],
    parse,
  });
}

/** A repeatable string. */
export const textsFlag = defineListType("TEXT", (text) => text);

/** A repeatable `NAME:VALUE`. */
export const headersFlag = defineListType("NAME:VALUE", parseHeader);

/** A repeatable `NAME=VALUE`. */
export const tagsFlag = defineListType("NAME=VALUE", parseTag);

/** A repeatable web origin. */
export const originsFlag = defineListType("ORIGIN", parseOrigin);
