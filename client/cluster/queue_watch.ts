/**
 * Follows a queue as it grows, moves, or is deleted and re-created, for consumers, workers and the
 * AMQP port.
 *
 * The cluster reports these changes to partition consumers. Their owner passes them on to the
 * watch, which looks the queue up until it has the new state. A partition that has a consumer
 * follows its own move.
 *
 * @module
 */

import { sleep } from "../../lib/runtime/waiting.ts";
import type { QueueInfo } from "../../lib/wire/mod.ts";
import { QueueNotFoundError } from "../common/errors.ts";
import { clientLimits, type WaitOptions } from "../common/options.ts";
import { warnOnce } from "../common/warnings.ts";
import type { ClientCore } from "./core.ts";

/** The delay between lookups of a queue that has fewer partitions than were announced. */
const GROWTH_POLL_MS = clientLimits.backoff.msMax;

/** The delay between lookups of a deleted queue. */
const RECREATION_POLL_MS = clientLimits.backoff.msMax / 2;

export interface QueueWatchOptions {
  /** Whether the first lookup creates a missing queue. Otherwise the watch fails. */
  readonly create?: boolean;
  /**
   * The policy for a queue that was found and then deleted. Such a queue is often re-created right
   * away, so no policy fails within `recreateWaitMs`.
   *
   * - `fail`, the default: fails unless the queue is re-created in that time.
   * - `create`: creates it with the default settings.
   * - `wait`: logs a warning, and waits indefinitely.
   */
  readonly ifDeleted?: "fail" | "create" | "wait";
  /** The delay before `refresh()` retries after another error, or `undefined` to fail. */
  retryDelayMs?(error: unknown): number | undefined;
  /** Called with the result of each lookup. A new id means that the queue was re-created. */
  found(info: QueueInfo): void;
  /** Called when `refresh()` or `deleted()` gives up, which stops the watch. */
  failed?(error: unknown): void;
}

export class QueueWatch {
  readonly #core: ClientCore;
  readonly #name: string;
  readonly #options: QueueWatchOptions;
  #info: QueueInfo | undefined;
  #partitionCount = 0;
  #isRefreshing = false;
  #isStopped = false;

  constructor(core: ClientCore, name: string, options: QueueWatchOptions) {
    this.#core = core;
    this.#name = name;
    this.#options = options;
  }

  /** The queue as it was last found. */
  get info(): QueueInfo | undefined {
    return this.#info;
  }

  /** The known partition count, including partitions that were announced but not found yet. */
  get partitionCount(): number {
    return this.#partitionCount;
  }

  /** Uses the result of a lookup. An owner that already has the queue's info starts with this. */
  accept(info: QueueInfo): void {
    if (this.#isStopped) return;
    const known = info.id === this.#info?.id ? this.#partitionCount : 0;
    this.#partitionCount = Math.max(known, info.partitions.length);
    this.#info = info;
    this.#options.found(info);
  }

  /** Looks the queue up, unless that is in progress. `signal` cancels the lookup after `stop()`. */
  refresh(signal?: AbortSignal): void {
    void this.#find({ signal });
  }

  /** Applies the deletion policy. If the queue stays missing, the watch fails with `error`. */
  deleted(error: QueueNotFoundError): void {
    this.#partitionCount = 0;
    void this.#find({}, error);
  }

  /** Looks the queue up until it has this many partitions. Every partition announces a growth. */
  grown(partitionCount: number): void {
    if (partitionCount <= this.#partitionCount) return;
    this.#partitionCount = partitionCount;
    void this.#findPartitions(partitionCount);
  }

  /** No callback is called after this. */
  stop(): void {
    this.#isStopped = true;
  }

  get #isActive(): boolean {
    return !this.#isStopped && !this.#core.isClosed;
  }

  async #find(wait: WaitOptions, deletion?: QueueNotFoundError): Promise<void> {
    if (this.#isRefreshing) return;
    this.#isRefreshing = true;
    let sinceMs = this.#core.nowMs;
    while (this.#isActive) {
      try {
        const info = await this.#lookUp(wait);
        // Cleared first, because `found` may refresh again.
        this.#isRefreshing = false;
        return this.accept(info);
      } catch (error) {
        if (!this.#isActive) return;
        if (error instanceof QueueNotFoundError) {
          if (!this.#awaitsRecreation(sinceMs)) return this.#fail(deletion ?? error);
          await this.#pause(RECREATION_POLL_MS, wait);
          continue;
        }
        const delayMs = this.#options.retryDelayMs?.(error);
        if (delayMs === undefined) return this.#fail(error);
        await this.#pause(delayMs, wait);
        // Unless a deletion was reported, the queue may have existed until now.
        if (deletion === undefined) sinceMs = this.#core.nowMs;
      }
    }
  }

  async #lookUp(wait: WaitOptions): Promise<QueueInfo> {
    const { queues } = this.#core;
    const { create, ifDeleted } = this.#options;
    try {
      return await queues.refresh(this.#name, wait, "consume");
    } catch (error) {
      const creates = this.#info === undefined ? create : ifDeleted === "create";
      if (!creates || !(error instanceof QueueNotFoundError)) throw error;
      // The cache may still have a deleted queue of this name.
      queues.evict(this.#name);
      return await queues.findOrCreate(this.#name, wait, "consume");
    }
  }

  /** Whether to keep waiting for a queue that has been missing since `sinceMs`. */
  #awaitsRecreation(sinceMs: number): boolean {
    if (this.#info === undefined) return false;
    if (this.#core.nowMs < sinceMs + clientLimits.recreateWaitMs) return true;
    if (this.#options.ifDeleted !== "wait") return false;
    const queue = JSON.stringify(this.#name);
    warnOnce(
      `deleted ${queue}`,
      `found that queue ${queue} was deleted. Its worker waits until it is created again.`,
    );
    return true;
  }

  /** Retries every error. It leaves a deletion to the partition consumers, which report it. */
  async #findPartitions(count: number): Promise<void> {
    const queueId = this.#info?.id;
    while (this.#isActive) {
      try {
        const info = await this.#core.queues.refresh(this.#name, {}, "consume");
        if (info.id !== queueId) return;
        this.accept(info);
      } catch (error) {
        if (error instanceof QueueNotFoundError) return;
      }
      if (this.#info!.partitions.length >= count) return;
      await this.#pause(GROWTH_POLL_MS, {});
    }
  }

  #pause(ms: number, { signal = this.#core.cluster.closed }: WaitOptions): Promise<void> {
    return sleep(this.#core.runtime.clock, ms, signal).catch(() => {});
  }

  #fail(error: unknown): void {
    this.stop();
    this.#options.failed?.(error);
  }
}
