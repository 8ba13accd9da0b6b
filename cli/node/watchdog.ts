/**
 * Pings the service manager while a node is healthy, so that it restarts an unhealthy one.
 *
 * @module
 */

import type { RunningNode } from "../../broker/mod.ts";
import { allIsWell, liveness } from "../../http/health/readiness.ts";
import { sleep } from "../terminal/waiting.ts";

export interface Watchdog {
  readonly everyMs: number;
  readonly tell: () => void;
}

/**
 * Pings the watchdog after each passing liveness check, until the node fails or `ended` is aborted.
 */
export async function lookAfter(
  node: RunningNode,
  { everyMs, tell }: Watchdog,
  ended: AbortSignal,
): Promise<void> {
  const failed = new AbortController();
  void node.failed.then(() => failed.abort());
  const over = AbortSignal.any([ended, failed.signal]);
  while (!over.aborted) {
    if (allIsWell(await liveness(node))) tell();
    await sleep(everyMs, over);
  }
}
