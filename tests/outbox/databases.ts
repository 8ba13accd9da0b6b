/**
 * Test databases for the outbox relay. Their tables come from the SQL in the manual.
 *
 * @module
 */

import { DatabaseSync } from "node:sqlite";
import type { RelayOptions } from "../../mod.ts";
import { blocksOf } from "../guide/steps.ts";
import { repositoryRoot } from "../paths.ts";

type Values = Record<string, string | number | Uint8Array>;

export interface TestDatabase extends Pick<RelayOptions, "dialect" | "query"> {
  /** Runs a statement as the application. Its placeholders are `$1`, `$2`, …, in order. */
  run(sql: string, values?: Values[string][]): Promise<Record<string, unknown>[]>;
  /** Empties the table, and restarts its ids. */
  truncate(): Promise<unknown>;
}

const blocks = ["patterns", "reference"].flatMap((folder) =>
  blocksOf(Deno.readTextFileSync(`${repositoryRoot}docs/${folder}/database-outbox.md`))
);

/** The first code block of the manual that is in `language` and contains `text`. */
export function documented(language: string, text: string): string {
  return blocks.find((block) => block.language === language && block.text.includes(text))!.text;
}

export function documentedSql(text: string): string {
  return documented("sql", text);
}

export function openSqlite(path = ":memory:"): TestDatabase & Disposable {
  const db = new DatabaseSync(path);
  db.exec(`PRAGMA journal_mode = WAL; ${documentedSql("STRICT")}`);
  const run: TestDatabase["run"] = (sql, values = []) =>
    Promise.resolve(db.prepare(sql.replaceAll(/\$\d+/g, "?")).all(...values));
  return {
    dialect: "sqlite",
    query: (text, values) => db.prepare(text).all(...values),
    run,
    truncate: () => run("DELETE FROM flowmq_outbox"),
    [Symbol.dispose]: () => db.close(),
  };
}

export async function insert(db: TestDatabase, ...rows: Values[]): Promise<void> {
  for (const row of rows) {
    const placeholders = Object.keys(row).map((_, i) => `$${i + 1}`);
    const sql = `INSERT INTO flowmq_outbox (${Object.keys(row)}) VALUES (${placeholders})`;
    await db.run(sql, Object.values(row));
  }
}

/** Inserts rows with the bodies `from` to `to`, in one transaction. `key` and `body` are SQL. */
export async function insertNumbers(
  db: TestDatabase,
  queue: string,
  [from, to]: readonly [number, number],
  { key = "NULL", body = "CAST(n AS text)" } = {},
): Promise<void> {
  await db.run(
    `WITH RECURSIVE numbers (n) AS (SELECT ${from} UNION ALL SELECT n + 1 FROM numbers WHERE n < ${to})
    INSERT INTO flowmq_outbox (queue, body, key) SELECT $1, ${body}, ${key} FROM numbers`,
    [queue],
  );
}

export async function countRows(db: TestDatabase, where = "true"): Promise<number> {
  return Number((await db.run(`SELECT count(*) AS n FROM flowmq_outbox WHERE ${where}`))[0]!.n);
}
