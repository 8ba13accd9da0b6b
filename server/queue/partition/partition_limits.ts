/**
 * A partition's share of its queue's size limits and rate limit.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import type { StoredBytes } from "../messages/stored_bytes.ts";
import type { Messages } from "../messages/messages.ts";
import { NO_LIMITS, TokenBucket } from "../keys/key_limits.ts";
import type { PartitionPart } from "../../../format/machine_snapshot.ts";
import { hasByteLimit, type QueueSettings } from "../../../format/settings.ts";

interface Thresholds {
  /** At this many messages or bytes, publishes are rejected. */
  readonly fullAt: number;
  readonly fullAtBytes: number;
  /** Above this many messages or bytes, the oldest are dropped. */
  readonly dropAbove: number;
  readonly dropAboveBytes: number;
}

/** The limits on ready messages. */
interface ReadyLimits {
  readonly count: number;
  readonly bytes: number;
  readonly drops: boolean;
}

/** The size limits of one partition. */
export class PartitionLimits {
  readonly #messages: Messages;
  /** Tracked only with a byte limit. */
  readonly #sizes: StoredBytes;
  /** `undefined` if the queue has no limit. */
  #max: Thresholds | undefined;
  #ready: ReadyLimits | undefined;

  constructor(messages: Messages, sizes: StoredBytes) {
    this.#messages = messages;
    this.#sizes = sizes;
  }

  /** Applies the settings, dividing the limits by `partitions`. */
  set(settings: QueueSettings, partitions: number): void {
    const { maxMessages, maxBytes, maxReady, maxReadyBytes, overflow } = settings;
    const share = (max: number) => max === 0 ? Infinity : Math.max(1, Math.floor(max / partitions));
    this.#max = maxMessages === 0 && maxBytes === 0 ? undefined : {
      fullAt: overflow === "reject" ? share(maxMessages) : Infinity,
      fullAtBytes: overflow === "reject" ? share(maxBytes) : Infinity,
      dropAbove: overflow === "dropOldest" ? share(maxMessages) : Infinity,
      dropAboveBytes: overflow === "dropOldest" ? share(maxBytes) : Infinity,
    };
    const readyShare = (max: number) => max < 0 ? Infinity : max === 0 ? 0 : share(max);
    this.#ready = maxReady < 0 && maxReadyBytes < 0 ? undefined : {
      count: readyShare(maxReady),
      bytes: readyShare(maxReadyBytes),
      drops: overflow === "dropOldest",
    };
    const { lowOffset, nextOffset, skipped, count: live, bytesPublished } = this.#messages;
    if (hasByteLimit(settings)) {
      this.#sizes.begin({ lowOffset, published: nextOffset - skipped, live, bytesPublished });
    } else this.#sizes.end();
  }

  get isFull(): boolean {
    if (this.#ready !== undefined && this.#isAtReadyLimit(this.#ready)) return true;
    const max = this.#max;
    if (max === undefined) return false;
    return this.#messages.count >= max.fullAt || this.#sizes.bytes >= max.fullAtBytes;
  }

  get isAtByteLimit(): boolean {
    return this.#sizes.bytes >= (this.#max?.fullAtBytes ?? Infinity);
  }

  /**
   * How many of `count` new messages of `each` bytes stay within the limits on ready messages.
   *
   * @param credit The number of messages that would be delivered at once.
   */
  readyCapacity(count: number, each: number, credit: number): number {
    const max = this.#ready;
    if (max === undefined) return count;
    const isNearBytes = this.#sizes.bytes + count * each > max.bytes;
    const byBytes = isNearBytes ? Math.floor((max.bytes - this.#readyBytes) / (each || 1)) : count;
    const free = Math.min(max.count - this.#messages.ready, byBytes);
    return Math.min(count, credit + Math.max(0, free));
  }

  /** Whether ready messages must be dropped for the limits on ready messages. */
  get hasExcessReady(): boolean {
    const max = this.#ready;
    if (max === undefined || !max.drops) return false;
    const { ready } = this.#messages;
    return ready > max.count ||
      ready > 0 && this.#sizes.bytes > max.bytes && this.#readyBytes > max.bytes;
  }

  /**
   * With a limit of 0, publishers wait only while a message is ready, or none could ever be stored.
   */
  #isAtReadyLimit({ count, bytes, drops }: ReadyLimits): boolean {
    const { ready } = this.#messages;
    if (drops || ready === 0) return false;
    return ready >= count || this.#sizes.bytes >= bytes && this.#readyBytes >= bytes;
  }

  get #readyBytes(): number {
    return this.#sizes.readyBytes(this.#messages);
  }

  /** Whether a batch can be added without exceeding a limit on all unacked messages. */
  fits(count: number, bytes: number): boolean {
    const max = this.#max;
    if (max === undefined) return true;
    return this.#messages.count + count <= Math.min(max.fullAt, max.dropAbove) &&
      this.#sizes.bytes + bytes <= Math.min(max.fullAtBytes, max.dropAboveBytes);
  }

  /** Whether messages must be dropped. The last message is never dropped, whatever its size. */
  get isOverfull(): boolean {
    const max = this.#max;
    if (max === undefined) return false;
    const live = this.#messages.count;
    return live > max.dropAbove || (this.#sizes.bytes > max.dropAboveBytes && live > 1);
  }
}

/** The rate limit fields of the partition's snapshot header. */
export type RatePart = Pick<PartitionPart, "rateFullAtMs" | "restsUntilMs">;

const UNUSED: RatePart = {};

/** The delivery rate limit of one partition. */
export class PartitionRate {
  isLimited = false;
  /** When throttled messages may resume; `Infinity` if there are none. */
  restsUntilMs = Infinity;
  #perSecond = 0;
  #rate = NO_LIMITS.rate;
  /** When the token bucket is, or was, full again. */
  #fullAtMs = 0;

  /**
   * Applies the settings, dividing the rate by `partitions`. A changed rate refills the token
   * bucket.
   *
   * @param number The number of this partition.
   */
  set(settings: QueueSettings, partitions: number, number: number, level: number): void {
    const { ratePerSecond, rateBurst } = settings;
    const perSecond = ratePerSecond / partitions;
    // A share of 1.25 per second would allow two deliveries within some seconds, exceeding the
    // limit, so shares are whole numbers where possible.
    const isWhole = hasFeature(level, "strictRates") && Number.isInteger(ratePerSecond) &&
      perSecond >= 1;
    const share = isWhole
      ? Math.floor(perSecond) + Number(number < ratePerSecond % partitions)
      : perSecond;
    this.#rate = share === 0
      ? NO_LIMITS.rate
      : new TokenBucket(share, rateBurst / partitions, level);
    if (perSecond === this.#perSecond) return;
    this.#perSecond = perSecond;
    this.isLimited = perSecond > 0;
    this.restore(UNUSED);
  }

  /** Whether a delivery is allowed now. If not, the partition is throttled until one is. */
  allows(nowMs: number): boolean {
    if (this.restsUntilMs < Infinity) return false;
    const untilMs = this.freeAtMs;
    if (untilMs > nowMs) this.restsUntilMs = untilMs;
    return untilMs <= nowMs;
  }

  /** When the next delivery is allowed. */
  get freeAtMs(): number {
    return this.#rate.freeAtMs(this.#fullAtMs);
  }

  /** Records a delivery. */
  use(nowMs: number): void {
    this.#fullAtMs = this.#rate.use(this.#fullAtMs, nowMs);
  }

  /** Ends the throttling. */
  wake(): void {
    this.restsUntilMs = Infinity;
  }

  /** Ends the throttling if its time has passed. */
  advanceTime(nowMs: number): void {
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
