/**
 * The view of an outbox relay that the test broker needs to keep its clock in step with the
 * database.
 *
 * @module
 */

import type { ClientRuntime } from "../../lib/runtime/runtime.ts";

export interface WatchedRelay {
  /** Whether a statement is running or queued. */
  readonly isQuerying: boolean;
  /** The number of statements that have succeeded. */
  readonly statementCount: number;
  wake(): void;
  /** Ends the backoff of blocked queues, which runs on the database's clock. */
  retryBlocked(): void;
}

/** A runtime that is notified of each new relay. */
export interface RelayWatchingRuntime extends ClientRuntime {
  readonly watchRelay?: (relay: WatchedRelay, stopped: Promise<void>) => void;
}
