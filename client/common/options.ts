/**
 * The settings of a client.
 *
 * @module
 */

import { showValue } from "../../runtime/realms.ts";
import type { ClientRuntime, TlsSettings } from "../../runtime/runtime.ts";
import { COMMAND_BOUNDS } from "../../wire/format/limits.ts";
import { checkOptionNames, type OptionNames } from "./option_names.ts";

/** Settings of `connect()`. */
export interface ConnectOptions {
  /** For people: shown by the broker's tools. @default {"flowmq-client"} */
  readonly name?: string | undefined;
  /** By which the client logs in, where the cluster has users: `flowmq user add` shows it. */
  readonly token?: string | undefined;
  /**
   * Encrypts connections. `true` trusts the authorities that the system trusts; `caCerts` adds others, as those of
   * `flowmq secure init`.
   * @default {false}
   */
  readonly tls?: boolean | TlsSettings | undefined;
  /** Stops connecting. */
  readonly signal?: AbortSignal | undefined;
  /** How long `connect()` tries before it rejects. @default {10_000} */
  readonly connectTimeoutMs?: number | undefined;
  /** How long a request may take. @default {30_000} */
  readonly requestTimeoutMs?: number | undefined;
  /** How long the cluster keeps the leases of this client after its connection is lost. @default {30_000} */
  readonly sessionTimeoutMs?: number | undefined;
  /** How many unconfirmed bytes a queue may have; beyond that, `publish()` waits. @default {8_388_608} */
  readonly windowBytes?: number | undefined;
  /** How long a connection may be quiet before the client sends a ping. @default {2_000} */
  readonly pingIntervalMs?: number | undefined;
  /** How long the answer to a ping may take before the client gives the connection up. @default {5_000} */
  readonly pingTimeoutMs?: number | undefined;
  /** Clock, network and chance, for tests. @default {those of this process} */
  readonly runtime?: ClientRuntime | undefined;
}

const connectOptionNames: OptionNames<ConnectOptions> = [
  "name",
  "token",
  "tls",
  "signal",
  "connectTimeoutMs",
  "requestTimeoutMs",
  "sessionTimeoutMs",
  "windowBytes",
  "pingIntervalMs",
  "pingTimeoutMs",
  "runtime",
];

/** How long to wait, and a signal to stop waiting. */
export interface WaitOptions {
  /** Stops waiting. The cluster may carry out the request all the same. */
  readonly signal?: AbortSignal | undefined;
  /** How long it may take. @default {the client's requestTimeoutMs} */
  readonly timeoutMs?: number | undefined;
}

/** The option names of everything that waits. */
export const waitOptionNames: OptionNames<WaitOptions> = ["signal", "timeoutMs"];

/** What the options of a call say about waiting. */
export function waitOf({ signal, timeoutMs }: WaitOptions): WaitOptions {
  return { signal, timeoutMs };
}

type SettingName = Exclude<keyof ConnectOptions, "token" | "tls" | "signal" | "runtime">;

/** The settings of a client, with the defaults filled in. */
export type ClientSettings =
  & { readonly [Name in SettingName]-?: NonNullable<ConnectOptions[Name]> }
  /** The client that makes the first user sets it. */
  & { token: string | undefined };

/** Limits that a user cannot set, each with its reason. */
export const clientLimits = {
  /** The longest name of a producer. The cluster knows it with the id of its partition before it. */
  producerNameLengthMax: 200,
  /** How long a client keeps extending the lease of a message, unless `extendForMs` says otherwise: an hour. */
  extendForMsDefault: 3_600_000,
  /** How often the client looks for what is late. No message has a timer of its own. */
  sweepIntervalMs: 100,
  /** A connection that owes an answer for so long is suspect: the client asks others who leads. */
  stallMs: 400,
  /** The same for one request that has no answer while the connection is alive. */
  overdueMs: 1_000,
  /**
   * A client that has nothing to ask for asks for the map when it is so old: all nodes that it knows may go one day. Not
   * more often, as that wakes a cluster at rest.
   */
  mapAgeMsMax: 300_000,
  /** If a node does not tell the map within this time, the client asks another one as well. */
  mapPatienceMs: 200,
  /** The client stops waiting for the map after this time, and starts over: nodes may be back by then. */
  mapRoundMs: 500,
  /** If attaching a session takes longer, the client tries another node. */
  attachTimeoutMs: 5_000,
  /** How long to wait for a dial before asking again who leads; the dial goes on. */
  dialPatienceMs: 200,
  /** A dial, hello included, that takes longer has failed. */
  dialTimeoutMs: 2_000,
  /** An address that let a dial wait in vain, or a cluster that refused the login, is not asked again for so long. */
  hopelessMs: 5_000,
  /** The pauses before trying again. They grow slowly, so that the client is back soon after an outage. */
  backoff: { msMin: 10, msMax: 500, factor: 1.15 },
  /** A batch of this size is sent at once, before the turn of the event loop ends. */
  batchBytesSoft: 128 * 1024,
  /** The same in messages. */
  batchCountSoft: 4_096,
  /** The messages of one `publishBatch()` stay in one batch up to this size, which is well below that of a frame. */
  batchBytesMax: 8 * 1024 * 1024,
  /** Unconfirmed batches per partition. Beyond that, messages gather. The broker remembers far more batches. */
  batchesInFlightMax: 32,
  /** A publisher that was idle for so long is removed. */
  publisherIdleMs: 60_000,
  /** How long a consumer waits for a new queue after its own was deleted: people delete queues to make them anew. */
  removedPatienceMs: 2_000,
  /** Messages in one settle frame. */
  settleCountSoft: 4_096,
} as const;

/**
 * Fills in the defaults.
 *
 * @throws {TypeError} when the name is not text, or an option is misspelt.
 * @throws {RangeError} when one is out of range.
 */
export function resolveOptions(options: ConnectOptions): ClientSettings {
  // Without these, a client would tell others what it has to say.
  checkOptionNames("connect", options, connectOptionNames, ["tls", "token"]);
  const name = options.name ?? "flowmq-client";
  if (typeof name !== "string") {
    throw new TypeError(`Cannot use a name that is not text: current value is ${typeof name}`);
  }
  if (name.length > COMMAND_BOUNDS.clientNameLengthMax) {
    throw new RangeError(
      `Cannot use a name over ${COMMAND_BOUNDS.clientNameLengthMax} characters: current length is ${name.length}`,
    );
  }
  const { token } = options;
  if (token !== undefined && (typeof token !== "string" || token.trim() === "")) {
    throw new TypeError("Cannot log in with a token that is empty or no text");
  }
  return {
    name: name.toWellFormed(),
    // Read from a file, it ends with the end of a line.
    token: token?.trim(),
    connectTimeoutMs: positiveMs("connectTimeoutMs", options.connectTimeoutMs ?? 10_000),
    requestTimeoutMs: positiveMs("requestTimeoutMs", options.requestTimeoutMs ?? 30_000),
    sessionTimeoutMs: inRange(
      "sessionTimeoutMs",
      wholeMs(options.sessionTimeoutMs ?? 30_000),
      COMMAND_BOUNDS.sessionTimeoutMsMin,
      COMMAND_BOUNDS.sessionTimeoutMsMax,
    ),
    windowBytes: positive("windowBytes", options.windowBytes ?? 8 * 1024 * 1024),
    pingIntervalMs: positiveMs("pingIntervalMs", options.pingIntervalMs ?? 2_000),
    pingTimeoutMs: positiveMs("pingTimeoutMs", options.pingTimeoutMs ?? 5_000),
  };
}

/**
 * Checks a setting that has to be a whole number of 1 or more.
 *
 * @throws {RangeError} when it is something else.
 */
export function positive(name: string, value: number): number {
  if (!Number.isSafeInteger(value) || value < 1) {
    throw new RangeError(
      `Cannot use ${name} as it must be a whole number of 1 or more: current value is ${
        showValue(value)
      }`,
    );
  }
  return value;
}

/** The same for a time, of which parts of a millisecond are rounded up. */
export function positiveMs(name: string, value: number): number {
  return positive(name, wholeMs(value));
}

/** Rounds parts of a millisecond up: the rest of a deadline has some, and so has a pause that is spread by chance. */
export function wholeMs<T extends number | undefined>(ms: T): T {
  return typeof ms === "number" ? Math.ceil(ms) as T : ms;
}

function inRange(name: string, value: number, min: number, max: number): number {
  if (!Number.isSafeInteger(value) || value < min || value > max) {
    throw new RangeError(
      `Cannot use ${name} as it must be a whole number from ${min} to ${max}: current value is ${
        showValue(value)
      }`,
    );
  }
  return value;
}
