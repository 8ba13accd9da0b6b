/**
 * Runs the manual's recipes for query builders, each as a program of its own. Their packages are
 * not in the lock file, so that only this test downloads them.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { TestCluster } from "../cluster/test_cluster.ts";
import { repositoryRoot } from "../paths.ts";
import { until } from "../waiting.ts";
import { countRows, documented, insert, openSqlite, type TestDatabase } from "./databases.ts";
import { openPostgres } from "./postgres.ts";
import { takeValues } from "./scenarios.ts";

const imports = {
  "@flowmq/flowmq": `file://${repositoryRoot}mod.ts`,
  "better-sqlite3": "npm:better-sqlite3@13.3.0",
  "drizzle-orm": "npm:drizzle-orm@0.45.4",
  "drizzle-orm/": "npm:/drizzle-orm@0.45.4/",
  "knex": "npm:knex@3.3.0",
  "kysely": "npm:kysely@0.29.10",
  "pg": "npm:pg@8.23.1",
};

interface Recipe {
  readonly name: string;
  readonly dialect: TestDatabase["dialect"];
  /** Identifies the code block of the manual. */
  readonly text: string;
  /** Defines the application's `db` for the database at `url`, and `run()` for a statement. */
  readonly setup: string;
}

const knex = (options: string) => `import knex from "knex";
  const db = knex(${options}), run = (text) => db.raw(text);`;

const kysely = (dialect: string) => `import * as kysely from "kysely";
  const db = new kysely.Kysely({ dialect: ${dialect}, plugins: [new kysely.CamelCasePlugin()] });
  const run = (text) => kysely.sql.raw(text).execute(db);`;

const drizzle = (
  driver: string,
  method: string,
) => `import { drizzle } from "drizzle-orm/${driver}";
  const db = drizzle(url), run = (text) => db.$client.${method}(text);`;

const recipes: Recipe[] = [
  {
    name: "Knex",
    dialect: "postgres",
    text: "db.raw(",
    setup: knex(`{ client: "pg", connection: url }`),
  },
  {
    name: "Knex",
    dialect: "sqlite",
    text: "db.raw(",
    setup: knex(
      `{ client: "better-sqlite3", connection: { filename: url }, useNullAsDefault: true }`,
    ),
  },
  {
    name: "Kysely",
    dialect: "postgres",
    text: "CompiledQuery",
    setup: kysely(
      "new kysely.PostgresDialect({ pool: new driver.Pool({ connectionString: url }) })",
    ),
  },
  {
    name: "Kysely",
    dialect: "sqlite",
    text: "CompiledQuery",
    setup: kysely("new kysely.SqliteDialect({ database: new driver(url) })"),
  },
  {
    name: "Drizzle",
    dialect: "postgres",
    text: "$client.query",
    setup: drizzle("node-postgres", "query"),
  },
  {
    name: "Drizzle",
    dialect: "sqlite",
    text: "$client.prepare",
    setup: drizzle("better-sqlite3", "exec"),
  },
];

/** Runs a recipe twice: the first transaction is rolled back, because its table is missing. */
function programOf({ dialect, text, setup }: Recipe): string {
  // The manual tells SQLite users to change only this option.
  const code = documented("js", text).replace('"postgres"', `"${dialect}"`);
  const importLines = /^import .*\n/gm;
  return `import { connect } from "@flowmq/flowmq";
    import driver from "${dialect === "sqlite" ? "better-sqlite3" : "pg"}";
    ${code.match(importLines)?.join("") ?? ""}
    const [server, url] = Deno.args, client = await connect(server);
    ${setup}
    async function recipe() { ${code.replace(importLines, "")} }
    await recipe().then(() => Deno.exit(2), () => {});
    await run("CREATE TABLE orders (id integer, state text)");
    await run("INSERT INTO orders VALUES (17, 'new')");
    await recipe();
    await new Response(Deno.stdin.readable).text();
    await client.close();
    Deno.exit();`;
}

Deno.test("the manual's recipes for query builders", async (t) => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  await Deno.writeTextFile(`${folder}/deno.json`, JSON.stringify({ imports, lock: false }));
  await using postgres = await openPostgres();
  using sqlite = openSqlite(`${folder}/app.db`);
  await sqlite.run("PRAGMA busy_timeout = 10000");
  await using cluster = await TestCluster.startOnSockets(1);
  await using client = await cluster.connect();

  for (const recipe of recipes) {
    await t.step(`${recipe.name} with ${recipe.dialect}`, async () => {
      const [db, url] = recipe.dialect === "sqlite"
        ? [sqlite, `${folder}/app.db`]
        : [postgres, postgres.url];
      await db.truncate();
      await db.run("DROP TABLE IF EXISTS orders");
      // An invalid row and a missing topic make the relay run its other statements too.
      await insert(
        db,
        { queue: "mails", body: "x", priority: 16 },
        { queue: "topic:what? $1", body: "x", routing_key: "a" },
      );
      await Deno.writeTextFile(`${folder}/main.mjs`, programOf(recipe));
      await using child = new Deno.Command(Deno.execPath(), {
        args: ["run", "-qA", "main.mjs", cluster.server(), url],
        cwd: folder,
        stdin: "piped",
        stdout: "null",
        stderr: "piped",
      }).spawn();
      let hasExited = false;
      const output = child.output().finally(() => hasExited = true);
      const isPaid = async () =>
        (await db.run("SELECT 1 FROM orders WHERE state = 'paid'")).length === 1;
      await until(
        "the order is paid, and each row is published or has an error",
        async () =>
          hasExited ||
          await isPaid().catch(() => false) && await countRows(db, "error IS NULL") === 0,
        180,
      );
      await child.stdin.close().catch(() => {});
      const { code, stderr } = await output;
      const log = new TextDecoder().decode(stderr);
      assertEquals(code, 0, log);
      assertEquals(await takeValues(client, "mails"), [{ order: 17 }]);
      assertEquals(await countRows(db, "failed_at IS NOT NULL OR attempts > 0"), 2);
      // A warning without a row is a statement that has failed.
      assertEquals(log.match(/^FlowMQ relay of table flowmq_outbox:.*/m), null);
    });
  }
});
