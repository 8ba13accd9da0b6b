/**
 * Sends the `receive` requests that acquire sessionless leases on a partition's messages.
 *
 * Calls with the same options in one event loop turn are merged into one request, and therefore one
 * log entry. The messages are distributed in call order.
 *
 * @module
 */

import {
  COMMAND_BOUNDS,
  encodeSettle,
  type PartitionInfo,
  type ReplyTo,
  SettleOperation,
  visitDeliveries,
} from "../../lib/wire/mod.ts";
import { untilAborted } from "../../lib/runtime/waiting.ts";
import type { ClientCore } from "../cluster/core.ts";
import { EventLoop } from "../cluster/event_loop.ts";
import { CLOCK_RATE_MIN } from "../common/elapsed_clock.ts";
import { MessageMemory } from "../common/message_memory.ts";
import type { WaitOptions } from "../common/options.ts";
import { atEndOfTurn } from "../common/turn.ts";
import { LeasedMessage } from "./leased_message.ts";

/**
 * A shorter lease may never outlast a round trip, and is used to read messages without hiding them.
 */
const CHECKED_LEASE_MS_MIN = 1_000;

/** The options of one `take()` call. */
export interface ClaimOptions {
  readonly max: number;
  readonly leaseMs: number;
  /** The queue's setting, which applies if `leaseMs` is 0. */
  readonly queueLeaseMs: number;
  readonly shared: boolean;
  readonly keyRuns: boolean;
  readonly wait: WaitOptions & { readonly timeoutMs: number };
}

/** The result of one `take()` call. */
export interface ClaimResult {
  readonly messages: LeasedMessage[];
  /**
   * The queue's default long-poll time (`receiveWaitMs`). Only reported if there are no messages.
   */
  readonly usualMs: number;
}

/** One pending `take()` call. */
interface Claimant {
  readonly options: ClaimOptions;
  readonly resolve: (share: ClaimResult | undefined) => void;
  readonly reject: (error: unknown) => void;
}

/** Calls that are merged into one request to a partition. */
interface Claim {
  readonly partition: PartitionInfo;
  readonly claimants: Claimant[];
  countMax: number;
}

/** Leases messages of one queue. */
export class Claims {
  readonly #core: ClientCore;
  readonly #queue: string;
  /** The claims that are being collected in this event loop turn, by partition and options. */
  readonly #open = new Map<string, Claim>();
  #gathered = 0;

  constructor(core: ClientCore, queue: string) {
    this.#core = core;
    this.#queue = queue;
  }

  /**
   * Leases the messages that a partition has ready now.
   *
   * @returns `undefined` if concurrent calls took all the messages in the response. The partition
   *   may have more, so the caller should try again.
   */
  take(partition: PartitionInfo, wish: ClaimOptions): Promise<ClaimResult | undefined> {
    const signal = wish.wait.signal ?? undefined;
    const taken = new Promise<ClaimResult | undefined>((resolve, reject) => {
      signal?.throwIfAborted();
      this.#add(partition, { options: wish, resolve, reject });
    });
    return untilAborted(taken, signal);
  }

  #add(partition: PartitionInfo, claimant: Claimant): void {
    const { max, leaseMs, shared, keyRuns, wait: { timeoutMs } } = claimant.options;
    // With `keyRuns`, consecutive messages of one key must go to a single caller, so such calls are
    // not merged.
    const own = keyRuns ? this.#gathered : "";
    const name = `${partition.id} ${leaseMs} ${shared} ${timeoutMs} ${own}`;
    let claim = this.#open.get(name);
    if (claim === undefined || claim.countMax + max > COMMAND_BOUNDS.receiveCountMax) {
      if (this.#open.size === 0) atEndOfTurn(() => this.#gathered, () => this.#flush());
      else if (claim !== undefined) void this.#send(claim);
      claim = { partition, claimants: [], countMax: 0 };
      this.#open.set(name, claim);
    }
    this.#gathered++;
    claim.claimants.push(claimant);
    claim.countMax += max;
  }

  #flush(): void {
    const claims = [...this.#open.values()];
    this.#open.clear();
    this.#gathered = 0;
    for (const claim of claims) void this.#send(claim);
  }

  async #send({ partition, claimants, countMax }: Claim): Promise<void> {
    const { options: wish } = claimants[0]!;
    // One caller's signal must not abort a shared request.
    const wait = claimants.length === 1 ? wish.wait : { timeoutMs: wish.wait.timeoutMs };
    try {
      const { messages, usualMs: defaultWaitMs } = await this.#request(partition, {
        ...wish,
        max: countMax,
        wait,
      });
      let distributed = 0;
      for (const { options: { max, wait }, resolve } of claimants) {
        if (wait.signal?.aborted) continue;
        const own = messages.slice(distributed, distributed += max);
        const isStarved = own.length === 0 && messages.length > 0;
        resolve(isStarved ? undefined : { messages: own, usualMs: defaultWaitMs });
      }
      this.#release(partition, messages.slice(distributed));
    } catch (error) {
      for (const { reject } of claimants) reject(error);
    }
  }

  async #request(partition: PartitionInfo, options: ClaimOptions): Promise<ClaimResult> {
    const { max: countMax, leaseMs, shared, keyRuns, wait } = options;
    const { id: partitionId, shard } = partition;
    const flags = { ...(shared && { shared }), ...(keyRuns && { keyRuns }) };
    const request = { kind: "receive", partitionId, countMax, leaseMs, ...flags } as const;
    const what = `receive from queue ${JSON.stringify(this.#queue)}`;
    const read = (reply: ReplyTo<"receive">) => this.#read(partition, options, reply);
    const { elapsed } = EventLoop.of(this.#core.runtime.clock);
    const sentMs = elapsed.now();
    const reply = await this.#core.shards.request(what, request, wait, shard, {
      moved: () => this.#core.queues.evict(this.#queue),
      late: (reply) => this.#release(partition, read(reply)),
    });
    const messages = read(reply);
    const durationMs = leaseMs || options.queueLeaseMs;
    const isInDoubt = elapsed.now() - sentMs >= durationMs * CLOCK_RATE_MIN;
    if (isInDoubt && durationMs >= CHECKED_LEASE_MS_MIN && !shared) {
      this.#release(partition, messages.splice(0));
    }
    return { messages, usualMs: reply.waitMs ?? 0 };
  }

  #read(
    { id, number }: PartitionInfo,
    { shared }: ClaimOptions,
    { endsAtMs, deliveries, lastAttempts, releases }: ReplyTo<"receive">,
  ): LeasedMessage[] {
    const memory = new MessageMemory(deliveries);
    const messages: LeasedMessage[] = [];
    const last = lastAttempts && new Set(lastAttempts);
    visitDeliveries(deliveries, (offset, deliveryCount, term, index, publishedAtMs, start, end) => {
      const place = {
        queue: this.#queue,
        partition: number,
        offset,
        deliveryCount,
        term,
        index,
        publishedAtMs,
        leaseEndsAtMs: endsAtMs,
        isLastAttempt: last?.has(offset) ?? false,
        failures: deliveryCount - 1 - (releases?.[messages.length] ?? 0),
        isShared: shared,
      };
      messages.push(new LeasedMessage(id, place, memory, start, end));
    });
    return messages;
  }

  /** Releases messages that were leased, but will not reach a caller. */
  #release({ id, shard }: PartitionInfo, messages: readonly LeasedMessage[]): void {
    if (messages.length === 0) return;
    const command = encodeSettle({
      kind: "settle",
      sessionId: 0,
      consumerId: 0,
      partitionId: id,
      operation: SettleOperation.return,
      offsets: messages.map(({ offset }) => offset),
      deliveryCounts: messages.map(({ deliveryCount }) => deliveryCount),
    });
    // If this fails, they are redelivered when their leases expire.
    this.#core.shards.request("release messages", { kind: "settle", command }, {}, shard)
      .catch(() => {});
  }
}
