/**
 * Long-polls a queue until it has messages that a receiver could lease. This leases nothing and
 * writes nothing to the log.
 *
 * @module
 */

import { COMMAND_BOUNDS, type PartitionInfo } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { WaitOptions } from "../common/options.ts";

/**
 * Waits until one of these partitions has messages. Earlier partitions take precedence.
 *
 * @param wait `timeoutMs` is the request timeout, in addition to `waitMs`.
 * @param isWorker Whether the caller would attach a consumer, instead of receiving the messages.
 * @returns The ids of partitions that have messages. Empty after `waitMs`.
 * @throws {FlowMQError} with code `partitionNotFound` when one of them was deleted or has moved.
 */
export async function awaitMessages(
  core: ClientCore,
  queue: string,
  partitions: readonly PartitionInfo[],
  waitMs: number,
  { signal, timeoutMs }: WaitOptions & { readonly timeoutMs: number },
  isWorker = false,
): Promise<number[]> {
  const polls = [...Map.groupBy(partitions, ({ shard }) => shard)].map(([shard, own]) => {
    return new LongPoll(core, queue, shard, own.map(({ id }) => id));
  });
  const wait = { signal, timeoutMs: waitMs + timeoutMs };
  try {
    const responses = polls.map((poll) => poll.send(waitMs, wait, isWorker));
    if (waitMs === 0) return (await Promise.all(responses)).flat();
    return await firstNonEmpty(responses);
  } finally {
    for (const poll of polls) poll.end();
  }
}

/** Resolves with the first non-empty list, or with an empty list if all are empty. */
function firstNonEmpty(lists: readonly Promise<number[]>[]): Promise<number[]> {
  return new Promise((resolve, reject) => {
    for (const list of lists) list.then((ids) => ids.length > 0 && resolve(ids), reject);
    Promise.all(lists).then(() => resolve([]), reject);
  });
}

/** A long poll on one shard. */
class LongPoll {
  readonly #core: ClientCore;
  readonly #what: string;
  readonly #shard: number;
  readonly #partitions: readonly number[];
  readonly #waitId: number;
  #isOpen = false;

  constructor(core: ClientCore, queue: string, shard: number, partitions: readonly number[]) {
    this.#core = core;
    this.#what = `wait for messages in queue ${JSON.stringify(queue)}`;
    this.#shard = shard;
    this.#partitions = partitions;
    this.#waitId = core.lastWaitId = core.lastWaitId % COMMAND_BOUNDS.u32Max + 1;
  }

  async send(waitMs: number, wait: WaitOptions, isWorker: boolean): Promise<number[]> {
    this.#isOpen = true;
    const request = {
      kind: "awaitMessages",
      waitId: this.#waitId,
      partitions: this.#partitions,
      waitMs,
      ...(isWorker && { isWorker }),
    } as const;
    const { partitions } = await this.#core.shards.request(this.#what, request, wait, this.#shard);
    this.#isOpen = false;
    return [...partitions];
  }

  /** Cancels the poll, so that the shard wakes other waiters instead. */
  end(): void {
    if (!this.#isOpen || this.#core.isClosed) return;
    const request = { kind: "endWait", waitId: this.#waitId } as const;
    this.#core.shards.request(this.#what, request, {}, this.#shard).catch(() => {});
  }
}
