/**
 * A temporary PostgreSQL server with an outbox table.
 *
 * @module
 */

import pg from "npm:pg@8.23.1";
import { startPostgres } from "../peers/servers.ts";
import { documentedSql, type TestDatabase } from "./databases.ts";

export interface TestPostgres extends TestDatabase, AsyncDisposable {
  readonly url: string;
}

export async function openPostgres(): Promise<TestPostgres> {
  await using stack = new AsyncDisposableStack();
  const url = `postgres://postgres@${stack.use(await startPostgres()).servers[0]}/postgres`;
  const pool = new pg.Pool({ connectionString: url });
  pool.on("error", () => {});
  stack.defer(() => pool.end());
  await pool.query(documentedSql("gen_random_uuid"));
  const running = stack.move();
  return {
    url,
    dialect: "postgres",
    query: (text, values) => pool.query(text, values),
    run: async (sql, values) => (await pool.query(sql, values)).rows,
    truncate: () => pool.query("TRUNCATE flowmq_outbox RESTART IDENTITY"),
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}
