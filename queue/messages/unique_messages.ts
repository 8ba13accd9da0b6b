/**
 * Deduplication within a partition: a message is not stored while its deduplication key (`text`) is
 * in effect for another message.
 *
 * A key applies while its message is live, or until its first delivery (both in `unique_table.ts`),
 * or for a window that the message specifies (`remembered_texts.ts`). The two tables are
 * independent.
 *
 * @module
 */

import type { MessageDetails } from "../format/commands.ts";
import type { MessageRanges } from "./message_ranges.ts";
import type { Messages } from "./messages.ts";
import type { Repeat } from "../format/replies.ts";
import {
  type RememberedCapture,
  type RememberedText,
  RememberedTexts,
  type TextRoom,
} from "./remembered_texts.ts";
import { type UniqueCapture, type UniqueMessage, UniqueTable } from "./unique_table.ts";
import { hasFeature } from "../format/feature_level.ts";

/** The batch that is being published. */
export interface NewestBatch {
  /** The number of the partition. */
  readonly partition: number;
  readonly firstOffset: number;
  readonly index: number;
  readonly term: number;
  readonly nowMs: number;
}

/**
 * How long a deduplication key applies. With no field set, it applies while the message is live.
 */
export type TextTime = Pick<MessageDetails, "uniqueForMs" | "uniqueUntil" | "uniqueDigest">;

/** The captured deduplication state. */
export interface UniquesState {
  /** Absent if empty. */
  readonly alive: UniqueCapture | undefined;
  readonly remembered: RememberedCapture | undefined;
}

/** The deduplication state of one partition. */
export class UniqueMessages {
  readonly #ranges: MessageRanges;
  readonly #messages: Messages;
  readonly #room: TextRoom;
  /** Created on first use. */
  #alive: UniqueTable | undefined;
  #remembered: RememberedTexts | undefined;

  constructor(ranges: MessageRanges, messages: Messages, room: TextRoom) {
    this.#ranges = ranges;
    this.#messages = messages;
    this.#room = room;
  }

  /** The deduplication keys of live messages. */
  get alive(): UniqueTable {
    return this.#alive ??= new UniqueTable();
  }

  /** The deduplication windows. */
  get remembered(): RememberedTexts {
    return this.#remembered ??= new RememberedTexts(this.#room);
  }

  /** Whether any deduplication window is open, or ended but is not yet freed. */
  get isRemembering(): boolean {
    return this.#remembered !== undefined;
  }

  /** When the next windows can be freed; `Infinity` for never. */
  get firstDeadlineMs(): number {
    return this.#remembered?.firstDeadlineMs ?? Infinity;
  }

  /** Why a message of the newest batch must not be stored; `undefined` if it may be. */
  repeatOf(
    offset: number,
    text: string,
    asked: MessageDetails,
    batch: NewestBatch,
  ): Repeat | undefined {
    return asked.uniqueForMs === undefined
      ? this.#findAlive(offset, text, asked, batch)
      : this.#findRemembered(offset, text, asked, batch);
  }

  /** How much longer a message's deduplication key applies; `undefined` if it no longer does. */
  timeOf(offset: number, text: string, partition: number, nowMs: number): TextTime | undefined {
    const first = this.#remembered?.find(text, nowMs);
    if (first?.offset === offset && first.partition === partition) {
      const { digest, endsMs } = first;
      return { uniqueForMs: endsMs - nowMs, ...(digest === "" ? {} : { uniqueDigest: digest }) };
    }
    const last = this.#alive?.find(text);
    if (last?.offset !== offset || !this.#counts(last, nowMs)) return undefined;
    return last.endsAtDelivery ? { uniqueUntil: "delivery" } : {};
  }

  /**
   * Whether a live message below an offset has a deduplication key in effect, ignoring windows.
   * Scans all keys.
   */
  areAliveBelow(end: number, nowMs: number): boolean {
    return this.#alive?.some((one) => one.offset < end && this.#counts(one, nowMs)) ?? false;
  }

  /** Drops the keys tied to live messages. Called when there are none. */
  forgetAlive(): void {
    this.#alive = undefined;
  }

  /** Ends all deduplication windows. */
  forgetRemembered(): void {
    this.leave();
    this.#remembered = undefined;
  }

  /** Frees up to `countMax` ended windows, and returns their number. */
  passTime(nowMs: number, countMax: number): number {
    const count = this.#remembered?.passTime(nowMs, countMax) ?? 0;
    if (this.#remembered?.isEmpty) this.#remembered = undefined;
    return count;
  }

  /**
   * Merges the deduplication windows of another partition. Two partitions can have the same
   * deduplication key under different message keys: from feature level 3 on, the window that ends
   * last applies, and before that the one that arrived first.
   */
  inherit(texts: Iterable<RememberedText>, nowMs: number, level: number): void {
    for (const one of texts) {
      if (one.endsMs <= nowMs) continue;
      const known = this.#remembered?.find(one.text, nowMs);
      if (
        known === undefined ||
        (hasFeature(level, "longestDeduplicationWindow") && outlasts(one, known))
      ) this.remembered.add(one);
    }
  }

  /** Releases its memory budget when the partition leaves the shard. */
  leave(): void {
    this.#remembered?.leave();
  }

  capture(): UniquesState {
    return { alive: this.#alive?.capture(), remembered: this.#remembered?.capture() };
  }

  checkInvariants(): void {
    this.#alive?.checkInvariants();
    this.#remembered?.checkInvariants();
  }

  #findAlive(
    offset: number,
    text: string,
    { uniqueUntil }: MessageDetails,
    { firstOffset, term, nowMs }: NewestBatch,
  ): Repeat | undefined {
    const earlier = this.alive.find(text);
    if (earlier === undefined || !this.#counts(earlier, nowMs)) {
      const message = { offset, term, ...(uniqueUntil && { endsAtDelivery: true as const }) };
      // The new message's expiry is not recorded yet.
      this.alive.add(text, message, (one) => one === message || this.#counts(one, nowMs));
      return undefined;
    }
    const { batches } = this.#ranges;
    batches.locate(earlier.offset);
    const position = offset - firstOffset;
    return { position, offset: earlier.offset, index: batches.entryIndex, term: earlier.term };
  }

  /**
   * Whether a message's deduplication key is still in effect. An expired message will never be
   * delivered.
   */
  #counts({ offset, endsAtDelivery }: UniqueMessage, nowMs: number): boolean {
    const messages = this.#messages;
    if (!endsAtDelivery) return messages.has(offset);
    return messages.has(offset) && messages.deliveryCountOf(offset) === 0 &&
      !this.#ranges.isExpired(offset, nowMs);
  }

  #findRemembered(
    offset: number,
    text: string,
    { uniqueForMs = 0, uniqueDigest: digest = "", placeHash = 0 }: MessageDetails,
    { partition, firstOffset, index, term, nowMs }: NewestBatch,
  ): Repeat | undefined {
    const position = offset - firstOffset;
    const first = this.#remembered?.find(text, nowMs);
    if (first === undefined) {
      if (!this.#room.has({ text, digest })) return refusedAt(position, "limitReached");
      const endsMs = nowMs + uniqueForMs;
      this.remembered.add({ text, digest, endsMs, placeHash, partition, offset, index, term });
      return undefined;
    }
    if (digest !== "" && first.digest !== "" && digest !== first.digest) {
      return refusedAt(position, "uniqueConflict");
    }
    const where = first.partition === partition ? {} : { partition: first.partition };
    return { position, offset: first.offset, index: first.index, term: first.term, ...where };
  }
}

/** A resent entry seems to end later by its time in transit, so only another message can extend a window. */
function outlasts(one: RememberedText, known: RememberedText): boolean {
  const isResent = one.partition === known.partition && one.offset === known.offset;
  return !isResent && one.endsMs > known.endsMs;
}

function refusedAt(position: number, refusal: NonNullable<Repeat["refusal"]>): Repeat {
  return { position, offset: 0, index: 0, term: 0, refusal };
}
