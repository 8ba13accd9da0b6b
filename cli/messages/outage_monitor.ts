/**
 * Detects cluster outages while a command waits for messages or confirmations. The client resumes
 * automatically when the cluster is back, but the user should know why nothing happens meanwhile.
 *
 * @module
 */

import type { ClusterAdmin } from "../../mod.ts";
import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import { formatMs } from "../terminal/format.ts";
import type { Output } from "../terminal/terminal.ts";
import { sleep } from "../terminal/waiting.ts";

/** The polling interval. */
const intervalMs = 1_000;
/** Shorter outages, such as an election or a quick restart, are not reported. */
const reportAfterMs = 2_000;

/** Polls the cluster's metadata and reports outages. */
export class OutageMonitor implements Disposable {
  readonly #cluster: Pick<ClusterAdmin, "metadata">;
  readonly #output: Pick<Output, "line">;
  readonly #outageTimeoutMs: number;
  readonly #clock: Clock;
  readonly #ended = new AbortController();
  readonly #timedOut = Promise.withResolvers<void>();
  #lastTrafficAtMs = -Infinity;
  /**
   * The current problem, phrased as the start of a sentence. Empty while the cluster is healthy.
   */
  problem = "";
  /** Resolves when an outage exceeds the timeout. */
  readonly timedOut: Promise<void> = this.#timedOut.promise;
  /** Set once an outage has exceeded the timeout. */
  hasTimedOut = false;

  /** Starts polling. `timedOut` resolves if an outage lasts for `outageTimeoutMs`. */
  constructor(
    cluster: Pick<ClusterAdmin, "metadata">,
    output: Pick<Output, "line">,
    outageTimeoutMs = Infinity,
    clock: Clock = denoClock,
  ) {
    this.#cluster = cluster;
    this.#output = output;
    this.#outageTimeoutMs = outageTimeoutMs;
    this.#clock = clock;
    void this.#watch();
  }

  [Symbol.dispose](): void {
    this.#ended.abort();
  }

  /**
   * Records that the cluster has just responded. On a busy connection, a poll can time out behind
   * other data, which must not count as an outage.
   */
  recordTraffic(): void {
    this.#lastTrafficAtMs = this.#clock.monotonic();
  }

  async #watch(): Promise<void> {
    const { signal } = this.#ended;
    let isReported = false;
    let outageSinceMs: number | undefined;
    while (!signal.aborted) {
      await sleep(Math.min(intervalMs, this.#outageTimeoutMs / 4), signal, this.#clock);
      const polledAtMs = this.#clock.monotonic();
      const problem = await this.#findProblem();
      if (signal.aborted) return;
      // The poll took far longer than its timeout, so this process was suspended. Ignore the
      // result.
      if (this.#clock.monotonic() - polledAtMs > 3 * intervalMs) continue;
      const isDown = problem !== "" && this.#lastTrafficAtMs < polledAtMs;
      this.problem = isDown ? problem : "";
      const sinceMs = outageSinceMs ?? polledAtMs;
      const outageMs = this.#clock.monotonic() - sinceMs;
      outageSinceMs = isDown ? sinceMs : undefined;
      if (!isDown) {
        if (isReported) {
          this.#output.line(`flowmq: the cluster is back after ${formatMs(outageMs)}`);
        }
        isReported = false;
      } else if (outageMs >= this.#outageTimeoutMs) {
        this.hasTimedOut = true;
        this.#timedOut.resolve();
        return;
      } else if (!isReported && outageMs >= reportAfterMs) {
        this.#output.line(`flowmq: ${problem}: retrying`);
        isReported = true;
      }
    }
  }

  async #findProblem(): Promise<string> {
    const { signal } = this.#ended;
    try {
      const { shards } = await this.#cluster.metadata({ signal, timeoutMs: intervalMs });
      return shards.every(({ leader }) => leader === 0) ? "the cluster has no leader" : "";
    } catch {
      return "no node is reachable";
    }
  }
}
