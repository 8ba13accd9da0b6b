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
import { inspectExisting, type MovedQueue, type QueueState } from "./dialect.ts";
import { Intake } from "./intake.ts";
import { attemptOf, isLastDelivery, republish } from "./last_delivery.ts";
import { BrokerError, type Delivery, type Link, sizeOf } from "./link.ts";
import { initialState, type MoveEvent, type MoveState, next, type Obstacle } from "./move_state.ts";
import type { QueueListing } from "./queue_listing.ts";

export interface Brokers {
  readonly source: Broker;
  readonly target: Broker;
}

export interface MoveOptions extends Brokers {
  readonly clock: Clock;
  /** Whether to go on after the target has dropped messages. */
  readonly acceptLoss: boolean;
  /** Absent if the source has no management API. */
  readonly listing?: QueueListing | undefined;
}

/** The first consumer takes few messages, to learn their size. */
const FIRST_COUNT = 16;
const PREFETCH_MAX = 2_048;
const PREFETCH_BYTES = 4 * 1024 * 1024;

/** After this time, a step ends its consumer, and leaves the connections to other queues. */
const STEP_MS = 2_000;

export class QueueMove {
  readonly queue: MovedQueue;
  #state: MoveState;
  readonly #options: MoveOptions;
  readonly #storedSizes = new StoredSizes();
  #intake: Intake | undefined;
  #outlet: Link | undefined;
  #averageBytes: number | undefined;
  #mayExpire = false;
  /**
   * The highest delivery number that the next messages are expected to have (`last_delivery.ts`).
   */
  #attempt = 1;
  /** Whether the consumer takes one message at a time. The first does, to find out that number. */
  #isCareful = true;
  /** When a client last used the source; `undefined` once no other is known to hold messages. */
  #usedMs: number | undefined = 0;

  constructor(queue: MovedQueue, options: MoveOptions, left?: number) {
    this.queue = queue;
    this.#options = options;
    this.#state = initialState(queue, left);
  }

  get state(): MoveState {
    return this.#state;
  }

  /** Whether the backlog that it found after the last restart has moved. */
  get isCaughtUp(): boolean {
    const { phase, moved, goal = Infinity } = this.#state;
    return phase.kind === "idle" && (phase.seemsEmpty || moved >= goal);
  }

  /** The size of its unacked messages; `undefined` if it has no consumer. */
  get bufferedBytes(): number | undefined {
    return this.#intake?.link.bufferedBytes;
  }

  apply(event: MoveEvent): void {
    this.#state = next(this.#state, event);
  }

  /** @param isEnding Returns whether to take no further messages. */
  async step(isEnding: () => boolean): Promise<void> {
    const { source, target } = this.#options;
    const { moved } = this.#state;
    let obstacle: Obstacle | undefined;
    try {
      if (this.#intake === undefined) obstacle = await this.#begin();
      if (this.#intake !== undefined) obstacle = await this.#forward(this.#intake, isEnding);
      // Every step without progress has an obstacle, so that every wait is limited.
      const { phase } = this.#state;
      if (
        this.#state.moved === moved && !(phase.kind === "idle" && phase.seemsEmpty) && !isEnding()
      ) {
        const text =
          `${source.dialect.product} does not deliver its messages: check whether it is paused`;
        obstacle ??= { kind: "notReady", text };
      }
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error;
      const advice = target.dialect.adviceFor(error);
      if (error.isTransient) obstacle = { kind: "unreachable", text: error.message };
      else await this.stop(advice === undefined ? error.message : `${error.message}. ${advice}`);
    }
    this.apply({ kind: "stepEnded", obstacle });
    if (this.#state.phase.kind === "confirming") return;
    await this.#releaseOutlet();
    const failure = this.#intake?.link.failure;
    if (failure !== undefined) await this.#consumerLost(failure);
  }

  /** Ends the move. The source requeues the unacked messages. */
  async stop(problem?: string): Promise<void> {
    const { source } = this.#options;
    const { deliveries = [], failure } = this.#intake?.link ?? {};
    let returned = deliveries.length;
    const last = deliveries.slice(
      0,
      deliveries.findLastIndex((one) => this.#isLast(attemptOf(one))) + 1,
    );
    if (last.length > 0) {
      const isKept = failure === undefined && await republish(source, this.queue, last);
      if (isKept) this.#intake!.abandon(last.length);
      else this.apply({ kind: "dropped", count: last.length });
      problem =
        `${problem ?? this.#state.obstacle?.text ?? "interrupted"}. At the delivery limit, ` +
        `${source.dialect.product} ${isKept ? "put" : "dropped or dead-lettered"} ` +
        `${formatMany(last.length, "message")}${isKept ? " at the end of the queue" : ""}`;
      returned = deliveries.length + (isKept ? last.length : -last.length);
    }
    this.apply({ kind: "stopped", problem, returned });
    await Promise.all([this.#releaseOutlet(), this.#releaseIntake()]);
  }

  #isLast(attempt: number): boolean {
    return isLastDelivery(attempt, this.#state.initial);
  }

  /**
   * The source has counted a failed delivery for every message that was sent to the lost consumer.
   */
  async #consumerLost({ message }: BrokerError): Promise<void> {
    await this.#releaseIntake();
    this.#isCareful = true;
    if (!this.#isLast(this.#attempt++)) return;
    await this.stop(`${message}. A message was at its delivery limit then, and may be lost`);
  }

  /** Starts a consumer if there is something to move. Returns the obstacle, if there is one. */
  async #begin(): Promise<Obstacle | undefined> {
    const { source, target, clock } = this.#options;
    const link = await source.acquire(this.queue.vhost);
    try {
      const state = await inspectExisting(source.dialect, link, this.queue);
      const { ready, pending, consumers } = state;
      // Another consumer hides its unacked messages, and would return them out of order.
      if (consumers > 0) this.#usedMs = clock.monotonic();
      const user = consumers > 0 ? consumersText(source, consumers) : await this.#unackedText();
      this.apply({ kind: "inspected", source: state, isInUse: user !== undefined });
      if (user !== undefined) return { kind: "inUse", text: user };
      if (ready + pending === 0) return undefined;
      if (this.queue.isDelayQueue) {
        return { kind: "expiring", text: "its messages have not expired yet" };
      }
      if (ready === 0) {
        return {
          kind: "notReady",
          text: "its messages are delayed or unacked, and can move only later",
        };
      }
      this.#outlet ??= await target.acquire(this.queue.vhost);
      const targetState = await this.#inspectTarget(this.#outlet);
      const average = this.#averageBytes;
      const capacity = capacityOf(targetState, average ?? Infinity);
      if (capacity === 0) return fullTarget(target, targetState);
      this.#isCareful &&= state.deliveriesMax > 0;
      const prefetch = Math.min(
        this.#isCareful ? 1 : PREFETCH_MAX,
        Math.ceil(PREFETCH_BYTES / (average ?? 1)),
      );
      const total = Math.min(ready, capacity, average === undefined ? FIRST_COUNT : Infinity);
      const { cancelsCleanly } = source.dialect;
      this.#intake = new Intake(link, this.queue, { total, prefetch, cancelsCleanly });
      this.apply({ kind: "consumerStarted" });
      await this.#intake.start();
      return undefined;
    } finally {
      if (this.#intake === undefined) await source.release(link);
    }
  }

  /** Forwards messages until the consumer has ended. Returns the obstacle, if there is one. */
  async #forward(intake: Intake, isEnding: () => boolean): Promise<Obstacle | undefined> {
    const { target, clock, acceptLoss } = this.#options;
    const endMs = clock.monotonic() + STEP_MS;
    for (let state: QueueState | undefined;;) {
      const { phase } = this.#state;
      if (phase.kind !== "confirming") {
        if (isEnding() || clock.monotonic() > endMs) intake.end();
        const messages = await intake.next();
        if (messages.length === 0) return void await this.#releaseIntake();
        this.#attempt = Math.max(...messages.map(attemptOf));
        if (this.#isLast(this.#attempt) !== this.#isCareful) intake.end();
        this.#isCareful = this.#isLast(this.#attempt);
        this.#outlet ??= await target.acquire(this.queue.vhost);
        // Its capacity may have changed while this waited for the source.
        if (state?.limits.length !== 0) state = await this.#inspectTarget(this.#outlet);
        const count = fittingCount(messages, this.queue, state);
        if (count === 0) return this.#lackOfCapacity(messages[0]!, state);
        await this.#publish(this.#outlet, messages.slice(0, count), state);
        continue;
      }
      const { batch } = phase;
      const outlet = this.#outlet!;
      await outlet.until(() => outlet.confirmed >= batch.start + batch.count, STEP_MS);
      const acked = intake.settle(outlet.confirmed - batch.start - batch.acked);
      this.#storedSizes.add(acked);
      this.apply({ kind: "confirmed", redelivered: acked.map(({ method }) => method.redelivered) });
      if (batch.acked + acked.length < batch.count && outlet.failure === undefined) {
        const reason = outlet.blockedReason === undefined ? "" : `: ${outlet.blockedReason}`;
        const text = `${target.dialect.product} has not confirmed its messages${reason}`;
        return { kind: "unconfirmed", text };
      }
      this.apply({ kind: "batchEnded" });
      if (outlet.failure !== undefined) throw outlet.failure;
      state = await this.#inspectTarget(outlet);
      const lost = lossBetween(batch.before, state, batch.count, this.#mayExpire);
      this.apply({ kind: "dropped", count: lost });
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
    this.apply({ kind: "published", batch: { count: messages.length, start, before, acked: 0 } });
    this.#averageBytes = 1 + messages.reduce((sum, one) => sum + sizeOf(one), 0) / messages.length;
    this.#mayExpire ||= messages.some(({ properties }) => propertyOf(properties, "expiration"));
  }

  #lackOfCapacity(first: Delivery, state: QueueState): Obstacle {
    const { target } = this.#options;
    const limit = limitBelow(first, this.queue, state);
    if (limit === undefined) return fullTarget(target, state);
    throw new BrokerError(
      `its next message, of ${first.body.length} bytes, exceeds its limit of ` +
        `${describeLimit(limit)} in ${target.dialect.product}: raise the limit`,
      ReplyCode.CONTENT_TOO_LARGE,
    );
  }

  /** A quorum queue needs no such check, because it counts the holder as a consumer. */
  async #unackedText(): Promise<string | undefined> {
    const { listing, source, clock } = this.#options;
    if (this.#usedMs === undefined) return undefined;
    const entry = await listing?.of(this.queue, this.#usedMs);
    const count = entry?.type === "classic" ? Number(entry.messages_unacknowledged ?? 0) : 0;
    this.#usedMs = count > 0 ? clock.monotonic() : undefined;
    if (count === 0) return undefined;
    const messages = formatMany(count, "unacked message");
    return `a client of ${source.dialect.product} still holds ${messages}: wait until it has closed its channel`;
  }

  async #inspectTarget(link: Link): Promise<QueueState> {
    const { dialect } = this.#options.target;
    return this.#storedSizes.bound(await inspectExisting(dialect, link, this.queue));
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
    if (this.#state.phase.kind === "consuming") this.apply({ kind: "consumerEnded" });
    if (link !== undefined) await this.#options.source.release(link);
  }
}

export function consumersText({ dialect }: Broker, consumers: number): string {
  return `it still has ${
    formatMany(consumers, "consumer")
  } in ${dialect.product}: stop all, or wait until it drops a broken connection`;
}

function fullTarget({ dialect }: Broker, { limits, consumers }: QueueState): Obstacle {
  const fix = consumers === 0 ? "start its consumers" : "wait for its consumers";
  const text = limits.some(({ used }) => used === Infinity)
    ? `it must be empty in ${dialect.product}, which does not report how much of its byte ` +
      `limit is used: ${fix}, or remove the limit`
    : `it has no capacity in ${dialect.product}, at a limit of ` +
      `${limits.map(describeLimit).join(" and ")}: ${fix}, or raise the limit`;
  return { kind: "full", text };
}
