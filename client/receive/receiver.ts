/**
 * Receives messages with sessionless leases.
 *
 * A receive request goes to one partition and returns immediately. To find a partition that has
 * messages, or to wait for some, the receiver long-polls. The poll leases nothing, because leasing
 * in several shards at once could return more messages than the caller wants.
 *
 * If a receive response is lost in a disconnect or failover, the messages are redelivered when
 * their leases expire. If the caller has only stopped waiting, the client releases them.
 *
 * @module
 */

import {
  COMMAND_BOUNDS,
  ErrorCode,
  type PartitionInfo,
  type QueueInfo,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { signalOf } from "../common/deadline.ts";
import { hasCode } from "../common/errors.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import {
  inRange,
  msInRange,
  positiveMs,
  waitOptionNames,
  type WaitOptions,
} from "../common/options.ts";
import type { LeaseWatchingRuntime } from "../consume/lease_holder.ts";
import { awaitMessages } from "./long_poll.ts";
import { type ClaimOptions, Claims } from "./claims.ts";
import type { LeasedMessage } from "./leased_message.ts";

/** Options for `Queue.receive()`. */
export interface ReceiveOptions extends WaitOptions {
  /** The maximum number of messages to receive, up to 1,000. @default {1} */
  readonly max?: number | undefined;
  /**
   * How long to wait if no message is available (long polling). @default {the queue's
   * receiveWaitMs}
   */
  readonly waitMs?: number | undefined;
  /** The lease duration (visibility timeout), up to one day. @default {the queue's leaseMs} */
  readonly leaseMs?: number | undefined;
  /**
   * Shares the lease among all receivers that get the message with this option. An older lease id
   * then works as well as the newest, even after the lease has expired and the message is not
   * leased. @default {false}
   */
  readonly shared?: boolean | undefined;
  /**
   * For a queue ordered by key: allows several messages with the same key in one response, in
   * order. Otherwise a key's next message is delivered only after the previous one is
   * settled. @default {false}
   */
  readonly keyRuns?: boolean | undefined;
  /** The request timeout, in addition to `waitMs`. @default {the client's requestTimeoutMs} */
  readonly timeoutMs?: number | undefined;
}

const receiveOptionNames: OptionNames<ReceiveOptions> = [
  "max",
  "waitMs",
  "leaseMs",
  "shared",
  "keyRuns",
  ...waitOptionNames,
];

/**
 * How long the list of non-empty partitions is cached. After that, the receiver polls all
 * partitions again, so that none is starved.
 */
const NON_EMPTY_CACHE_MS = 500;

/**
 * Nothing notifies a receiver of added partitions. It refreshes the queue's info at this age, and
 * repeats a long poll at this interval to include them.
 */
const INFO_AGE_MS_MAX = 4_000;
const POLL_MS_MAX = 5_000;

/** The delay before looking up a moving partition again. */
const MOVING_MS = 50;

/** Receives the messages of one queue. */
export class Receiver {
  readonly #core: ClientCore;
  readonly #queue: string;
  readonly #claims: Claims;
  /** The ids of partitions that recently had messages, in round-robin order. */
  #nonEmpty: number[] = [];
  #nonEmptySinceMs = 0;
  /** The round-robin counter for the first partition of the next poll. */
  #turn: number;

  constructor(core: ClientCore, queue: string, turn: number) {
    this.#turn = turn;
    this.#core = core;
    this.#queue = queue;
    this.#claims = new Claims(core, queue);
  }

  /** See `Queue.receive()`. */
  receive(options: ReceiveOptions): Promise<LeasedMessage[]> {
    const messages = this.#receive(options);
    (this.#core.runtime as LeaseWatchingRuntime).watchReceive?.(this.#queue, messages);
    return messages;
  }

  async #receive(options: ReceiveOptions): Promise<LeasedMessage[]> {
    const { queues, settings } = this.#core;
    checkOptionNames("receive", options, receiveOptionNames);
    const { receiveCountMax, looseLeaseMsMax } = COMMAND_BOUNDS;
    const max = inRange("max", options.max ?? 1, 1, receiveCountMax);
    const leaseMs = options.leaseMs === undefined
      ? 0
      : msInRange("leaseMs", options.leaseMs, 1, looseLeaseMsMax);
    let waitMs = options.waitMs === undefined
      ? undefined
      : msInRange("waitMs", options.waitMs, 0, Number.MAX_SAFE_INTEGER);
    const timeoutMs = positiveMs("timeoutMs", options.timeoutMs ?? settings.requestTimeoutMs);
    const { shared = false, keyRuns = false } = options;
    const signal = signalOf(options.signal);
    const wait = { signal, timeoutMs };
    const startMs = this.#core.nowMs;
    let hasPolled = false;
    /** The partition that this call's own poll reported. */
    let polledId: number | undefined;
    for (;;) {
      const queue = await queues.find(this.#queue, wait, "consume");
      queues.refreshIfOlder(this.#queue, INFO_AGE_MS_MAX);
      try {
        const isOnly: boolean = queue.partitions.length === 1 && !hasPolled;
        const partition = this.#next(queue, polledId) ??
          (isOnly || waitMs === undefined ? this.#rotate(queue)[0] : undefined);
        polledId = undefined;
        if (partition !== undefined) {
          const queueLeaseMs = queue.settings.leaseMs;
          const wish = { max, leaseMs, queueLeaseMs, shared, keyRuns, wait };
          const share = await this.#claims.take(partition, wish);
          if (share === undefined) {
            polledId = partition.id;
            continue;
          }
          const { messages, usualMs: defaultWaitMs } = share;
          // A full response suggests that the partition has more, so the next call tries it without
          // a poll.
          if (messages.length === max) this.#markNonEmpty(partition);
          if (messages.length > 0) return messages;
          hasPolled ||= isOnly;
          waitMs ??= defaultWaitMs;
          continue;
        }
        const leftMs = Math.max(0, Math.ceil(startMs + waitMs! - this.#core.nowMs));
        if (hasPolled && leftMs === 0) return [];
        // Keep the first reported partition for this call: many concurrent polls may report the
        // same one, which then has a message for each, and the shared list would offer it only
        // once.
        [polledId, ...this.#nonEmpty] = await this.#await(
          queue,
          Math.min(leftMs, POLL_MS_MAX),
          wait,
        );
        this.#nonEmptySinceMs = this.#core.nowMs;
        hasPolled = true;
      } catch (error) {
        const isLate = this.#core.nowMs > startMs + (waitMs ?? 0) + timeoutMs;
        if (isLate || !hasCode(error, ErrorCode.partitionNotFound)) throw error;
        // The queue was deleted, or a partition has moved, so look the queue up again.
        queues.evict(this.#queue);
        await this.#core.pause(MOVING_MS, signal ?? this.#core.cluster.closed);
      }
    }
  }

  /**
   * Returns the partition that the poll reported, or else the next one that recently had messages.
   */
  #next({ partitions }: QueueInfo, polledId: number | undefined): PartitionInfo | undefined {
    if (this.#core.nowMs - this.#nonEmptySinceMs > NON_EMPTY_CACHE_MS) this.#nonEmpty = [];
    const id = polledId ?? this.#nonEmpty.shift();
    return partitions.find((partition) => partition.id === id);
  }

  #markNonEmpty({ id }: PartitionInfo): void {
    if (!this.#nonEmpty.includes(id)) this.#nonEmpty.push(id);
  }

  /** Long-polls for partitions with messages, and returns their ids. Empty after `waitMs`. */
  #await(queue: QueueInfo, waitMs: number, wait: ClaimOptions["wait"]): Promise<number[]> {
    return awaitMessages(this.#core, this.#queue, this.#rotate(queue), waitMs, wait);
  }

  /** Returns the partitions, rotated by one on each call. */
  #rotate({ partitions }: QueueInfo): PartitionInfo[] {
    const from = this.#turn++ % partitions.length;
    return [...partitions.slice(from), ...partitions.slice(0, from)];
  }
}
