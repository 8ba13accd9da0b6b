/**
 * Measures the outbox relay against one FlowMQ node and each database, all on this machine:
 * `deno task bench outbox`. Bodies have 100 bytes.
 *
 * With `--rows N`, it measures only the sustained rate from PostgreSQL, tuned as in the manual.
 * 18000000 rows are ten minutes at 30,000 per second. The node's `--memory-limit` defaults to 1GiB.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { versionOf } from "../program_version.ts";
import { type Client, connect } from "../../mod.ts";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { nodeMemory, program } from "../dedup/node_memory.ts";
import {
  documentedSql,
  insert,
  insertNumbers,
  openSqlite,
  type TestDatabase,
} from "./databases.ts";
import { openPostgres } from "./postgres.ts";

const ROWS = 100_000;
const SAMPLES = 300;
const body = "x".repeat(100);

/** Drains a backlog that is spread over `queueCount` queues. */
async function throughput(client: Client, db: TestDatabase, queueCount: number): Promise<string> {
  for (let n = 0; n < queueCount; n++) {
    await client.createQueue(`backlog-${n}`);
    await insertNumbers(db, `backlog-${n}`, [1, ROWS / queueCount], { body: `'${body}'` });
  }
  let heapBytes = 0;
  const startMs = performance.now();
  const { published } = await client.relay({
    dialect: db.dialect,
    drain: true,
    query(sql, values) {
      heapBytes = Math.max(heapBytes, Deno.memoryUsage().heapUsed);
      return db.query(sql, values);
    },
  });
  const rate = Math.round(published / (performance.now() - startMs) * 1_000);
  if (published !== ROWS) throw new Error(`Published ${published} of ${ROWS} rows`);
  return `${rate} rows/s, peak heap ${Math.round(heapBytes / 2 ** 20)} MiB`;
}

/** Measures from the commit to the delivery, with `wake()`. */
async function latency(client: Client, db: TestDatabase): Promise<string> {
  const stop = new AbortController();
  const { signal } = stop;
  let delivered = () => {};
  const worker = client.queue("latency").work(() => delivered(), { signal });
  const relay = client.relay({ dialect: db.dialect, query: db.query, signal });
  const times: number[] = [];
  while (times.length < SAMPLES) {
    const delivery = new Promise<void>((resolve) => delivered = resolve);
    await insert(db, { queue: "latency", body });
    const startMs = performance.now();
    relay.wake();
    await delivery;
    times.push(performance.now() - startMs);
  }
  stop.abort();
  await Promise.all([worker, relay]);
  times.sort((a, b) => a - b);
  const at = (share: number) => times[Math.ceil(SAMPLES * share) - 1]!.toFixed(1);
  return `p50 ${at(0.5)} ms, p99 ${at(0.99)} ms`;
}

/**
 * Prints the rate for each tenth of a backlog. It is inserted first, so as not to take CPU time.
 */
async function sustain(cluster: LocalCluster, db: TestDatabase, rows: number): Promise<void> {
  await using client = await connect(cluster.servers[0]!);
  const queue = "sustained";
  await client.createQueue(queue);
  await db.run(documentedSql("autovacuum"));
  for (let first = 1; first <= rows; first += ROWS) {
    await insertNumbers(db, queue, [first, Math.min(first + ROWS - 1, rows)], {
      body: `'${body}'`,
    });
  }
  let [deleted, reported, startMs] = [0, 0, performance.now()];
  const { published } = await client.relay({
    dialect: db.dialect,
    drain: true,
    batchSize: 10_000,
    async query(sql, values) {
      const result = await db.query(sql, values) as { rows: unknown[] };
      if (sql.includes("DELETE")) deleted += result.rows.length;
      if (deleted - reported < rows / 10) return result;
      const rate = Math.round((deleted - reported) / (performance.now() - startMs) * 1_000);
      console.log(`${deleted} rows: ${rate} rows/s, ${await nodeMemory(cluster)}`);
      [reported, startMs] = [deleted, performance.now()];
      return result;
    },
  });
  if (published !== rows) throw new Error(`Published ${published} of ${rows} rows`);
}

async function burst(cluster: LocalCluster, postgres: TestDatabase): Promise<void> {
  using sqlite = openSqlite(`${cluster.directory}/outbox.sqlite`);
  await using client = await connect(cluster.servers[0]!);
  for (const db of [postgres, sqlite]) {
    console.log(`${db.dialect}, latency: ${await latency(client, db)}`);
    console.log(`${db.dialect}, 1 queue: ${await throughput(client, db, 1)}`);
    console.log(`${db.dialect}, 100 queues: ${await throughput(client, db, 100)}`);
    await insertNumbers(db, "blocked", [1, 5 * ROWS]);
    const never = db.dialect === "sqlite" ? Number.MAX_SAFE_INTEGER : "'infinity'";
    await db.run(
      `UPDATE flowmq_outbox SET retry_at = ${never} WHERE id = (SELECT min(id) FROM flowmq_outbox)`,
    );
    console.log(`${db.dialect}, 1 queue behind a blocked one: ${await throughput(client, db, 1)}`);
  }
}

const flags = parseArgs(Deno.args, {
  string: ["rows", "memory-limit"],
  default: { "memory-limit": "1GiB" },
});
const serveArguments = [`--memory-limit=${flags["memory-limit"]}`];
console.log(await versionOf(program));
await using cluster = await LocalCluster.start({ nodes: 1, program, serveArguments });
await using postgres = await openPostgres();
if (flags.rows === undefined) await burst(cluster, postgres);
else await sustain(cluster, postgres, Number(flags.rows));
