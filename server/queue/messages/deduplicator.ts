/**
 * Deduplication within a partition: a message is not stored while its deduplication key (`text`) is
 * in effect for another message.
 *
 * A key applies while its message is live, or until its first delivery (both in
 * `dedup_key_table.ts`), or for a window that the message specifies (`hashed_windows.ts`). The two
 * are independent.
 *
 * Windows from below feature level 4 stay in `dedup_windows.ts` until they end, so raising the
 * level converts nothing.
 *
 * @module
 */

import { DIGEST_PREFIX_END, type MessageDetails } from "../../../format/commands.ts";
import type { MessageRanges } from "./message_ranges.ts";
import type { Messages } from "./messages.ts";
import type { Duplicate } from "../../../format/replies.ts";
import {
  type DedupBudget,
  type DedupWindow,
  type DedupWindowCapture,
  DedupWindows,
  EVERY_PLACE,
} from "./dedup_windows.ts";
import { type DedupKeyCapture, type DedupKeyOwner, DedupKeyTable } from "./dedup_key_table.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { type ScopedDetails, unscopedKey } from "./member_keys.ts";
import {
  type Fingerprint,
  FINGERPRINT_CHARACTERS,
  fingerprintOf,
  formatFingerprint,
  parseFingerprint,
} from "../dedup/fingerprint.ts";
import { type HashedWindowCapture, HashedWindows } from "../dedup/hashed_windows.ts";
import type { FirstMessage } from "../dedup/window_rows.ts";

/** What deduplication needs from its shard. */
interface DedupShard {
  readonly level: number;
  readonly dedupBudget: DedupBudget;
}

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
export type DedupScope = Pick<MessageDetails, "uniqueForMs" | "uniqueUntil" | "uniqueDigest">;

/** The captured deduplication state. */
export interface DedupState {
  /** The keys of live messages (`alive`) and the windows; `undefined` if unused. */
  readonly alive: DedupKeyCapture | undefined;
  readonly remembered: DedupWindowCapture | undefined;
  readonly hashed: HashedWindowCapture | undefined;
}

const ENDED_TOKENS_MAX = 1_000;

/** The deduplication state of one partition. */
export class Deduplicator {
  /** The tokens of the last dead letters that ended here. A hint, which is not replicated. */
  endedTokens: string[] | undefined;
  readonly #ranges: MessageRanges;
  readonly #messages: Messages;
  readonly #shard: DedupShard;
  /** Created on first use. */
  #liveKeys: DedupKeyTable | undefined;
  #windows: DedupWindows | undefined;
  #hashed: HashedWindows | undefined;
  readonly #isLive = ({ offset }: DedupKeyOwner): boolean => this.#messages.has(offset);

  constructor(ranges: MessageRanges, messages: Messages, shard: DedupShard) {
    this.#ranges = ranges;
    this.#messages = messages;
    this.#shard = shard;
  }

  /** The deduplication keys of live messages. */
  get liveKeys(): DedupKeyTable {
    return this.#liveKeys ??= new DedupKeyTable();
  }

  /** The deduplication windows from below feature level 4. */
  get windows(): DedupWindows {
    return this.#windows ??= new DedupWindows(this.#shard.dedupBudget);
  }

  get hashed(): HashedWindows {
    return this.#hashed ??= new HashedWindows();
  }

  get memoryBytes(): number {
    return (this.#liveKeys?.memoryBytes ?? 0) + this.windowBytes;
  }

  /** The memory that remains after the messages have ended. */
  get windowBytes(): number {
    return (this.#windows?.memoryBytes ?? 0) + (this.#hashed?.memoryBytes ?? 0);
  }

  get isEmpty(): boolean {
    return this.#liveKeys === undefined && !this.hasWindows;
  }

  /** Whether any deduplication window is open, or ended but is not yet freed. */
  get hasWindows(): boolean {
    return this.#windows !== undefined || this.#hashed !== undefined;
  }

  /** When the next windows can be freed; `Infinity` for never. */
  get firstDeadlineMs(): number {
    return Math.min(
      this.#windows?.firstDeadlineMs ?? Infinity,
      this.#hashed?.firstDeadlineMs ?? Infinity,
    );
  }

  /**
   * Whether new windows are stored by fingerprint. A partition that has moved can have such windows
   * just before its shard reaches the level.
   */
  get isHashing(): boolean {
    return this.#hashed !== undefined || hasFeature(this.#shard.level, "windowFingerprints");
  }

  /** The first message of a key's window, unless that has ended. */
  findWindow(text: string, nowMs: number, fingerprint?: Fingerprint): FirstMessage | undefined {
    return this.#hashed?.find(fingerprint ?? fingerprintOf(text), nowMs) ??
      this.#windows?.find(text, nowMs);
  }

  /** Extends the window of a job batch member to all messages, unless they have one. */
  shareWindow(partition: number, offset: number, nowMs: number): void {
    const own = this.#hashed?.findMember(partition, offset, nowMs);
    if (own !== undefined) {
      const fingerprint = parseFingerprint(own.unscoped);
      if (this.hashed.find(fingerprint, nowMs) !== undefined) return;
      return this.hashed.add({ ...own, fingerprint, unscoped: "" });
    }
    const old = this.#windows?.findMember(partition, offset, nowMs);
    if (old === undefined) return;
    const text = unscopedKey(old.text)!;
    if (this.findWindow(text, nowMs) === undefined) this.#addWindow({ ...old, text });
  }

  /** Ends the windows of some keys by `endsMs`. Those from below feature level 4 keep their end. */
  shortenWindows(texts: readonly string[], endsMs: number): void {
    for (const text of texts) this.#hashed?.shorten(fingerprintOf(text), endsMs);
  }

  /**
   * Checks a message of the batch being published. Returns why it must not be stored, or else
   * records its deduplication key and returns `undefined`.
   */
  duplicateOf(
    offset: number,
    text: string,
    options: MessageDetails,
    batch: NewestBatch,
  ): Duplicate | undefined {
    return options.uniqueForMs === undefined
      ? this.#checkLiveKey(offset, text, options, batch)
      : this.#checkWindow(offset, text, options, batch);
  }

  /** Whether the owner of a key without a window is live. */
  isLive(text: string): boolean {
    const owner = this.#liveKeys?.find(text);
    return owner !== undefined && this.#isLive(owner);
  }

  /** The owner of a key without a window, if it still waits for its first delivery. */
  undelivered(text: string, nowMs: number): DedupKeyOwner | undefined {
    const owner = this.#liveKeys?.find(text);
    return owner !== undefined && this.#awaitsDelivery(owner.offset, nowMs) ? owner : undefined;
  }

  /** Makes a message of the batch being published the owner of a key without a window. */
  assign(text: string, message: DedupKeyOwner, nowMs: number): void {
    this.liveKeys.add(text, message, (one) => this.#isActive(one, nowMs));
  }

  /** How much longer a message's deduplication key applies; `undefined` if it no longer does. */
  scopeOf(offset: number, text: string, partition: number, nowMs: number): DedupScope | undefined {
    const first = this.findWindow(text, nowMs);
    if (first?.offset === offset && first.partition === partition) {
      const { digest, endsMs } = first;
      return { uniqueForMs: endsMs - nowMs, ...(digest === "" ? {} : { uniqueDigest: digest }) };
    }
    const last = this.#liveKeys?.find(text);
    if (last?.offset !== offset || !this.#isActive(last, nowMs)) return undefined;
    return last.endsAtDelivery ? { uniqueUntil: "delivery" } : {};
  }

  /**
   * Whether a live message below an offset has a deduplication key in effect, ignoring windows.
   * Scans all keys.
   */
  hasLiveKeysBelow(end: number, nowMs: number): boolean {
    return this.#liveKeys?.some((one) => one.offset < end && this.#isActive(one, nowMs)) ?? false;
  }

  /**
   * Whether every live message below an offset that owns a deduplication key passes a test. That
   * includes a key that has ended at delivery, because a release can put it back in effect.
   */
  everyOwnerBelow(end: number, passes: (offset: number) => boolean): boolean {
    return !this.#liveKeys?.some((one) =>
      one.offset < end && this.#isLive(one) && !passes(one.offset)
    );
  }

  /**
   * Drops the deduplication keys that have no window. Called when the partition has no live
   * messages.
   */
  clearLiveKeys(): void {
    this.#liveKeys = undefined;
  }

  /** Records the token of a message that ends, and frees some keys of ended messages. */
  noteEnd(offset: number): void {
    const token = this.#liveKeys?.tokens?.get(offset);
    if (token && (this.endedTokens ??= []).push(token) > ENDED_TOKENS_MAX) this.endedTokens.shift();
    if (this.#liveKeys === undefined || !hasFeature(this.#shard.level, "drainedKeySweeps")) return;
    this.#liveKeys.shrink(this.#messages.count, this.#isLive);
  }

  /** Ends all deduplication windows. */
  clearWindows(): void {
    this.releaseBudget();
    this.#windows = this.#hashed = undefined;
  }

  /** Frees up to `countMax` ended windows, and returns their number. */
  dropExpired(nowMs: number, countMax: number): number {
    let count = 0;
    while (count < countMax && this.firstDeadlineMs <= nowMs) {
      const dueMs = this.firstDeadlineMs;
      count += this.#windows?.dropExpired(dueMs, countMax - count) ?? 0;
      count += this.#hashed?.dropExpired(dueMs, countMax - count) ?? 0;
    }
    if (this.#windows?.isEmpty) this.#windows = undefined;
    if (this.#hashed?.isEmpty) this.#hashed = undefined;
    return count;
  }

  /**
   * Merges the deduplication windows of another partition. Two partitions can have the same
   * deduplication key under different message keys: from feature level 3 on, the window that ends
   * last applies, and before that the one that arrived first.
   *
   * @param isHashed Whether the keys are as {@linkcode Deduplicator.hashedWindows} returns them.
   */
  inherit(texts: Iterable<DedupWindow>, isHashed: boolean, nowMs: number): void {
    const keepsLongest = hasFeature(this.#shard.level, "longestDeduplicationWindow");
    for (const one of texts) {
      if (one.endsMs <= nowMs) continue;
      const fingerprint = isHashed ? parseFingerprint(one.text) : undefined;
      const known = fingerprint === undefined
        ? this.findWindow(one.text, nowMs)
        : this.#hashed?.find(fingerprint, nowMs);
      if (known === undefined || keepsLongest && outlasts(one, known)) {
        const unscoped = one.text.slice(FINGERPRINT_CHARACTERS);
        if (fingerprint === undefined) this.#addWindow(one);
        else this.hashed.add({ ...one, fingerprint, unscoped });
      }
      if (known !== undefined && known.placeHash !== one.placeHash) {
        this.#markMerged(fingerprint ?? fingerprintOf(one.text), nowMs);
      }
    }
  }

  /** Otherwise the next growth would hand the window to the partition of only one of its keys. */
  #markMerged(fingerprint: Fingerprint, nowMs: number): void {
    if (!hasFeature(this.#shard.level, "mergedWindows")) return;
    const merged = this.#hashed?.find(fingerprint, nowMs);
    if (merged !== undefined) this.hashed.add({ ...merged, placeHash: EVERY_PLACE });
  }

  /**
   * A capture of the windows that are stored by fingerprint, for another partition. `text` is the
   * formatted fingerprint, followed for a job batch member by that of its key without the scope.
   */
  hashedWindows(): Iterable<DedupWindow> | undefined {
    return this.#hashed?.capture().entries().map((one) => ({
      ...one,
      text: formatFingerprint(one.fingerprint) + one.unscoped,
    }));
  }

  /** Releases its memory budget when the partition leaves the shard. */
  releaseBudget(): void {
    this.#windows?.releaseBudget();
  }

  capture(): DedupState {
    return {
      alive: this.#liveKeys?.capture(),
      remembered: this.#windows?.capture(),
      hashed: this.#hashed?.capture(),
    };
  }

  checkInvariants(): void {
    this.#liveKeys?.checkInvariants();
    this.#windows?.checkInvariants();
    this.#hashed?.checkInvariants();
  }

  #checkLiveKey(
    offset: number,
    text: string,
    { uniqueUntil }: MessageDetails,
    { firstOffset, term, nowMs }: NewestBatch,
  ): Duplicate | undefined {
    const earlier = this.liveKeys.find(text);
    if (earlier === undefined || !this.#isActive(earlier, nowMs)) {
      const message = { offset, term, ...(uniqueUntil && { endsAtDelivery: true as const }) };
      this.assign(text, message, nowMs);
      return undefined;
    }
    const { batches } = this.#ranges;
    batches.locate(earlier.offset);
    const position = offset - firstOffset;
    return { position, offset: earlier.offset, index: batches.entryIndex, term: earlier.term };
  }

  /**
   * Whether a message's deduplication key is still in effect. A key that applies until delivery
   * also ends when the TTL passes, because the message will never be delivered.
   */
  #isActive({ offset, endsAtDelivery }: DedupKeyOwner, nowMs: number): boolean {
    const messages = this.#messages;
    if (!endsAtDelivery) return messages.has(offset);
    return this.#awaitsDelivery(offset, nowMs);
  }

  #awaitsDelivery(offset: number, nowMs: number): boolean {
    const messages = this.#messages;
    return messages.has(offset) && messages.deliveryCountOf(offset) === 0 &&
      !this.#ranges.isExpired(offset, nowMs);
  }

  #checkWindow(
    offset: number,
    text: string,
    { uniqueForMs = 0, uniqueDigest: digest = "", placeHash = 0, unscopedUnique }: ScopedDetails,
    { partition, firstOffset, index, term, nowMs }: NewestBatch,
  ): Duplicate | undefined {
    const position = offset - firstOffset;
    const fingerprint = this.isHashing ? fingerprintOf(text) : undefined;
    // No batch can cancel the message of an unscoped window, so that applies to members too.
    const first = this.findWindow(text, nowMs, fingerprint) ??
      (unscopedUnique === undefined ? undefined : this.findWindow(unscopedUnique, nowMs));
    if (first === undefined) {
      // With fingerprints, the leader's memory backpressure takes the place of the budget.
      if (fingerprint === undefined && !this.#shard.dedupBudget.fits({ text, digest })) {
        return rejectedAt(position, "limitReached");
      }
      const endsMs = nowMs + uniqueForMs;
      const one = { text, digest, endsMs, placeHash, partition, offset, index, term };
      this.#addWindow(one, fingerprint);
      return undefined;
    }
    const isPrefix = digest.endsWith(DIGEST_PREFIX_END) &&
      hasFeature(this.#shard.level, "digestPrefixes");
    const matches = isPrefix ? first.digest.startsWith(digest) : digest === first.digest;
    if (digest !== "" && first.digest !== "" && !matches) {
      return rejectedAt(position, "uniqueConflict");
    }
    const where = first.partition === partition ? {} : { partition: first.partition };
    return { position, offset: first.offset, index: first.index, term: first.term, ...where };
  }

  #addWindow(one: DedupWindow, fingerprint?: Fingerprint): void {
    if (!this.isHashing) return this.windows.add(one);
    const { text, digest, endsMs, placeHash, partition, offset, index, term } = one;
    const plain = unscopedKey(text);
    const unscoped = plain === undefined ? "" : formatFingerprint(fingerprintOf(plain));
    fingerprint ??= fingerprintOf(text);
    this.hashed.statesTotal ||= hasFeature(this.#shard.level, "windowCounts");
    // The fields are listed, because a spread would cost as much as the hash.
    this.hashed.add({
      fingerprint,
      unscoped,
      digest,
      endsMs,
      placeHash,
      partition,
      offset,
      index,
      term,
    });
  }
}

/**
 * Whether `one` should replace `known`. A resent copy of the same entry seems to end later by its
 * time in transit, so only the entry of another message can extend a window.
 */
function outlasts(one: FirstMessage, known: FirstMessage): boolean {
  const isResent = one.partition === known.partition && one.offset === known.offset;
  return !isResent && one.endsMs > known.endsMs;
}

function rejectedAt(position: number, refusal: NonNullable<Duplicate["refusal"]>): Duplicate {
  return { position, offset: 0, index: 0, term: 0, refusal };
}
