/**
 * The options of an outbox relay, their validation, and what the relay reports.
 *
 * @module
 */

import { argumentTypeError, uniqueForMsMax } from "../../lib/wire/mod.ts";
import { showValue } from "../../lib/runtime/realms.ts";
import { signalOf } from "../common/deadline.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { inRange } from "../common/options.ts";

/**
 * Runs one SQL statement in its own transaction, on any connection.
 *
 * @param sql The statement. Its placeholders are `$1`, `$2`, … for PostgreSQL, and `?` for SQLite.
 *   Each occurs once, in the order of `parameters`.
 * @param parameters The values of the placeholders.
 * @returns The rows, in an array or in the `rows` of a result. May be a promise.
 */
export type OutboxQuery = (sql: string, parameters: (string | number)[]) => unknown;

/** The row that a relay could not publish. */
export interface OutboxFailure {
  /** The row's `token` column. */
  readonly token: string;
  /** The row's `queue` column. */
  readonly queue: string;
  /**
   * `false` if the row is invalid, or was published but not deleted: it stays in the table with
   * `failed_at` set.
   */
  readonly willRetry: boolean;
}

/** Options for `Client.relay()`. */
export interface RelayOptions {
  /**
   * Runs the relay's statements, outside any transaction. A PostgreSQL or synchronous SQLite
   * connection can be the application's own: the relay waits while a transaction on it has
   * uncommitted writes.
   */
  readonly query: OutboxQuery;
  /** The database. */
  readonly dialect: "postgres" | "sqlite";
  /** The outbox table, as `table` or `schema.table`. Case-sensitive. @default {"flowmq_outbox"} */
  readonly table?: string | undefined;
  /** Shuts the relay down gracefully: it finishes the rows that it has claimed. */
  readonly signal?: AbortSignal | undefined;
  /** How often an idle relay checks the table. @default {500} */
  readonly pollMs?: number | undefined;
  /** The most rows per queue and round, up to 10,000. @default {1_000} */
  readonly batchSize?: number | undefined;
  /**
   * The deduplication window, up to one week. A row that is still in the table this long after it
   * was published is published again. In a busy queue, it ends two minutes after the row's
   * deletion, or `2 * (leaseMs + timeoutMs)` if that is longer.
   * @default {900_000}
   */
  readonly uniqueForMs?: number | undefined;
  /**
   * How long other relays leave a queue to this one, for example after a crash.
   * @default {10_000}
   */
  readonly leaseMs?: number | undefined;
  /** How long a publish may take before it is retried with backoff. @default {5_000} */
  readonly timeoutMs?: number | undefined;
  /** Creates missing queues with the default settings. @default {true} */
  readonly create?: boolean | undefined;
  /**
   * Stops the relay when every remaining row has failed, waits for a retry or is claimed by another
   * relay. The relay then also fails if it cannot query the table, instead of retrying.
   * @default {false}
   */
  readonly drain?: boolean | undefined;
  /**
   * Called when a row cannot be published, and without `row` when a statement fails. The relay
   * continues in both cases.
   * @default {logs at most one warning per second}
   */
  readonly onError?: ((error: unknown, row?: OutboxFailure) => unknown) | undefined;
}

/** The number of rows that a relay has handled, by outcome. */
export interface RelayReport {
  /** Rows that the cluster confirmed, including those that another relay had published first. */
  readonly published: number;
  /**
   * Rows that were marked as failed: invalid rows, and published rows that `DELETE` left in place.
   */
  readonly failed: number;
}

/** A running relay. The promise resolves when the relay has stopped. */
export interface Relay extends Promise<RelayReport> {
  /** Checks the table now instead of at the next poll. Call it after a commit. */
  readonly wake: () => void;
}

/** Validated relay options, with defaults. */
export type CheckedRelayOptions = ReturnType<typeof checkRelayOptions>;

const relayOptionNames: OptionNames<RelayOptions> = [
  "query",
  "dialect",
  "table",
  "signal",
  "pollMs",
  "batchSize",
  "uniqueForMs",
  "leaseMs",
  "timeoutMs",
  "create",
  "drain",
  "onError",
];

/** The most rows that a relay of any version reads in one round. */
export const BATCH_SIZE_MAX = 10_000;

const DAY_MS = 86_400_000;

/** PostgreSQL truncates identifiers after 63 bytes. */
const TABLE_NAME = /^([A-Za-z_]\w{0,62}\.)?[A-Za-z_]\w{0,62}$/;

/**
 * Validates relay options.
 *
 * @throws {TypeError} when an option has the wrong type or is misspelled.
 * @throws {RangeError} when an option is out of range.
 */
export function checkRelayOptions(options: RelayOptions) {
  checkOptionNames("start a relay", options, relayOptionNames);
  const { query, dialect, table = "flowmq_outbox", create = true, drain = false, onError } =
    options;
  checkType("query", query, typeof query === "function", "a function");
  const isDialect = dialect === "postgres" || dialect === "sqlite";
  checkType("dialect", dialect, isDialect, '"postgres" or "sqlite"');
  checkType(
    "table",
    table,
    typeof table === "string" && TABLE_NAME.test(table),
    "TABLE or SCHEMA.TABLE, each of up to 63 letters, digits and underscores",
  );
  checkType("onError", onError, ["undefined", "function"].includes(typeof onError), "a function");
  const leaseMs = inRange("leaseMs", options.leaseMs ?? 10_000, 1, DAY_MS);
  const timeoutMs = inRange("timeoutMs", options.timeoutMs ?? 5_000, 1, DAY_MS);
  // The window must outlast the round of a relay that crashes, and that of its successor.
  const windowMsMin = 2 * (leaseMs + timeoutMs);
  const { uniqueForMs = Math.max(900_000, windowMsMin) } = options;
  return {
    query,
    dialect,
    table,
    signal: signalOf(options.signal),
    pollMs: inRange("pollMs", options.pollMs ?? 500, 1, DAY_MS),
    batchSize: inRange("batchSize", options.batchSize ?? 1_000, 1, BATCH_SIZE_MAX),
    uniqueForMs: inRange("uniqueForMs", uniqueForMs, windowMsMin, uniqueForMsMax),
    /** How long the window of a deleted row remains. */
    graceMs: Math.max(120_000, windowMsMin),
    leaseMs,
    timeoutMs,
    create,
    drain,
    onError,
  };
}

function checkType(name: string, value: unknown, isValid: boolean, expected: string): void {
  if (isValid) return;
  throw argumentTypeError(
    `Cannot start a relay: ${name} must be ${expected}, but is ${showValue(value)}`,
  );
}
