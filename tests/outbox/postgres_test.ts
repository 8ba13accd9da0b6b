import { assert, assertEquals } from "@std/assert";
import pg from "npm:pg@8.23.1";
import postgres from "npm:postgres@4.4.0";
import { connect, type RelayOptions } from "../../mod.ts";
import { TestCluster } from "../cluster/test_cluster.ts";
import { repositoryRoot } from "../paths.ts";
import { until, within } from "../waiting.ts";
import { countRows, documented, documentedSql, insertNumbers } from "./databases.ts";
import { openPostgres } from "./postgres.ts";
import { numbers, relayOf, scenarios, takeValues, untilEmpty } from "./scenarios.ts";

Deno.test("the outbox relay with PostgreSQL", async (t) => {
  await using db = await openPostgres();
  await using cluster = await TestCluster.startOnSockets(1);
  await using client = await cluster.connect();
  await using stack = new AsyncDisposableStack();
  const sql = postgres(db.url, { connection: { application_name: "relay" }, backoff: () => 0.01 });
  stack.defer(() => sql.end({ timeout: 1 }));
  const query: RelayOptions["query"] = (text, values) => sql.unsafe(text, values);
  const step = (name: string, test: () => Promise<void>) =>
    t.step(name, () => db.truncate().then(test));

  for (const [name, scenario] of Object.entries(scenarios)) {
    await step(name, () => scenario(db, client, cluster));
  }

  await step("the postgres driver runs every statement", async () => {
    await using fresh = await TestCluster.startOnSockets(1);
    await using own = await fresh.connect();
    for (const [name, scenario] of Object.entries(scenarios)) {
      if (!/column|invalid|full/.test(name)) continue;
      await db.truncate();
      await scenario({ ...db, query }, own, fresh);
    }
  });

  await step("driver and session settings do not change a message", async () => {
    await using stack = new AsyncDisposableStack();
    const { "every column reaches the message": scenario } = scenarios;
    for (const transform of [postgres.camel, postgres.pascal]) {
      const renaming = postgres(db.url, { transform });
      stack.defer(() => renaming.end({ timeout: 1 }));
      const query: RelayOptions["query"] = (text, values) => renaming.unsafe(text, values);
      await scenario!({ ...db, query }, client, cluster);
    }
    const unparsed = new pg.Pool({
      connectionString: db.url,
      types: { getTypeParser: () => (text: string) => text },
      options: "-c bytea_output=escape -c extra_float_digits=-10",
    });
    stack.defer(() => unparsed.end());
    const query: RelayOptions["query"] = (text, values) =>
      unparsed.query({ text, values, rowMode: "array" });
    await scenario!({ ...db, query }, client, cluster);
  });

  await step("a row that commits late is published, and one that rolls back is not", async () => {
    const [late, undone] = [await sql.reserve(), await sql.reserve()];
    await late.unsafe("BEGIN; INSERT INTO flowmq_outbox (queue, body) VALUES ('late', '1')");
    await undone.unsafe("BEGIN; INSERT INTO flowmq_outbox (queue, body) VALUES ('late', '2')");
    await insertNumbers(db, "late", [3, 4]);
    await using own = await cluster.connect();
    void own.relay(relayOf(db));
    await untilEmpty(db);
    await undone.unsafe("ROLLBACK");
    await late.unsafe("COMMIT");
    for (const connection of [late, undone]) connection.release();
    await untilEmpty(db);
    assertEquals(await takeValues(client, "late"), [3, 4, 1]);
  });

  await step("the relay waits while a transaction is open on its own connection", async () => {
    const shared = new pg.Client(db.url);
    await shared.connect();
    await using stack = new AsyncDisposableStack();
    stack.defer(() => shared.end());
    let statements = 0;
    const query: RelayOptions["query"] = (text, values) =>
      shared.query(text, values).finally(() => statements++);
    await using own = await cluster.connect();
    await shared.query("BEGIN; INSERT INTO flowmq_outbox (queue, body) VALUES ('shared', '1')");
    void own.relay(relayOf(db, { query }));
    await until("the relay has tried several times", () => statements > 5);
    await shared.query("ROLLBACK");
    await insertNumbers(db, "shared", [2, 3]);
    await untilEmpty(db);
    assertEquals(await takeValues(client, "shared"), [2, 3]);
  });

  await step("a DELETE that meets a short transaction is repeated", async () => {
    const shared = new pg.Client(db.url);
    await shared.connect();
    await using stack = new AsyncDisposableStack();
    stack.defer(() => shared.end());
    let deletes = 0;
    const query: RelayOptions["query"] = async (text, values) => {
      if (!text.includes("DELETE") || deletes++ > 0) return await shared.query(text, values);
      await shared.query("BEGIN; SELECT pg_current_xact_id()");
      return await shared.query(text, values).finally(() => shared.query("COMMIT"));
    };
    await insertNumbers(db, "short", [1, 2]);
    const report = await client.relay(relayOf(db, { query, drain: true }));
    assertEquals([report, deletes], [{ published: 2, failed: 0 }, 2]);
    await untilEmpty(db);
  });

  await step("SIGKILL at every step publishes each row once", async () => {
    await client.createQueue("killed");
    await insertNumbers(db, "killed", [1, 50]);
    const seen: unknown[] = [];
    // A round has four statements, with a point before and after each.
    for (const point of numbers(1, 7)) {
      const script = `${repositoryRoot}tests/outbox/relay_process.ts`;
      const args = ["run", "-A", script, cluster.server(), db.url, `${point}`];
      const { signal } = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" })
        .output();
      assertEquals(signal, "SIGKILL");
      seen.push(...await takeValues(client, "killed"));
      if (point === 6) assertEquals([seen.length, await countRows(db)], [10, 50]);
    }
    await client.relay(relayOf(db, { drain: true }));
    assertEquals([...seen, ...await takeValues(client, "killed")], numbers(1, 50));
  });

  await step("a failover and lost database connections publish each row once", async () => {
    await using three = await TestCluster.startOnSockets(3, { shards: 1 });
    await using own = await connect([1, 2, 3].map((id) => three.server(id)).join(","));
    await own.createQueue("failover");
    await insertNumbers(db, "failover", [1, 2_000]);
    const leader = await three.leader();
    const faults: Promise<unknown>[] = [];
    let statements = 0;
    const faulty: RelayOptions["query"] = async (text, values) => {
      const rows = await db.query(text, values);
      // The third statement of a round is followed by its publish.
      if (++statements === 11) faults.push(three.stopNode(leader));
      if (statements % 23 === 0) {
        await sql`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
          WHERE backend_type = 'client backend' AND application_name <> 'relay'`;
      }
      return rows;
    };
    const stop = new AbortController();
    const { signal } = stop;
    const relay = own.relay(relayOf(db, { query: faulty, signal, batchSize: 100, leaseMs: 50 }));
    await until(
      "the outbox is empty",
      async () => (await sql`TABLE flowmq_outbox LIMIT 1`).length === 0,
    );
    stop.abort();
    await Promise.all([relay, ...faults]);
    assert(faults.length > 0);
    assertEquals(await takeValues(own, "failover"), numbers(1, 2_000));
  });

  await step("the manual's relay publishes the manual's transaction, and stops", async () => {
    await db.run("CREATE TABLE orders (id integer, state text)");
    await db.query(documentedSql("COMMIT"), []);
    const program = documented("ts", "pg.Pool")
      .replace("http://127.0.0.1:7401/client.js", `file://${repositoryRoot}mod.ts`);
    await using relay = new Deno.Command(Deno.execPath(), {
      args: ["eval", program],
      env: { DATABASE_URL: db.url, FLOWMQ_SERVER: cluster.server() },
    }).spawn();
    await untilEmpty(db);
    relay.kill("SIGTERM");
    assertEquals((await within("the relay has stopped", relay.status)).code, 0);
    assertEquals(await takeValues(client, "mails"), [{ order: 17 }]);
  });

  await t.step("NOTIFY wakes the relay", async () => {
    await sql.unsafe(documentedSql("NOTIFY"));
    await using own = await cluster.connect();
    const relay = own.relay(relayOf(db, { query, pollMs: 3_600_000 }));
    const listener = await sql.listen("flowmq_outbox", relay.wake);
    for (const n of numbers(1, 3)) {
      await sql`INSERT INTO flowmq_outbox (queue, body) VALUES ('notified', ${`${n}`})`;
      await until(
        "the row is published",
        async () => (await sql.unsafe(documentedSql("GROUP BY"))).length === 0,
      );
    }
    await listener.unlisten();
    assertEquals(await takeValues(client, "notified"), [1, 2, 3]);
  });
});
