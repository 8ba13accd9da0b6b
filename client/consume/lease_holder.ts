/**
 * Exposes a client's leases to the test broker (`testing/`), which waits for running jobs and keeps
 * their leases valid while it moves the clock. No other runtime has this hook.
 *
 * @module
 */

import type { ClientRuntime } from "../../lib/runtime/runtime.ts";

/** A consumer of one partition that extends its leases automatically. */
export interface LeaseHolder {
  readonly queue: string;
  /** The normal lease duration. */
  leaseMs(): number;
  /** How long the lease of one message is extended. */
  readonly extendForMs: number;
  /** The unsettled messages. */
  readonly held: Iterable<readonly [offset: number, deliveryCount: number]>;
  isClosed(): boolean;
  /** Changes the lease duration, which renews all leases. The default is the normal one. */
  setLeaseMs(leaseMs?: number): void;
}

/** A runtime that is notified of each new lease holder, and of each `receive()` call. */
export interface LeaseWatchingRuntime extends ClientRuntime {
  readonly watchLeases?: (holder: LeaseHolder) => void;
  readonly watchReceive?: (queue: string, messages: Promise<readonly { index: number }[]>) => void;
}
