/**
 * Stores the messages of a partition, by state. `lifecycle.ts` decides the transitions.
 *
 * ```text
 *   publish ──▶ fresh ───▶ leased ───▶ end
 *      ├──────▶ ready ───▶   │ │
 *      │          ▲ └◀───────┘ │
 *      └──────▶ delayed ◀──────┘
 * ```
 *
 * Memory use per message:
 *
 * - fresh (never delivered, no options): none besides the row of its batch. Fresh messages are
 *   delivered in offset order, from `freshOffset` on;
 * - passed (at or above `freshOffset`, but not fresh): one bit, so that delivery of fresh messages
 *   skips it;
 * - ready, delayed or leased: a row in the table, and an entry in one list: the list of its
 *   priority or key if ready, the heap of due times if delayed, the lease table if leased;
 * - ended (gone: acked, dead-lettered, expired, dropped or purged): none. A message has ended when
 *   it is not fresh and has no row.
 *
 * While partitions are being added to the queue, a new partition holds back keyed messages, because
 * older messages with the same key may be in another partition. They keep their state, but are not
 * delivered.
 *
 * @module
 */

import type { MessageDetails, PublishDetails } from "../../../format/commands.ts";
import type { Consumer } from "./consumer.ts";
import { DelayedMessages } from "./delayed_messages.ts";
import type { SettingChange } from "./expiry_index.ts";
import { FreshMessages } from "./fresh_messages.ts";
import { invariant } from "../structures/invariant.ts";
import { debounceKey, hashKey, NO_KEY } from "../structures/key_hash.ts";
import { type KeyLimits, keyLimits, NO_LIMITS } from "../keys/key_limits.ts";
import { UNKEYED } from "../keys/key_line.ts";
import {
  KeyedMessages,
  type KeysCapture,
  type KeysPart,
  type VisibleKeys,
} from "./keyed_messages.ts";
import { type LeasesState, LeaseTable, type SessionlessState } from "./lease_table.ts";
import type {
  LeaseSnapshot,
  PartitionPart,
  SessionlessLeaseSnapshot,
  SnapshotPart,
  WaitingSnapshot,
} from "../../../format/machine_snapshot.ts";
import type { MessageRanges } from "./message_ranges.ts";
import { DelayKind, MessageState, MessageTable } from "./message_table.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { ReadyLists } from "./ready_lists.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { countStep } from "../structures/work.ts";
import { afterGap, skippedTo } from "../structures/offset_gaps.ts";

/** The number of offsets to scan linearly before looking up the next message in the table. */
const STEPS_MIN = 1_000;

export interface MessagesState {
  readonly table: MessageTable;
  readonly passed: OffsetSet;
  /** The ready messages of each priority: see `ready_lists.ts`. */
  readonly lines: readonly OffsetSet[];
  readonly delayed: Pick<DelayedMessages, "drain" | "dated">;
  readonly leases: LeasesState;
  readonly loose: SessionlessState;
  /** Absent if the queue ignores keys. */
  readonly keys: KeysCapture | undefined;
}

/**
 * A capture of the ready and delayed messages. `table` also has the leased ones, which `rowCount`
 * omits.
 */
export interface WaitingMessages {
  readonly fresh: FreshMessages;
  readonly table: MessageTable;
  readonly rowCount: number;
}

/** The message fields of the partition's snapshot header. */
export type MessagesPart = Pick<
  PartitionPart,
  | "nextOffset"
  | "freshOffset"
  | "skipped"
  | "gaps"
  | "bytesPublished"
  | "bytesHeld"
  | "passedOver"
  | "expiredToMs"
  | "expiredToOffset"
  | "unindexed"
>;

/** The state needed to interpret delivery dates: see `feature_level.ts` and `cluster_clock.ts`. */
export interface ClusterClockState {
  readonly level: number;
  readonly calendarAheadMs: number;
}

/** The snapshot parts for messages, except leases. */
export type MessagesSnapshot =
  | KeysPart
  | Extract<SnapshotPart, { kind: "passed" | "keyed" | "returned" | "delayed" | "dated" }>;

const SQS_DELAY_MS_MAX = 900_000;

const NO_DETAILS: MessageDetails = {};

// Shared, because most of the many partitions never delay or requeue a message.
const NO_DELAYED = new DelayedMessages(new MessageTable());
const NO_LINES = new ReadyLists();

/** The capture of every partition without messages or key state. */
export const NO_MESSAGES: MessagesState = {
  table: new MessageTable(),
  passed: new OffsetSet(),
  lines: [],
  delayed: NO_DELAYED,
  leases: new LeaseTable().capture(),
  loose: [],
  keys: undefined,
};

export class Messages {
  /** The lowest live offset, or `nextOffset` if there is none. */
  lowOffset = 0;
  /** While set, nothing is delivered: any message could overtake one of these. */
  unindexed: MessagesPart["unindexed"];
  readonly #ranges: MessageRanges;
  #bytesPublished = 0;
  readonly #fresh = new FreshMessages();
  /** The state of each non-fresh message. */
  readonly #table = new MessageTable();
  readonly leases = new LeaseTable(this.#table);
  /** The ready non-fresh messages, except those in `#keyed`. Add only through `#ownLines`. */
  #lines = NO_LINES;
  /** Add messages only through `#ownDelayed`. */
  #delayed = NO_DELAYED;
  /**
   * The keyed messages. Set while keys are used, and afterward at least until they are all gone.
   * Without fair queuing, the first key creates it (`#ownKeyed`).
   */
  #keyed: KeyedMessages | undefined;
  #keyLimits: KeyLimits = NO_LIMITS;
  readonly #shard: { readonly level: number };
  #isHolding = false;
  /** While holding: the hashes of the only keys that must still wait, once they are known. */
  #awaited: ReadonlySet<number> | undefined;

  constructor(ranges: MessageRanges, shard: { readonly level: number }) {
    this.#shard = shard;
    this.#ranges = ranges;
  }

  get nextOffset(): number {
    return this.#fresh.nextOffset;
  }

  /** The number of offsets that no message had. */
  get skipped(): number {
    return this.#fresh.skipped;
  }

  /** The lowest offset from `offset` on that was not skipped. */
  unskipped(offset: number): number {
    return afterGap(this.#fresh.gaps, offset);
  }

  /** Whether a message has or had this offset. Accepts any number from a client. */
  wasPublished(offset: number): boolean {
    return Number.isSafeInteger(offset) && offset >= 0 && offset < this.nextOffset &&
      this.unskipped(offset) === offset;
  }

  /** Continues at a higher offset. */
  skipTo(offset: number): void {
    this.#fresh.state = skippedTo(this.#fresh.state, offset, this.lowOffset);
  }

  /** Bytes ever published. */
  get bytesPublished(): number {
    return this.#bytesPublished;
  }

  /** The average size of all messages ever published. There must be one. */
  get averageBytes(): number {
    return Math.ceil(this.#bytesPublished / (this.nextOffset - this.skipped));
  }

  /** The number of ready messages. */
  get ready(): number {
    const others = this.#readyUnkeyed;
    return this.#keyed === undefined ? others : others + this.#keyed.ready;
  }

  /** The oldest ready message, which must exist. */
  get oldestReady(): number {
    return Math.min(this.#fresh.oldest, this.#lines.oldest, this.#keyed?.oldest ?? Infinity);
  }

  /** The oldest message that is not in `table`; `Infinity` if there is none. */
  get oldestFresh(): number {
    return this.#fresh.oldest;
  }

  /** The lowest offset of each list of ready messages. */
  get readyHeads(): number[] {
    const heads = [this.#fresh.oldest, this.#lines.oldest, this.#keyed?.oldest ?? Infinity];
    return heads.filter((offset) => offset < Infinity);
  }

  get delayed(): number {
    return this.#delayed.size;
  }

  /** See `DelayedMessages.retrying`. */
  get retrying(): number {
    return this.#delayed.retrying;
  }

  /** See `DelayedMessages.retries()`. */
  retries(countMax: number): Iterable<number> {
    return this.#delayed.retries(countMax);
  }

  /** The number of live messages. */
  get count(): number {
    return this.#fresh.size + this.#table.size;
  }

  get memoryBytes(): number {
    return this.#table.memoryBytes + this.#fresh.passed.memoryBytes + this.#lines.memoryBytes +
      this.#delayed.memoryBytes + this.leases.memoryBytes + (this.#keyed?.memoryBytes ?? 0);
  }

  /**
   * The next deadline: a lease expires, a message is due, or a throttled key resumes.
   */
  get firstDeadlineMs(): number {
    return Math.min(
      this.leases.firstDeadlineMs ?? Infinity,
      this.#delayed.firstDueMs,
      this.#keyed?.firstDueMs ?? Infinity,
    );
  }

  /** Whether new keyed messages are delivered round-robin by key. */
  get usesKeys(): boolean {
    return this.#keyLimits !== NO_LIMITS;
  }

  /** Like `keyed`, but always set if the queue uses keys. */
  ensureKeyed(): VisibleKeys | undefined {
    return this.usesKeys ? this.#ownKeyed : this.#keyed;
  }

  /** The keyed messages; `undefined` if the queue ignores keys, or has had none. */
  get keyed(): VisibleKeys | undefined {
    return this.#keyed;
  }

  /** The state of non-fresh messages. */
  get table(): Pick<
    MessageTable,
    | "deliveryCountOf"
    | "dueMsOf"
    | "hashOf"
    | "leaseOf"
    | "offsets"
    | "priorityOf"
    | "requeuedAtMsOf"
    | "stateOf"
  > {
    return this.#table;
  }

  /**
   * Whether keyed messages wait until the old partitions of a growing queue have drained.
   */
  get isHolding(): boolean {
    return this.#isHolding;
  }

  /** Whether `next` would return a message, unless the queued keys turn out to be blocked. */
  get hasTurns(): boolean {
    if (this.#isHolding) return this.available > 0;
    return this.#readyUnkeyed > 0 || this.ready > 0 && this.#keyed!.hasTurns;
  }

  /** The number of fresh messages, if `next` would return them one after the other; otherwise 0. */
  get freshInLine(): number {
    const { size, passedOver } = this.#lines;
    const haveKeysTurns = this.#keyed !== undefined && (this.#keyed.hasTurns || this.#isFair);
    const areOthersAhead = size + passedOver > 0 || haveKeysTurns || this.#isHolding;
    return areOthersAhead ? 0 : this.#fresh.size;
  }

  /** An upper bound for the messages deliverable now, because keys may be rate-limited. */
  get available(): number {
    if (this.#isHolding) return this.#lines.size + (this.#releasedKeys?.available ?? 0);
    return this.#readyUnkeyed + (this.#keyed?.available ?? 0);
  }

  /**
   * Starts or stops holding back keyed messages. Without round-robin by key, messages with a delay
   * or priority are exempt, because they have no position in their key's order. Holding starts
   * before the first publish. With `awaited`, round-robin resumes for the keys with other hashes.
   */
  hold(isHolding: boolean, awaited?: ReadonlySet<number>): void {
    this.#isHolding = isHolding;
    this.#awaited = awaited;
    this.#keyed?.setAwaited(awaited);
  }

  /** While holding: the keyed messages, if only the awaited keys are held back. */
  get #releasedKeys(): KeyedMessages | undefined {
    return this.#awaited && this.#keyed;
  }

  /** Applies the queue's key settings. Waiting messages get a key only from `setKey`. */
  setKeyLimits(settings: QueueSettings, level: number): void {
    if (!this.usesKeys && this.#keyed?.size === 0) this.#keyed = undefined;
    this.#keyLimits = keyLimits(settings, level) ?? NO_LIMITS;
    if (this.#isFair) this.ensureKeyed();
    this.#keyed?.setLimits(this.#keyLimits);
  }

  /** Whether unkeyed messages share one turn with the keys, whatever their priority and age. */
  get #isFair(): boolean {
    return this.#keyLimits.isFair || !hasFeature(this.#shard.level, "mergedKeys");
  }

  /** Whether a message is live. */
  has(offset: number): boolean {
    return this.#fresh.has(offset) || this.#table.has(offset);
  }

  /** Whether a message is live and not leased. */
  isWaiting(offset: number): boolean {
    return this.has(offset) && this.#table.stateOf(offset) !== MessageState.leased;
  }

  /** Whether a message was published and is gone. Accepts any number from a client. */
  hasEnded(offset: number): boolean {
    return Number.isSafeInteger(offset) && offset >= 0 && offset < this.nextOffset &&
      !this.has(offset);
  }

  /** The lease slot of a message, or `NO_SLOT`. Accepts any number from a client. */
  leaseOf(offset: number): number {
    return offset >= 0 && offset < this.nextOffset ? this.#table.leaseOf(offset) : NO_SLOT;
  }

  /** The number of deliveries, including one in progress. */
  deliveryCountOf(offset: number): number {
    const table = this.#table;
    const before = table.deliveryCountOf(offset);
    return table.stateOf(offset) === MessageState.leased ? before + 1 : before;
  }

  /**
   * Whether a message waits while partitions are added, because older messages with its key
   * may be in another partition.
   */
  awaitsGrowth(offset: number): boolean {
    if (!this.#isHolding || this.#fresh.has(offset)) return this.#isHolding;
    const hash = this.#table.hashOf(offset);
    return hash !== NO_KEY && (this.#awaited?.has(hash) ?? true);
  }

  /**
   * Finds the oldest message of the same key that precedes a delayed message and is due no later,
   * where both wait for their first delivery. Retries need no such check: they block their key.
   * Scans the delayed messages below `offset`.
   */
  delayedAhead(offset: number): number | undefined {
    const table = this.#table;
    const hash = table.hashOf(offset);
    if (hash === NO_KEY || table.deliveryCountOf(offset) > 0) return undefined;
    const dueMs = table.dueMsOf(offset)!;
    return table.offsets(this.lowOffset, offset, MessageState.delayed).find((other) =>
      table.hashOf(other) === hash && table.deliveryCountOf(other) === 0 &&
      table.dueMsOf(other)! <= dueMs
    );
  }

  /** The oldest fresh message in `[from, end)`; `Infinity` if there is none. */
  nextFresh(from: number, end: number): number {
    return this.#fresh.next(from, end);
  }

  /** Yields the live offsets, ascending, optionally only in one state. */
  *offsets(from = 0, end = Infinity, state?: MessageState): Generator<number> {
    const hasFresh = state === undefined || state === MessageState.ready;
    let fresh = hasFresh ? this.#fresh.next(from, end) : Infinity;
    for (const offset of this.#table.offsets(from, end, state)) {
      for (; fresh < offset; fresh = this.#freshAfter(fresh, end)) yield fresh;
      countStep();
      yield offset;
    }
    for (; fresh < Infinity; fresh = this.#freshAfter(fresh, end)) yield fresh;
  }

  /** Yields the offsets of the leased and delayed messages, in no defined order. */
  *unreadyOffsets(): Generator<number> {
    yield* this.leases.offsets();
    yield* this.#table.offsets(0, Infinity, MessageState.delayed);
  }

  /** Adds a batch of messages. */
  publish(count: number, bytes: number, entryIndex: number, countedBytes: number = bytes): number {
    const firstOffset = this.nextOffset;
    this.#ranges.batches.append(firstOffset, entryIndex);
    this.#fresh.nextOffset += count;
    this.#bytesPublished += bytes;
    this.#ranges.sizes.add(firstOffset, count, countedBytes);
    return firstOffset;
  }

  /** Sets the expiry of the newest messages from a TTL; 0 for never. */
  expireAfter(firstOffset: number, ttlMs: number, nowMs: number): void {
    if (ttlMs <= 0 && this.#ranges.expiries.size === 0) return;
    this.#ranges.ownExpiries.append(firstOffset, ttlMs > 0 ? nowMs + ttlMs : 0);
  }

  /**
   * Applies the delay, priority, TTL and key of each new message. `isDuplicate` returns whether
   * deduplication discards a message, `debounce` when a debounced message is due, and
   * `startsTtlWhenDue` whether an AMQP exchange has delayed a message. `keyed` is called
   * for each stored message whose key counts, before that message enters a state.
   */
  applyDetails(
    firstOffset: number,
    details: PublishDetails | undefined,
    settings: QueueSettings,
    nowMs: number,
    { level, calendarAheadMs }: ClusterClockState,
    isDuplicate: (offset: number, unique: string, options: MessageDetails) => boolean,
    debounce: (offset: number, options: MessageDetails) => number,
    startsTtlWhenDue: (offset: number) => boolean,
    keyed?: (offset: number, options: MessageDetails) => void,
  ): void {
    if (this.#keyed !== undefined) this.#keyed.nowMs = nowMs;
    countStep(this.nextOffset - firstOffset);
    // Two bursts of one debounced value must not run at once, so the value stands in for a key.
    const keysBursts = settings.order === "key" && hasFeature(level, "debounceKeys");
    for (let offset = firstOffset; offset < this.nextOffset; offset++) {
      const options = details?.at(offset - firstOffset) ?? NO_DETAILS;
      const { delayMs = settings.delayMs, atMs, ttlMs = 0, priority: wanted = 0 } = options;
      const { unique, debounceMs } = options;
      if (
        unique !== undefined && debounceMs === undefined && isDuplicate(offset, unique, options)
      ) {
        this.expireAfter(offset, 0, nowMs);
        this.end(offset);
        continue;
      }
      const priority = Math.min(wanted, settings.maxPriority);
      const effectiveTtlMs = ttlMs > 0 && settings.ttlMs > 0
        ? Math.min(ttlMs, settings.ttlMs)
        : ttlMs || settings.ttlMs;
      let dueMs = atMs === undefined ? nowMs + delayMs : atMs - calendarAheadMs;
      if (debounceMs !== undefined) dueMs = debounce(offset, options);
      let ttlFromMs = nowMs;
      if (effectiveTtlMs > 0 && dueMs > nowMs) {
        // The retention period of SQS counts from the send, for the delays that SQS allows.
        const isRetention = settings.retroactiveTtl && ttlMs === 0 &&
          dueMs - nowMs <= SQS_DELAY_MS_MAX;
        if (!isRetention && hasFeature(level, "ttlFromDueTime")) ttlFromMs = dueMs;
        else if (options.delayMs && startsTtlWhenDue(offset)) ttlFromMs = nowMs + delayMs;
      }
      if (ttlMs > 0 && settings.retroactiveTtl) {
        this.#ranges.ownExpiries.append(offset, ttlFromMs + effectiveTtlMs, true);
      } else this.expireAfter(offset, effectiveTtlMs, ttlFromMs);
      const key = options.key ??
        (debounceMs === undefined || !keysBursts ? undefined : debounceKey(unique!));
      const hasKey = this.usesKeys && key !== undefined;
      if (hasKey) {
        this.ensureKeyed();
        this.#table.setHash(offset, hashKey(key));
        keyed?.(offset, options);
      }
      if (dueMs > nowMs) {
        this.delay(offset, dueMs, 0, priority, atMs !== undefined && hasFeature(level, "calendar"));
      } else if (hasKey || priority > 0 || (this.#isHolding && key === undefined)) {
        this.makeReady(offset, 0, priority);
      }
    }
  }

  /**
   * The next message to deliver; `undefined` if all ready messages are blocked by their keys. After
   * `starvationLimit` consecutive deliveries that skipped an older message, that message is next; 0
   * is no limit.
   */
  next(starvationLimit: number, nowMs: number): number | undefined {
    const lines = this.#lines;
    const keyed = this.#isHolding ? this.#releasedKeys : this.#keyed;
    if (keyed !== undefined && !this.#isFair) return this.#nextByAge(keyed, starvationLimit);
    if (this.#isHolding) {
      const turn = keyed?.next(lines.size, nowMs) ?? UNKEYED;
      if (turn !== UNKEYED) return turn;
      return lines.size === 0 ? undefined : lines.next(Infinity, starvationLimit);
    }
    if (keyed !== undefined) {
      const turn = keyed.next(this.#readyUnkeyed, nowMs);
      if (turn !== UNKEYED) return turn;
    }
    return lines.next(this.#fresh.oldest, starvationLimit);
  }

  /**
   * Chooses by priority and age, as if no message had a key. The keyed candidates are the most
   * urgent deliverable message, and the next message of the key whose turn it is.
   */
  #nextByAge(keyed: KeyedMessages, starvationLimit: number): number | undefined {
    const inLine = keyed.firstInLine();
    const oldest = Math.min(inLine, this.#isHolding ? Infinity : this.#fresh.oldest);
    if (oldest === Infinity && this.#lines.size === 0) return undefined;
    const urgent = keyed.mostUrgent();
    const next = urgent === Infinity
      ? this.#lines.next(oldest, starvationLimit)
      : this.#ownLines.next(oldest, starvationLimit, urgent, this.#table.priorityOf(urgent));
    if (next === inLine) keyed.endTurn();
    return next;
  }

  /**
   * Leases a ready message, and returns its delivery count. `sessionlessMs` is the duration of a
   * sessionless lease.
   */
  lease(offset: number, consumer: Consumer, nowMs: number, sessionlessMs = 0): number {
    if (offset === this.#fresh.firstOffset) {
      this.leaseFresh(consumer, nowMs, sessionlessMs);
      return 1;
    }
    const endsAtMs = nowMs + (consumer.lane?.leaseMs ?? sessionlessMs);
    const table = this.#table;
    this.#ranges.sizes.countUnready(offset, 1);
    const before = table.deliveryCountOf(offset);
    const priority = table.priorityOf(offset);
    const link = table.linkOf(offset);
    table.set(offset, MessageState.leased, before, priority);
    if (link === NO_SLOT) this.#lines.delete(offset, priority);
    else this.#keyed!.lease(offset, link, nowMs);
    table.setPlace(offset, this.leases.lease(offset, consumer, endsAtMs, sessionlessMs));
    return before + 1;
  }

  /** Leases the oldest fresh message, and returns its offset. */
  leaseFresh(consumer: Consumer, nowMs: number, sessionlessMs = 0): number {
    const offset = this.#fresh.firstOffset;
    const endsAtMs = nowMs + (consumer.lane?.leaseMs ?? sessionlessMs);
    this.#ranges.sizes.countUnready(offset, 1);
    this.#fresh.pass(offset);
    this.#table.addLeased(offset, this.leases.lease(offset, consumer, endsAtMs, sessionlessMs));
    return offset;
  }

  /**
   * Ends the listed deliveries up to the first that has a key or that the consumer does not hold,
   * and returns their number.
   */
  endLeases(consumer: Consumer, offsets: ArrayLike<number>, counts: ArrayLike<number>): number {
    const hasKeys = this.#keyed !== undefined;
    const { leases, nextOffset } = this;
    const { sizes } = this.#ranges;
    const table = this.#table;
    let at = 0;
    for (; at < offsets.length; at++) {
      const offset = offsets[at]!;
      const slot = offset < nextOffset ? table.leaseOfDelivery(offset, counts[at]!) : NO_SLOT;
      if (slot === NO_SLOT || leases.holderAt(slot) !== consumer) break;
      if (hasKeys && table.hashOf(offset) !== NO_KEY) break;
      countStep();
      sizes.countUnready(offset, -1);
      leases.release(slot);
      table.delete(offset);
      sizes.subtract(offset);
    }
    return at;
  }

  /** Makes a message ready, from any state. */
  makeReady(
    offset: number,
    deliveryCount: number,
    priority = this.#table.priorityOf(offset),
  ): void {
    this.#leave(offset);
    this.#table.set(offset, MessageState.ready, deliveryCount, priority);
    if (this.#table.hashOf(offset) === NO_KEY) this.#ownLines.add(offset, priority);
    else this.#keyed!.enter(offset);
  }

  /** Gives a key to a message that has none, unless it has ended. */
  setKey(offset: number, hash: number): void {
    const table = this.#table;
    if (!this.has(offset) || table.hashOf(offset) !== NO_KEY) return;
    const isFresh = this.#fresh.has(offset);
    if (isFresh || table.stateOf(offset) === MessageState.ready) this.#leave(offset);
    if (isFresh) table.set(offset, MessageState.ready, 0, 0);
    table.setHash(offset, hash);
    this.#ownKeyed.enter(offset);
  }

  /** Makes a new message the next of a key, as its redelivery. */
  putFirst(offset: number, hash: number): void {
    const priority = this.#table.priorityOf(offset);
    this.#leave(offset);
    this.#table.setHash(offset, hash);
    this.#table.set(offset, MessageState.ready, 1, priority);
    this.#ownKeyed.enter(offset);
  }

  /** Makes a leased or delayed message ready. Its wait for a consumer starts now. */
  requeue(offset: number, deliveryCount: number, nowMs: number): void {
    this.makeReady(offset, deliveryCount);
    this.#table.setRequeued(offset, nowMs);
  }

  /** Delays a message, from any state. With `isDated`, its due time follows the wall clock. */
  delay(
    offset: number,
    dueMs: number,
    deliveryCount: number,
    priority = this.#table.priorityOf(offset),
    isDated = false,
  ): void {
    this.#leave(offset);
    this.#table.set(offset, MessageState.delayed, deliveryCount, priority);
    this.#ownDelayed.add(offset, dueMs, isDated);
    this.#ranges.sizes.countUnready(offset, 1);
    if (this.#table.hashOf(offset) !== NO_KEY) this.#keyed!.enter(offset);
  }

  /** Removes a live message for good, from any state. */
  end(offset: number): void {
    this.#leave(offset);
    this.#table.delete(offset);
    this.#ranges.sizes.subtract(offset);
  }

  captureWaiting(): WaitingMessages {
    const rowCount = this.#table.size - this.leases.size;
    return { fresh: this.#fresh.capture(), table: this.#table.capture(), rowCount };
  }

  /** Removes all ready and delayed messages, and returns their number. */
  endWaiting(): number {
    const count = this.ready + this.delayed;
    const before = this.#table.capture();
    this.#keyed?.clear();
    this.#table.clear();
    this.#fresh.clear();
    this.#lines.clear();
    this.#delayed.clear();
    countStep(this.leases.size);
    for (const offset of this.leases.offsets()) {
      const hash = before.hashOf(offset);
      if (hash !== NO_KEY) this.#table.setHash(offset, hash);
      const deliveryCount = before.deliveryCountOf(offset);
      this.#table.set(offset, MessageState.leased, deliveryCount, before.priorityOf(offset));
      this.#table.setPlace(offset, before.leaseOf(offset));
      if (hash !== NO_KEY) this.#keyed!.enter(offset);
    }
    this.#ranges.sizes.recompute(this.leases.offsets());
    return count;
  }

  /** Reschedules messages with a delivery date after the wall clock was adjusted. */
  shiftDates(laterMs: number): boolean {
    return this.#delayed.shift(DelayKind.dated, laterMs);
  }

  /** Applies a change of the queue's TTL to existing messages. */
  changeTtl(change: SettingChange, nowMs: number): void {
    const nextLive = (from: number): number =>
      this.has(from) ? from : this.offsets(from).next().value ?? Infinity;
    this.#ranges.ownExpiries.changeTtl(change, nowMs, this.nextOffset, nextLive);
  }

  /** Applies a change of the queue's delay to the messages that wait for their first delivery. */
  changeDelay({ fromMs, toMs }: SettingChange): void {
    this.#delayed.shift(DelayKind.first, toMs - fromMs);
  }

  /** Resumes the throttled keys that are due. */
  resumeThrottledKeys(nowMs: number): void {
    this.#keyed?.advanceTime(nowMs);
  }

  /**
   * The delayed message that is due first, if it is due by now. It stays first until its state
   * changes.
   */
  due(nowMs: number): number | undefined {
    return this.#delayed.due(nowMs);
  }

  /**
   * The waiting messages of the next expired range; `undefined` if there is no such range. Leased
   * messages are checked when they are released.
   */
  expired(nowMs: number): number[] | undefined {
    const range = this.#ranges.expiries.due(nowMs, this.nextOffset);
    if (range === undefined) return undefined;
    const expired: number[] = [];
    for (let offset = range.start; offset < range.end; offset = this.unskipped(offset + 1)) {
      if (this.isWaiting(offset)) expired.push(offset);
    }
    return expired;
  }

  /**
   * Advances `lowOffset`, and returns whether it changed. Each offset is visited once in the
   * partition's lifetime. The long gap that can follow a long-lived message is skipped with a table
   * lookup.
   */
  advanceLowOffset(): boolean {
    this.#keyed?.shrink();
    const before = this.lowOffset;
    const farOffset = before + STEPS_MIN;
    const { firstOffset } = this.#fresh;
    if (this.#table.size === 0) this.lowOffset = firstOffset;
    while (this.lowOffset < firstOffset && !this.#table.has(this.lowOffset)) {
      if (++this.lowOffset < farOffset) continue;
      const { value: next = Infinity } = this.#table.offsets(this.lowOffset).next();
      this.lowOffset = Math.min(next, firstOffset);
    }
    return this.lowOffset > before;
  }

  /** Its fields in the partition's snapshot header. */
  get part(): MessagesPart {
    const { expiries, sizes: { bytes: bytesHeld } } = this.#ranges;
    const { expiresAtMs, offset } = expiries.lastExpired;
    const { passedOver } = this.#lines;
    return {
      ...this.#fresh.state,
      bytesPublished: this.#bytesPublished,
      ...(bytesHeld === 0 ? {} : { bytesHeld }),
      ...(passedOver === 0 ? {} : { passedOver }),
      ...this.unindexed && { unindexed: this.unindexed },
      ...(expiresAtMs === 0 ? {} : { expiredToMs: expiresAtMs, expiredToOffset: offset }),
    };
  }

  capture(nowMs: number): MessagesState {
    if (this.count === 0 && this.#keyed === undefined) return NO_MESSAGES;
    const areKeysUnused = !this.usesKeys && this.#keyed?.size === 0;
    const table = this.#table.capture();
    return {
      table,
      passed: this.#fresh.passed.capture(),
      lines: this.#lines.capture(),
      delayed: this.delayed === 0 ? NO_DELAYED : this.#delayed.capture(table),
      leases: this.leases.capture(),
      loose: this.leases.captureSessionless(),
      keys: areKeysUnused ? undefined : this.#keyed?.capture(nowMs),
    };
  }

  /**
   * Restores the fields of the partition's snapshot header. Must be called before `restorePart`.
   */
  restore(part: MessagesPart): void {
    this.#fresh.state = part;
    this.lowOffset = part.freshOffset;
    this.unindexed = part.unindexed;
    this.#bytesPublished = part.bytesPublished;
    const { bytesHeld, passedOver, expiredToMs, expiredToOffset = 0 } = part;
    if (bytesHeld !== undefined) this.#ranges.ownSizes.restoreBytes(bytesHeld);
    if (passedOver !== undefined) this.#ownLines.passedOver = passedOver;
    if (expiredToMs !== undefined) {
      this.#ranges.ownExpiries.restoreLastExpired(expiredToMs, expiredToOffset);
    }
  }

  /** Restores another snapshot part. Parts must come in capture order. */
  restorePart(part: MessagesSnapshot): void {
    switch (part.kind) {
      case "passed":
        return this.#fresh.ownPassed.restore(part);
      case "keyed":
        for (const [at, hash] of part.hash.entries()) {
          const offset = this.#restoreRow(part, at, part.state[at] as MessageState);
          this.#table.setHash(offset, hash);
          this.#ownKeyed.enter(offset, false);
        }
        return;
      case "returned":
        for (const at of part.offset.keys()) {
          const offset = this.#restoreRow(part, at, MessageState.ready);
          this.#ownLines.add(offset, this.#table.priorityOf(offset));
        }
        return;
      case "delayed":
        for (const [at, dueMs] of part.dueMs.entries()) {
          this.#ownDelayed.add(this.#restoreRow(part, at, MessageState.delayed), dueMs);
        }
        return;
      case "dated":
        return this.#ownDelayed.restoreDated(part);
      default:
        return this.#ownKeyed.restore(part);
    }
  }

  /**
   * Restores leases, after the keyed messages. `holderOf` returns the holder for a position in the
   * part.
   */
  restoreLeases(
    part: LeaseSnapshot | SessionlessLeaseSnapshot,
    holderOf: (at: number) => Consumer,
  ): void {
    const before = { ...part, deliveryCount: part.deliveryCount.map((count) => count - 1) };
    for (const [at, deadlineMs] of part.deadlineMs.entries()) {
      const offset = this.#restoreRow(before, at, MessageState.leased);
      const sessionlessMs = "leaseMs" in part ? part.leaseMs[at] : undefined;
      const slot = this.leases.lease(offset, holderOf(at), deadlineMs, sessionlessMs);
      this.#table.setPlace(offset, slot);
    }
  }

  checkInvariants(consumers: ReadonlySet<Consumer>): void {
    const table = this.#table;
    this.#fresh.checkInvariants();
    this.#delayed.checkInvariants();
    this.#keyed?.checkInvariants();
    this.#ranges.checkInvariants(() => this.offsets());
    this.#ranges.sizes.checkUnready(this);
    table.checkInvariants();
    this.leases.checkInvariants(consumers);
    this.#lines.checkInvariants((offset, priority) =>
      table.stateOf(offset) === MessageState.ready && table.priorityOf(offset) === priority &&
      table.hashOf(offset) === NO_KEY
    );
    invariant(
      this.lowOffset <= this.#fresh.firstOffset &&
        (this.lowOffset === this.nextOffset || this.has(this.lowOffset)),
      "The lowest live offset is live",
    );
    const counts = [0, 0, 0, 0];
    for (const offset of table.offsets()) {
      const state = table.stateOf(offset);
      counts[state]!++;
      invariant(offset >= this.lowOffset, "A message with a row is live");
      invariant(!this.#fresh.has(offset), "A message with a row is not fresh");
      invariant(
        state !== MessageState.leased || this.leases.offsetAt(table.leaseOf(offset)) === offset,
        "A leased message has a lease",
      );
    }
    const ready = this.#lines.size + (this.#keyed?.ready ?? 0);
    invariant(
      counts[MessageState.ready] === ready && counts[MessageState.leased] === this.leases.size &&
        counts[MessageState.delayed] === this.delayed,
      "A message is in the list of its state",
    );
  }

  get #ownDelayed(): DelayedMessages {
    if (this.#delayed === NO_DELAYED) this.#delayed = new DelayedMessages(this.#table);
    return this.#delayed;
  }

  get #ownKeyed(): KeyedMessages {
    if (this.#keyed !== undefined) return this.#keyed;
    this.#keyed = new KeyedMessages(this.#table, this.#awaited);
    this.#keyed.setLimits(this.#keyLimits);
    return this.#keyed;
  }

  get #ownLines(): ReadyLists {
    if (this.#lines === NO_LINES) this.#lines = new ReadyLists();
    return this.#lines;
  }

  /** The number of ready messages that are not in `#keyed`. */
  get #readyUnkeyed(): number {
    return this.#fresh.size + this.#lines.size;
  }

  #freshAfter(offset: number, end: number): number {
    countStep();
    return this.#fresh.next(offset + 1, end);
  }

  /** Removes a message from its list. The caller must then set its new state. */
  #leave(offset: number): void {
    countStep();
    const table = this.#table;
    const state = table.stateOf(offset);
    if (state === MessageState.none) return this.#fresh.pass(offset);
    const isKeyed = this.#keyed !== undefined && table.hashOf(offset) !== NO_KEY;
    if (state !== MessageState.ready) this.#ranges.sizes.countUnready(offset, -1);
    if (state === MessageState.leased) this.leases.release(table.leaseOf(offset));
    else if (state === MessageState.delayed) this.#delayed.delete(offset);
    else if (!isKeyed) this.#lines.delete(offset, table.priorityOf(offset));
    if (isKeyed) this.#keyed!.leave(offset);
  }

  /** Restores the table row of one message, and returns its offset. */
  #restoreRow(rows: WaitingSnapshot, at: number, state: MessageState): number {
    const offset = rows.offset[at]!;
    this.#table.set(offset, state, rows.deliveryCount[at]!, rows.priority?.[at] ?? 0);
    this.lowOffset = Math.min(this.lowOffset, offset);
    return offset;
  }
}
