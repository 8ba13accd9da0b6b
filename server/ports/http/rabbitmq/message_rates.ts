/**
 * Derives message rates from the totals that earlier requests to this node have seen. No queue is
 * sampled unless a request names it.
 *
 * @module
 */

import type { Clock } from "../../../../lib/runtime/runtime.ts";
import { sleep } from "../../../../lib/runtime/waiting.ts";
import type { HttpStats } from "../common/stats.ts";
import type { CountedQueue } from "./queue_reader.ts";

/** The time between the samples of a queue, unless requests are less frequent. As in RabbitMQ. */
const SAMPLE_MS = 5_000;

/** The shortest interval for a rate. KEDA's default timeout is three seconds. */
const INTERVAL_MS_MIN = 1_000;

/** An older sample says too little about the current rate. */
const INTERVAL_MS_MAX = 120_000;

/** Evicting a queue only makes its next request wait for a second sample. */
const QUEUES_MAX = 10_000;

/** Messages per second. */
export type Rates = Pick<CountedQueue, "published" | "delivered">;

interface Sample extends Pick<CountedQueue, "published" | "delivered"> {
  readonly atMs: number;
}

export class MessageRates {
  readonly #clock: Clock;
  readonly #stats: Pick<HttpStats, "sampledQueues">;
  /** One or two samples by queue id, newest first. The least recently sampled queue comes first. */
  readonly #samples = new Map<number, readonly Sample[]>();

  constructor(clock: Clock, stats: Pick<HttpStats, "sampledQueues">) {
    this.#clock = clock;
    this.#stats = stats;
  }

  /** Counts queues and returns their rates. If one has no usable sample, counts twice. */
  async measure(
    count: () => Promise<readonly CountedQueue[]>,
    signal?: AbortSignal,
  ): Promise<(readonly [CountedQueue, Rates])[]> {
    // Other requests may evict these samples from the table during the wait.
    let own = new Map<number, Sample>();
    for (;;) {
      const queues = await count();
      const atMs = this.#clock.monotonic();
      const measured = queues.flatMap((queue) => {
        const [sample, first] = [{ ...queue, atMs }, own.get(queue.id)];
        const rates = this.#add(queue, atMs) ?? (first && ratesBetween(first, sample));
        return rates === undefined ? [] : [[queue, rates] as const];
      });
      if (measured.length === queues.length) return measured;
      own = new Map(queues.map((queue) => [queue.id, { ...queue, atMs }]));
      // Timers can fire slightly early.
      await sleep(this.#clock, INTERVAL_MS_MIN + 20, signal);
    }
  }

  #add({ id, published, delivered }: CountedQueue, atMs: number): Rates | undefined {
    const sample = { published, delivered, atMs };
    const earlier = (this.#samples.get(id) ?? []).filter((one) =>
      atMs - one.atMs <= INTERVAL_MS_MAX
    );
    const [newest] = earlier;
    if (newest !== undefined && atMs - newest.atMs < SAMPLE_MS) {
      return ratesBetween(earlier.at(-1)!, sample);
    }
    this.#samples.delete(id);
    this.#samples.set(id, newest === undefined ? [sample] : [sample, newest]);
    // Outdated samples are useless, and their queues may have been deleted.
    for (const [oldestId, [latest]] of this.#samples) {
      if (this.#samples.size <= QUEUES_MAX && atMs - latest!.atMs <= INTERVAL_MS_MAX) break;
      this.#samples.delete(oldestId);
    }
    this.#stats.sampledQueues = this.#samples.size;
    return newest && ratesBetween(newest, sample);
  }
}

function ratesBetween(from: Sample, to: Sample): Rates | undefined {
  const intervalMs = to.atMs - from.atMs;
  if (intervalMs < INTERVAL_MS_MIN) return undefined;
  // A total falls when a recovery discards messages.
  const rateOf = (change: number) => Math.round(Math.max(0, change) / intervalMs * 1e6) / 1e3;
  return {
    published: rateOf(to.published - from.published),
    delivered: rateOf(to.delivered - from.delivered),
  };
}
