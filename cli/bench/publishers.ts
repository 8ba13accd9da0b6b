/**
 * Benchmark publishers. They publish, measure confirmation latency and feed the checker.
 *
 * @module
 */

import type { Client, Queue } from "../../mod.ts";
import type { BenchContext, BenchQueue } from "./bench_context.ts";
import { keepInFlight, type LoopEnd } from "./closed_loop.ts";
import { Histogram } from "./histogram.ts";
import type { BenchLoad } from "./load.ts";
import { makeBody } from "./bodies.ts";

export interface PublishersOptions {
  /**
   * Set if consumers run concurrently. Bodies then carry a timestamp, and a message counts as done
   * when it is acked.
   */
  readonly areConsumed?: boolean;
  /** Returns true to stop the loops early. */
  readonly stopped?: () => boolean;
  /** Called at every confirmation. */
  readonly onConfirmed?: () => void;
}

/**
 * Publishes a message or a batch, and calls `done` or `failed`. Latency is measured from `from`.
 */
export type PublishCall = (
  from: number,
  done: () => void,
  failed: (error: unknown) => void,
) => void;

export class Publishers {
  /** Latency from the call to the confirmation. */
  readonly confirm = new Histogram();
  /** Confirmed messages. */
  confirmed = 0;
  readonly #context: BenchContext;
  readonly #load: BenchLoad;
  readonly #options: PublishersOptions;
  readonly #clients: readonly Client[];

  private constructor(
    context: BenchContext,
    load: BenchLoad,
    options: PublishersOptions,
    clients: readonly Client[],
  ) {
    this.#context = context;
    this.#load = load;
    this.#options = options;
    this.#clients = clients;
  }

  /** Connects the publishers without starting them. */
  static async connect(
    context: BenchContext,
    load: BenchLoad,
    options: PublishersOptions = {},
  ): Promise<Publishers> {
    const clients = await context.connectAll(load.clients, "publisher");
    return new Publishers(context, load, options, clients);
  }

  /** Runs one closed loop per connection, dividing the queues among them. */
  async publishAll(queues: readonly BenchQueue[]): Promise<number> {
    const { batch, window } = this.#load;
    const end = this.#loopEnd();
    const loops = this.#clients.map((_, publisher) => {
      const calls = shareOf(queues, publisher, this.#clients.length)
        .map((queue) => this.call(queue, publisher));
      let next = 0;
      return keepInFlight(
        (done, failed) => calls[next++ % calls.length]!(performance.now(), done, failed),
        Math.max(1, Math.floor(window / batch)),
        end,
        this.#context.signal,
      );
    });
    const made = await Promise.all(loops);
    return made.reduce((sum, calls) => sum + calls, 0) * batch;
  }

  /** Returns a function that publishes to one queue over one connection. */
  call(at: BenchQueue, publisher: number): PublishCall {
    const { batch } = this.#load;
    const queue = this.#clients[publisher]!.queue(at.name);
    if (this.#context.checker !== undefined) return this.#checkedCall(queue, at, publisher);
    const bodyAt = this.#uncheckedBodies();
    return (from, done, failed) => {
      const body = bodyAt(from);
      const published: Promise<unknown> = batch === 1
        ? queue.publish(body)
        : queue.publishBatch(new Array(batch).fill({ body }));
      published.then(() => {
        this.#confirmed(from, batch);
        done();
      }, failed);
    };
  }

  /** Returns a factory for bodies that carry at most a timestamp. */
  #uncheckedBodies(): (from: number) => Uint8Array {
    const { size } = this.#load;
    if (this.#options.areConsumed) return (from) => makeBody(size, from);
    const same = makeBody(size, 0);
    return () => same;
  }

  /**
   * Returns the publish function for `--check`, which puts an identity into every body and reports
   * every receipt to the checker.
   */
  #checkedCall(queue: Queue, at: BenchQueue, publisher: number): PublishCall {
    const { batch, size } = this.#load;
    const checker = this.#context.checker!;
    return (from, done, failed) => {
      const names = Array.from({ length: batch }, () => checker.publish(publisher));
      const messages = names.map((name) => ({ body: makeBody(size, from, name) }));
      queue.publishBatch(messages).then((receipts) => {
        for (const [i, { partition, offset }] of receipts.entries()) {
          checker.confirm(names[i]!, { partition: at.firstPartition + partition, offset });
        }
        this.#confirmed(from, batch);
        done();
      }, failed);
    };
  }

  #confirmed(from: number, messages: number): void {
    this.confirm.record(performance.now() - from);
    this.confirmed += messages;
    if (!this.#options.areConsumed) this.#context.done += messages;
    this.#options.onConfirmed?.();
  }

  /** Each connection stops after its share of the messages, or at the deadline. */
  #loopEnd(): LoopEnd {
    const { clients, batch, messages, durationMs } = this.#load;
    const calls = messages === 0 ? Infinity : Math.max(1, Math.round(messages / clients / batch));
    const deadline = durationMs === 0 ? Infinity : performance.now() + durationMs;
    const { stopped } = this.#options;
    return { calls, shouldStop: () => performance.now() >= deadline || stopped?.() === true };
  }
}

/**
 * Returns the queues of one connection: every `count`th queue. With fewer queues than connections,
 * connections share queues.
 */
export function shareOf<T>(queues: readonly T[], index: number, count: number): readonly T[] {
  if (queues.length <= count) return [queues[index % queues.length]!];
  return queues.filter((_, i) => i % count === index);
}
