/**
 * Brings a worker the messages of all partitions of its queue, and no more than it has slots.
 *
 * Each partition that has slots has a consumer, with as many of them as its prefetch: so the leases are those of a
 * session, and outlive connections and leaders. `slots.ts` decides how many slots each partition has. For partitions
 * that need some, the source waits for messages that no consumer takes; that leases nothing.
 *
 * If the queue is deleted, the source waits for the next one of that name. It does not create that one, which would
 * undo the deletion and lose settings such as the order and the rate limit.
 *
 * @module
 */

import { ErrorCode, type PartitionInfo, type QueueInfo } from "../../wire/mod.ts";
import type { TimerId } from "../../runtime/runtime.ts";
import { ENOUGH, sleep } from "../../runtime/waiting.ts";
import type { ClientCore } from "../cluster/core.ts";
import {
  asFlowMQError,
  FlowMQError,
  hasCode,
  isForbidden,
  QueueNotFoundError,
} from "../common/errors.ts";
import { groupBy } from "../common/node_20.ts";
import { clientLimits } from "../common/options.ts";
import { warnOnce } from "../common/warnings.ts";
import type { Delivery } from "../consume/delivery.ts";
import { LeaseKeeper } from "../consume/lease_keeper.ts";
import {
  type LeaseEnd,
  PartitionConsumer,
  type PartitionConsumerEvents,
} from "../consume/partition_consumer.ts";
import { awaitMessages } from "../receive/await_messages.ts";
import { Slots } from "./slots.ts";
import type { CheckedWorkOptions } from "./work_options.ts";

/** How long to wait for messages before asking again. */
const WATCH_MS = 60_000;

/** How long all shards have to say what they have. If one has no leader, the others are asked without it. */
const ROUND_MS = 250;

/** The pause after a question that has failed, or has changed nothing. */
const PAUSE_MS = 500;

/**
 * A partition sends its next message together with the confirmation of an ack. If none follows within this time, it has
 * nothing to deliver now, for example because of a rate limit, and the slot may move.
 */
const REFILL_MS = 1;

/** What a source tells its worker. */
export interface JobSourceEvents {
  /** A message has come. Call `ended()` when the worker does not hold it any more. */
  received(delivery: Delivery, partition: number): void;
  /** Nothing can be consumed, and that will not pass. */
  failed(error: unknown): void;
}

export class JobSource {
  readonly #core: ClientCore;
  readonly #queue: string;
  readonly #options: CheckedWorkOptions;
  readonly #events: JobSourceEvents;
  readonly #ending = new AbortController();
  #slots: Slots;
  #info: QueueInfo | undefined;
  /** By id. */
  #partitions: ReadonlyMap<number, PartitionInfo> = new Map();
  /** By the id of the partition. */
  readonly #consumers = new Map<number, PartitionConsumer>();
  /** Consumers that take no more messages, and those of `#consumers`. */
  readonly #all = new Set<PartitionConsumer>();
  #isLooking = false;
  /** The question that is open about partitions that need slots. */
  #watch: { readonly partitions: ReadonlySet<number>; readonly over: AbortController } | undefined;
  #watchAgainMs = 0;
  /** Partitions that have sent no message since a job of theirs ended. */
  readonly #unfilled = new Set<number>();
  #refillTimer: TimerId | undefined;
  /** How many consumers have been told to take no more messages. */
  #retiredCount = 0;

  constructor(
    core: ClientCore,
    queue: string,
    options: CheckedWorkOptions,
    events: JobSourceEvents,
  ) {
    this.#core = core;
    this.#queue = queue;
    this.#options = options;
    this.#events = events;
    this.#slots = new Slots(options.concurrency);
  }

  /** Whether an ack or the like waits for its answer. */
  get isSettling(): boolean {
    return [...this.#all].some((consumer) => consumer.isSettling);
  }

  /** Finds the queue, and begins to take messages. It is called again when something about the queue has changed. */
  async look(): Promise<void> {
    if (this.#isLooking) return;
    this.#isLooking = true;
    const { runtime: { clock } } = this.#core;
    const { signal } = this.#ending;
    while (!signal.aborted) {
      try {
        const info = await this.#findQueue();
        this.#isLooking = false;
        if (!signal.aborted) this.#consume(info);
        return;
      } catch (error) {
        if (signal.aborted) return;
        if (!mayPass(error)) return this.#events.failed(error);
      }
      await sleep(clock, PAUSE_MS, signal).catch(() => {});
    }
  }

  /**
   * Whether the queue is paused, or has no ready message: the rule of `consume({ drain })`. Messages that wait for a rate
   * limit or for their key are ready. A message may still be on its way to the worker.
   */
  async isEmpty(): Promise<boolean> {
    // A consumer that is detaching may requeue a message that the worker has not seen.
    if (this.#info === undefined || this.#all.size > this.#consumers.size) return false;
    const retiredCount = this.#retiredCount;
    const { queues, shards } = this.#core;
    const wait = { signal: this.#ending.signal };
    let info: QueueInfo;
    try {
      info = await queues.refresh(this.#queue, wait);
    } catch (error) {
      if (error instanceof QueueNotFoundError && this.#options.create) return true;
      throw error;
    }
    if (info.paused) return true;
    const what = `get counts of queue ${JSON.stringify(this.#queue)}`;
    const replies = await Promise.all(
      [...groupBy(info.partitions, ({ shard }) => shard)].map(([shard, own]) =>
        shards.ask(what, { kind: "queueStats", partitionIds: own.map(({ id }) => id) }, wait, shard)
      ),
    );
    // A partition that is moving is in no reply.
    const empty = replies.flatMap(({ partitions }) => partitions).filter(({ ready }) =>
      ready === 0
    );
    return empty.length === info.partitions.length && this.#retiredCount === retiredCount;
  }

  /** The worker does not hold a message any more. */
  ended(partition: number): void {
    if (this.#slots.ended(partition)) return this.#deal();
    if (this.#partitions.size < 2 || this.#ending.signal.aborted) return;
    this.#unfilled.add(partition);
    this.#refillTimer ??= this.#core.runtime.clock.setTimeout(() => {
      this.#refillTimer = undefined;
      if (this.#unfilled.size === 0) return;
      for (const id of this.#unfilled) if (this.#isConnected(id)) this.#slots.drained(id);
      this.#unfilled.clear();
      this.#deal();
    }, REFILL_MS);
  }

  #isConnected(partition: number): boolean {
    return this.#consumers.get(partition)?.isConnected === true;
  }

  /** Extends leases, and moves slots to where they are needed; runs ten times a second. */
  sweep(nowMs: number): void {
    for (const consumer of this.#all) consumer.sweep(nowMs);
    this.#slots.tick((id) => this.#isConnected(id));
    this.#deal();
  }

  /** Takes no more messages. Each consumer closes when all that it holds are settled. */
  end(): void {
    if (this.#ending.signal.aborted) return;
    this.#ending.abort(ENOUGH);
    this.#watch?.over.abort(ENOUGH);
    if (this.#refillTimer !== undefined) this.#core.runtime.clock.clearTimeout(this.#refillTimer);
    for (const id of this.#consumers.keys()) this.#retire(id);
  }

  /** Has the consumer of a partition take no more messages, and close when its jobs have ended. */
  #retire(partition: number): void {
    const consumer = this.#consumers.get(partition);
    if (consumer === undefined) return;
    this.#consumers.delete(partition);
    this.#retiredCount++;
    void consumer.linger().then(() => this.#all.delete(consumer));
  }

  /** Gives back all messages that are not settled. Resolves when the cluster has done it. */
  async close(end: LeaseEnd): Promise<void> {
    this.end();
    await Promise.all([...this.#all].map((consumer) => consumer.close(end)));
  }

  /** Ends without telling the cluster: the client is being closed. */
  abandon(): void {
    this.end();
    for (const consumer of this.#all) consumer.abandon();
  }

  async #findQueue(): Promise<QueueInfo> {
    const { queues, runtime: { clock } } = this.#core;
    const { signal } = this.#ending;
    const wait = { signal };
    // People delete queues to make them anew, with other settings.
    const patienceMs = this.#info === undefined ? 0 : clientLimits.removedPatienceMs;
    const untilMs = this.#core.nowMs + patienceMs;
    for (;;) {
      try {
        return await queues.refresh(this.#queue, wait);
      } catch (error) {
        if (!(error instanceof QueueNotFoundError)) throw error;
        if (this.#core.nowMs >= untilMs) {
          if (!this.#options.create) throw error;
          if (this.#info === undefined) return await queues.findOrCreate(this.#queue, wait);
          const queue = JSON.stringify(this.#queue);
          warnOnce(
            `deleted ${queue}`,
            `found that queue ${queue} was deleted. Its worker waits until it is created again.`,
          );
        }
      }
      await sleep(clock, clientLimits.backoff.msMax / 2, signal);
    }
  }

  /** Consumes from all partitions that have slots, also from new ones. */
  #consume(info: QueueInfo): void {
    if (info.id !== this.#info?.id) {
      for (const id of this.#consumers.keys()) this.#retire(id);
      this.#slots = new Slots(this.#options.concurrency);
    }
    const known = info.id === this.#info?.id ? this.#info.partitions.length : 0;
    const ids = info.partitions.slice(known).map(({ id }) => id);
    // Not all workers begin with the same partitions.
    const first = Math.floor(this.#core.runtime.random() * ids.length);
    if (ids.length > 0) {
      this.#slots.add([...ids.slice(first), ...ids.slice(0, first)], this.#core.nowMs);
    }
    this.#info = info;
    this.#partitions = new Map(info.partitions.map((partition) => [partition.id, partition]));
    for (const partition of info.partitions) this.#follow(partition);
    this.#deal();
  }

  /** Has the consumer of a partition take as many messages as there are slots. */
  #follow({ id, number, shard }: PartitionInfo): void {
    const prefetch = this.#slots.of(id);
    const consumer = this.#consumers.get(id);
    const partitionCount = this.#info!.partitions.length;
    const share = { prefetch, partitionCount };
    if (prefetch === 0) return this.#retire(id);
    if (consumer !== undefined) return consumer.shareAnew(share);
    const { leaseMs = this.#info!.settings.leaseMs } = this.#options;
    // As long as a job runs, its lease is extended.
    const keeper = new LeaseKeeper(leaseMs, Number.MAX_VALUE);
    const made = new PartitionConsumer(
      this.#core,
      { queue: this.#queue, partitionId: id, number, shard },
      { share, drain: partitionCount > 1, leaseMs, keeper },
      this.#eventsOf(id),
    );
    this.#consumers.set(id, made);
    this.#all.add(made);
  }

  #eventsOf(id: number): PartitionConsumerEvents {
    const isCurrent = (consumer: PartitionConsumer) => this.#consumers.get(id) === consumer;
    return {
      received: (delivery) => {
        this.#slots.began(id);
        this.#unfilled.delete(id);
        this.#events.received(delivery, id);
      },
      drained: (consumer) => {
        if (!isCurrent(consumer)) return;
        this.#slots.drained(id);
        this.#deal();
      },
      returned: () => {},
      failed: (consumer, error) => {
        this.#all.delete(consumer);
        if (!isCurrent(consumer)) return;
        this.#consumers.delete(id);
        this.#failed(error);
      },
      grown: (partitionCount) => {
        if (partitionCount > (this.#info?.partitions.length ?? 0)) void this.look();
      },
    };
  }

  #failed(error: FlowMQError): void {
    this.#core.queues.forget(this.#queue);
    const isDeleted = error instanceof QueueNotFoundError;
    if (!isDeleted && !mayPass(error)) return this.#events.failed(error);
    const { runtime: { clock } } = this.#core;
    // The other partitions of a deleted queue go at the same time.
    sleep(clock, PAUSE_MS, this.#ending.signal).then(() => this.look(), () => {});
  }

  /** Asks which partitions have messages for slots that can move, unless it is being asked. */
  #deal(): void {
    if (this.#ending.signal.aborted) return;
    const nowMs = this.#core.nowMs;
    const seekers = this.#slots.seekers(nowMs);
    const asked = this.#watch?.partitions;
    if (seekers.length > 0 && seekers.every((id) => asked?.has(id))) return;
    this.#watch?.over.abort(ENOUGH);
    this.#watch = undefined;
    if (seekers.length === 0 || nowMs < this.#watchAgainMs) return;
    this.#watch = { partitions: new Set(seekers), over: new AbortController() };
    void this.#give(seekers, this.#watch.over.signal);
  }

  /** Waits until one of these partitions has messages that nobody takes, and gives it slots. */
  async #give(seekers: readonly number[], signal: AbortSignal): Promise<void> {
    let full: readonly number[];
    let pauseMs = 0;
    try {
      full = await this.#await(seekers, signal);
    } catch (thrown) {
      if (signal.aborted) return;
      const error = asFlowMQError(thrown);
      pauseMs = PAUSE_MS;
      // Nodes of an older version cannot tell: so each partition has its turn.
      full = error.code === ErrorCode.unknownRequest ? seekers : [];
      // A partition has moved, or the queue was deleted.
      if (error.code === ErrorCode.partitionNotFound) void this.look();
    }
    if (signal.aborted) return;
    this.#watch = undefined;
    const nowMs = this.#core.nowMs;
    const changed = this.#slots.give(full, nowMs);
    if (changed.length === 0 && full.length > 0) {
      // The same question would get the same answer. But usually a job has taken the slot in the meantime.
      const still = new Set(this.#slots.seekers(nowMs));
      if (seekers.every((id) => still.has(id))) pauseMs = PAUSE_MS;
    }
    this.#watchAgainMs = nowMs + pauseMs;
    for (const id of changed) this.#follow(this.#partitions.get(id)!);
    this.#deal();
  }

  async #await(seekers: readonly number[], signal: AbortSignal): Promise<readonly number[]> {
    const partitions = seekers.map((id) => this.#partitions.get(id)!);
    const ask = (waitMs: number, timeoutMs: number) =>
      awaitMessages(this.#core, this.#queue, partitions, waitMs, { signal, timeoutMs });
    // All shards answer, so that each partition has its turn.
    const full = await ask(0, ROUND_MS).catch((error) => {
      if (hasCode(error, ErrorCode.requestTimeout)) return [];
      throw error;
    });
    return full.length > 0 ? full : await ask(WATCH_MS, this.#core.settings.requestTimeoutMs);
  }
}

/** Errors that only pass when somebody changes something, besides missing permissions. */
const LASTING: readonly number[] = [
  ErrorCode.clientClosed,
  ErrorCode.unknownRequest,
  ErrorCode.queueNotFound,
  ErrorCode.queueNameInvalid,
  ErrorCode.settingsInvalid,
  ErrorCode.invalidArgument,
];

/** Whether it makes sense to try again after an error. */
export function mayPass(error: unknown): boolean {
  return !isForbidden(error) && error instanceof FlowMQError && !LASTING.includes(error.code);
}
