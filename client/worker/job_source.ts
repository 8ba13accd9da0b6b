/**
 * Supplies a worker with messages from all partitions of its queue, up to its number of slots (one
 * per concurrent job).
 *
 * Each partition with slots has a consumer whose prefetch equals its slots. The leases therefore
 * belong to a session, and survive reconnects and failovers. `slots.ts` allocates the slots. For
 * partitions that need slots, the source long-polls for ready messages, without leasing them.
 *
 * If the queue is deleted, the source waits for it to be re-created. It does not create the queue
 * itself, which would undo the deletion and lose settings such as the order and the rate limit.
 *
 * @module
 */

import { ErrorCode, type PartitionInfo, type QueueInfo } from "../../lib/wire/mod.ts";
import type { TimerId } from "../../lib/runtime/runtime.ts";
import { NO_LONGER_NEEDED, sleep } from "../../lib/runtime/waiting.ts";
import type { ClientCore } from "../cluster/core.ts";
import { reportPartitions } from "../cluster/partitions.ts";
import { QueueWatch } from "../cluster/queue_watch.ts";
import {
  asFlowMQError,
  FlowMQError,
  hasCode,
  isForbidden,
  QueueNotFoundError,
} from "../common/errors.ts";
import { warnOnce } from "../common/warnings.ts";
import type { Delivery } from "../consume/delivery.ts";
import { LeaseRenewer } from "../consume/lease_renewer.ts";
import { PartitionConsumer, type PartitionConsumerEvents } from "../consume/partition_consumer.ts";
import type { LeaseEnd } from "../consume/partition_leases.ts";
import { awaitMessages } from "../receive/long_poll.ts";
import { Slots } from "./slots.ts";
import type { CheckedWorkOptions } from "./work_options.ts";
import { jobSettingsOf } from "../../format/job_status.ts";

/** The long-poll duration. */
const POLL_MS = 60_000;

/**
 * The timeout of the initial poll, which collects a response from every shard. After it, the long
 * poll starts anyway, so a shard without a leader does not block the others.
 */
const ROUND_MS = 250;

/** The delay after a poll that failed or changed nothing. */
const PAUSE_MS = 500;

/**
 * A partition sends its next message together with the confirmation of an ack. If none follows
 * within this time, it has nothing to deliver now, for example because of a rate limit, and the
 * slot may move.
 */
const REFILL_MS = 1;

/** Callbacks from a source to its worker. */
export interface JobSourceEvents {
  /**
   * Called when a message arrives. The worker must call `ended()` when it no longer has the message
   * leased.
   */
  received(delivery: Delivery, partition: number): void;
  /** See `LeaseEvents.restored`. */
  restored(deliveries: Delivery[], partition: number): void;
  /** See `LeaseEvents.unstarted`. */
  unstarted(): Delivery[];
  /** Called when a message that the worker has received is canceled. */
  canceled(): void;
  /** Called when `isIdle` may have become false. */
  active(): void;
  /** Called when consuming has failed permanently. */
  failed(error: unknown): void;
}

export class JobSource {
  readonly #core: ClientCore;
  readonly #queue: string;
  readonly #options: CheckedWorkOptions;
  readonly #events: JobSourceEvents;
  readonly #watch: QueueWatch;
  readonly #ending = new AbortController();
  #slots: Slots;
  /** The id of the queue that `#partitions` belong to. */
  #queueId: number | undefined;
  /** The queue's partitions, by id. */
  #partitions: ReadonlyMap<number, PartitionInfo> = new Map();
  /** The incarnation of the cluster in which those ids are valid. */
  #incarnation = 0;
  /** The consumers of the partitions that have slots, by partition id. */
  readonly #consumers = new Map<number, PartitionConsumer>();
  /** `#consumers`, plus retired consumers that have not closed yet. */
  readonly #all = new Set<PartitionConsumer>();
  /** The pending long poll for partitions that need slots. */
  #poll: { readonly partitions: ReadonlySet<number>; readonly over: AbortController } | undefined;
  #pollAgainMs = 0;
  /** Partitions that have sent no message since one of their jobs ended; see `REFILL_MS`. */
  readonly #unfilled = new Set<number>();
  #refillTimer: TimerId | undefined;
  /**
   * The total number of consumers that have been retired. `isEmpty()` uses it to detect one that
   * retires during its check.
   */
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
    this.#watch = new QueueWatch(core, queue, {
      create: options.create,
      ifDeleted: options.create ? "wait" : "fail",
      retryDelayMs: (error) => isTransient(error) ? PAUSE_MS : undefined,
      found: (info) => this.#consume(info),
      failed: (error) => events.failed(error),
    });
  }

  /** Whether a settle is awaiting its response. */
  get isSettling(): boolean {
    return [...this.#all].some((consumer) => consumer.leases.isSettling);
  }

  /** Whether a message waits for the confirmation of its lease. */
  get hasDeferred(): boolean {
    return [...this.#all].some((consumer) => consumer.leases.hasDeferred);
  }

  /** Whether a sweep would have nothing to do. Slots move only between several partitions. */
  get isIdle(): boolean {
    return this.#partitions.size === 1 && [...this.#all].every(({ leases }) => leases.isIdle);
  }

  /** Looks up the queue and starts consuming. Called again when the queue changes. */
  refresh(): void {
    this.#watch.refresh(this.#ending.signal);
  }

  /**
   * Whether the queue is paused or has no ready message, as for `consume({ drain })`. Messages that
   * wait for a rate limit or for their key count as ready, unless the key waits for a dead letter.
   * A delivery may still be in transit to the worker.
   */
  async isEmpty(): Promise<boolean> {
    // A consumer that is detaching may requeue a message that the worker has not seen.
    if (this.#queueId === undefined || this.#all.size > this.#consumers.size) return false;
    const retiredCount = this.#retiredCount;
    const { queues, shards } = this.#core;
    const wait = { signal: this.#ending.signal };
    let info: QueueInfo;
    try {
      info = await queues.refresh(this.#queue, wait, "consume");
    } catch (error) {
      if (error instanceof QueueNotFoundError && this.#options.create) return true;
      throw error;
    }
    if (info.paused) return true;
    const what = `get counts of queue ${JSON.stringify(this.#queue)}`;
    const counts = await reportPartitions(info, async (shard, partitionIds) => {
      const request = { kind: "queueStats", partitionIds } as const;
      return (await shards.request(what, request, wait, shard)).partitions;
    });
    // Count the empty partitions, because one that is moving appears in no response and must not
    // pass as empty.
    const empty = counts.filter(({ ready, readyBlocked = 0 }) => ready === readyBlocked);
    return empty.length === info.partitions.length && this.#retiredCount === retiredCount;
  }

  /** Frees the slot of a finished job. */
  ended(partition: number): void {
    if (this.#slots.ended(partition)) return this.#rebalance();
    if (this.#partitions.size < 2 || this.#ending.signal.aborted) return;
    this.#unfilled.add(partition);
    this.#refillTimer ??= this.#core.runtime.clock.setTimeout(() => {
      this.#refillTimer = undefined;
      if (this.#unfilled.size === 0) return;
      for (const id of this.#unfilled) if (this.#isConnected(id)) this.#slots.drained(id);
      this.#unfilled.clear();
      this.#rebalance();
    }, REFILL_MS);
  }

  #isConnected(partition: number): boolean {
    return this.#consumers.get(partition)?.isConnected === true;
  }

  /** Extends leases and rebalances slots. Runs ten times per second. */
  sweep(nowMs: number): void {
    for (const consumer of this.#all) consumer.sweep(nowMs);
    this.#slots.tick((id) => this.#isConnected(id));
    this.#rebalance();
  }

  /** Stops receiving messages. Each consumer closes once its leased messages are settled. */
  end(): void {
    if (this.#ending.signal.aborted) return;
    this.#watch.stop();
    this.#ending.abort(NO_LONGER_NEEDED);
    this.#poll?.over.abort(NO_LONGER_NEEDED);
    if (this.#refillTimer !== undefined) this.#core.runtime.clock.clearTimeout(this.#refillTimer);
    for (const id of this.#consumers.keys()) this.#retire(id);
  }

  /** Stops a partition's consumer, which closes when its jobs have ended. */
  #retire(partition: number): void {
    const consumer = this.#consumers.get(partition);
    if (consumer === undefined) return;
    this.#consumers.delete(partition);
    this.#retiredCount++;
    void consumer.linger().then(() => this.#all.delete(consumer));
  }

  /** Releases all unsettled messages. Resolves when the cluster confirms. */
  async close(end: LeaseEnd): Promise<void> {
    this.end();
    await Promise.all([...this.#all].map((consumer) => consumer.close(end)));
  }

  /** Ends without notifying the cluster, because the client is closing. */
  abandon(): void {
    this.end();
    for (const consumer of this.#all) consumer.abandon();
  }

  /** Consumes from all partitions that have slots, including new partitions. */
  #consume(info: QueueInfo): void {
    if (info.id !== this.#queueId || this.#isClusterReplaced) this.#forgetPartitions();
    this.#incarnation = this.#core.cluster.incarnation;
    const ids = info.partitions.slice(this.#partitions.size).map(({ id }) => id);
    // Start at a random partition, to spread workers out.
    const first = Math.floor(this.#core.runtime.random() * ids.length);
    if (ids.length > 0) {
      this.#slots.add([...ids.slice(first), ...ids.slice(0, first)], this.#core.nowMs);
    }
    this.#queueId = info.id;
    this.#events.active();
    this.#partitions = new Map(info.partitions.map((partition) => [partition.id, partition]));
    for (const partition of info.partitions) this.#follow(partition);
    this.#rebalance();
  }

  get #isClusterReplaced(): boolean {
    return this.#incarnation !== this.#core.cluster.incarnation;
  }

  /**
   * Stops using the known partitions. If the cluster was replaced, their ids may belong to other
   * queues.
   */
  #forgetPartitions(): void {
    for (const id of this.#consumers.keys()) this.#retire(id);
    this.#partitions = new Map();
    this.#slots = new Slots(this.#options.concurrency);
    this.#poll?.over.abort(NO_LONGER_NEEDED);
    this.#poll = undefined;
  }

  /**
   * Sets a partition consumer's prefetch to its number of slots, creating or retiring the consumer
   * as necessary.
   */
  #follow({ id, number, shard }: PartitionInfo): void {
    const prefetch = this.#slots.of(id);
    const consumer = this.#consumers.get(id);
    const { partitions: { length: partitionCount }, settings } = this.#watch.info!;
    const share = { prefetch, partitionCount };
    if (prefetch === 0) return this.#retire(id);
    if (consumer !== undefined) return consumer.setShare(share);
    const { leaseMs } = this.#options;
    // A lease is extended for as long as its job runs.
    const renewer = new LeaseRenewer(leaseMs ?? settings.leaseMs, Number.MAX_VALUE);
    const created = new PartitionConsumer(
      this.#core,
      { queue: this.#queue, partitionId: id, number, shard },
      {
        share,
        drain: partitionCount > 1,
        leaseMs,
        renewer,
        jobSettings: jobSettingsOf(this.#queue, settings),
        resultSchema: this.#options.resultSchema,
      },
      this.#eventsOf(id),
    );
    this.#consumers.set(id, created);
    this.#all.add(created);
  }

  #eventsOf(id: number): PartitionConsumerEvents {
    const isCurrent = (consumer: PartitionConsumer) => this.#consumers.get(id) === consumer;
    return {
      received: (delivery) => {
        this.#slots.began(id);
        this.#unfilled.delete(id);
        this.#events.received(delivery, id);
      },
      restored: (deliveries) => this.#events.restored(deliveries, id),
      unstarted: () => this.#events.unstarted(),
      drained: (consumer) => {
        if (!isCurrent(consumer)) return;
        this.#slots.drained(id);
        this.#rebalance();
      },
      corrupt: (_, error) => {
        if (this.#options.drain) this.#events.failed(error);
      },
      returned: () => {},
      canceled: () => this.#events.canceled(),
      settling: () => this.#events.active(),
      failed: (consumer, error) => {
        this.#all.delete(consumer);
        if (!isCurrent(consumer)) return;
        this.#consumers.delete(id);
        this.#failed(error);
      },
      grown: (partitionCount) => {
        // One lookup is enough: `#consume()` reattaches, and a count that is still too low is
        // announced again.
        if (partitionCount > this.#watch.info!.partitions.length) this.refresh();
      },
    };
  }

  #failed(error: FlowMQError): void {
    this.#core.queues.evict(this.#queue);
    const isDeleted = error instanceof QueueNotFoundError;
    if (!isDeleted && !isTransient(error)) return this.#events.failed(error);
    if (isDeleted) this.#forgetPartitions();
    if (error.code === ErrorCode.limitReached) {
      const queue = JSON.stringify(this.#queue);
      warnOnce("worker refused", `cannot consume queue ${queue}, and retries: ${error.message}`);
    }
    const { runtime: { clock } } = this.#core;
    // Pause before the lookup, because the other partitions of a deleted queue are about to fail
    // too.
    sleep(clock, PAUSE_MS, this.#ending.signal).then(() => this.refresh(), () => {});
  }

  /**
   * Starts a poll for the partitions that would get a slot if they had messages, unless the pending
   * poll covers them.
   */
  #rebalance(): void {
    if (this.#ending.signal.aborted) return;
    if (this.#isClusterReplaced && this.#partitions.size > 0) {
      this.#forgetPartitions();
      this.refresh();
    }
    const nowMs = this.#core.nowMs;
    const candidates = this.#slots.candidates(nowMs);
    const polled = this.#poll?.partitions;
    if (candidates.length > 0 && candidates.every((id) => polled?.has(id))) return;
    this.#poll?.over.abort(NO_LONGER_NEEDED);
    this.#poll = undefined;
    if (candidates.length === 0 || nowMs < this.#pollAgainMs) return;
    this.#poll = { partitions: new Set(candidates), over: new AbortController() };
    void this.#awaitAndGrant(candidates, this.#poll.over.signal);
  }

  /** Waits until one of these partitions has messages to lease, and gives it slots. */
  async #awaitAndGrant(candidates: readonly number[], signal: AbortSignal): Promise<void> {
    let nonEmpty: readonly number[];
    let pauseMs = 0;
    try {
      nonEmpty = await this.#await(candidates, signal);
    } catch (thrown) {
      if (signal.aborted) return;
      const error = asFlowMQError(thrown);
      pauseMs = PAUSE_MS;
      nonEmpty = [];
      // A partition has moved, or the queue was deleted, so look the queue up again.
      if (error.code === ErrorCode.partitionNotFound) this.refresh();
    }
    if (signal.aborted) return;
    if (this.#isClusterReplaced) return this.#rebalance();
    this.#poll = undefined;
    const nowMs = this.#core.nowMs;
    const changed = this.#slots.grant(nonEmpty, nowMs);
    if (changed.length === 0 && nonEmpty.length > 0) {
      // No slot moved. Pause if the candidates are unchanged, because polling again would return
      // the same result. Usually they have changed, because a job took the slot in the meantime.
      const still = new Set(this.#slots.candidates(nowMs));
      if (candidates.every((id) => still.has(id))) pauseMs = PAUSE_MS;
    }
    this.#pollAgainMs = nowMs + pauseMs;
    for (const id of changed) this.#follow(this.#partitions.get(id)!);
    this.#rebalance();
  }

  async #await(candidates: readonly number[], signal: AbortSignal): Promise<readonly number[]> {
    const partitions = candidates.map((id) => this.#partitions.get(id)!);
    const poll = (waitMs: number, timeoutMs: number) =>
      awaitMessages(this.#core, this.#queue, partitions, waitMs, { signal, timeoutMs }, true);
    // First poll every shard without waiting. A long poll returns on the first response, which
    // would favor the fastest shard's partitions.
    const nonEmpty = await poll(0, ROUND_MS).catch((error) => {
      if (hasCode(error, ErrorCode.requestTimeout)) return [];
      throw error;
    });
    return nonEmpty.length > 0
      ? nonEmpty
      : await poll(POLL_MS, this.#core.settings.requestTimeoutMs);
  }
}

/** Errors that a retry cannot fix, in addition to authorization errors. */
const PERMANENT_ERRORS: readonly number[] = [
  ErrorCode.clientClosed,
  ErrorCode.unknownRequest,
  ErrorCode.queueNotFound,
  ErrorCode.topicNotFound,
  ErrorCode.queueNameInvalid,
  ErrorCode.settingsInvalid,
  ErrorCode.policyViolation,
  ErrorCode.invalidArgument,
];

export function isTransient(error: unknown): boolean {
  return !isForbidden(error) && error instanceof FlowMQError &&
    !PERMANENT_ERRORS.includes(error.code);
}
