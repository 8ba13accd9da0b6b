/** The application's SQLite database, including the outbox table. */

import { DatabaseSync, type SQLInputValue } from "node:sqlite";
import { context, propagation } from "npm:@opentelemetry/api@1.10.0";

export interface Album {
  readonly id: number;
  readonly title: string;
  /** `processing`, `canceled`, or the final state of its batch. */
  readonly state: string;
  /** The id of its current batch. */
  readonly batch: string | null;
}

export interface Photo {
  readonly id: number;
  readonly name: string;
  /** The id of its thumbnail job. */
  readonly job: string | null;
  /** The job's result or error, which outlives the job's record. */
  readonly caption: string | null;
  readonly hasThumbnail: 0 | 1;
}

const SCHEMA = `
  PRAGMA journal_mode = WAL;
  CREATE TABLE IF NOT EXISTS albums (
    id INTEGER PRIMARY KEY, title TEXT NOT NULL, state TEXT NOT NULL DEFAULT 'processing', batch TEXT
  );
  CREATE TABLE IF NOT EXISTS photos (
    id INTEGER PRIMARY KEY, album INTEGER NOT NULL, name TEXT NOT NULL, job TEXT, caption TEXT,
    thumbnail BLOB, original BLOB NOT NULL
  );
  CREATE INDEX IF NOT EXISTS photos_by_album ON photos (album);
  CREATE TABLE IF NOT EXISTS banner (id INTEGER PRIMARY KEY, image BLOB NOT NULL);
  CREATE TABLE IF NOT EXISTS notifications (id TEXT PRIMARY KEY, text TEXT NOT NULL);

  CREATE TABLE IF NOT EXISTS flowmq_outbox (
    id INTEGER PRIMARY KEY,
    token TEXT NOT NULL UNIQUE DEFAULT (lower(hex(randomblob(16)))),
    queue TEXT NOT NULL,
    body TEXT, body_bytes BLOB, key TEXT, routing_key TEXT, headers TEXT,
    priority INTEGER, delay_ms INTEGER, deliver_at INTEGER, ttl_ms INTEGER,
    created_at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP,
    attempts INTEGER NOT NULL DEFAULT 0, error TEXT, retry_at INTEGER, failed_at INTEGER,
    CHECK ((body IS NULL) <> (body_bytes IS NULL))
  ) STRICT;
  CREATE INDEX IF NOT EXISTS flowmq_outbox_pending ON flowmq_outbox (queue, id)
    WHERE failed_at IS NULL;
  CREATE INDEX IF NOT EXISTS flowmq_outbox_failed ON flowmq_outbox (queue, key)
    WHERE failed_at IS NOT NULL;
`;

/** One connection to the database. */
export class Store implements Disposable {
  readonly #db: DatabaseSync;

  constructor(path: string) {
    this.#db = new DatabaseSync(path);
    this.#db.exec(`PRAGMA busy_timeout = 5000; ${SCHEMA}`);
  }

  [Symbol.dispose](): void {
    this.#db.close();
  }

  /** Runs a statement. The template's values are bound as parameters. */
  sql<Row>(parts: TemplateStringsArray, ...values: SQLInputValue[]): Row[] {
    return this.query(parts.join("?"), values) as Row[];
  }

  readonly query = (text: string, values: readonly SQLInputValue[]): Record<string, unknown>[] =>
    this.#db.prepare(text).all(...values);

  /** Saves an album and enqueues its job in one transaction: both happen, or neither. */
  addAlbum(title: string, photos: readonly { name: string; bytes: Uint8Array }[]): void {
    // The job continues the trace of the current request.
    const headers = {};
    propagation.inject(context.active(), headers);

    this.#db.exec("BEGIN IMMEDIATE");
    try {
      const { id } = this.sql<Album>`INSERT INTO albums (title) VALUES (${title}) RETURNING id`[0]!;
      for (const { name, bytes } of photos) {
        this.sql`INSERT INTO photos (album, name, original) VALUES (${id}, ${name}, ${bytes})`;
      }
      this.sql`INSERT INTO flowmq_outbox (queue, body, headers)
        VALUES ('uploads', ${JSON.stringify({ album: id })}, ${JSON.stringify(headers)})`;
      this.#db.exec("COMMIT");
    } catch (error) {
      if (this.#db.isTransaction) this.#db.exec("ROLLBACK");
      throw error;
    }
  }

  photos(album: number): Photo[] {
    return this.sql`SELECT id, name, job, caption, thumbnail IS NOT NULL AS hasThumbnail
      FROM photos WHERE album = ${album} ORDER BY id`;
  }
}
