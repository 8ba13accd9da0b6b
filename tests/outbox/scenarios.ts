/**
 * Relay scenarios that run against every database.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import type { Client, LeasedMessage, OutboxFailure, RelayOptions } from "../../mod.ts";
import type { TestCluster } from "../cluster/test_cluster.ts";
import { until } from "../waiting.ts";
import { countRows, documentedSql, insert, insertNumbers, type TestDatabase } from "./databases.ts";

/** Relay options for a test database. */
export function relayOf(
  { dialect, query }: TestDatabase,
  more: Partial<RelayOptions> = {},
): RelayOptions {
  return { dialect, query, pollMs: 10, onError: () => {}, ...more };
}

export function numbers(from: number, to: number): number[] {
  return Array.from({ length: to - from + 1 }, (_, i) => from + i);
}

/** Receives and acks all ready messages. */
export async function takeAll(client: Client, name: string): Promise<LeasedMessage[]> {
  const queue = client.queue(name);
  const taken: LeasedMessage[] = [];
  for (;;) {
    const messages = await queue.receive({ max: 1_000, waitMs: 0 });
    if (messages.length === 0) return taken;
    await queue.settle(messages.map(({ leaseId }) => ({ leaseId, operation: "ack" })));
    taken.push(...messages);
  }
}

export async function takeValues(client: Client, name: string): Promise<unknown[]> {
  return (await takeAll(client, name)).map(({ value }) => value);
}

export function untilEmpty(db: TestDatabase, where?: string): Promise<void> {
  return until("the outbox is empty", async () => await countRows(db, where) === 0);
}

/** Starts a relay that stops at the end of an `await using` block. */
export function start(client: Client, options: RelayOptions): AsyncDisposable {
  const stop = new AbortController();
  const relay = client.relay({ ...options, signal: stop.signal });
  return {
    async [Symbol.asyncDispose](): Promise<void> {
      stop.abort();
      await relay;
    },
  };
}

type Scenario = (db: TestDatabase, client: Client, cluster: TestCluster) => Promise<void>;

let columnQueues = 0;

const faults = ["kill", "error", "freeze"] as const;

/**
 * Interrupts a relay before or after one of its statements, and lets it or another relay finish.
 * Returns `false` if the relay needs fewer statements.
 */
async function interrupt(
  [db, client, cluster]: Parameters<Scenario>,
  fault: typeof faults[number],
  point: number,
): Promise<boolean> {
  await db.truncate();
  await insertNumbers(db, "steps", [1, 3]);
  await insert(db, { queue: "steps", body: "invalid", priority: 16 });
  const thaw = Promise.withResolvers<void>();
  let [passed, isReached, isDone] = [0, false, false];
  const pass = async () => {
    if (isDone || passed++ !== point) return;
    isReached = true;
    if (fault === "error") throw new Error("The connection was reset");
    await thaw.promise;
  };
  const query: RelayOptions["query"] = async (sql, values) => {
    if (sql.startsWith("PRAGMA")) return await db.query(sql, values);
    await pass();
    const rows = await db.query(sql, values);
    await pass();
    isDone ||= sql.includes("SET failed_at");
    return rows;
  };
  // Only a kill needs a client of its own.
  await using own = fault === "kill" ? await cluster.connect() : undefined;
  await using _first = start(own ?? client, relayOf(db, { query, batchSize: 2, leaseMs: 1 }));
  await until("the relay is interrupted or done", () => isReached || isDone);
  if (!isReached) return await takeAll(client, "steps").then(() => false);
  await own?.close({ timeoutMs: 1 });
  const seen = await takeValues(client, "steps");
  {
    await using _second = fault === "error" ? undefined : start(client, relayOf(db));
    await untilEmpty(db, "failed_at IS NULL");
  }
  const where = `${fault} at point ${point}`;
  assertEquals([...seen, ...await takeValues(client, "steps")], [1, 2, 3], where);
  assertEquals(
    [await countRows(db), await countRows(db, "error LIKE '%priority%'")],
    [1, 1],
    where,
  );
  if (fault !== "freeze") return true;
  // The frozen relay wakes up to new rows with the ids that it has read.
  await db.truncate();
  await insertNumbers(db, "steps", [4, 7]);
  thaw.resolve();
  await untilEmpty(db);
  assertEquals(await takeValues(client, "steps"), [4, 5, 6, 7], where);
  return true;
}

/** Makes a statement skip its rows without an error, until the end of an `await using` block. */
async function ignoring(db: TestDatabase, statement: string): Promise<AsyncDisposable> {
  const name = `ignore_${statement.split(" ")[0]}`;
  const trigger = `CREATE TRIGGER ${name} BEFORE ${statement} ON flowmq_outbox FOR EACH ROW`;
  if (db.dialect === "sqlite") await db.run(`${trigger} BEGIN SELECT RAISE(IGNORE); END`);
  else {
    await db.run(
      `CREATE FUNCTION ${name}() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'`,
    );
    await db.run(`${trigger} EXECUTE FUNCTION ${name}()`);
  }
  const drop = db.dialect === "sqlite" ? `DROP TRIGGER ${name}` : `DROP FUNCTION ${name} CASCADE`;
  return { [Symbol.asyncDispose]: async () => void await db.run(drop) };
}

/**
 * Passes each row that the relay reads through `change`, as a driver's settings or an ORM would.
 */
function changing(db: TestDatabase, change: (row: object, sql: string) => unknown): TestDatabase {
  const query: RelayOptions["query"] = async (sql, values) => {
    const result = await db.query(sql, values) as object[] | { rows: object[] };
    return ("rows" in result ? result.rows : result).map((row) => change(row, sql) as object);
  };
  return { ...db, query };
}

export const scenarios: Record<string, Scenario> = {
  async "every column reaches the message"(db, client) {
    const text = "it's \\x00 $1 ? é😀";
    const at = Date.UTC(new Date().getUTCFullYear() + 1, 0);
    const queue = `it's "columns" ${++columnQueues}`;
    await insert(
      db,
      { queue, body: text, key: "k", headers: '{"a":"b"}', priority: 9, ttl_ms: 60_000 },
      { queue, body_bytes: new Uint8Array([0, 255]) },
      { queue, body: "", delay_ms: 60_000 },
      { queue, body: "", deliver_at: db.dialect === "sqlite" ? at : new Date(at).toISOString() },
    );
    assertEquals(await client.relay(relayOf(db, { drain: true })), { published: 4, failed: 0 });
    const peeked = await Array.fromAsync(client.queue(queue).peek());
    const [first, bytes, delayed, timed] = peeked.sort((a, b) => a.offset - b.offset);
    assertEquals([first!.text(), first!.key, first!.headers], [text, "k", { a: "b" }]);
    assertEquals([first!.options.priority, first!.options.ttlMs], [9, 60_000]);
    assertEquals([...bytes!.body], [0, 255]);
    assertEquals([delayed!.options.delayMs, timed!.options.atMs], [60_000, at]);
    assertEquals(await countRows(db), 0);
  },

  async "a driver may rename fields, or return arrays"(db, client, cluster) {
    const upperCase = (row: object) =>
      Object.fromEntries(Object.entries(row).map(([name, value]) => [name.toUpperCase(), value]));
    for (const change of [upperCase, Object.values]) {
      await scenarios["every column reaches the message"]!(changing(db, change), client, cluster);
    }
  },

  async "an altered result is rejected, and its rows stay"(db, client) {
    await client.createQueue("altered");
    await insertNumbers(db, "altered", [1, 1]);
    const changes: ((text: string) => unknown)[] = [
      () => undefined,
      (text) => new TextEncoder().encode(text),
      (text) => text.slice(0, -1),
      (text) => text.replace(/,\w+,/, ",61,61,"),
      (text) => text.replace(/,61,./, ",61,x"),
    ];
    for (const statement of ["RECURSIVE", "SET retry_at", "body_bytes"]) {
      for (const change of changes) {
        const altered = changing(
          db,
          (row, sql) => sql.includes(statement) ? { flowmq: change(Object.values(row)[0]) } : row,
        );
        await db.run("UPDATE flowmq_outbox SET retry_at = NULL");
        const relay = client.relay(relayOf(altered, { drain: true, timeoutMs: 1 }));
        await assertRejects(() => relay, TypeError, "must return the rows");
      }
    }
    assertEquals(await countRows(db, "failed_at IS NULL"), 1);
    assertEquals(await takeValues(client, "altered"), []);
  },

  async "a kill, an error or a freeze at any step publishes each row once"(...context) {
    await context[1].createQueue("steps");
    for (const fault of faults) {
      let point = 0;
      while (await interrupt(context, fault, point)) point++;
      assert(point >= 18, `Only ${point} points were tested`);
    }
  },

  async "invalid rows are marked and reported, and block no other key"(db, client) {
    await client.createQueue("small", { messageBytesMax: 1_024 });
    const invalid: [Parameters<typeof insert>[1], RegExp][] = [
      [{ queue: "", body: "x" }, /name/],
      [{ queue: "a\nb", body: "x" }, /name/],
      [{ queue: "small", body: "x", headers: '{"a":1}' }, /header a must be a string/],
      [{ queue: "small", body: "x", headers: "[]" }, /headers must be a plain object/],
      [{ queue: "small", body: "x", delay_ms: "9223372036854775807" }, /delayMs/],
      [{ queue: "small", body: "x".repeat(2_000) }, /over 1024 bytes/],
      [{ queue: "small", body: "x".repeat(17_000_000) }, /17000000 bytes/],
    ];
    if (db.dialect === "sqlite") {
      invalid.push([{ queue: "small", body: "x", headers: "{" }, /JSON/]);
    } else invalid.push([{ queue: "small", body: "x", deliver_at: "infinity" }, /\bat\b/]);
    for (const [n, [row]] of invalid.entries()) {
      await insert(db, row, { queue: "small", body: `${n}` });
    }
    const reported: (OutboxFailure | undefined)[] = [];
    const options = relayOf(db, { drain: true, onError: (_, row) => reported.push(row) });
    const { length } = invalid;
    assertEquals(await client.relay(options), { published: length, failed: length });
    assertEquals(await takeValues(client, "small"), numbers(0, length - 1));
    const left = await db.run("SELECT token, error FROM flowmq_outbox ORDER BY id");
    for (const [n, [, error]] of invalid.entries()) assertMatch(String(left[n]!.error), error);
    assertEquals(reported.map((row) => row?.token).sort(), left.map(({ token }) => token).sort());
    await db.run("UPDATE flowmq_outbox SET queue = 'small', failed_at = NULL WHERE queue = ''");
    assertEquals(await client.relay(options), { published: 1, failed: 0 });
  },

  async "an invalid row stops its key until it is fixed or deleted"(db, client) {
    await client.createQueue("keyed", { order: "fifo", messageBytesMax: 1_024 });
    const row = (key: string, body: string) => ({ queue: "keyed", key, body });
    await insert(db, row("a", "1"), { ...row("a", "4"), priority: 16 }, row("a", "5"));
    await insert(db, row("b", "x".repeat(2_000)), row("b", "7"), row("c", "2"));
    const options = relayOf(db, { drain: true, onError: () => {} });
    assertEquals(await client.relay(options), { published: 2, failed: 2 });
    await insert(db, row("a", "6"), row("c", "3"));
    assertEquals(await client.relay(options), { published: 1, failed: 0 });
    await db.run("UPDATE flowmq_outbox SET priority = NULL, failed_at = NULL WHERE priority = 16");
    await db.run("DELETE FROM flowmq_outbox WHERE failed_at IS NOT NULL");
    assertEquals(await client.relay(options), { published: 4, failed: 0 });
    assertEquals(await takeValues(client, "keyed"), [1, 2, 3, 4, 5, 7, 6]);
  },

  async "a full queue keeps its rows in order, and does not delay another queue"(db, client) {
    await client.createQueue("full", { maxMessages: 1 });
    await client.createQueue("free");
    await client.queue("full").publish(0);
    await insertNumbers(db, "full", [1, 30]);
    await client.relay(relayOf(db, { drain: true, timeoutMs: 500 }));
    assertEquals(await countRows(db, "error LIKE '%is full%' AND attempts = 1"), 1);
    const [before] = await db.run("SELECT max(retry_at) AS at FROM flowmq_outbox");
    // The retry waits for longer than the test.
    await using _relay = start(client, relayOf(db, { batchSize: 10, timeoutMs: 60_000 }));
    await until("the full queue is claimed again", async () => {
      const [now] = await db.run("SELECT max(retry_at) AS at FROM flowmq_outbox");
      return Number(now!.at) > Number(before!.at);
    });
    await insertNumbers(db, "free", [1, 30]);
    await untilEmpty(db, "queue = 'free'");
    assertEquals(await countRows(db, "failed_at IS NULL"), 30);
    await client.editQueue("full", { maxMessages: 0 });
    await untilEmpty(db);
    assertEquals(await takeValues(client, "full"), numbers(0, 30));
  },

  async "many blocked queues do not delay a healthy one"(db, client) {
    await client.createQueue("healthy");
    // Half of them have failed before, and the others are new.
    await db.run(
      `WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 1200)
      INSERT INTO flowmq_outbox (queue, body, attempts) SELECT 'tenant-' || n, '', n % 2 FROM numbers`,
    );
    await insertNumbers(db, "healthy", [1, 1]);
    let [reads, readsBefore] = [0, Infinity];
    const [{ token } = {}] = await db.run("SELECT token FROM flowmq_outbox WHERE body = '1'");
    const query: RelayOptions["query"] = (sql, values) => {
      if (sql.includes("body_bytes") && values[0] === `["${token}"]`) readsBefore = reads;
      else if (sql.includes("body_bytes")) reads++;
      return db.query(sql, values);
    };
    await using _relay = start(client, relayOf(db, { query, create: false }));
    await untilEmpty(db, "queue = 'healthy'");
    assert(readsBefore < 8, `${readsBefore} blocked queues were tried first`);
  },

  async "a null header is omitted"(db, client) {
    await insert(db, { queue: "nulls", body: "x", headers: '{"traceparent":null,"a":"b"}' });
    assertEquals(await client.relay(relayOf(db, { drain: true })), { published: 1, failed: 0 });
    assertEquals((await takeAll(client, "nulls")).map(({ headers }) => headers), [{ a: "b" }]);
  },

  async "a row chooses the id of its job"(db, client) {
    await client.createQueue("invoices", { resultTtlMs: 60_000 });
    await db.run(documentedSql("flowmq-outbox-job-id"));
    const result = client.waitForJob("invoices/jobs/order-17");
    const row = (headers: object) => ({
      queue: "invoices",
      body: "x",
      headers: JSON.stringify(headers),
    });
    await insert(db, row({ "flowmq-outbox-job-id": 18 }), row({ "flowmq-outbox-job-id": "a/b" }));
    assertEquals(await client.relay(relayOf(db, { drain: true })), { published: 2, failed: 1 });
    assertEquals(await countRows(db, "error LIKE '%job-id is an invalid job id%'"), 1);
    await client.cancelJob("invoices/jobs/18");
    assertEquals((await client.job("invoices/jobs/18")).state, "canceled");
    await client.queue("invoices").work(async (job) => {
      await insert(db, row(job.headers));
      return job.value;
    }, { maxJobs: 1 });
    assertEquals(await result, { order: 17 });
    // The row with the job's copied headers does not take its id.
    assertEquals((await client.relay(relayOf(db, { drain: true }))).published, 1);
    assertEquals((await client.job("invoices/jobs/order-17")).state, "completed");
  },

  async "competing relays keep the order of each key"(db, client, cluster) {
    await client.createQueue("keys", { partitions: 3, order: "fifo" });
    await insertNumbers(db, "keys", [1, 300], { key: "CAST(n % 7 AS text)" });
    await using stack = new AsyncDisposableStack();
    for (const batchSize of [7, 20, 33]) {
      // The lease is too short to keep the relays apart.
      void stack.use(await cluster.connect()).relay(
        relayOf(db, { batchSize, leaseMs: 1, pollMs: 1 }),
      );
    }
    await untilEmpty(db);
    await stack.disposeAsync();
    const values = await takeValues(client, "keys") as number[];
    const byKey = (all: number[]) => all.toSorted((a, b) => a % 7 - b % 7);
    assertEquals(byKey(values), byKey(numbers(1, 300)));
  },

  async "a row that DELETE leaves in place is published once, and marked"(db, client) {
    await using _trigger = await ignoring(db, "DELETE");
    await insertNumbers(db, "kept", [1, 2]);
    const errors: unknown[] = [];
    const onError = (error: unknown) => errors.push(error);
    const options = relayOf(db, { drain: true, leaseMs: 60_000, onError });
    assertEquals(await client.relay(options), { published: 2, failed: 2 });
    assertMatch(String(errors[0]), /was published.*DELETE had no effect/);
    assertEquals(await countRows(db, "failed_at IS NOT NULL AND error LIKE '%DELETE%'"), 2);
    assertEquals(await takeValues(client, "kept"), [1, 2]);
  },

  async "an UPDATE without effect is reported, and stops its queue"(db, client) {
    await insertNumbers(db, "stuck", [1, 1]);
    const errors: unknown[] = [];
    const options = relayOf(db, { timeoutMs: 100, onError: (error) => errors.push(error) });
    {
      await using _trigger = await ignoring(db, "UPDATE");
      await using _relay = start(client, options);
      await until("the claim is reported", () => errors.length > 0);
      assertMatch(String(errors[0]), /Cannot claim .*"stuck".*UPDATE had no effect/);
    }
    await db.run("UPDATE flowmq_outbox SET priority = 16");
    await using _trigger = await ignoring(db, "UPDATE OF failed_at");
    await assertRejects(() => client.relay({ ...options, drain: true }), Error, "Cannot mark row");
  },

  async "a DELETE that keeps failing is recorded, and fails a drain"(db, client) {
    await client.createQueue("undeleted");
    await insertNumbers(db, "undeleted", [1, 2]);
    const query: RelayOptions["query"] = (sql, values) =>
      sql.includes("DELETE") ? Promise.reject(new Error("denied")) : db.query(sql, values);
    const relay = client.relay(relayOf(db, { query, drain: true, timeoutMs: 400 }));
    await assertRejects(() => relay, Error, "denied");
    assertEquals(await countRows(db, "error LIKE 'Cannot delete%denied'"), 1);
  },

  async "a round is limited in rows and bytes"(db, client) {
    await insertNumbers(db, "bounded", [1, 7]);
    for (let n = 0; n < 4; n++) await insert(db, { queue: "bounded", body: "x".repeat(800_000) });
    const rounds: number[] = [];
    const query: RelayOptions["query"] = (sql, values) => {
      if (sql.includes("DELETE")) rounds.push(JSON.parse(String(values[0])).length);
      return db.query(sql, values);
    };
    await client.relay(relayOf(db, { query, drain: true, batchSize: 7 }));
    assertEquals(rounds, [7, 3, 1]);
  },

  async "a table can have a schema and a reserved name"(db, client) {
    await insertNumbers(db, "named", [1, 2]);
    await db.run('ALTER TABLE flowmq_outbox RENAME TO "Order"');
    const table = `${db.dialect === "sqlite" ? "main" : "public"}.Order`;
    assertEquals((await client.relay(relayOf(db, { table, drain: true }))).published, 2);
    await db.run('ALTER TABLE "Order" RENAME TO flowmq_outbox');
  },
};
