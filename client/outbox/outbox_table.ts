/**
 * The SQL statements of the outbox relay. docs/patterns/database-outbox.md defines the table.
 *
 * Each statement stands alone and can be repeated, because a pool may run it on any connection, and
 * may lose its result. Each returns rows, which some SQLite drivers require. Rows are identified by
 * their random `token`, never by `id`, which databases reuse. Parameters are strings and
 * numbers, and each result row is one string (`packed_row.ts`), which all drivers convert alike.
 *
 * @module
 */

import { frameBytesMax } from "../../lib/wire/mod.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { type ColumnText, decodeColumn } from "./column_text.ts";
import { packedColumn, PackedRow, rowsOf } from "./packed_row.ts";
import type { OutboxQuery, RelayOptions } from "./relay_options.ts";
import { DatabaseBusyError, SqliteGuard } from "./sqlite_guard.ts";

/** The oldest pending row of a queue. Its `retry_at` applies to the whole queue. */
export interface OutboxHead {
  readonly token: string;
  readonly queue: string;
  /** The name as it was read. It differs from `queue` if it is not valid UTF-8. */
  readonly storedQueue: ColumnText;
  /** The number of failed attempts to publish it. */
  readonly attempts: number;
  /** Whether an earlier round has claimed it, and has not finished. */
  readonly wasClaimed: boolean;
}

/** A pending row. Its content is `null` if `bytes` exceeds {@linkcode rowBytesMax}. */
export interface OutboxRow {
  readonly token: string;
  /** The size of body, keys and headers. */
  readonly bytes: number;
  readonly body: ColumnText | null;
  readonly body_bytes: Uint8Array | null;
  readonly key: ColumnText | null;
  readonly routing_key: ColumnText | null;
  /** JSON. */
  readonly headers: ColumnText | null;
  readonly priority: number | null;
  readonly delay_ms: number | null;
  /** Milliseconds since the epoch. */
  readonly deliver_at: number | null;
  readonly ttl_ms: number | null;
}

/** A row that was not published, and the reason. */
export interface RowError {
  readonly token: string;
  readonly error: unknown;
}

/** No cluster accepts a larger message, so the content of a larger row is not even read. */
export const rowBytesMax = frameBytesMax;

/** The start of the error of a failed row that is not invalid, and so does not stop its key. */
export const PUBLISHED_ERROR = "The row was published";

const ERROR_LENGTH_MAX = 1_000;

/** From this many failed attempts on, blocked queues take turns regardless of their count. */
const ATTEMPTS_RANKED_MAX = 8;

/** Whether no invalid row precedes the row `o` in its key. It needs the table `flowmq_stopped`. */
const IS_KEY_FREE = `(o."key" IS NULL OR NOT EXISTS (SELECT 1 FROM flowmq_stopped AS s
  WHERE s.queue = o.queue AND s."key" = o."key" AND s.id < o.id))`;

/** The SQL that differs between databases. Arguments are SQL expressions. */
interface Dialect {
  placeholder(position: number): string;
  readonly now: string;
  after(ms: string): string;
  epochMs(time: string): string;
  /** The hex digits of a binary value, or NULL. */
  hex(bytes: string): string;
  /** The bytes of a value's text form. */
  encoded(value: string): string;
  /** Whether a subquery returns the row's `token`, in a form that uses the index. */
  isAmong(subquery: string): string;
  /** A subquery that returns the tokens in a JSON array. */
  tokens(json: string): string;
  /** The members of a JSON object, as a table with the columns `key` and `value`. */
  members(json: string): string;
  readonly tokenType: string;
  readonly skipLocked: string;
  /** NULL, unless a transaction has written on this connection before the statement. */
  readonly openTransaction: string;
  /**
   * Completes a `DELETE`, which returns `packed` for each deleted row. Inside a transaction that
   * has written, it deletes nothing, and returns one row in which `deletionSkipped` is not NULL.
   */
  deletion(statement: string, packed: string): string;
  readonly deletionSkipped: string;
}

const sqliteNow = "CAST(unixepoch('subsec') * 1000 AS INTEGER)";

// As a subquery, it is evaluated once, before the statement's own first write.
const postgresTransaction = "(SELECT pg_current_xact_id_if_assigned())";

// JSON parameters are cast to text first. Otherwise the `postgres` driver encodes them again.
const dialects: Record<RelayOptions["dialect"], Dialect> = {
  postgres: {
    placeholder: (position) => `$${position}`,
    now: "now()",
    after: (ms) => `now() + ${ms}::float8 * interval '1 millisecond'`,
    // In PostgreSQL 13, `extract` returns a double, whose text depends on `extra_float_digits`, and
    // `numeric` has no infinity.
    epochMs: (time) => `CASE WHEN NOT isfinite(${time}) THEN 'NaN'
        ELSE CAST(extract(epoch FROM ${time}) * 1000 AS numeric) END`,
    hex: (bytes) => `encode(${bytes}, 'hex')`,
    encoded: (value) => `convert_to(CAST(${value} AS text), 'UTF8')`,
    isAmong: (subquery) => `token = ANY (ARRAY(${subquery}))`,
    tokens: (json) => `SELECT json_array_elements_text(${json}::text::json)::uuid`,
    members: (json) => `json_each_text(${json}::text::json)`,
    tokenType: "uuid",
    skipLocked: "FOR UPDATE SKIP LOCKED",
    openTransaction: postgresTransaction,
    deletion: (
      statement,
      packed,
    ) => `WITH flowmq_deleted AS (${statement} AND ${postgresTransaction} IS NULL RETURNING 1)
      SELECT ${packed} FROM (
        SELECT 1 AS skipped WHERE ${postgresTransaction} IS NOT NULL
        UNION ALL SELECT NULL FROM flowmq_deleted
      ) AS flowmq_rows`,
    deletionSkipped: "skipped",
  },
  sqlite: {
    placeholder: () => "?",
    now: sqliteNow,
    after: (ms) => `${sqliteNow} + CAST(${ms} AS INTEGER)`,
    epochMs: (time) => time,
    hex: (bytes) => `CASE WHEN ${bytes} IS NOT NULL THEN hex(${bytes}) END`,
    encoded: (value) => `CAST(${value} AS BLOB)`,
    isAmong: (subquery) => `token IN (${subquery})`,
    tokens: (json) => `SELECT value FROM json_each(${json})`,
    members: (json) => `json_each(${json})`,
    tokenType: "TEXT",
    skipLocked: "",
    // `SqliteGuard` detects transactions.
    openTransaction: "NULL",
    deletion: (statement, packed) => `${statement} RETURNING ${packed}`,
    deletionSkipped: "NULL",
  },
};

/** Adds a parameter, and returns its placeholder. Call it in the order of the statement's text. */
type Bind = (value: string | number) => string;

/** The columns of a result, as SQL expressions of bytes, and how to read them in that order. */
interface Columns<Row> {
  readonly fields: readonly string[];
  read(row: PackedRow): Row;
}

export class OutboxTable {
  readonly #query: OutboxQuery;
  readonly #dialect: Dialect;
  readonly #name: string;

  /** `name` must have passed `checkRelayOptions`. */
  constructor(query: OutboxQuery, dialect: RelayOptions["dialect"], name: string) {
    this.#query = dialect === "sqlite" ? new SqliteGuard(query).query : query;
    this.#dialect = dialects[dialect];
    this.#name = name.split(".").map((part) => `"${part}"`).join(".");
  }

  /**
   * Lists heads that are neither claimed nor waiting for a retry: the `countMax` oldest and newest
   * without a failed attempt, oldest first, and `countMax` others, fewest attempts first. It takes
   * one index lookup per queue, so the backlog of a blocked queue does not slow down the others.
   */
  heads(countMax: number): Promise<OutboxHead[]> {
    const columns: Columns<OutboxHead> = {
      fields: ["token", "queue", "attempts", "retry_at"].map(this.#dialect.encoded),
      read(row) {
        const [token, storedQueue] = [row.token(), row.required("queue")];
        return {
          token,
          storedQueue,
          queue: decodeColumn(storedQueue),
          attempts: row.number() ?? 0,
          wasClaimed: row.bytes() !== null,
        };
      },
    };
    const pending = `FROM ${this.#name} AS o WHERE o.failed_at IS NULL`;
    return this.#committed(columns, (bind, packed) => `WITH RECURSIVE ${this.#stoppedKeys},
      flowmq_queues (name) AS (
        SELECT (SELECT o.queue ${pending} ORDER BY o.queue LIMIT 1)
        UNION ALL
        SELECT (SELECT o.queue ${pending} AND o.queue > q.name ORDER BY o.queue LIMIT 1)
        FROM flowmq_queues AS q WHERE q.name IS NOT NULL
      ), flowmq_heads AS (
        SELECT token, queue, attempts, retry_at,
          count(*) OVER (PARTITION BY attempts = 0) AS total,
          row_number() OVER (PARTITION BY attempts = 0 ORDER BY
            CASE WHEN attempts < ${ATTEMPTS_RANKED_MAX} THEN attempts END NULLS LAST,
            CASE WHEN attempts <> 0 THEN retry_at END NULLS FIRST, id
          ) AS place
        FROM ${this.#name} WHERE ${
          this.#dialect.isAmong(
            `SELECT (SELECT o.token ${pending} AND o.queue = q.name AND ${IS_KEY_FREE}
            ORDER BY o.id LIMIT 1)
          FROM flowmq_queues AS q`,
          )
        } AND ${this.#isDue}
      )
      SELECT ${packed} FROM flowmq_heads
      WHERE place <= CAST(${bind(countMax)} AS integer)
        OR attempts = 0 AND total - place < CAST(${bind(countMax)} AS integer)
      ORDER BY place`);
  }

  /** Claims the queues of these heads, and returns the heads that no other relay claimed first. */
  async claim(heads: readonly OutboxHead[], leaseMs: number): Promise<OutboxHead[]> {
    const { after, isAmong, skipLocked } = this.#dialect;
    const claimed = await this.#select(
      this.#token,
      (bind, packed) =>
        `UPDATE ${this.#name} SET retry_at = ${after(bind(leaseMs))} WHERE ${
          isAmong(
            `SELECT token FROM ${this.#name}
          WHERE ${this.#isOneOf(heads, bind)} AND ${this.#isDue} ${skipLocked}`,
          )
        } RETURNING ${packed}`,
    );
    return heads.filter((head) => claimed.includes(head.token));
  }

  /** Returns the heads that are still available, as they are after a claim that had no effect. */
  unclaimed(heads: readonly OutboxHead[]): Promise<OutboxHead[]> {
    return this.#pending(heads, this.#isDue);
  }

  /** Reads the oldest pending rows of a queue, up to the row that reaches `bytesMax`. */
  read(head: OutboxHead, countMax: number, bytesMax: number): Promise<OutboxRow[]> {
    const { encoded, epochMs, isAmong } = this.#dialect;
    const size = ["body", "body_bytes", '"key"', "routing_key", "CAST(headers AS text)"]
      .map((column) => `CAST(coalesce(octet_length(${column}), 0) AS bigint)`).join(" + ");
    const ifSmall = (value: string) => `CASE WHEN ${size} <= ${rowBytesMax} THEN ${value} END`;
    const columns: Columns<OutboxRow> = {
      fields: [
        ...["token", size].map(encoded),
        ...[encoded("body"), "body_bytes", encoded('"key"'), encoded("headers")].map(ifSmall),
        ifSmall(encoded("routing_key")),
        ...["priority", "delay_ms", epochMs("deliver_at"), "ttl_ms"].map(encoded),
      ],
      read: (row) => ({
        token: row.token(),
        bytes: Number(decodeColumn(row.required("size"))),
        body: row.text(),
        body_bytes: row.bytes(),
        key: row.text(),
        headers: row.text(),
        routing_key: row.text(),
        priority: row.number(),
        delay_ms: row.number(),
        deliver_at: row.number(),
        ttl_ms: row.number(),
      }),
    };
    return this.#committed(columns, (bind, packed) => `WITH ${this.#stoppedKeys},
      flowmq_oldest AS (
        SELECT id, token, ${size} AS bytes FROM ${this.#name} AS o
        WHERE failed_at IS NULL AND ${IS_KEY_FREE}
          AND queue = (SELECT queue FROM ${this.#name} WHERE ${this.#isOneOf([head], bind)})
        ORDER BY id LIMIT CAST(${bind(countMax)} AS integer)
      ), flowmq_sizes AS (
        SELECT token, sum(bytes) OVER (ORDER BY id) - bytes AS bytes_before FROM flowmq_oldest
      )
      SELECT ${packed} FROM ${this.#name} WHERE ${
        isAmong(
          `SELECT token FROM flowmq_sizes WHERE bytes_before < CAST(${bind(bytesMax)} AS integer)`,
        )
      } ORDER BY id`);
  }

  /** Returns the rows that are still pending, because a policy or a trigger has kept them. */
  async delete(rows: readonly OutboxRow[]): Promise<OutboxRow[]> {
    const { deletion, deletionSkipped } = this.#dialect;
    const deleted = await this.#committed(
      { fields: [], read: () => true },
      (bind, packed) =>
        deletion(`DELETE FROM ${this.#name} WHERE ${this.#isOneOf(rows, bind)}`, packed),
      deletionSkipped,
    );
    // Usually another relay, or an attempt whose result was lost, has deleted the rest.
    return deleted.length === rows.length ? [] : await this.#pending(rows);
  }

  /** Records the errors of rows, which no relay reads again. Throws if a row stays pending. */
  async fail(rows: readonly RowError[]): Promise<void> {
    const { encoded, now, members, tokenType } = this.#dialect;
    const errors = Object.fromEntries(rows.map(({ token, error }) => [token, errorText(error)]));
    const isFailed: Columns<boolean> = {
      fields: [encoded("failed_at")],
      read: (row) => row.text() !== null,
    };
    const updated = await this.#select(
      isFailed,
      (
        bind,
        packed,
      ) => `UPDATE ${this.#name} SET failed_at = ${now}, retry_at = NULL, error = e.value
      FROM ${members(bind(JSON.stringify(errors)))} AS e
      WHERE token = CAST(e.key AS ${tokenType}) RETURNING ${packed}`,
    );
    if (updated.filter(Boolean).length === rows.length) return;
    const [kept] = await this.#pending(rows);
    if (kept === undefined) return;
    throw new Error(
      `Cannot mark row ${kept.token} as failed, so its queue is stopped: ${noEffect("UPDATE")}. ` +
        `The row's error is: ${errorText(kept.error)}`,
    );
  }

  /** Records the error of a head, and pauses its queue. */
  async postpone(row: RowError, delayMs: number): Promise<void> {
    await this.#run((
      bind,
    ) => `UPDATE ${this.#name} SET attempts = attempts + 1, error = ${bind(errorText(row.error))},
        retry_at = ${this.#dialect.after(bind(delayMs))}
      WHERE ${this.#isOneOf([row], bind)} RETURNING 1`);
  }

  /** Ends the pause of these heads' queues. */
  async resume(heads: readonly RowError[]): Promise<void> {
    await this.#run((bind) =>
      `UPDATE ${this.#name} SET retry_at = NULL WHERE ${this.#isOneOf(heads, bind)} RETURNING 1`
    );
  }

  async #pending<Row extends { readonly token: string }>(
    rows: readonly Row[],
    condition = "true",
  ): Promise<Row[]> {
    const found = await this.#committed(
      this.#token,
      (bind, packed) => `SELECT ${packed} FROM ${this.#name}
      WHERE ${this.#isOneOf(rows, bind)} AND failed_at IS NULL AND ${condition}`,
    );
    const tokens = new Set(found);
    return rows.filter(({ token }) => tokens.has(token));
  }

  get #token(): Columns<string> {
    return { fields: [this.#dialect.encoded("token")], read: (row) => row.token() };
  }

  /** The first invalid row of each key. It is read once, because the table may lack its index. */
  get #stoppedKeys(): string {
    return `flowmq_stopped AS MATERIALIZED (
      SELECT queue, "key", min(id) AS id FROM ${this.#name}
      WHERE failed_at IS NOT NULL AND coalesce(error, '') NOT LIKE '${PUBLISHED_ERROR}%'
      GROUP BY queue, "key"
    )`;
  }

  get #isDue(): string {
    return `(retry_at IS NULL OR retry_at <= ${this.#dialect.now})`;
  }

  #isOneOf(rows: readonly { readonly token: string }[], bind: Bind): string {
    const { isAmong, tokens } = this.#dialect;
    return isAmong(tokens(bind(JSON.stringify(rows.map(({ token }) => token)))));
  }

  /**
   * Runs a query, whose rows must be committed.
   *
   * @throws {DatabaseBusyError} when it has run inside a transaction of the application.
   */
  #committed<Row>(
    { fields, read }: Columns<Row>,
    statement: (bind: Bind, packed: string) => string,
    openTransaction = this.#dialect.openTransaction,
  ): Promise<Row[]> {
    return this.#select({
      fields: [this.#dialect.encoded(openTransaction), ...fields],
      read(row) {
        if (row.bytes() !== null) throw new DatabaseBusyError(undefined);
        return read(row);
      },
    }, statement);
  }

  /** Runs a statement whose result is read. `packed` is the SQL for its only column. */
  async #select<Row>(
    { fields, read }: Columns<Row>,
    statement: (bind: Bind, packed: string) => string,
  ): Promise<Row[]> {
    const { encoded, hex } = this.#dialect;
    const packed = packedColumn(hex(encoded("'a'")), fields.map(hex));
    const rows = await this.#run((bind) => statement(bind, packed));
    return rows.map((row) => read(new PackedRow(row, fields.length)));
  }

  async #run(statement: (bind: Bind) => string): Promise<unknown[]> {
    const parameters: (string | number)[] = [];
    const sql = statement((value) => this.#dialect.placeholder(parameters.push(value)));
    return rowsOf(await this.#query(sql, parameters));
  }
}

/** The end of an error message about a statement that succeeded without changing its row. */
export function noEffect(statement: "UPDATE" | "DELETE"): string {
  return `${statement} had no effect. Check the table's row-level security policies and triggers`;
}

/** An error may quote the row, but PostgreSQL rejects NUL and lone surrogates. */
function errorText(error: unknown): string {
  return messageOf(error).slice(0, ERROR_LENGTH_MAX).toWellFormed().replaceAll("\0", "\uFFFD");
}
