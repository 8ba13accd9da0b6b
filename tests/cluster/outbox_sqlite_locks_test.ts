/**
 * The outbox relay in a process whose SQLite transactions await something before they commit.
 *
 * @module
 */

import { DatabaseSync } from "node:sqlite";
import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../cli/terminal/waiting.ts";
import type { RelayOptions } from "../../mod.ts";
import { documentedSql } from "../outbox/databases.ts";
import { start, takeValues } from "../outbox/scenarios.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

type Query = RelayOptions["query"];

const TIMEOUT_MS = 5_000;

function timeoutOf(db: DatabaseSync): unknown {
  return db.prepare("PRAGMA busy_timeout").get()!.timeout;
}

function addRow(db: DatabaseSync, n: number): void {
  db.exec(`INSERT INTO flowmq_outbox (queue, body) VALUES ('mails', '${n}')`);
}

function untilEmpty(db: DatabaseSync): Promise<void> {
  return until("the outbox is empty", () => !db.prepare("SELECT 1 FROM flowmq_outbox").get());
}

/** Ways to call a synchronous driver. */
const wrappers: Record<string, (query: Query) => Query> = {
  "a synchronous function": (query) => query,
  "an ORM that wraps errors": (query) => (sql, values) =>
    Promise.resolve().then(() => query(sql, values)).catch((cause) => {
      throw new Error("Failed query", { cause });
    }),
};

Deno.test("the outbox relay beside open SQLite transactions", async (t) => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("mails");
  const errors: unknown[] = [];
  const relay = (query: Query) =>
    start(client, { dialect: "sqlite", query, pollMs: 5, onError: (error) => errors.push(error) });
  const step = (name: string, test: (app: DatabaseSync, open: () => DatabaseSync) => unknown) =>
    t.step(name, async () => {
      using stack = new DisposableStack();
      const folder = Deno.makeTempDirSync();
      stack.defer(() => Deno.removeSync(folder, { recursive: true }));
      const open = () => {
        const db = stack.adopt(new DatabaseSync(`${folder}/app.db`), (db) => db.close());
        db.exec(`PRAGMA synchronous = OFF; PRAGMA busy_timeout = ${TIMEOUT_MS}`);
        return db;
      };
      const app = open();
      app.exec(`PRAGMA journal_mode = WAL; ${documentedSql("STRICT")}`);
      await test(app, open);
      assertEquals(errors.splice(0), []);
    });

  for (const [name, wrap] of Object.entries(wrappers)) {
    await step(`${name} on a second connection never waits for the lock`, async (app, open) => {
      const second = open();
      addRow(app, 1);
      app.exec("BEGIN");
      addRow(app, 2);
      const timeouts: unknown[] = [];
      await using _relay = relay(wrap((sql, values) => {
        if (sql.startsWith("UPDATE")) timeouts.push(timeoutOf(second));
        return second.prepare(sql).all(...values);
      }));
      await until("the claim is retried", () => timeouts.length >= 2);
      assertEquals([new Set(timeouts), timeoutOf(second)], [new Set([0]), TIMEOUT_MS]);
      app.exec("COMMIT");
      await untilEmpty(app);
      assertEquals(await takeValues(client, "mails"), [1, 2]);
    });

    await step(`${name} on the same connection stays out of transactions`, async (app) => {
      const joined: string[] = [];
      let checks = 0;
      let beginsAfter: string | undefined = "UPDATE";
      addRow(app, 1);
      await using _relay = relay(wrap((sql, values) => {
        if (app.isTransaction && sql.startsWith("PRAGMA")) checks++;
        else if (app.isTransaction) joined.push(sql);
        const rows = app.prepare(sql).all(...values);
        if (beginsAfter === undefined || !sql.startsWith(beginsAfter)) return rows;
        // Between the relay's claim and its read.
        beginsAfter = undefined;
        app.exec("BEGIN");
        addRow(app, 2);
        return rows;
      }));
      await until("the relay has waited", () => checks >= 6 || joined.length > 0);
      app.exec("ROLLBACK");
      await untilEmpty(app);
      assertEquals([joined, await takeValues(client, "mails")], [[], [1]]);
      assertEquals(timeoutOf(app), TIMEOUT_MS);
    });
  }

  await step("a function that caches its statements stays out of transactions", async (app) => {
    const statements = new Map<string, ReturnType<DatabaseSync["prepare"]>>();
    let checks = 0;
    await using _relay = relay((sql, values) => {
      const statement = statements.getOrInsertComputed(sql, () => app.prepare(sql));
      // As in `better-sqlite3`, which then never runs the statement.
      if (statement.columns().length === 0) throw new TypeError("It does not return data");
      if (app.isTransaction) checks++;
      return statement.all(...values);
    });
    addRow(app, 1);
    await untilEmpty(app);
    app.exec("BEGIN");
    addRow(app, 2);
    await until("the relay has waited", () => checks >= 12);
    app.exec("ROLLBACK");
    addRow(app, 3);
    await untilEmpty(app);
    assertEquals(await takeValues(client, "mails"), [1, 3]);
  });

  await step("two relays on one ORM never wait for the lock", async (app, open) => {
    const second = open();
    addRow(app, 1);
    app.exec("BEGIN");
    addRow(app, 2);
    const timeouts: unknown[] = [];
    let last: Promise<unknown> = Promise.resolve();
    const query: Query = (sql, values) =>
      last = last.catch(() => {}).then(() => {
        if (sql.startsWith("UPDATE")) timeouts.push(timeoutOf(second));
        return second.prepare(sql).all(...values);
      });
    await using _one = relay(query);
    await using _other = relay(query);
    await until("the claims are retried", () => timeouts.length >= 4);
    assertEquals([new Set(timeouts), timeoutOf(second)], [new Set([0]), TIMEOUT_MS]);
    app.exec("COMMIT");
    await untilEmpty(app);
    assertEquals(await takeValues(client, "mails"), [1, 2]);
  });

  await step("rows are discarded if a transaction began just before their read", async (app) => {
    addRow(app, 1);
    let reads = 0;
    await using _relay = relay((sql, values) => {
      if (sql.includes("body_bytes") && reads++ === 0) {
        app.exec("BEGIN");
        addRow(app, 2);
      }
      return new Promise((resolve) => resolve(app.prepare(sql).all(...values)));
    });
    await until("the rows are read", () => reads > 0);
    app.exec("ROLLBACK");
    await untilEmpty(app);
    assertEquals(await takeValues(client, "mails"), [1]);
  });

  await step("no connection of a pool loses its busy timeout", async (app, open) => {
    const pool = [open(), open(), open(), open(), open()];
    let turn = 0;
    addRow(app, 1);
    await using _relay = relay((sql, values) =>
      Promise.resolve(pool[turn++ % pool.length]!.prepare(sql).all(...values))
    );
    await untilEmpty(app);
    assert(pool.every((db) => Number(timeoutOf(db)) >= TIMEOUT_MS));
    assertEquals(await takeValues(client, "mails"), [1]);
  });

  await step("a driver on another thread gets one statement at a time", async (app) => {
    let [running, runningMax] = [0, 0];
    addRow(app, 1);
    await using _relay = relay(async (sql, values) => {
      runningMax = Math.max(runningMax, ++running);
      await sleep(1);
      running--;
      return app.prepare(sql).all(...values);
    });
    await untilEmpty(app);
    assertEquals([runningMax, await takeValues(client, "mails")], [1, [1]]);
  });

  await step("a relay stops while a transaction is open", async (app) => {
    app.exec("BEGIN");
    let calls = 0;
    await using _relay = relay((sql, values) => (calls++, app.prepare(sql).all(...values)));
    await until("the relay has waited", () => calls > 4);
  });
});
