/**
 * Flags and arguments shared by several commands, so that their meaning and help text are
 * consistent.
 *
 * @module
 */

import { priorityMax } from "../../lib/wire/format/limits.ts";
import type { ExplicitValue } from "./arguments.ts";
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
import { withVariables } from "./variables.ts";

/** The default client address of a node. */
export const defaultClientAddress = "127.0.0.1:7400";

/** Connection flags of every client command. */
export const clientFlags = withVariables({
  server: serversFlag({
    short: "s",
    help: "Node addresses. One is enough; list more in case it is down.",
    default: defaultClientAddress,
  }),
  timeout: durationFlag({
    help: "Timeout for connecting and for each request.",
    default: "10s",
    minimumMs: 1,
    maximumMs: 86_400_000,
  }),
  secureDir: pathFlag({
    valueName: "DIR",
    help:
      "Use the token and CA certificate in this folder: the output of flowmq secure init, or a " +
      "node's secure/ folder.",
  }),
  token: textFlag({ help: "Authenticate with this token.", isSecret: true }),
  tokenFile: pathFlag({ help: "Authenticate with the token in this file.", insteadOf: "token" }),
  tls: switchFlag({ help: "Connect with TLS." }),
  tlsCa: pathFlag({ help: "Connect with TLS, and trust the CA certificate in this file." }),
  tlsCert: pathFlag({ help: "Client certificate for mutual TLS." }),
  tlsKey: pathFlag({ help: "Private key for --tls-cert." }),
});

/** Splits a command's flags into its own flags and the shared connection flags. */
export function flagGroups(flags: Flags): Record<"own" | "shared", [key: string, flag: Flag][]> {
  const isShared = ([key, flag]: [string, Flag]) => (clientFlags as Flags)[key] === flag;
  const all = Object.entries(flags);
  return { own: all.filter((one) => !isShared(one)), shared: all.filter(isShared) };
}

export const configFlags = withVariables({
  config: pathFlag({
    help:
      "TOML config file. Its keys are the flags of flowmq serve, without the leading dashes. Flags " +
      "and environment variables override it.",
  }),
});

export const jsonFlag = switchFlag({ help: "Print JSON instead of text, one object per line." });

/** The flags of every command that queries a cluster and prints the result. */
export const clusterFlags = { ...clientFlags, json: jsonFlag };

export const priorityFlag = integerFlag({
  help: "From 0 to 15. Messages with a higher priority are delivered first.",
  minimum: 0,
  maximum: priorityMax,
});

export const queueArgument = { name: "QUEUE", help: "The queue name." } as const;

export const jobIdArgument = {
  name: "ID",
  help: "QUEUE/PARTITION/OFFSET, as printed by flowmq pub, or QUEUE/jobs/ID for a --job-id.",
} as const;

/**
 * Rejects flags that are given together. `flags` has their values by name, and a flag that is
 * `undefined` or `false` is not given. Returns the name of the one that is.
 */
export function checkMutuallyExclusive(
  flags: Readonly<Record<string, unknown>>,
): string | undefined {
  const given = Object.keys(flags).filter((name) => (flags[name] ?? false) !== false);
  if (given.length > 1) throw new UsageError(`${given.join(" and ")} are mutually exclusive`);
  return given[0];
}

/**
 * Prints a note that a date without a time means local midnight, because many programs read it as
 * midnight UTC. Prints nothing if the two are the same.
 */
export function warnLocalMidnight(
  given: ExplicitValue | undefined,
  { stderr }: Pick<Terminal, "stderr">,
): void {
  const date = given?.texts.at(-1)?.trim() ?? "";
  if (!/^\d{4}-\d\d-\d\d$/.test(date)) return;
  const midnight = new Date(`${date}T00:00`);
  if (midnight.getTimezoneOffset() === 0) return;
  stderr.line(
    `${given!.place} ${date} means local midnight, ${midnight.toISOString()}: use ${date}Z for ` +
      "midnight UTC",
  );
}

/**
 * Collects the `--header` values.
 *
 * @throws {UsageError} If a name has two different values.
 */
export function collectHeaders(
  pairs: readonly (readonly [string, string])[],
): Record<string, string> {
  const headers = new Map<string, string>();
  for (const [name, value] of pairs) {
    const earlier = headers.get(name);
    if (earlier !== undefined && earlier !== value) {
      throw new UsageError(
        `--header sets ${JSON.stringify(name)} twice, but a header has only one value: use ` +
          `${JSON.stringify(`${name}:${earlier},${value}`)} to keep both`,
      );
    }
    headers.set(name, value);
  }
  return Object.fromEntries(headers);
}
