/**
 * Decides when the consumers of a channel get messages, and how much credit each partition gets.
 *
 * Prefetch limits are enforced here, when a message is sent. Every partition under a shared limit
 * is offered all of its free slots, because any of them may have the next message. Usually that
 * needs no further requests: an ack frees the same slot here and in the partition.
 *
 * If several partitions use the offer, the excess is buffered. A partition whose excess waits for
 * too long is *parked*: its messages go back to the queue for other workers. Parked partitions get
 * the next free slots in turn, so none starves.
 *
 * Credit is also limited by a window (`credit_window.ts`). A partition is also parked if its
 * messages exceed the connection's share of the buffers, until there is memory for the next one, or
 * if the client has stopped reading, until it reads again.
 *
 * @module
 */

import type { Delivery } from "../../../../client/mod.ts";
import type { TimerId } from "../../../../lib/runtime/runtime.ts";
import { soon } from "../../../../lib/runtime/soon.ts";
import { withTimeout } from "../../../../lib/runtime/waiting.ts";
import { prefetchMax } from "../../../../lib/wire/mod.ts";
import type { ChannelContext, DeliveryMemory } from "../common/context.ts";
import { CreditWindow, type WindowPolicy } from "./credit_window.ts";
import type { PartitionReader } from "./partition_reader.ts";

/** In a shortage, larger messages get their memory one at a time, before they are requested. */
const LARGE_BYTES = 16 << 10;

/** How long a message may wait for a free slot before it is returned, at least. */
const EXCESS_WAIT_MS = 100;

/** A client whose socket accepts no message for this long may be frozen. */
const STALL_MS = 1_000;

/** How long a slot is reserved for a parked partition, whose shard may have no leader. */
const RESERVATION_MS = 1_000;

/**
 * Beyond this many unacked messages, more credit needs memory. A refusal is rechecked this often.
 */
const UNACKED_MIN = 32;
const RECHECK_MS = 1_000;

/** An AMQP consumer. */
export interface Recipient {
  /** Its own prefetch limit, or `Infinity`. */
  readonly limit: number;
  /** If set, no prefetch limit applies to it. */
  readonly noAck: boolean;
  readonly windowPolicy: WindowPolicy;
  readonly routes: Route[];
  unacked: number;
  /** Whether it is between `basic.consume-ok` and its cancellation. */
  isActive: boolean;
  /** Sends `basic.deliver`. Returns `false` if that failed the channel. */
  send(route: Route, delivery: Delivery): boolean;
}

/** The way from one partition to one consumer. */
export class Route {
  readonly window: CreditWindow;
  state: "open" | "parking" | "parked" = "open";
  /** The partition's `bufferedCount` when the timer for excess messages was set. */
  bufferedAtTimer = 0;

  constructor(readonly recipient: Recipient, readonly partition: PartitionReader) {
    this.window = new CreditWindow(recipient.windowPolicy);
  }
}

export class DeliveryScheduler {
  readonly #channel: ChannelContext;
  readonly #memory: DeliveryMemory;
  readonly #routes = new Set<Route>();
  /** The routes that may have buffered messages, in round-robin order. */
  readonly #waiting = new Set<Route>();
  /** The routes that have had a message rejected for lack of memory. */
  readonly #overflowing = new Set<Route>();
  /** Oldest first. */
  readonly #parked = new Set<Route>();
  /** The consumers with several partitions that have had a slot freed. */
  readonly #shared = new Set<Recipient>();
  /** A route that was parked, and for which one slot is reserved. */
  #resuming: Route | undefined;
  /** The channel's prefetch limit, and the messages that count toward it. */
  #limit = Infinity;
  #unacked = 0;
  #isScheduled = false;
  #timer: TimerId | undefined;
  /** How long messages have waited for a congested socket since the last one was sent. */
  #stalledMs = 0;
  /** Set while its user has no memory for more unacked messages. */
  #recheck: TimerId | undefined;

  constructor(channel: ChannelContext, memory: DeliveryMemory) {
    this.#channel = channel;
    this.#memory = memory;
  }

  /** Sets the limit that the channel's consumers share, or `Infinity`. */
  setLimit(limit: number): void {
    this.#limit = limit;
    for (const route of this.#routes) this.#updateCredit(route, true);
    this.#schedule();
  }

  /** The prefetch for a new partition of a consumer. */
  firstCredit(recipient: Recipient): number {
    return Math.min(this.#freeSlots(recipient), recipient.windowPolicy.first);
  }

  /** Adds a partition, and returns the function to call when it buffers a message. */
  add(recipient: Recipient, partition: PartitionReader): () => void {
    const route = new Route(recipient, partition);
    recipient.routes.push(route);
    this.#routes.add(route);
    return () => {
      if (partition.rejectedBytes > 0) this.#overflowing.add(route);
      // Once for each run of messages.
      if (partition.bufferedCount - partition.takenCount > 1 && this.#isScheduled) return;
      this.#waiting.add(route);
      this.#schedule();
    };
  }

  /** Starts the deliveries of a consumer. */
  activate(recipient: Recipient): void {
    recipient.isActive = true;
    this.#schedule();
  }

  /** Ends the deliveries of a consumer. Its unacked messages still count toward the limit. */
  remove(recipient: Recipient): void {
    recipient.isActive = false;
    for (const route of recipient.routes) {
      this.#routes.delete(route);
      this.#waiting.delete(route);
      this.#overflowing.delete(route);
      this.#parked.delete(route);
    }
  }

  /** Frees the slot of a message that the client has settled. */
  settled(route: Route): void {
    const { recipient } = route;
    recipient.unacked--;
    this.#unacked--;
    // Immediately, so that a lower credit reaches the partition before the ack frees the old one.
    this.#updateCredit(route, false);
    if (recipient.routes.length > 1) this.#shared.add(recipient);
    this.#schedule();
  }

  close(): void {
    if (this.#timer !== undefined) this.#channel.port.clock.clearTimeout(this.#timer);
    if (this.#recheck !== undefined) this.#channel.port.clock.clearTimeout(this.#recheck);
  }

  readonly #schedule = (): void => {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    soon(this.#run);
  };

  readonly #run = (): void => {
    this.#isScheduled = false;
    try {
      this.#deliver();
    } catch (error) {
      // Nothing awaits this callback, so an exception would end the node's process.
      this.#channel.fail(error, "basic.deliver");
    }
  };

  #deliver(): void {
    const channel = this.#channel;
    if (!channel.isOpen) return;
    if (this.#parked.size > 0) this.#resumeNext();
    // A route that is added again is visited again, after the others.
    for (const route of this.#waiting) {
      if (channel.isCongested || !channel.isOpen) break;
      const hasSent = this.#send(route, this.#waiting.size === 1 ? Infinity : 1);
      const { takenCount, bufferedCount } = route.partition;
      if (hasSent || takenCount === bufferedCount) this.#waiting.delete(route);
      if (hasSent && takenCount < bufferedCount) this.#waiting.add(route);
    }
    if (!channel.isOpen) return;
    for (const route of this.#overflowing) void this.#park(route);
    this.#offerFreeSlots();
    if (this.#waiting.size + this.#parked.size === 0) return;
    if (channel.isCongested) channel.whenWritable(this.#schedule);
    if (this.#waiting.size > 0) this.#watchExcess();
  }

  /** Returns whether a message was sent. */
  #send(route: Route, countMax: number): boolean {
    const { recipient, partition } = route;
    if (!recipient.isActive) return false;
    const slots = Math.min(countMax, this.#freeSlots(recipient, this.#reservedAgainst(route)));
    let count = 0;
    let bytes = 0;
    while (count < slots && !this.#channel.isCongested) {
      const delivery = partition.take();
      if (delivery === undefined || !recipient.send(route, delivery)) break;
      count++;
      bytes += delivery.recordBytes;
    }
    if (count === 0) return false;
    this.#stalledMs = 0;
    if (!recipient.noAck) {
      recipient.unacked += count;
      this.#unacked += count;
    }
    const memory = this.#memory;
    route.window.sent(count, bytes, memory);
    const meanBytes = Math.ceil(bytes / count);
    if (meanBytes > LARGE_BYTES && meanBytes > memory.shareBytes / 2) {
      // The next message would only be copied here, and returned.
      partition.rejectedBytes ||= meanBytes;
      this.#overflowing.add(route);
    } else this.#updateCredit(route, false);
    return true;
  }

  #freeSlots({ noAck, limit, unacked }: Recipient, reserved?: "channel" | "consumer"): number {
    if (noAck) return Infinity;
    const ofChannel = this.#limit - this.#unacked - (reserved === undefined ? 0 : 1);
    return Math.max(0, Math.min(ofChannel, limit - unacked - (reserved === "consumer" ? 1 : 0)));
  }

  /** The narrowest limit in which a slot is reserved for another route. */
  #reservedAgainst(route: Route): "channel" | "consumer" | undefined {
    const other = this.#resuming;
    if (other === undefined || other === route || other.recipient.noAck) return undefined;
    return other.recipient === route.recipient ? "consumer" : "channel";
  }

  /** Offers the slots that acks have freed to the other partitions under the same limit. */
  #offerFreeSlots(): void {
    if (this.#limit < Infinity) { for (const one of this.#routes) this.#updateCredit(one, false); }
    if (this.#shared.size === 0) return;
    for (const { routes } of this.#shared) for (const one of routes) this.#updateCredit(one, false);
    this.#shared.clear();
  }

  /**
   * Each change is a log entry, so credit is raised in large steps, and lowered only if it is far
   * too high, or with `isExact`.
   */
  #updateCredit(route: Route, isExact: boolean): void {
    const { recipient, partition, window: { size: window } } = route;
    if (route.state !== "open" || !recipient.isActive) return;
    const { prefetch, unsettled } = partition;
    const ceiling = Math.min(unsettled + this.#freeSlots(recipient), prefetchMax);
    const step = route.window.stepBeyond(unsettled);
    const wanted = Math.min(ceiling, unsettled + step);
    const isLow = prefetch < wanted && (wanted === ceiling || prefetch - unsettled <= step / 2);
    const isHigh = prefetch > unsettled + 4 * window || isExact && prefetch > ceiling;
    if (isHigh || isLow && (unsettled < UNACKED_MIN || this.#hasMemory())) {
      partition.setPrefetch(wanted);
    }
  }

  #hasMemory(): boolean {
    const { connection, port } = this.#channel;
    if (this.#recheck === undefined && connection.quota.admitsUnacked()) return true;
    this.#recheck ??= port.clock.setTimeout(() => {
      this.#recheck = undefined;
      for (const route of this.#routes) this.#updateCredit(route, false);
    }, RECHECK_MS);
    return false;
  }

  #watchExcess(): void {
    if (this.#timer !== undefined) return;
    for (const route of this.#waiting) route.bufferedAtTimer = route.partition.bufferedCount;
    this.#timer = this.#channel.port.clock.setTimeout(() => {
      this.#timer = undefined;
      const { isCongested } = this.#channel;
      this.#stalledMs = isCongested ? this.#stalledMs + EXCESS_WAIT_MS : 0;
      const isStalled = this.#stalledMs >= STALL_MS;
      for (const route of this.#waiting) {
        const hasWaited = route.partition.takenCount < route.bufferedAtTimer;
        if (!hasWaited) continue;
        if (
          this.#freeSlots(route.recipient) === 0 || isStalled ||
          isCongested && this.#memory.isOverShare
        ) void this.#park(route);
      }
      // A congested socket calls back by itself.
      if (!isCongested) this.#schedule();
      else if (!isStalled && this.#waiting.size > 0) this.#watchExcess();
    }, EXCESS_WAIT_MS);
  }

  async #park(route: Route): Promise<void> {
    const { partition, window } = route;
    route.state = "parking";
    this.#waiting.delete(route);
    this.#overflowing.delete(route);
    this.#parked.add(route);
    await partition.pause();
    if (partition.rejectedBytes > 0) {
      await this.#memory.whenAdmitted(partition.rejectedBytes);
      window.shrink(partition.rejectedBytes, this.#memory);
    }
    route.state = "parked";
    this.#schedule();
  }

  #resumeNext(): void {
    if (this.#resuming !== undefined || this.#channel.isCongested) return;
    for (const route of this.#parked) {
      const { state, recipient } = route;
      if (state === "parked" && recipient.isActive && this.#freeSlots(recipient) > 0) {
        return void this.#resume(route);
      }
    }
  }

  async #resume(route: Route): Promise<void> {
    const { partition, recipient, window } = route;
    this.#parked.delete(route);
    route.state = "open";
    this.#resuming = route;
    const credit = partition.unsettled + Math.min(this.#freeSlots(recipient), window.size);
    const resumed = partition.resume(Math.min(credit, prefetchMax));
    await withTimeout(resumed, this.#channel.port.clock, RESERVATION_MS, undefined);
    this.#resuming = undefined;
    this.#schedule();
  }
}
