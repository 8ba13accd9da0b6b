/**
 * Shortens the deduplication windows of rows that a relay has deleted, unless another copy of them
 * may still be published. docs/internals/design/database-outbox.md has the argument.
 *
 * @module
 */

import { shortenedKeysMax } from "../../lib/wire/mod.ts";
import { QueueTables } from "../cluster/queue_tables.ts";
import type { StoredRows } from "./outbox_round.ts";
import { BATCH_SIZE_MAX } from "./relay_options.ts";

/** Fewer tokens are not worth a log entry. */
const TOKENS_MIN = 250;

type Partition = StoredRows["partition"];

interface QueueState {
  /** The rows that were deleted since the last contested round. */
  deletedCount: number;
  /** By partition id: the tokens whose windows can be shortened. */
  readonly pending: Map<number, string[]>;
}

export class WindowShortener {
  readonly #send: (partition: Partition, keys: string[]) => Promise<unknown>;
  /**
   * Separate from the client's tables, which would keep the table of every relay that has ended.
   */
  readonly tables: QueueTables = new QueueTables();
  /** A queue without a row counts as contested. */
  readonly #queues = this.tables.create<QueueState>();
  readonly #requests = new Set<Promise<unknown>>();

  constructor(send: (partition: Partition, keys: string[]) => Promise<unknown>) {
    this.#send = send;
  }

  /** Records that a paused relay, or a publish that timed out, may have a queue's oldest rows. */
  contested(queue: string): void {
    this.#queues.delete(queue);
  }

  /** Records the rows of an uncontested round, after their `DELETE` has committed. */
  deleted(queue: string, stored: readonly StoredRows[]): void {
    const state: QueueState = this.#queues.get(queue) ?? { deletedCount: 0, pending: new Map() };
    this.#queues.set(queue, state);
    // The other round may have read more rows than the one that took over from it.
    const isSafe = state.deletedCount >= BATCH_SIZE_MAX;
    for (const { partition, tokens } of stored) {
      state.deletedCount += tokens.length;
      if (!isSafe) continue;
      const all = (state.pending.get(partition.id) ?? []).concat(tokens);
      while (all.length >= TOKENS_MIN) {
        this.#shorten(queue, partition, all.splice(0, shortenedKeysMax));
      }
      state.pending.set(partition.id, all);
    }
  }

  /** Resolves when the requests that were sent have ended. */
  async settled(): Promise<void> {
    await Promise.all(this.#requests);
  }

  /**
   * After a failure the windows keep their length, which is safe. Starting the count again also
   * spaces the attempts.
   */
  #shorten(queue: string, partition: Partition, keys: string[]): void {
    const request: Promise<unknown> = this.#send(partition, keys)
      .catch(() => this.contested(queue))
      .then(() => this.#requests.delete(request));
    this.#requests.add(request);
  }
}
