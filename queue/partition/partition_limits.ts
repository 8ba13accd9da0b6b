/**
 * How much may be in one partition, and how often its messages may be delivered: its share of what its queue may.
 *
 * @module
 */

import { hasFeature } from "../format/feature_level.ts";
import type { HeldBytes } from "../messages/held_bytes.ts";
import type { Messages } from "../messages/messages.ts";
import { Rate } from "../keys/key_limits.ts";
import type { PartitionPart } from "../format/machine_snapshot.ts";
import type { QueueSettings } from "../format/settings.ts";

/** The limits of one partition. */
export class PartitionLimits {
  readonly #messages: Messages;
  /** Counts only where bytes are limited. */
  readonly #held: HeldBytes;
  /** With so many messages, or bytes, it takes no more. */
  #fullAt = Infinity;
  #fullAtBytes = Infinity;
  /** With more messages, or bytes, it drops the oldest. */
  #dropAbove = Infinity;
  #dropAboveBytes = Infinity;

  constructor(messages: Messages, held: HeldBytes) {
    this.#messages = messages;
    this.#held = held;
  }

  /** Follows the settings. So many partitions share the limits. */
  set({ maxMessages, maxBytes, overflow }: QueueSettings, partitions: number): void {
    const share = (most: number) =>
      most === 0 ? Infinity : Math.max(1, Math.floor(most / partitions));
    this.#fullAt = overflow === "reject" ? share(maxMessages) : Infinity;
    this.#fullAtBytes = overflow === "reject" ? share(maxBytes) : Infinity;
    this.#dropAbove = overflow === "dropOldest" ? share(maxMessages) : Infinity;
    this.#dropAboveBytes = overflow === "dropOldest" ? share(maxBytes) : Infinity;
    const { lowOffset, nextOffset, count: live, bytesPublished } = this.#messages;
    if (maxBytes > 0) this.#held.begin({ lowOffset, nextOffset, live, bytesPublished });
    else this.#held.end();
  }

  /** Whether it takes no more messages. */
  get isFull(): boolean {
    return this.#messages.count >= this.#fullAt || this.#held.bytes >= this.#fullAtBytes;
  }

  /** Whether messages have to be dropped: never the last one, however large it is. */
  get isOverfull(): boolean {
    const live = this.#messages.count;
    return live > this.#dropAbove || (this.#held.bytes > this.#dropAboveBytes && live > 1);
  }
}

/** The fields of the rate in the partition's own part of a snapshot. */
export type RatePart = Pick<PartitionPart, "rateFullAtMs" | "restsUntilMs">;

const UNUSED: RatePart = {};

/** How often messages of one partition may be delivered. */
export class PartitionRate {
  isLimited = false;
  /** Something waits for the rate, until then; `Infinity` where nothing does. */
  restsUntilMs = Infinity;
  #perSecond = 0;
  #rate = new Rate(0, 0, 0);
  /** When its rate is unused again, or was. */
  #fullAtMs = 0;

  /**
   * Follows the settings. So many partitions share the rate. What was used of another rate is forgotten.
   *
   * @param number Of this partition.
   */
  set(settings: QueueSettings, partitions: number, number: number, level: number): void {
    const { ratePerSecond, rateBurst } = settings;
    const perSecond = ratePerSecond / partitions;
    // A share of 1.25 allows two deliveries in some seconds, so shares are whole numbers where they can be.
    const isWhole = hasFeature(level, "strictRates") && Number.isInteger(ratePerSecond) &&
      perSecond >= 1;
    const share = isWhole
      ? Math.floor(perSecond) + Number(number < ratePerSecond % partitions)
      : perSecond;
    this.#rate = new Rate(share, rateBurst / partitions, level);
    if (perSecond === this.#perSecond) return;
    this.#perSecond = perSecond;
    this.isLimited = perSecond > 0;
    this.restore(UNUSED);
  }

  /** Whether a message may go now. If not, the partition rests until one may. */
  allows(nowMs: number): boolean {
    if (this.restsUntilMs < Infinity) return false;
    const untilMs = this.freeAtMs;
    if (untilMs > nowMs) this.restsUntilMs = untilMs;
    return untilMs <= nowMs;
  }

  /** When the next message may go. */
  get freeAtMs(): number {
    return this.#rate.freeAtMs(this.#fullAtMs);
  }

  /** Notes a delivery. */
  use(nowMs: number): void {
    this.#fullAtMs = this.#rate.use(this.#fullAtMs, nowMs);
  }

  /** Nothing waits for it, or what does may go. */
  wake(): void {
    this.restsUntilMs = Infinity;
  }

  /** Lets the partition go on that had used up its rate. */
  passTime(nowMs: number): void {
    if (this.restsUntilMs <= nowMs) this.wake();
  }

  get part(): RatePart {
    if (this.#fullAtMs === 0) return UNUSED;
    const { restsUntilMs } = this;
    return {
      rateFullAtMs: this.#fullAtMs,
      ...(restsUntilMs === Infinity ? {} : { restsUntilMs }),
    };
  }

  restore({ rateFullAtMs = 0, restsUntilMs = Infinity }: RatePart): void {
    this.#fullAtMs = rateFullAtMs;
    this.restsUntilMs = restsUntilMs;
  }
}
