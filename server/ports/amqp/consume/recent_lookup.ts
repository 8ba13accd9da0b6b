/**
 * Lets the consumers that a connection starts together share one queue lookup, which costs as much
 * as attaching one.
 *
 * @module
 */

import type { Clock } from "../../../../lib/runtime/runtime.ts";
import type { QueueInfo } from "../../../../lib/wire/mod.ts";
import type { ChannelContext, ConnectionContext } from "../common/context.ts";
import { findQueue, queueNameOf } from "../topology/queue_lookup.ts";

/** A consumer keeps the settings that it starts with, which may be this much older than it is. */
const AGE_MS_MAX = 100;

/** The last lookup of a connection for `basic.consume`. */
export class RecentLookup {
  readonly #clock: Clock;
  #last: { name: string; atMs: number; queue: Promise<QueueInfo | undefined> } | undefined;

  constructor(connection: ConnectionContext) {
    this.#clock = connection.port.clock;
  }

  /** Makes a new lookup; see {@linkcode findQueue}. */
  find(channel: ChannelContext, given: string): Promise<QueueInfo> {
    const name = queueNameOf(channel, given);
    const queue = findQueue(channel, name, { needs: "consume" });
    this.#last = { name, atMs: this.#clock.monotonic(), queue: queue.catch(() => undefined) };
    return queue;
  }

  /** The result of the last lookup, if it is recent, is for this queue, and succeeds. */
  get(name: string): Promise<QueueInfo | undefined> | undefined {
    const last = this.#last;
    const isRecent = last?.name === name && this.#clock.monotonic() - last.atMs <= AGE_MS_MAX;
    return isRecent ? last.queue : undefined;
  }

  forget(): void {
    this.#last = undefined;
  }
}
