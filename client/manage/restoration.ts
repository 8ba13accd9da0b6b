/**
 * The requests that restore a backup into a cluster. `flowmq restore` reads the file and calls
 * these.
 *
 * @module
 */

import type { Subscription } from "../../format/topic.ts";
import type { QueueInfo, ReplyTo, RequestOf } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";

/**
 * The size of the subscriptions in one request, as JSON. As UTF-8, it leaves room for the largest
 * tags.
 */
const CHUNK_CHARACTERS = 32_768;

type StagedQueue = Omit<RequestOf<"stageQueue">, "kind">;

/**
 * Each method sends a request from `lib/wire/messages/restore_messages.ts`, and requires the
 * `admin` permission.
 */
export class Restoration {
  readonly #core: ClientCore;

  constructor(core: ClientCore) {
    this.#core = core;
  }

  now(): number {
    return this.#core.runtime.clock.now();
  }

  /** The cluster's queues and topics. */
  async entries(): Promise<QueueInfo[]> {
    return await this.#core.queues.list({}, { withTopics: true });
  }

  restorePartition(shard: number, arrival: Uint8Array): Promise<ReplyTo<"restorePartition">> {
    const request = { kind: "restorePartition", arrival } as const;
    return this.#core.shards.request("restore messages", request, {}, shard);
  }

  async stageQueue({ subscriptions: all = [], ...queue }: StagedQueue): Promise<QueueInfo> {
    const what = `restore queue ${JSON.stringify(queue.name)}`;
    const request = { kind: "stageQueue", ...queue } as const;
    const { queue: staged } = await this.#core.shards.request(what, request);
    for (const subscriptions of chunksOf(all)) {
      await this.#core.shards.request(what, { ...request, subscriptions });
    }
    return staged;
  }

  async commit(restoration: string, queues: number, lastQueueId: number): Promise<void> {
    const request = { kind: "commitRestoration", restoration, queues, lastQueueId } as const;
    await this.#core.shards.request("commit the restore", request);
  }

  async abort(restoration: string): Promise<void> {
    await this.#core.shards.request("abort the restore", { kind: "abortRestoration", restoration });
  }

  async renew(restoration: string): Promise<void> {
    await this.#core.shards.request("renew the restore", { kind: "renewRestoration", restoration });
  }

  list(): Promise<ReplyTo<"listRestorations">> {
    return this.#core.shards.request("list restores", { kind: "listRestorations" });
  }

  /** Counts the messages in transit and the unfinished batch members in all shards. */
  async inTransit(): Promise<Required<Omit<ReplyTo<"countInTransit">, "next">>> {
    const shards = await this.#core.shardIds();
    const byShard = await Promise.all(shards.map(async (id) => {
      const pages = [];
      for (let after: string | undefined = ""; after !== undefined;) {
        const request: RequestOf<"countInTransit"> = { kind: "countInTransit", after };
        const page = await this.#core.shards.request("count messages in transit", request, {}, id);
        pages.push(page);
        after = page.next;
      }
      return pages;
    }));
    const pages = byShard.flat();
    return {
      lanes: pages.flatMap(({ lanes }) => lanes),
      batchLinks: pages.flatMap(({ batchLinks = [] }) => batchLinks),
    };
  }

  async restoreUsers(saved: Omit<RequestOf<"restoreUsers">, "kind">): Promise<void> {
    await this.#core.shards.request("restore users", { kind: "restoreUsers", ...saved });
  }
}

function* chunksOf(all: readonly Subscription[]): Generator<readonly Subscription[]> {
  let start = 0;
  let characters = 0;
  for (const [at, subscription] of all.entries()) {
    characters += JSON.stringify(subscription).length;
    if (characters < CHUNK_CHARACTERS && at < all.length - 1) continue;
    yield all.slice(start, at + 1);
    start = at + 1;
    characters = 0;
  }
}
