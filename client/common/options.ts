/**
 * Client options, their defaults and their validation.
 *
 * @module
 */

import { argumentRangeError, argumentTypeError, COMMAND_BOUNDS } from "../../lib/wire/mod.ts";
import { isDate, showValue } from "../../lib/runtime/realms.ts";
import type { ClientRuntime, TlsSettings } from "../../lib/runtime/runtime.ts";
import { checkOptionNames, type OptionNames } from "./option_names.ts";
import { checkTelemetry, type Telemetry } from "./telemetry.ts";

/** Options for `connect()`. */
export interface ConnectOptions {
  /** The client name that the CLI and the dashboard show. @default {"flowmq-client"} */
  readonly name?: string | undefined;
  /** The authentication token, required if the cluster has users. `flowmq user add` prints one. */
  readonly token?: string | undefined;
  /**
   * Enables TLS. `true` trusts the system's certificate authorities. `caCerts` adds others, such as
   * the one that `flowmq secure init` creates.
   * @default {false}
   */
  readonly tls?: boolean | TlsSettings | undefined;
  /** Aborts the connection attempt. */
  readonly signal?: AbortSignal | undefined;
  /** How long `connect()` retries before it rejects. @default {10_000} */
  readonly connectTimeoutMs?: number | undefined;
  /** The default timeout for requests. @default {30_000} */
  readonly requestTimeoutMs?: number | undefined;
  /**
   * How long the cluster keeps this client's leases after its connection is lost. @default {30_000}
   */
  readonly sessionTimeoutMs?: number | undefined;
  /**
   * The maximum number of unconfirmed bytes per queue. Beyond it, `publish()` applies
   * backpressure. @default {8_388_608}
   */
  readonly windowBytes?: number | undefined;
  /** How long a connection may be idle before the client sends a ping. @default {2_000} */
  readonly pingIntervalMs?: number | undefined;
  /**
   * How long the client waits for a ping response before it closes the connection. It waits
   * longer while other responses to this process are also late, and four times as long while the
   * node responds to others of 20 or more clients in this process. @default {5_000}
   */
  readonly pingTimeoutMs?: number | undefined;
  /**
   * Enables OpenTelemetry tracing. Pass the API module:
   * `import * as telemetry from "@opentelemetry/api"`.
   */
  readonly telemetry?: Telemetry | undefined;
  /**
   * Called with the `diskFull` error when publishes start to wait for disk space or memory, and
   * with `undefined` when none waits any longer.
   */
  readonly onBlocked?: ((reason: Error | undefined) => void) | undefined;
  /** Replaces the clock, network and random source, for tests. @default {the system runtime} */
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
  "telemetry",
  "onBlocked",
  "runtime",
];

/** The timeout and abort signal of a call. */
export interface WaitOptions {
  /** Stops waiting for the response. The request may still take effect. */
  readonly signal?: AbortSignal | undefined;
  /** The timeout for the call. @default {the client's requestTimeoutMs} */
  readonly timeoutMs?: number | undefined;
}

export const waitOptionNames: OptionNames<WaitOptions> = ["signal", "timeoutMs"];

export function waitOf({ signal, timeoutMs }: WaitOptions): WaitOptions {
  return { signal, timeoutMs };
}

/**
 * Checks the options of a call that sends requests, and returns those that each request takes.
 *
 * @param names The options that the call has in addition to `signal` and `timeoutMs`.
 * @throws {TypeError} when an option is unknown.
 */
export function checkOptions<Options extends WaitOptions>(
  what: string,
  options: Options,
  names: OptionNames<NoInfer<Options>> = [],
): WaitOptions {
  checkOptionNames<Options>(what, options, [...names, ...waitOptionNames]);
  return waitOf(options ?? {});
}

type SettingName = Exclude<
  keyof ConnectOptions,
  "token" | "tls" | "signal" | "telemetry" | "onBlocked" | "runtime"
>;

/** The settings of a client, with the defaults filled in. */
export type ClientSettings =
  & { readonly [Name in SettingName]-?: NonNullable<ConnectOptions[Name]> }
  /**
   * Mutable, because a client that creates the cluster's first user switches to that user's token.
   */
  & { token: string | undefined }
  & Pick<ConnectOptions, "onBlocked" | "telemetry">;

/** Internal limits, which users cannot configure. */
export const clientLimits = {
  /**
   * The maximum length of a producer name. The cluster stores it prefixed with the partition id.
   */
  producerNameLengthMax: 200,
  /** The default of `extendForMs`: one hour. */
  extendForMsDefault: 3_600_000,
  /**
   * The interval of the sweep, the client's periodic check for timeouts. Messages do not have
   * individual timers.
   */
  sweepIntervalMs: 100,
  /**
   * If a request is pending and the connection is silent for this long, the client looks up the
   * leader on other nodes.
   */
  stallMs: 400,
  /**
   * If one request is pending for this long on an otherwise responsive connection, the client also
   * looks up the leader.
   */
  overdueMs: 1_000,
  /** While a response stays overdue, the lookups back off to this interval. */
  lookupIntervalMsMax: 4_000,
  /** A connection that is never silent is also pinged, because the response reveals new nodes. */
  busyPingIntervalMs: 10_000,
  /**
   * The client refetches the cluster map at this age even when idle, because addresses may change.
   * Refreshing more often would wake a quiesced cluster.
   */
  mapAgeMsMax: 300_000,
  /** If a node does not return the map within this time, the client also asks another node. */
  mapHedgeMs: 200,
  /** After this time the client restarts its map lookup, because nodes may have recovered. */
  mapRoundMs: 500,
  /** If attaching a session takes longer, the client tries another node. */
  attachTimeoutMs: 5_000,
  /** How long to wait for a dial before looking up the leader again. The dial continues. */
  dialWaitMs: 200,
  /** The timeout for a dial, including the hello. */
  dialTimeoutMs: 2_000,
  /**
   * In a process with many clients: the timeout for the hello, and the limit up to which
   * consecutive timeouts double the timeout for connecting.
   */
  dialTimeoutMsMax: 16_000,
  /**
   * How long to avoid an address whose dial timed out, or a cluster that rejected authentication.
   */
  cooldownMs: 5_000,
  /** The retry backoff. It grows slowly, so that the client recovers quickly after an outage. */
  backoff: { msMin: 10, msMax: 500, factor: 1.15 },
  /** A batch of this size is sent immediately, before the end of the event loop turn. */
  batchBytesSoft: 128 * 1024,
  /** A batch with this many messages is also sent immediately. */
  batchCountSoft: 4_096,
  /**
   * One `publishBatch()` stays in one batch up to this size, which is well below the frame limit.
   */
  batchBytesMax: 8 * 1024 * 1024,
  /**
   * The maximum number of unconfirmed batches per partition. Beyond that, messages are buffered.
   * The broker remembers far more batches for deduplication, so every retry is recognized.
   */
  batchesInFlightMax: 32,
  /** Beyond this many unanswered bytes, the steps of jobs wait in their `StepWindow`. */
  stepBytesInFlightSoft: 2 * 1024 * 1024,
  /** A publisher is removed after this much idle time. */
  publisherIdleMs: 60_000,
  /** An unused row of a `QueueTable` is removed after this time, or at most twice this time. */
  queueRowIdleMs: 300_000,
  /** Beyond this many rows, a `QueueTable` removes its oldest. */
  queueRowsMax: 10_000,
  /** A session saves the sequence numbers of at most this many partitions without a producer. */
  savedSequencesMax: 1_024,
  /** How long a consumer waits for its deleted queue to be re-created. */
  recreateWaitMs: 2_000,
  /** The number of messages at which a settle frame is full. */
  settleCountSoft: 4_096,
} as const;

/**
 * Fills in the defaults.
 *
 * @throws {TypeError} when the name is not a string, or an option is misspelled.
 * @throws {RangeError} when an option is out of range.
 */
export function resolveOptions(options: ConnectOptions): ClientSettings {
  checkOptionNames("connect", options, connectOptionNames);
  const { tls = false } = options;
  if (typeof tls !== "boolean") checkOptionNames("use TLS", tls, ["caCerts", "cert", "key"]);
  const name = options.name ?? "flowmq-client";
  checkType("a client name", name, "string");
  if (name.length > COMMAND_BOUNDS.clientNameLengthMax) {
    throw argumentRangeError(
      `Cannot use a client name over ${COMMAND_BOUNDS.clientNameLengthMax} characters: ` +
        `current length is ${name.length}`,
    );
  }
  const { token, onBlocked } = options;
  if (onBlocked !== undefined) checkType("an onBlocked", onBlocked, "function");
  if (token !== undefined && (typeof token !== "string" || token.trim() === "")) {
    throw argumentTypeError("Cannot authenticate: the token must be a non-empty string");
  }
  return {
    name: name.toWellFormed(),
    // A token read from a file usually ends with a newline.
    token: token?.trim(),
    connectTimeoutMs: positiveMs("connectTimeoutMs", options.connectTimeoutMs ?? 10_000),
    requestTimeoutMs: positiveMs("requestTimeoutMs", options.requestTimeoutMs ?? 30_000),
    sessionTimeoutMs: msInRange(
      "sessionTimeoutMs",
      options.sessionTimeoutMs ?? 30_000,
      COMMAND_BOUNDS.sessionTimeoutMsMin,
      COMMAND_BOUNDS.sessionTimeoutMsMax,
    ),
    windowBytes: positive("windowBytes", options.windowBytes ?? 8 * 1024 * 1024),
    pingIntervalMs: positiveMs("pingIntervalMs", options.pingIntervalMs ?? 2_000),
    pingTimeoutMs: positiveMs("pingTimeoutMs", options.pingTimeoutMs ?? 5_000),
    ...onBlocked === undefined ? {} : { onBlocked },
    ...options.telemetry === undefined ? {} : { telemetry: checkTelemetry(options.telemetry) },
  };
}

/**
 * Validates that a setting is a positive integer.
 *
 * @throws {RangeError} when it is not.
 */
export function positive(name: string, value: number): number {
  if (!Number.isSafeInteger(value) || value < 1) {
    throw argumentRangeError(
      `Cannot use ${name}: it must be a positive integer, but is ${showValue(value)}`,
    );
  }
  return value;
}

/** Like `positive`, for a duration. Rounds fractions of a millisecond up. */
export function positiveMs(name: string, value: number): number {
  return positive(name, wholeMs(value));
}

/** Rounds up to whole milliseconds. Remaining time and jittered delays are often fractional. */
export function wholeMs<T extends number | undefined>(ms: T): T {
  return typeof ms === "number" ? Math.ceil(ms) as T : ms;
}

/** The times from 2001 to 5138 in seconds. As milliseconds, they are before 1974. */
const EPOCH_SECONDS = { min: 1e9, max: 1e11 } as const;

/** Validates a time that bounds a range, and returns it in whole milliseconds since the epoch. */
export function epochMsOf(name: string, time: Date | number): number {
  const ms = isDate(time) ? time.getTime() : time;
  const problem = `Cannot use ${name}: it must be a Date or milliseconds since the epoch, but`;
  if (!Number.isFinite(ms)) throw argumentTypeError(`${problem} is ${showValue(time)}`);
  if (!isDate(time) && ms >= EPOCH_SECONDS.min && ms < EPOCH_SECONDS.max) {
    throw argumentRangeError(`${problem} ${ms} looks like seconds`);
  }
  return Math.max(0, Math.ceil(ms));
}

/** Validates a maximum count. `Infinity` is the default, and means no limit. */
export function limitOf(name: string, value = Infinity): number {
  return value === Infinity ? value : positive(name, value);
}

/** Throws a `TypeError` unless the value has this type. */
export function checkType(name: string, value: unknown, type: "string" | "function"): void {
  const actual = typeof value;
  if (actual === type) return;
  throw argumentTypeError(`Cannot use ${name} that is not a ${type}: current type is ${actual}`);
}

/** Like `inRange()`, for a duration, which is rounded up. */
export function msInRange(name: string, ms: number, min: number, max: number): number {
  return inRange(name, wholeMs(ms), min, max, ms);
}

/** Returns the value if it is an integer from `min` to `max`. The error shows `given`. */
export function inRange(
  name: string,
  value: number,
  min: number,
  max: number,
  given = value,
): number {
  if (!Number.isSafeInteger(value) || value < min || value > max) {
    throw argumentRangeError(
      `Cannot use ${name}: it must be an integer from ${min} to ${max}, but is ${showValue(given)}`,
    );
  }
  return value;
}
