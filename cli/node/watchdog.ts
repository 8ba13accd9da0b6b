/**
 * Pings the service manager while a node is healthy. If the pings stop, the manager restarts the
 * node.
 *
 * @module
 */

import type { RunningNode } from "../../server/broker/mod.ts";
import { allChecksPass, liveness } from "../../server/ports/http/health/readiness.ts";
import { sleep } from "../terminal/waiting.ts";
import { anySignal } from "../../lib/runtime/abort_signals.ts";

export interface Watchdog {
  readonly intervalMs: number;
  readonly ping: () => void;
}

/**
 * Pings the watchdog after each passing liveness check, until the node fails or `ended` is aborted.
 */
export async function runWatchdog(
  node: RunningNode,
  { intervalMs: everyMs, ping: tell }: Watchdog,
  ended: AbortSignal,
): Promise<void> {
  const failed = new AbortController();
  void node.failed.then(() => failed.abort());
  using stopped = anySignal(ended, failed.signal);
  while (!stopped.signal.aborted) {
    if (allChecksPass(await liveness(node))) tell();
    await sleep(everyMs, stopped.signal);
  }
}
