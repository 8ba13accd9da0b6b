/**
 * Moves the messages of one queue, in order: takes a batch, publishes what fits, and acks what is
 * confirmed. At every moment, each message is in at least one of the brokers.
 *
 * A step never waits for long. If it cannot go on, it keeps its unacked messages for the next step.
 *
 * @module
 */

import { propertyOf, ReplyCode } from "../../server/ports/amqp/codec/mod.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import { formatMany } from "../terminal/format.ts";
import type { Broker } from "./broker.ts";
import {
  capacityOf,
  describeLimit,
  fittingCount,
  limitBelow,
  lossBetween,
  StoredSizes,
} from "./capacity.ts";
import type { MovedQueue, QueueState } from "./dialect.ts";
import { Intake } from "./intake.ts";
import { attemptOf, republish } from "./last_delivery.ts";
import { BrokerError, type Delivery, type Link, sizeOf } from "./link.ts";
import type { UnackedCounts } from "./unacked.ts";

export interface Brokers {
  readonly source: Broker;
  readonly target: Broker;
}

export interface MoveOptions extends Brokers {
  readonly clock: Clock;
  /** Whether to go on after the target has dropped messages. */
  readonly acceptLoss: boolean;
  /** Absent if the source has no management API. */
  readonly unacked?: UnackedCounts | undefined;
}

/** The first consumer takes few messages, to learn their size. */
const FIRST_COUNT = 16;
const PREFETCH_MAX = 2_048;
const PREFETCH_BYTES = 4 * 1024 * 1024;

/** After this time, a step ends its consumer, and leaves the connections to other queues. */
const STEP_MS = 2_000;

const EXPIRING = "its messages have not expired yet";

/** A batch in the target's connection, of which `acked` are confirmed and acked. */
interface Batch {
  readonly count: number;
  /** The number of the link's earlier publishes. */
  readonly start: number;
  readonly before: QueueState;
  acked: number;
}

export class QueueMove {
  readonly queue: MovedQueue;
  /** The messages that were acked in the source, and that the target confirmed. */
  taken = 0;
  stored = 0;
  dropped = 0;
  /** Those that were published or delivered before, and may now be duplicates. */
  repeated = 0;
  /** The source's messages at the last look; `undefined` if that failed. */
  left: number | undefined;
  /** Why the last step made no progress, although messages are left. */
  obstacle: string | undefined;
  /** Why the move has stopped for good. */
  problem: string | undefined;
  readonly #options: MoveOptions;
  readonly #storedSizes = new StoredSizes();
  #intake: Intake | undefined;
  #outlet: Link | undefined;
  #batch: Batch | undefined;
  /** The value of `taken` at which the current backlog has moved. */
  #goal: number | undefined;
  #isEmpty = false;
  /** The source's state when the move first had it to itself. */
  #initial: QueueState | undefined;
  #averageBytes: number | undefined;
  #mayExpire = false;
  /** How many of the oldest unacked messages were published without a confirm. */
  #inDoubt = 0;
  #returned = 0;
  /** The highest delivery number that the next messages are expected to have (`last_delivery.ts`). */
  #attempt = 1;
  /** Whether the consumer takes one message at a time. The first does, to find out that number. */
  #isCareful = true;
  /** When a client last used the source; `undefined` once no other is known to hold messages. */
  #usedMs: number | undefined = 0;

  constructor(queue: MovedQueue, options: MoveOptions) {
    this.queue = queue;
    this.#options = options;
  }

  /** Whether the backlog that it found after the last `restart()` has moved. */
  get isCaughtUp(): boolean {
    return this.#intake === undefined && (this.#isEmpty || this.taken >= (this.#goal ?? Infinity));
  }

  /** The size of its unacked messages; `undefined` if it has no consumer. */
  get bufferedBytes(): number | undefined {
    return this.#intake?.link.bufferedBytes;
  }

  /** Whether it is a delay queue, and only waits for its messages to expire. */
  get isExpiring(): boolean {
    return this.obstacle === EXPIRING;
  }

  /** The TTL of the source queue; 0 for none. */
  get ttlMs(): number {
    return this.#initial?.ttlMs ?? 0;
  }

  restart(): void {
    this.#goal = undefined;
    this.#isEmpty = false;
  }

  /** @param isEnding Returns whether to take no further messages. */
  async step(isEnding: () => boolean): Promise<void> {
    const { source, target } = this.#options;
    const { taken } = this;
    try {
      this.obstacle = this.#intake === undefined ? await this.#begin() : undefined;
      if (this.#intake !== undefined) this.obstacle = await this.#forward(this.#intake, isEnding);
      // Every step without progress has an obstacle, so that every wait is limited.
      if (this.taken === taken && !this.#isEmpty && !isEnding()) {
        this.obstacle ??=
          `${source.dialect.product} does not deliver its messages: check whether it is paused`;
      }
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error;
      const advice = target.dialect.adviceFor(error);
      if (error.isTransient) this.obstacle = error.message;
      else await this.stop(advice === undefined ? error.message : `${error.message}. ${advice}`);
    }
    if (this.#batch === undefined) await this.#releaseOutlet();
    const failure = this.#intake?.link.failure;
    if (this.#batch === undefined && failure !== undefined) await this.#consumerLost(failure);
  }

  /** Ends the move. The source requeues the unacked messages. */
  async stop(problem?: string): Promise<void> {
    this.problem ??= problem;
    this.#batch = undefined;
    if (this.#intake !== undefined) await this.#giveBack(this.#intake);
    await Promise.all([this.#releaseOutlet(), this.#releaseIntake()]);
    this.#usedMs = this.#options.clock.monotonic();
  }

  async #giveBack(intake: Intake): Promise<void> {
    const { source } = this.#options;
    const { deliveries, failure } = intake.link;
    const last = deliveries.slice(
      0,
      deliveries.findLastIndex((one) => this.#isLast(attemptOf(one))) + 1,
    );
    if (last.length > 0) {
      const isKept = failure === undefined && await republish(source, this.queue, last);
      if (isKept) intake.abandon(last.length);
      else this.dropped += last.length;
      this.problem = `${this.problem ?? this.obstacle ?? "interrupted"}. At the delivery limit, ` +
        `${source.dialect.product} ${isKept ? "put" : "dropped or dead-lettered"} ` +
        `${formatMany(last.length, "message")}${isKept ? " at the end of the queue" : ""}`;
      this.#returned += isKept ? last.length : -last.length;
    }
    this.#returned += deliveries.length;
  }

  #isLast(attempt: number): boolean {
    return attempt >= (this.#initial?.deliveriesMax || NaN);
  }

  /** The source has counted a failed delivery for every message that was sent to the lost consumer. */
  async #consumerLost({ message }: BrokerError): Promise<void> {
    await this.#releaseIntake();
    this.#isCareful = true;
    if (!this.#isLast(this.#attempt++)) return;
    await this.stop(`${message}. A message was at its delivery limit then, and may be lost`);
  }

  /** Counts what is left. Call it last. */
  async count(): Promise<void> {
    const { source } = this.#options;
    this.left = undefined;
    try {
      // In this order, messages that are requeued meanwhile are not missed.
      const unacked = await this.#countUnacked();
      const state = await source.withLink(this.queue.vhost, (link) => this.#inspect(source, link));
      if (state.consumers > 0) return void (this.problem ??= consumersOf(source, state));
      // A broker may still be requeueing.
      this.left = Math.max(state.ready + state.pending + unacked, this.#returned);
      if (unacked > 0) this.problem ??= unackedText(source, unacked);
      const { ready = 0, keepsExpired } = this.#initial ?? {};
      const missing = ready - this.taken - this.left - this.dropped;
      if (missing <= 0 || this.queue.isDelayQueue || keepsExpired && this.ttlMs > 0) return;
      this.dropped += missing;
      this.problem ??=
        `${formatMany(missing, "message")} left ${source.dialect.product} in another ` +
        "way: by expiry, at the delivery limit, or through another client";
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error;
      this.problem ??= error.message;
    }
  }

  /** Starts a consumer if there is something to move. Returns the obstacle, if there is one. */
  async #begin(): Promise<string | undefined> {
    const { source, target, clock } = this.#options;
    const link = await source.acquire(this.queue.vhost);
    try {
      const state = await this.#inspect(source, link);
      const { ready, pending, consumers } = state;
      this.left = ready + pending;
      this.#isEmpty = this.left === 0 && consumers === 0;
      // Another consumer hides its unacked messages, and would return them out of order.
      if (consumers > 0) {
        this.#usedMs = clock.monotonic();
        return consumersOf(source, state);
      }
      const unacked = await this.#countUnacked();
      if (unacked > 0) {
        this.#isEmpty = false;
        return unackedText(source, unacked);
      }
      this.#initial ??= state;
      if (this.#isEmpty) return undefined;
      if (this.queue.isDelayQueue) return EXPIRING;
      if (ready === 0) return "its messages are delayed or unacked, and can move only later";
      this.#goal ??= this.taken + ready;
      this.#outlet ??= await target.acquire(this.queue.vhost);
      const targetState = await this.#inspect(target, this.#outlet);
      const average = this.#averageBytes;
      const capacity = capacityOf(targetState, average ?? Infinity);
      if (capacity === 0) return fullText(target, targetState);
      this.#isCareful &&= state.deliveriesMax > 0;
      const prefetch = Math.min(
        this.#isCareful ? 1 : PREFETCH_MAX,
        Math.ceil(PREFETCH_BYTES / (average ?? 1)),
      );
      const total = Math.min(ready, capacity, average === undefined ? FIRST_COUNT : Infinity);
      const { cancelsCleanly } = source.dialect;
      this.#intake = new Intake(link, this.queue, { total, prefetch, cancelsCleanly });
      await this.#intake.start();
      return undefined;
    } finally {
      if (this.#intake === undefined) await source.release(link);
    }
  }

  /** Forwards messages until the consumer has ended. Returns the obstacle, if there is one. */
  async #forward(intake: Intake, isEnding: () => boolean): Promise<string | undefined> {
    const { target, clock, acceptLoss } = this.#options;
    const endMs = clock.monotonic() + STEP_MS;
    for (let state: QueueState | undefined;;) {
      if (this.#batch === undefined) {
        if (isEnding() || clock.monotonic() > endMs) intake.end();
        const messages = await intake.next();
        if (messages.length === 0) return void await this.#releaseIntake();
        this.#attempt = Math.max(...messages.map(attemptOf));
        if (this.#isLast(this.#attempt) !== this.#isCareful) intake.end();
        this.#isCareful = this.#isLast(this.#attempt);
        this.#outlet ??= await target.acquire(this.queue.vhost);
        // Its capacity may have changed while this waited for the source.
        if (state?.limits.length !== 0) state = await this.#inspect(target, this.#outlet);
        const count = fittingCount(messages, this.queue, state);
        if (count === 0) return this.#lackOfCapacity(messages[0]!, state);
        await this.#publish(this.#outlet, messages.slice(0, count), state);
      }
      const batch = this.#batch!;
      const outlet = this.#outlet!;
      await outlet.until(() => outlet.confirmed >= batch.start + batch.count, STEP_MS);
      this.#ack(intake, outlet.confirmed - batch.start - batch.acked);
      batch.acked = outlet.confirmed - batch.start;
      if (batch.acked < batch.count && outlet.failure === undefined) {
        const reason = outlet.blockedReason === undefined ? "" : `: ${outlet.blockedReason}`;
        return `${target.dialect.product} has not confirmed its messages${reason}`;
      }
      this.#batch = undefined;
      this.#inDoubt = Math.max(this.#inDoubt, batch.count - batch.acked);
      if (outlet.failure !== undefined) throw outlet.failure;
      state = await this.#inspect(target, outlet);
      const lost = lossBetween(batch.before, state, batch.count, this.#mayExpire);
      this.dropped += lost;
      if (lost === 0 || acceptLoss) continue;
      throw new BrokerError(
        `${target.dialect.product} dropped ${
          formatMany(lost, "message")
        }: raise its length limit, ` +
          "or stop its other publishers",
        ReplyCode.RESOURCE_ERROR,
      );
    }
  }

  async #publish(link: Link, messages: readonly Delivery[], before: QueueState): Promise<void> {
    await link.enableConfirms();
    const start = link.published;
    await this.#options.target.dialect.publish(link, this.queue, messages);
    this.#batch = { count: messages.length, start, before, acked: 0 };
    this.#averageBytes = 1 + messages.reduce((sum, one) => sum + sizeOf(one), 0) / messages.length;
    this.#mayExpire ||= messages.some(({ properties }) => propertyOf(properties, "expiration"));
  }

  #ack(intake: Intake, count: number): void {
    const acked = intake.settle(count);
    this.repeated +=
      acked.filter(({ method }, at) => method.redelivered || at < this.#inDoubt).length;
    this.#inDoubt = Math.max(0, this.#inDoubt - count);
    this.#storedSizes.add(acked);
    this.stored += count;
    this.taken += acked.length;
    this.left = Math.max(0, (this.left ?? 0) - count);
  }

  #lackOfCapacity(next: Delivery, state: QueueState): string {
    const { target } = this.#options;
    const limit = limitBelow(next, this.queue, state);
    if (limit === undefined) return fullText(target, state);
    throw new BrokerError(
      `its next message, of ${next.body.length} bytes, exceeds its limit of ` +
        `${describeLimit(limit)} in ${target.dialect.product}: raise the limit`,
      ReplyCode.CONTENT_TOO_LARGE,
    );
  }

  async #countUnacked(): Promise<number> {
    const { unacked, clock } = this.#options;
    if (unacked === undefined || this.#usedMs === undefined) return 0;
    const count = await unacked.of(this.queue, this.#usedMs);
    this.#usedMs = count > 0 ? clock.monotonic() : undefined;
    return count;
  }

  async #inspect(broker: Broker, link: Link): Promise<QueueState> {
    const { dialect } = broker;
    const state = await dialect.inspect(link, this.queue);
    if (state) return broker === this.#options.target ? this.#storedSizes.bound(state) : state;
    throw new BrokerError(`it does not exist in ${dialect.product}`, ReplyCode.NOT_FOUND);
  }

  async #releaseOutlet(): Promise<void> {
    const link = this.#outlet;
    this.#outlet = undefined;
    if (link !== undefined) await this.#options.target.release(link);
  }

  async #releaseIntake(): Promise<void> {
    const link = this.#intake?.link;
    this.#intake?.flush();
    this.#intake = undefined;
    this.#inDoubt = 0;
    if (link !== undefined) await this.#options.source.release(link);
  }
}

function consumersOf({ dialect }: Broker, { consumers }: QueueState): string {
  return `it still has ${
    formatMany(consumers, "consumer")
  } in ${dialect.product}: stop all, or wait until it drops a broken connection`;
}

function unackedText({ dialect }: Broker, count: number): string {
  return `a client of ${dialect.product} still holds ${
    formatMany(count, "unacked message")
  }: wait until it has closed its channel`;
}

function fullText({ dialect }: Broker, { limits, consumers }: QueueState): string {
  const fix = consumers === 0 ? "start its consumers" : "wait for its consumers";
  if (limits.some(({ used }) => used === Infinity)) {
    return `it must be empty in ${dialect.product}, which does not report how much of its byte ` +
      `limit is used: ${fix}, or remove the limit`;
  }
  return `it has no capacity in ${dialect.product}, at a limit of ` +
    `${limits.map(describeLimit).join(" and ")}: ${fix}, or raise the limit`;
}
