import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { ClientClosedError, connect, type RelayOptions } from "../../mod.ts";
import { coreOf, hasDedupWindow } from "../../client/internal.ts";
import { countRows, insertNumbers, openSqlite } from "../outbox/databases.ts";
import {
  numbers,
  relayOf,
  scenarios,
  start,
  takeAll,
  takeValues,
  untilEmpty,
} from "../outbox/scenarios.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** Windows that end during a test. */
const shortWindow = { leaseMs: 1, timeoutMs: 449, uniqueForMs: 900 };

Deno.test("the outbox relay with SQLite", async (t) => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const step = (name: string, test: (db: ReturnType<typeof openSqlite>) => Promise<void>) =>
    t.step(name, async () => {
      using db = openSqlite();
      await test(db);
    });

  for (const [name, scenario] of Object.entries(scenarios)) {
    await step(name, (db) => scenario(db, client, cluster));
  }

  await step("text with NUL or invalid UTF-8 is published unchanged, or fails", async (db) => {
    const [nul, invalid] = ["'a' || char(0) || 'b'", "CAST(x'61ff' AS text)"];
    await db.run(
      `INSERT INTO flowmq_outbox (queue, body, key, headers) VALUES
      ('a', ${nul}, ${nul}, NULL), ('a', ${invalid}, NULL, NULL), ('a', '', '', NULL),
      (${nul}, '', NULL, NULL), (${invalid}, '', NULL, NULL), ('a', '', ${invalid}, NULL),
      ('a', '', NULL, '{}' || char(0) || 'x')`,
    );
    assertEquals(await client.relay(relayOf(db, { drain: true })), { published: 3, failed: 4 });
    assertEquals((await takeAll(client, "a")).map(({ body, key }) => [[...body], key]), [
      [[0x61, 0, 0x62], "a\0b"],
      [[0x61, 0xff], undefined],
      [[], ""],
    ]);
  });

  await step("two databases with the same ids feed one queue", async (db) => {
    using other = openSqlite();
    for (const one of [db, other]) {
      await insertNumbers(one, "shared", [1, 2]);
      await client.relay(relayOf(one, { drain: true }));
    }
    assertEquals(await takeValues(client, "shared"), [1, 2, 1, 2]);
  });

  await step("a database outage longer than the window causes no duplicate", async (db) => {
    await client.createQueue("outage");
    await insertNumbers(db, "outage", [1, 2]);
    let upAtMs: number | undefined;
    const query: RelayOptions["query"] = (sql, values) => {
      if (sql.startsWith("DELETE")) upAtMs ??= cluster.now() + 950;
      if (cluster.now() < (upAtMs ?? 0)) throw new Error("The database is down");
      return db.query(sql, values);
    };
    await using own = await cluster.connect();
    void own.relay(relayOf(db, { query, ...shortWindow }));
    await untilEmpty(db);
    assertEquals(await takeValues(client, "outage"), [1, 2]);
  });

  await step("a relay that was frozen beyond the window discards what it read", async (db) => {
    await client.createQueue("frozen");
    await insertNumbers(db, "frozen", [1, 2]);
    const query: RelayOptions["query"] = async (sql, values) => {
      const rows = db.query(sql, values);
      if (!sql.includes("body_bytes")) return rows;
      await using other = await cluster.connect();
      void other.relay(relayOf(db, shortWindow));
      await untilEmpty(db);
      await cluster.advance(950);
      return rows;
    };
    await client.relay(relayOf(db, { query, drain: true, ...shortWindow }));
    assertEquals(await takeValues(client, "frozen"), [1, 2]);
  });

  await step("a full partition does not keep the published rows of another", async (db) => {
    await client.createQueue("half", { partitions: 2, maxMessages: 2 });
    await client.queue("half").publishBatch([{ body: "0", key: "0" }, { body: "0", key: "0" }]);
    await insertNumbers(db, "half", [1, 20], { key: "CAST(n AS text)" });
    const { published } = await client.relay(relayOf(db, { drain: true, timeoutMs: 700 }));
    assertEquals(published > 0 && published < 20, true);
    assertEquals((await takeValues(client, "half")).length, 2 + 20 - await countRows(db));
  });

  await step("more full queues than batch slots do not delay a healthy one", async (db) => {
    await client.createQueue("roomy");
    await Promise.all(
      numbers(1, 12).map(async (n) => {
        await client.createQueue(`full-${n}`, { maxMessages: 1 });
        await client.queue(`full-${n}`).publish("0");
        await insertNumbers(db, `full-${n}`, [1, 1]);
      }),
    );
    const own = await cluster.connect();
    // The publishes to the full queues wait for longer than the test.
    void own.relay(relayOf(db, { timeoutMs: 600_000 }));
    await untilEmpty(db, "retry_at IS NULL");
    await insertNumbers(db, "roomy", [1, 1]);
    await untilEmpty(db, "queue = 'roomy'");
    await own.close({ timeoutMs: 1 });
  });

  await step("wake() skips the poll, and close() finishes the claimed rows", async (db) => {
    const own = await cluster.connect();
    let statements = 0;
    const query: RelayOptions["query"] = (sql, values) => {
      if (!sql.startsWith("PRAGMA") && ++statements === 4) void own.close();
      return db.query(sql, values);
    };
    const relay = own.relay(relayOf(db, { query, pollMs: 3_600_000, batchSize: 2 }));
    await until("the relay is idle", () => statements === 1);
    await insertNumbers(db, "woken", [1, 3]);
    relay.wake();
    assertEquals(await relay, { published: 2, failed: 0 });
    assertEquals(await countRows(db), 1);
    assertThrows(() => own.relay(relayOf(db)), ClientClosedError);
    await own.close();
  });

  await step("invalid options and results are rejected", async (db) => {
    const start = (options: object) => client.relay(relayOf(db, { drain: true, ...options }));
    assertThrows(() => start({ table: 'a"; DROP TABLE b' }), TypeError, "table must be");
    assertThrows(() => start({ dialect: "mysql" }), TypeError, "dialect must be");
    assertThrows(() => start({ poll: 5 }), TypeError, "did you mean pollMs");
    assertThrows(() => start({ uniqueForMs: 1_000 }), RangeError, "from 30000");
    await assertRejects(() => start({ query: () => {} }), TypeError, "must return the rows");
    await assertRejects(() => start({ table: "missing" }), Error, "no such table");
  });

  // Last, because it turns authentication on.
  await step("rows wait for a missing permission or queue", async (db) => {
    await client.createQueue("allowed");
    await client.createQueue("denied");
    await client.users.add("admin", ["admin"]);
    const { token } = await client.users.add("shop", ["publish=allowed", "publish=missing"]);
    for (const queue of ["denied", "missing", "allowed"]) await insertNumbers(db, queue, [1, 3]);
    await using shop = await connect(cluster.server(), { token });
    const report = await shop.relay(relayOf(db, { drain: true, create: false }));
    assertEquals(report, { published: 3, failed: 0 });
    const [denied, missing] = await db.run(
      "SELECT error FROM flowmq_outbox WHERE attempts = 1 ORDER BY id",
    );
    assertMatch(String(denied!.error), /permission|may not|not allowed/);
    assertMatch(String(missing!.error), /not found/);
    await using _relay = start(client, relayOf(db));
    await untilEmpty(db);
    assertEquals(await takeValues(client, "denied"), numbers(1, 3));
  });
});

Deno.test("a busy relay shortens the windows of deleted rows, but not after a takeover", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  using db = openSqlite();
  await insertNumbers(db, "mails", [1, 10_750]);
  const tokenOf = async (body: number) =>
    String((await db.run(`SELECT token FROM flowmq_outbox WHERE body = '${body}'`))[0]!.token);
  const tokens = [
    await tokenOf(1),
    await tokenOf(10_001),
    await tokenOf(10_251),
    await tokenOf(10_501),
  ];
  // A relay has claimed this row, and is paused.
  await db.run("UPDATE flowmq_outbox SET retry_at = 1 WHERE body = '10251'");
  await client.relay(relayOf(db, { drain: true, batchSize: 250, leaseMs: 50_000 }));
  const areOpen = () =>
    Promise.all(
      tokens.map((token) => hasDedupWindow(coreOf(client), "mails", token, undefined, {})),
    );
  assertEquals(await areOpen(), [true, true, true, true]);
  await cluster.advance(121_000);
  await client.queue("mails").publish("a command advances the log time");
  assertEquals(await areOpen(), [true, false, true, true]);
});
