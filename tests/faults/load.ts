/**
 * A client that publishes and consumes while nodes crash and restart, and records its observations
 * in a history.
 *
 * Unlike the workload of the process tests, it gives up soon when progress stops. A lost message is
 * never delivered, so data loss shows as a stall.
 *
 * @module
 */

import type { Client } from "../../mod.ts";
import { History } from "../process/history.ts";
import { sleep } from "../../cli/terminal/waiting.ts";

export interface LoadOptions {
  readonly queue: string;
  /** The number of messages to publish. @default {Infinity} */
  readonly messages?: number;
  /** The limit on unconfirmed and on unacked messages. @default {40} */
  readonly inFlight?: number;
  /** Whether messages are consumed and acked. @default {true} */
  readonly consume?: boolean;
  /** The load counts as stuck after this long without progress. @default {30_000} */
  readonly stuckMs?: number;
  /** Whether the node is restarting as planned. That time does not count toward `stuckMs`. */
  readonly isRestarting?: () => boolean;
}

const bodyBytes = 200;

/** The delay before a retry, so that a cluster that rejects everything is not flooded. */
const failurePauseMs = 20;

/** A running load. */
export class Load {
  readonly history = new History(bodyBytes);
  readonly #client: Client;
  readonly #options: Required<LoadOptions>;
  readonly #stop = new AbortController();
  readonly #publishing: Promise<unknown>;
  #consuming: Promise<void> | undefined;
  #left: number;

  constructor(client: Client, options: LoadOptions) {
    this.#client = client;
    this.#options = {
      messages: Infinity,
      inFlight: 40,
      consume: true,
      stuckMs: 30_000,
      isRestarting: () => false,
      ...options,
    };
    this.#left = this.#options.messages;
    this.#publishing = Promise.all(
      Array.from({ length: this.#options.inFlight }, () => this.#publish()),
    );
    if (this.#options.consume) this.startConsuming();
  }

  /** Whether every message has been published and acked. */
  get isComplete(): boolean {
    return this.#left <= 0 && this.history.isComplete;
  }

  stopPublishing(): void {
    this.#left = 0;
  }

  startConsuming(): void {
    this.#consuming ??= this.#consume().catch((error) => {
      if (!this.#stop.signal.aborted) this.history.violation(`the consumer ended: ${error}`);
    });
  }

  /** Waits for `messages` more confirmations. @returns Whether they arrived. */
  async progressed(messages: number): Promise<boolean> {
    const goal = this.history.totals.confirmed + messages;
    return await this.#until(() => this.history.totals.confirmed >= goal);
  }

  /** Waits until the load is complete or stuck, then stops it. */
  async finish(): Promise<void> {
    if (!await this.#until(() => this.isComplete)) {
      this.history.violation(`no progress: ${this.history.summary()}`);
    }
    this.#left = 0;
    this.#stop.abort();
    await this.#consuming;
    // Await the publishers only if the load completed. If it is stuck, they never finish.
    if (this.history.isComplete) await this.#publishing;
  }

  /** @returns Whether the condition became true before the load got stuck. */
  async #until(isTrue: () => boolean): Promise<boolean> {
    let last = "";
    let movedAt = performance.now();
    while (!isTrue()) {
      const { confirmed, delivered, acked } = this.history.totals;
      const now = `${confirmed} ${delivered} ${acked}`;
      if (now !== last || this.#options.isRestarting()) {
        last = now;
        movedAt = performance.now();
      } else if (performance.now() - movedAt > this.#options.stuckMs) {
        return false;
      }
      await sleep(2);
    }
    return true;
  }

  async #publish(): Promise<void> {
    const queue = this.#client.queue(this.#options.queue);
    const log = this.history.publisher();
    while (this.#left-- > 0) {
      const { number, body } = log.publish();
      await queue.publish(body).then(
        (receipt) => log.confirm(number, receipt),
        (error) => {
          log.fail(number, error);
          return sleep(failurePauseMs);
        },
      );
    }
  }

  async #consume(): Promise<void> {
    const { signal } = this.#stop;
    const { queue, inFlight: prefetch } = this.#options;
    const log = this.history.consumer();
    // Wait for the first publish, which creates the queue.
    while (this.history.totals.confirmed === 0 && !signal.aborted) await sleep(2);
    for await (const delivery of this.#client.queue(queue).consume({ prefetch, signal })) {
      const { partition, offset, deliveryCount } = delivery;
      const message = log.deliver({ partition, offset, deliveryCount, body: delivery.text() });
      delivery.ack().then(() => log.ack(message), (error) => log.ackFailed(error));
    }
  }
}
