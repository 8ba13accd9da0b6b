/**
 * Receives messages of a queue that belong to no consumer.
 *
 * A partition is asked for messages, and answers at once. A queue with several partitions is first asked which of them
 * have any; so is every queue when there were none. That question can wait for an answer. It leases nothing: if it did
 * so in several shards, there would be more messages than the caller wants.
 *
 * The answer to a request that leases messages may be lost, with a connection or a leader. Then the messages come again
 * when their leases end. If the caller has just stopped waiting, the client gives them back.
 *
 * @module
 */

import { COMMAND_BOUNDS, ErrorCode, type PartitionInfo, type QueueInfo } from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { signalOf } from "../common/deadline.ts";
import { hasCode } from "../common/errors.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { positiveMs, waitOptionNames, type WaitOptions, wholeMs } from "../common/options.ts";
import { awaitMessages } from "./await_messages.ts";
import { Claims, type Wish } from "./claims.ts";
import type { LeasedMessage } from "./leased_message.ts";

/** Settings of `Queue.receive()`. */
export interface ReceiveOptions extends WaitOptions {
  /** The most messages to receive, up to 1,000. @default {1} */
  readonly max?: number | undefined;
  /** How long to wait when there is no message. @default {the queue's receiveWaitMs} */
  readonly waitMs?: number | undefined;
  /** How long the messages stay away from others, up to a day. @default {the queue's leaseMs} */
  readonly leaseMs?: number | undefined;
  /**
   * Whether the leases belong to everybody who receives the messages in this way: an older lease id works as well as
   * the newest, also when the lease is over and nobody has the message. @default {false}
   */
  readonly shared?: boolean | undefined;
  /**
   * Of a queue in order by key: whether several messages of a key may come together, in their order. Without it, the
   * next message of a key comes when the one before is settled. @default {false}
   */
  readonly keyRuns?: boolean | undefined;
  /** How long an answer may take, besides `waitMs`. @default {the client's requestTimeoutMs} */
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

/** So long, a client knows which partitions have messages: then others have their turn, too. */
const KNOWN_MS_MAX = 500;

/** The pause before a partition is looked for again that is on its way to another shard. */
const MOVING_MS = 50;

/** Receives the messages of one queue. */
export class Receiver {
  readonly #core: ClientCore;
  readonly #queue: string;
  readonly #claims: Claims;
  /** Ids of partitions that had messages a moment ago, in their turns. */
  #full: number[] = [];
  #fullSinceMs = 0;
  /** By how many partitions the next question begins later. */
  #turn = 0;

  constructor(core: ClientCore, queue: string) {
    this.#core = core;
    this.#queue = queue;
    this.#claims = new Claims(core, queue);
  }

  /** See `Queue.receive()`. */
  async receive(options: ReceiveOptions): Promise<LeasedMessage[]> {
    const { queues, settings } = this.#core;
    checkOptionNames("receive", options, receiveOptionNames, ["max", "waitMs", "leaseMs"]);
    const { receiveCountMax, looseLeaseMsMax } = COMMAND_BOUNDS;
    const max = numberTo("max", options.max ?? 1, 1, receiveCountMax);
    const leaseMs = options.leaseMs === undefined
      ? 0
      : numberTo("leaseMs", wholeMs(options.leaseMs), 1, looseLeaseMsMax);
    let waitMs = options.waitMs === undefined
      ? undefined
      : numberTo("waitMs", wholeMs(options.waitMs), 0, Number.MAX_SAFE_INTEGER);
    const timeoutMs = positiveMs("timeoutMs", options.timeoutMs ?? settings.requestTimeoutMs);
    const manner = { ...choice("shared", options.shared), ...choice("keyRuns", options.keyRuns) };
    const signal = signalOf(options.signal);
    const wait = { signal, timeoutMs };
    const startMs = this.#core.nowMs;
    let hasLooked = false;
    /** A partition that has messages, as this call was told. */
    let told: number | undefined;
    for (;;) {
      const queue = await queues.find(this.#queue, wait);
      try {
        const isOnly: boolean = queue.partitions.length === 1 && !hasLooked;
        const partition = this.#next(queue, told) ??
          (isOnly || waitMs === undefined ? this.#inTurn(queue)[0] : undefined);
        told = undefined;
        if (partition !== undefined) {
          const share = await this.#claims.take(partition, { max, leaseMs, manner, wait });
          if (share === undefined) {
            told = partition.id;
            continue;
          }
          const { messages, usualMs } = share;
          // There are likely to be more.
          if (messages.length === max) this.#noteFull(partition);
          if (messages.length > 0) return messages;
          hasLooked ||= isOnly;
          waitMs ??= usualMs;
          continue;
        }
        const leftMs = Math.max(0, Math.ceil(startMs + waitMs! - this.#core.nowMs));
        if (hasLooked && leftMs === 0) return [];
        // Many may hear of messages in one partition: each of them has one there.
        [told, ...this.#full] = await this.#await(queue, leftMs, wait);
        this.#fullSinceMs = this.#core.nowMs;
        hasLooked = true;
      } catch (error) {
        const isLate = this.#core.nowMs > startMs + (waitMs ?? 0) + timeoutMs;
        if (isLate || !hasCode(error, ErrorCode.partitionNotFound)) throw error;
        // The queue was deleted, or a partition is in another shard by now.
        queues.forget(this.#queue);
        await this.#core.pause(MOVING_MS, signal ?? this.#core.cluster.closed);
      }
    }
  }

  /** The partition that a call was told of, or the one whose turn it is of those that had messages a moment ago. */
  #next({ partitions }: QueueInfo, told: number | undefined): PartitionInfo | undefined {
    if (this.#core.nowMs - this.#fullSinceMs > KNOWN_MS_MAX) this.#full = [];
    const id = told ?? this.#full.shift();
    return partitions.find((partition) => partition.id === id);
  }

  #noteFull({ id }: PartitionInfo): void {
    if (!this.#full.includes(id)) this.#full.push(id);
  }

  /** Waits until partitions have messages, and returns their ids; none when the time is over. */
  #await(queue: QueueInfo, waitMs: number, wait: Wish["wait"]): Promise<number[]> {
    return awaitMessages(this.#core, this.#queue, this.#inTurn(queue), waitMs, wait);
  }

  /** The partitions, each time from another one on. */
  #inTurn({ partitions }: QueueInfo): PartitionInfo[] {
    const from = this.#turn++ % partitions.length;
    return [...partitions.slice(from), ...partitions.slice(0, from)];
  }
}

/** What is not asked for is not sent. */
function choice(name: "shared" | "keyRuns", value: boolean | undefined): Wish["manner"] {
  if (value === undefined || value === false) return {};
  if (value === true) return { [name]: true };
  throw new TypeError(`Cannot receive with ${name} ${value}: it must be true or false`);
}

function numberTo(name: string, value: number, min: number, max: number): number {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  throw new RangeError(
    `Cannot receive with ${name} ${value}: it must be a whole number from ${min} to ${max}`,
  );
}
