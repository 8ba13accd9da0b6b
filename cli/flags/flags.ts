/**
 * The kinds of flags a command can have. A flag is data: its help text, its default, and how to
 * read its value. Its name comes from its key in the command's table: `messageBytesMax` is
 * `--message-bytes-max` on the command line and `FLOWMQ_MESSAGE_BYTES_MAX` in the environment, if
 * `variables.ts` gives it a variable.
 *
 * @module
 */

import {
  parseChoice,
  parseChoices,
  parseCluster,
  parseDurationWithin,
  parseEnd,
  parseHeader,
  parseInteger,
  parseIntegers,
  parseNodeHosts,
  parseOrigin,
  parsePastTimeHere,
  parsePermissions,
  parseRate,
  parseServers,
  parseSizeWithin,
  parseTimeHere,
  parseUsableAddress,
} from "./flag_values.ts";
import { parseTag } from "../../text/tags.ts";

/** What people are told about a flag. */
interface Told {
  /** One or two sentences. */
  readonly help: string;
  /** One letter: `s` makes `-s` mean the same. */
  readonly short?: string | undefined;
  /** Whether its value is never printed. */
  readonly isSecret?: boolean | undefined;
  /** The key of a flag that says the same in another way: of the two, one on the command line counts. */
  readonly insteadOf?: string | undefined;
}

/** What every kind of flag has. */
interface FlagBase<T> extends Told {
  /** The value where none is given. */
  readonly default: T;
  /** How help shows the default; empty where there is nothing worth showing. */
  readonly defaultText: string;
}

/** A flag that is on or off and takes no value. */
export interface SwitchFlag extends FlagBase<boolean> {
  readonly kind: "switch";
}

/** A flag that is on as `--name`, off as `--no-name`, and neither where it is not given. */
export interface ToggleFlag extends FlagBase<boolean | undefined> {
  readonly kind: "toggle";
}

/** What a file of settings needs to know about a value. */
interface ValueTraits {
  /** Whether it is the path of a file or directory. */
  readonly isPath?: boolean;
  /** Whether it may have several parts, with commas between them. */
  readonly hasParts?: boolean;
}

/** A flag with a value. */
export interface ValueFlag<T> extends FlagBase<T>, ValueTraits {
  readonly kind: "value";
  /** What help calls the value, in capitals. */
  readonly valueName: string;
  /** Reads the value; throws an error whose message says why it cannot be one. */
  parse(text: string): T;
}

/** A flag that may be given several times. */
export interface ListFlag<T> extends FlagBase<readonly T[]> {
  readonly kind: "list";
  /** What help calls one value, in capitals. */
  readonly valueName: string;
  /** Reads one value; throws an error whose message says why it cannot be one. */
  parse(text: string): T;
}

/** Any flag. */
// deno-lint-ignore no-explicit-any
export type Flag = SwitchFlag | ToggleFlag | ValueFlag<any> | ListFlag<any>;

/** The flags of a command by key. */
export type Flags = Readonly<Record<string, Flag>>;

/** The values of a table of flags. */
export type FlagValues<F extends Flags> = { readonly [K in keyof F]: F[K]["default"] };

/** Leaves out what was not given, as options of the client take no `undefined`. */
export function onlyGiven<T extends object>(
  values: T,
): { [K in keyof T]?: Exclude<T[K], undefined> } {
  return Object.fromEntries(
    Object.entries(values).filter(([, value]) => value !== undefined),
  ) as { [K in keyof T]?: Exclude<T[K], undefined> };
}

/** How a flag is made. */
export interface FlagOptions extends Told {
  /** What help calls the value; each kind has a word of its own. */
  readonly valueName?: string;
  /** How help shows the default, where the value itself would not say it. */
  readonly defaultText?: string;
}

/** Makes flags of one kind, whose values may have bounds. */
interface FlagMaker<T, Bounds> {
  /** A flag with a default, which is given as people type it. */
  (options: FlagOptions & Bounds & { readonly default: string | number }): ValueFlag<T>;
  /** A flag that may be left out: its value is `undefined` then. */
  (options: FlagOptions & Bounds): ValueFlag<T | undefined>;
}

function kindOfFlag<T, Bounds = unknown>(
  valueName: string,
  parse: (text: string, bounds: Bounds) => T,
  traits: ValueTraits = {},
): FlagMaker<T, Bounds> {
  function make(options: FlagOptions & Bounds & { readonly default?: string | number }) {
    const written = options.default?.toString();
    return {
      kind: "value",
      ...told(options, written),
      ...traits,
      valueName: options.valueName ?? valueName,
      default: written === undefined ? undefined : parse(written, options),
      parse: (text: string) => parse(text, options),
    };
  }
  return make as FlagMaker<T, Bounds>;
}

function told({ defaultText, ...options }: FlagOptions, written = "") {
  const { help, short, isSecret, insteadOf } = options;
  return { help, short, defaultText: defaultText ?? written, isSecret, insteadOf };
}

/** Any text. */
export const textFlag = kindOfFlag("TEXT", (text) => text);

/** The path of a file or directory. */
export const pathFlag = kindOfFlag("FILE", (text) => text, { isPath: true });

/** A whole number. */
export const integerFlag = kindOfFlag("N", parseInteger);

/** Whole numbers with commas between them. */
export const integersFlag = kindOfFlag("N,…", parseIntegers, { hasParts: true });

/** How many there may be in a second. */
export const rateFlag = kindOfFlag("N[/s|/m|/h]", parseRate);

/** A duration, in milliseconds. */
export const durationFlag = kindOfFlag("DURATION", parseDurationWithin);

/** A number of bytes. */
export const sizeFlag = kindOfFlag("SIZE", parseSizeWithin);

/** A time that may be to come. */
export const timeFlag = kindOfFlag("TIME", parseTimeHere);

/** `HOST:PORT`. */
export const addressFlag = kindOfFlag("HOST:PORT", parseUsableAddress);

/** One or more addresses with commas between them; a port that is left out is the usual one. */
export const serversFlag = kindOfFlag("HOST:PORT[,…]", parseServers, { hasParts: true });

/** The members of a cluster. */
export const clusterFlag = kindOfFlag("ID=HOST:PORT,…", parseCluster, { hasParts: true });

/** The hosts of nodes, with commas between the nodes. */
export const nodeHostsFlag = kindOfFlag("HOST,…", parseNodeHosts, { hasParts: true });

/** What a user may do. */
export const permissionsFlag = kindOfFlag("VERB=QUEUE,…", parsePermissions, { hasParts: true });

/** A time to come, or how long from now it is. */
export const endFlag = kindOfFlag("TIME", parseEnd);

/** A moment in the past, in milliseconds. */
export function pastTimeFlag(options: FlagOptions): ValueFlag<number | undefined> {
  const help = `${options.help} A time such as 2026-01-31T12:00Z, or 10m for 10 minutes ago.`;
  return kindOfFlag("TIME", parsePastTimeHere)({ ...options, help });
}

/** One of a few words. */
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
  return kindOfFlag(choices.join("|"), (text) => parseChoice(text, choices))(options);
}

/** Some of a few words, with commas between them; none where the flag is not given. */
export function choicesFlag<const C extends string>(
  choices: readonly C[],
  options: FlagOptions,
): ValueFlag<readonly C[]> {
  const parse = (text: string): readonly C[] => parseChoices(text, choices);
  return {
    ...kindOfFlag(choices.join(","), parse, { hasParts: true })(options),
    default: [],
    parse,
  };
}

/** On where it is given. */
export function switchFlag(options: FlagOptions): SwitchFlag {
  return { kind: "switch", ...told(options), default: false };
}

/** On as `--name`, off as `--no-name`, and `undefined` where it is not given. */
export function toggleFlag(options: FlagOptions): ToggleFlag {
  return { kind: "toggle", ...told(options), default: undefined };
}

/** Any text, as often as it is wanted. */
export function textsFlag(options: FlagOptions & { readonly valueName: string }): ListFlag<string> {
  const { valueName } = options;
  return { kind: "list", ...told(options), valueName, default: [], parse: (text) => text };
}

/** `NAME:VALUE`, as often as it is wanted. */
export function headersFlag(options: FlagOptions): ListFlag<readonly [string, string]> {
  return {
    kind: "list",
    ...told(options),
    valueName: options.valueName ?? "NAME:VALUE",
    default: [],
    parse: parseHeader,
  };
}

/** `NAME=VALUE`, as often as it is wanted. */
export function tagsFlag(options: FlagOptions): ListFlag<readonly [string, string]> {
  return { kind: "list", ...told(options), valueName: "NAME=VALUE", default: [], parse: parseTag };
}

/** The origins of pages, as often as it is wanted. */
export function originsFlag(options: FlagOptions): ListFlag<string> {
  return {
    kind: "list",
    ...told(options),
    valueName: options.valueName ?? "ORIGIN",
    default: [],
    parse: parseOrigin,
  };
}
