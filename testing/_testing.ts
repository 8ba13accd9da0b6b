/**
 * An in-memory outbox table for tests.
 *
 * @module
 */

import { DatabaseSync } from "node:sqlite";

export function outboxDatabase(): DatabaseSync {
  const db = new DatabaseSync(":memory:");
  db.exec(`
    CREATE TABLE flowmq_outbox (
      id INTEGER PRIMARY KEY,
      token TEXT NOT NULL UNIQUE DEFAULT (lower(hex(randomblob(16)))),
      queue TEXT NOT NULL,
      body TEXT, body_bytes BLOB, key TEXT, routing_key TEXT, headers TEXT,
      priority INTEGER, delay_ms INTEGER, deliver_at INTEGER, ttl_ms INTEGER,
      created_at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP,
      attempts INTEGER NOT NULL DEFAULT 0, error TEXT, retry_at INTEGER, failed_at INTEGER,
      CHECK ((body IS NULL) <> (body_bytes IS NULL))
    ) STRICT;
    CREATE INDEX flowmq_outbox_pending ON flowmq_outbox (queue, id) WHERE failed_at IS NULL;
    CREATE INDEX flowmq_outbox_failed ON flowmq_outbox (queue, key) WHERE failed_at IS NOT NULL;
  `);
  return db;
}
