/**
 * Flags and arguments shared by several commands, so that their meaning and help text are
 * consistent.
 *
 * @module
 */

import { parseMessageId } from "../../mod.ts";
import { priorityMax } from "../../wire/format/limits.ts";
import type { Given } from "./arguments.ts";
import { UsageError } from "../terminal/failures.ts";
import {
  durationFlag,
  type Flag,
  type Flags,
  integerFlag,
  pathFlag,
  serversFlag,
  switchFlag,
  textFlag,
} from "./flags.ts";
import type { Terminal } from "../terminal/terminal.ts";

/** The default client address of a node. */
export const defaultClientAddress = "127.0.0.1:7400";

/** Connection flags of every client command. */
export const clientFlags = {
  server: serversFlag({
    short: "s",
    help: "Nodes of the cluster; one is enough, more help when that one is down.",
    default: defaultClientAddress,
  }),
  timeout: durationFlag({
    help: "How long to try before giving up.",
    default: "10s",
    minimumMs: 1,
    maximumMs: 86_400_000,
  }),
  secureDir: pathFlag({
    valueName: "DIR",
    help:
      "The folder of flowmq secure init, or secure/ of a node: log in and encrypt by what is there.",
  }),
  token: textFlag({ help: "Log in with this token.", isSecret: true }),
  tokenFile: pathFlag({ help: "Log in with the token in this file.", insteadOf: "token" }),
  tls: switchFlag({ help: "Encrypt the connection." }),
  tlsCa: pathFlag({ help: "Encrypt, and trust the CA whose certificate is in this file." }),
  tlsCert: pathFlag({ help: "Show this certificate, where a server asks for one." }),
  tlsKey: pathFlag({ help: "The key of --tls-cert." }),
};

/** Splits a command's flags into its own flags and the shared connection flags. */
export function flagGroups(flags: Flags): Record<"own" | "shared", [key: string, flag: Flag][]> {
  const isShared = ([key, flag]: [string, Flag]) => (clientFlags as Flags)[key] === flag;
  const all = Object.entries(flags);
  return { own: all.filter((one) => !isShared(one)), shared: all.filter(isShared) };
}

export const configFlag = pathFlag({
  help:
    "A file of settings in TOML, with the names of the flags of flowmq serve without the dashes in " +
    "front. Flags and variables override it.",
});

export const jsonFlag = switchFlag({ help: "Print JSON, one object a line, instead of text." });

/** The flags of every command that queries a cluster and prints the result. */
export const clusterFlags = { ...clientFlags, json: jsonFlag };

export const priorityFlag = integerFlag({
  help: "From 0 to 9: messages of a higher priority are delivered first.",
  minimum: 0,
  maximum: priorityMax,
});

export const queueArgument = { name: "QUEUE", help: "The queue." } as const;

export const messageIdArgument = {
  name: "ID",
  help: "QUEUE/PARTITION/OFFSET, as flowmq pub and flowmq queue peek --long tell it.",
} as const;

/**
 * Validates and returns a message id.
 *
 * @throws {UsageError} If the id is malformed.
 */
export function checkMessageId(id: string): string {
  if (parseMessageId(id) !== undefined) return id;
  throw new UsageError(
    `${JSON.stringify(id)} is no message: it takes QUEUE/PARTITION/OFFSET, such as orders/0/17`,
  );
}

/**
 * Checks mutually exclusive flags. `flags` maps each name to whether it is set.
 *
 * @returns The name of the flag that is set, if any.
 * @throws {UsageError} If more than one is set.
 */
export function onlyOneOf(flags: Readonly<Record<string, boolean>>): string | undefined {
  const given = Object.keys(flags).filter((name) => flags[name]);
  if (given.length > 1) throw new UsageError(`${given.join(" and ")} exclude each other`);
  return given[0];
}

/**
 * Notes that a date without a time means local midnight, unless this machine uses UTC. Many
 * programs assume midnight UTC.
 */
export function tellMidnight(given: Given | undefined, { stderr }: Pick<Terminal, "stderr">): void {
  const date = given?.texts.at(-1)?.trim() ?? "";
  if (!/^\d{4}-\d\d-\d\d$/.test(date)) return;
  const midnight = new Date(`${date}T00:00`);
  if (midnight.getTimezoneOffset() === 0) return;
  stderr.line(
    `${given!.place} ${date} is midnight on this machine, ${midnight.toISOString()}: ` +
      `${date}Z is midnight in UTC`,
  );
}

/**
 * Collects the `--header` values. For a repeated name, the last value wins and a warning is
 * printed.
 */
export function headersOf(
  pairs: readonly (readonly [string, string])[],
  { stderr }: Terminal,
): Record<string, string> {
  const headers = new Map<string, string>();
  for (const [name, value] of pairs) {
    const earlier = headers.get(name);
    if (earlier !== undefined && earlier !== value) {
      stderr.line(
        `--header names ${
          JSON.stringify(name)
        } twice, and a message has one value for each name: ` +
          `${JSON.stringify(earlier)} is left out; write ${
            JSON.stringify(`${name}:${earlier},${value}`)
          } for both`,
      );
    }
    headers.set(name, value);
  }
  return Object.fromEntries(headers);
}
