/**
 * Creates an outbox table with rows in every state, and relays it.
 *
 * @module
 */

import { DatabaseSync } from "node:sqlite";
import type { Client } from "../../mod.ts";
import { DAY_MS } from "./scenario.ts";
import { asJson, readMessages } from "./state.ts";

const QUEUES = ["outbox.interrupted", "outbox.late", "outbox.mails"];

/** Leaves rows that are new, that have failed, that wait for a retry, and that are published. */
export async function fillOutbox(client: Client, path: string, schema: string): Promise<void> {
  using db = new DatabaseSync(path);
  db.exec(schema);
  const insert = (row: Record<string, string | number | Uint8Array>): void => {
    const [names, values] = [Object.keys(row), Object.values(row)];
    db.prepare(`INSERT INTO flowmq_outbox (${names}) VALUES (${values.map(() => "?")})`)
      .run(...values);
  };
  await client.createQueue("outbox.mails");
  await client.createQueue("outbox.interrupted", { partitions: 2 });
  insert({ queue: "outbox.mails", body: "invalid", headers: "not JSON" });
  insert({ queue: "outbox.late", body: "its queue did not exist" });
  const options = { dialect: "sqlite", create: false, drain: true, onError() {} } as const;
  await client.relay({ ...options, query: (sql, values) => db.prepare(sql).all(...values) });

  // This relay crashes after it has published its rows, and before it deletes them.
  insert({ queue: "outbox.interrupted", body: "published once" });
  insert({ queue: "outbox.interrupted", body: "published once, with a key", key: "k" });
  const crashed = Promise.withResolvers<void>();
  client.relay({
    ...options,
    uniqueForMs: DAY_MS,
    query(sql, values): unknown {
      if (!sql.startsWith("DELETE")) return db.prepare(sql).all(...values);
      crashed.resolve();
      return new Promise(() => {});
    },
  }).catch(() => {});
  await crashed.promise;

  insert({ queue: "outbox.mails", body: '{"order":17}', key: "customer", priority: 4 });
  insert({ queue: "outbox.mails", body_bytes: Uint8Array.of(0, 255), headers: '{"a":"b"}' });
  insert({ queue: "outbox.mails", body: "delayed", delay_ms: DAY_MS, ttl_ms: 2 * DAY_MS });
  insert({ queue: "outbox.mails", body: "at a time", deliver_at: Date.now() + DAY_MS });
  insert({ queue: "outbox.mails", body: "routed", routing_key: "order.paid" });
}

/**
 * Relays the table. Returns the messages of its queues, and the rows that remain. The times in
 * `retry_at` must be in the past on the system clock, which SQLite uses.
 */
export async function relayOutbox(client: Client, path: string): Promise<unknown> {
  using db = new DatabaseSync(path);
  await client.relay({
    dialect: "sqlite",
    drain: true,
    query: (sql, values) => db.prepare(sql).all(...values),
  });
  const messages = [];
  for (const queue of QUEUES) {
    for (const message of await readMessages(client.queue(queue))) {
      const { id, state, key, headers, options, body } = message;
      messages.push({ id, state, key, headers, options, body });
    }
  }
  return asJson({ messages, rows: db.prepare("SELECT * FROM flowmq_outbox").all() });
}
