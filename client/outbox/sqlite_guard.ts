/**
 * Protects an application whose SQLite driver runs on its own thread, as `node:sqlite` and
 * `better-sqlite3` do. A transaction that awaits something is still open when the relay runs:
 *
 * - On the same connection, a statement would join it and read uncommitted rows.
 * - On another connection, a statement would wait for its lock, and so block the `COMMIT`.
 *
 * In both cases the statement fails at once instead, and the relay retries it. The checks and the
 * statement are sent in one turn, so the application never runs with a changed busy timeout.
 *
 * A driver with its own thread or server gets the statements unchanged. It cannot block the
 * application, and the application could run between a check and its statement.
 *
 * @module
 */

import { isThenable } from "../common/thenable.ts";
import { rowsOf } from "./packed_row.ts";
import type { OutboxQuery } from "./relay_options.ts";

/**
 * Inside a transaction, a read of `temp` keeps it locked, and its checkpoint then fails. Otherwise
 * neither has an effect. Both return rows and act when they run, so they work from a statement
 * cache.
 */
const TEMP_READ = "PRAGMA temp.user_version";
const TEMP_CHECKPOINT = "PRAGMA temp.wal_checkpoint";

const BUSY_TIMEOUT = "PRAGMA busy_timeout";

/** The last alternative is how `better-sqlite3` reports an open iterator. */
const LOCKED = /SQLITE_(BUSY|LOCKED)|database (table |schema )?is locked|connection is busy/;

/** Several times the number of microtasks that Knex and Kysely take for a statement. */
const MICROTASKS_MAX = 500;

/** ORMs wrap the driver's error. */
const CAUSES_MAX = 4;

/** Another transaction prevented a statement, which can be repeated. */
export class DatabaseBusyError extends Error {
  constructor(cause: unknown) {
    super(
      "The database is locked by another transaction. Rows are published when it has ended",
      { cause },
    );
    this.name = "DatabaseBusyError";
  }
}

type Outcome = PromiseSettledResult<unknown>;

/** Enough for the guarded statements of several relays. */
const TURN_MICROTASKS_MAX = 20 * MICROTASKS_MAX;

/**
 * The asynchronous statement that is running, of any relay. Two relays on one connection would
 * otherwise restore each other's busy timeout too early.
 */
let running: Promise<Outcome> | undefined;

export class SqliteGuard {
  readonly #query: OutboxQuery;
  /** Whether any call has finished without a turn of the event loop. Unset before the first. */
  #isOnThisThread: boolean | undefined;
  /** Whether the query function returns promises. */
  #isAsync = false;
  /** Whether calls in one turn run in order on one connection. Unset until it matters. */
  #isOneConnection: boolean | undefined;

  constructor(query: OutboxQuery) {
    this.#query = query;
  }

  /** @throws {DatabaseBusyError} when a transaction is in the way. */
  readonly query: OutboxQuery = async (sql, parameters) => {
    if (this.#isOnThisThread === undefined) await this.#observed(BUSY_TIMEOUT, []);
    const outcome =
      await (this.#isOnThisThread
        ? this.#inTurn(() => this.#guarded(sql, parameters))
        : this.#observed(sql, parameters));
    if (outcome.status === "fulfilled") return outcome.value;
    throw hasFailedWith(outcome, LOCKED) ? new DatabaseBusyError(outcome.reason) : outcome.reason;
  };

  /**
   * Waits for other relays, but never beyond this turn: their database may be another one, and
   * stuck.
   */
  async #inTurn(run: () => Promise<Outcome>): Promise<Outcome> {
    if (!this.#isAsync) return await run();
    for (let count = 0; count < TURN_MICROTASKS_MAX && running; count++) await undefined;
    const own = running = run();
    try {
      return await own;
    } finally {
      if (running === own) running = undefined;
    }
  }

  /** Runs a statement, and finds out whether the driver runs on this thread. */
  async #observed(sql: string, parameters: (string | number)[]): Promise<Outcome> {
    this.#isOnThisThread = false;
    let isSettled = false;
    const outcome = Promise.resolve(this.#call(sql, parameters)).finally(() => isSettled = true);
    for (let count = 0; count < MICROTASKS_MAX && !isSettled; count++) await undefined;
    this.#isOnThisThread = isSettled;
    return await outcome;
  }

  async #guarded(sql: string, parameters: (string | number)[]): Promise<Outcome> {
    const checks = [this.#checkTransaction(), this.#call(BUSY_TIMEOUT)];
    // With a synchronous function, nothing is awaited until the statement has run.
    const isAsync = this.#isAsync;
    const [before, timeout] = isAsync ? await Promise.all(checks) : checks as Outcome[];
    checkNoTransaction(before!);
    const timeoutMs = pragmaValueOf(timeout!);
    const suspendsTimeout = timeoutMs > 0 &&
      (!isAsync || (this.#isOneConnection ??= await this.#testConnection(timeoutMs)));
    const [, outcome, after] = await Promise.all([
      suspendsTimeout && this.#call(`${BUSY_TIMEOUT} = 0`),
      this.#call(sql, parameters),
      // A transaction may have begun meanwhile. Its rollback would only make the relay repeat a
      // write.
      isAsync && !/^(UPDATE|DELETE)/.test(sql) && this.#checkTransaction(),
      suspendsTimeout && this.#call(`${BUSY_TIMEOUT} = ${timeoutMs}`),
    ]);
    if (after) checkNoTransaction(after);
    return outcome;
  }

  #checkTransaction(): Outcome | Promise<Outcome> {
    void this.#call(TEMP_READ);
    return this.#call(TEMP_CHECKPOINT);
  }

  /** A pool would restore the timeout on the wrong connection, so this tries a harmless value. */
  async #testConnection(timeoutMs: number): Promise<boolean> {
    const [, changed] = await Promise.all([
      this.#call(`${BUSY_TIMEOUT} = ${timeoutMs + 1}`),
      this.#call(BUSY_TIMEOUT),
      this.#call(`${BUSY_TIMEOUT} = ${timeoutMs}`),
    ]);
    return pragmaValueOf(changed) === timeoutMs + 1;
  }

  /** Never throws or rejects, and returns a promise only if the query function does. */
  #call(sql: string, parameters: (string | number)[] = []): Outcome | Promise<Outcome> {
    const fulfilled = (value: unknown): Outcome => ({ status: "fulfilled", value });
    const rejected = (reason: unknown): Outcome => ({ status: "rejected", reason });
    try {
      const result = this.#query(sql, parameters);
      if (!isThenable(result)) return fulfilled(result);
      this.#isAsync = true;
      return Promise.resolve(result).then(fulfilled, rejected);
    } catch (error) {
      return rejected(error);
    }
  }
}

/** Ignores other errors: some drivers reject every `PRAGMA`. */
function checkNoTransaction(check: Outcome): void {
  if (hasFailedWith(check, LOCKED)) throw new DatabaseBusyError(undefined);
}

function hasFailedWith(outcome: Outcome, pattern: RegExp): boolean {
  let error = outcome.status === "rejected" ? outcome.reason : undefined;
  for (let depth = 0; depth < CAUSES_MAX && error; depth++, error = error.cause) {
    if (pattern.test(`${error.code} ${error.message}`)) return true;
  }
  return false;
}

/** The value of a pragma; `NaN` if the driver does not support it. */
function pragmaValueOf(outcome: Outcome): number {
  if (outcome.status === "rejected") return NaN;
  try {
    const [row] = rowsOf(outcome.value);
    return Number(typeof row === "object" ? Object.values(row!)[0] : row);
  } catch {
    return NaN;
  }
}
