/**
 * Benchmark consumers. They ack each message, measure delivery latency and feed the checker.
 *
 * @module
 */

import { type Consumer, type Delivery, LeaseExpiredError } from "../../mod.ts";
import { CommandError } from "../terminal/failures.ts";
import { formatMs } from "../terminal/format.ts";
import { sleep } from "../terminal/waiting.ts";
import type { BenchContext, BenchQueue } from "./bench_context.ts";
import type { ConsumerOrder } from "./checker.ts";
import { Histogram } from "./histogram.ts";
import type { BenchLoad } from "./load.ts";
import { nameOf, publishedAtOf } from "./bodies.ts";
import { shareOf } from "./publishers.ts";

/**
 * Acks count as stalled after this long without one. Longer than any lease or session timeout that
 * can delay a message.
 */
const stallMs = 45_000;
/** How long a run with `--check` keeps consuming at the end, to catch late duplicates. */
const lingerMs = 200;

export class Consumers implements AsyncDisposable {
  /** Latency from the publish call to delivery. */
  readonly delivery = new Histogram();
  /** Confirmed acks. */
  acked = 0;
  readonly #context: BenchContext;
  readonly #load: BenchLoad;
  readonly #consumers: Consumer[] = [];
  readonly #failure = Promise.withResolvers<never>();
  #goal = Infinity;
  #reached = Promise.withResolvers<void>();
  #closing = false;

  private constructor(context: BenchContext, load: BenchLoad) {
    this.#context = context;
    this.#load = load;
    this.#failure.promise.catch(() => {}); // until() throws it
  }

  /** Connects and starts the consumers, dividing the queues among them. */
  static async start(
    context: BenchContext,
    load: BenchLoad,
    queues: readonly BenchQueue[],
  ): Promise<Consumers> {
    const consumers = new Consumers(context, load);
    const count = Math.max(1, load.consumers);
    const clients = await context.connectAll(count, "consumer");
    for (const [i, client] of clients.entries()) {
      for (const queue of shareOf(queues, i, count)) {
        consumers.#take(client.queue(queue.name).consume({ prefetch: load.prefetch }), queue);
      }
    }
    return consumers;
  }

  /**
   * Waits until `messages` messages are acked. Throws if acks stall, except with `--check`, where
   * it returns so that the checker can report what is missing.
   */
  async until(messages: number): Promise<void> {
    this.#goal = messages;
    if (this.#count >= messages) this.#reached.resolve();
    const stalled = new AbortController();
    try {
      const work = Promise.race([this.#reached.promise, this.#failure.promise]);
      await Promise.race([work, this.#stall(stalled.signal)]);
    } finally {
      stalled.abort();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { checker, signal } = this.#context;
    if (checker !== undefined) await sleep(lingerMs, signal);
    this.#closing = true;
    // After Ctrl-C the cluster may already have stopped, so do not wait for it.
    if (signal.aborted) return;
    await Promise.all(this.#consumers.map((consumer) => consumer.close()));
  }

  /** Acked messages. Without a checker, a message that is acked twice counts twice. */
  get #count(): number {
    return this.#context.checker?.acked ?? this.acked;
  }

  #take(consumer: Consumer, queue: BenchQueue): void {
    this.#consumers.push(consumer);
    const { batch } = this.#load;
    const order: ConsumerOrder = new Map();
    let measured: number | undefined;
    const measure = ({ body }: Delivery): void => {
      const publishedAt = publishedAtOf(body);
      // Messages of one published batch share a timestamp. Measuring only the first saves clock
      // reads.
      if (publishedAt === undefined || publishedAt === measured) return;
      measured = publishedAt;
      this.delivery.record(performance.now() - publishedAt);
    };
    const loop = async (): Promise<void> => {
      if (batch === 1 || this.#context.checker !== undefined) {
        for await (const delivery of consumer) {
          measure(delivery);
          this.#deliver(delivery, queue, order);
        }
        return;
      }
      for await (const taken of consumer.batches(batch)) {
        for (const delivery of taken) measure(delivery);
        taken.ack().then(() => this.#onAcked(taken.length), this.#onNotAcked);
      }
    };
    loop().catch((error) => this.#fail(error));
  }

  #deliver(delivery: Delivery, queue: BenchQueue, order: ConsumerOrder): void {
    const { checker } = this.#context;
    if (checker === undefined) {
      delivery.ack().then(this.#onOneAcked, this.#onNotAcked);
      return;
    }
    const { body } = delivery;
    const name = nameOf(body, this.#load.size);
    const { partition, offset, deliveryCount } = delivery;
    const place = { partition: queue.firstPartition + partition, offset };
    checker.deliver(order, name, place, deliveryCount);
    delivery.ack().then(() => {
      checker.ack(name);
      this.#onAcked(1);
    }, this.#onNotAcked);
  }

  /** One closure shared by all messages, to leave CPU time to the nodes. */
  readonly #onOneAcked = (): void => this.#onAcked(1);

  #onAcked(count: number): void {
    this.acked += count;
    this.#context.done += count;
    if (this.#count >= this.#goal) this.#reached.resolve();
  }

  readonly #onNotAcked = (error: unknown): void => {
    // An expired lease is not an error of the run, because the message is redelivered.
    if (!(error instanceof LeaseExpiredError)) this.#fail(error);
  };

  #fail(error: unknown): void {
    if (!this.#closing) this.#failure.reject(error);
  }

  /** Ends the wait when acks have stalled or the measurement is aborted. */
  async #stall(over: AbortSignal): Promise<void> {
    const { signal, checker } = this.#context;
    const either = AbortSignal.any([over, signal]);
    for (let acked = -1; acked !== this.acked;) {
      acked = this.acked;
      await sleep(stallMs, either);
      signal.throwIfAborted();
      if (over.aborted) return;
    }
    if (checker !== undefined) return;
    throw new CommandError(
      `no message was acked for ${formatMs(stallMs)} (${this.acked} of ${this.#goal} acked)`,
    );
  }
}

/**
 * With `--check`, consumes the messages of a publish-only workload so that they can be verified.
 */
export async function readBack(
  context: BenchContext,
  load: BenchLoad,
  queues: readonly BenchQueue[],
  messages: number,
): Promise<void> {
  if (context.checker === undefined) return;
  await using consumers = await Consumers.start(context, load, queues);
  await consumers.until(messages);
}
