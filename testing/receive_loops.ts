/**
 * Tracks the jobs of `receive()` loops.
 *
 * A test also calls `receive()` itself, to hold a message until its lease expires, and must not
 * wait for that one. A test awaits its own call, so a loop is recognized by concurrency: its call
 * is pending during `advance()` or `idle()`, or while the message is published.
 *
 * @module
 */

import type { RunningShard } from "../server/broker/common/running_shard.ts";
import { realMs } from "./real_time.ts";

export class ReceiveLoops {
  readonly #shard: RunningShard;
  /** The queues that have a loop, and the real time at which it last received a message. */
  readonly #receivedAtMs = new Map<string, number>();
  readonly #pending = new Set<{ isConcurrent: boolean }>();

  constructor(shard: RunningShard) {
    this.#shard = shard;
  }

  watch(queue: string, messages: Promise<readonly { index: number }[]>): void {
    const call = { isConcurrent: this.#receivedAtMs.has(queue) };
    const { commitIndex } = this.#shard.status();
    this.#pending.add(call);
    messages.then((received) => {
      this.#pending.delete(call);
      if (received.some(({ index }) => call.isConcurrent || index > commitIndex)) {
        this.#receivedAtMs.set(queue, realMs());
      }
    }, () => this.#pending.delete(call));
  }

  /** Marks the pending calls as loops. Call it while the test waits for the broker. */
  markPending(): void {
    for (const call of this.#pending) call.isConcurrent = true;
  }

  /**
   * Whether a loop has unsettled messages, and received one less than `waitMs` of real time ago.
   */
  isWorking(waitMs: number): boolean {
    const { machine } = this.#shard;
    return machine.catalog!.list().some(({ name, partitions }) =>
      realMs() < (this.#receivedAtMs.get(name) ?? -Infinity) + waitMs &&
      partitions.some(({ id }) => machine.stats(id)?.leased)
    );
  }
}
