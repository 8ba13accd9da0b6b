/**
 * The messages of a partition, and what each of them does.
 *
 * ```text
 *   publish ──▶ fresh ───▶ leased ───▶ end
 *      ├──────▶ ready ───▶   │ │
 *      │          ▲ └◀───────┘ │
 *      └──────▶ delayed ◀──────┘
 * ```
 *
 * A message takes as little memory as it can:
 *
 * - fresh (published, never delivered, asks for nothing): none, only the row of its batch. Fresh messages are
 *   delivered in the order of their offsets, from `freshOffset` on;
 * - passed (at or above `freshOffset`, but not fresh): one bit;
 * - ready, delayed or leased: a row in the table, and a place in one list: ready ones in the line of their
 *   priority or their key, delayed ones in the schedule, leased ones in the lease table;
 * - ended: none. A message has ended when it is not fresh and has no row.
 *
 * While the queue is growing, messages with a key are held back: they are as they were, and only not delivered.
 *
 * @module
 */

import type { MessageDetails, PublishDetails } from "../format/commands.ts";
import type { Consumer } from "./consumer.ts";
import { DelayedMessages, type DelayedState } from "./delayed_messages.ts";
import type { SettingChange } from "./expiry_index.ts";
import { FreshMessages } from "./fresh_messages.ts";
import { invariant } from "../structures/invariant.ts";
import { hashKey, NO_KEY } from "../keys/key_hash.ts";
import { keyLimits, NO_LIMITS } from "../keys/key_limits.ts";
import { OTHERS } from "../keys/key_line.ts";
import {
  KeyedMessages,
  type KeysCapture,
  type KeysPart,
  type VisibleKeys,
} from "./keyed_messages.ts";
import { type LeasesState, LeaseTable, type LooseState } from "./lease_table.ts";
import type {
  LeaseSnapshot,
  LooseLeaseSnapshot,
  PartitionPart,
  SnapshotPart,
  WaitingSnapshot,
} from "../format/machine_snapshot.ts";
import type { MessageRanges } from "./message_ranges.ts";
import { MessageState, MessageTable } from "./message_table.ts";
import type { OffsetSet } from "../structures/offset_set.ts";
import { PRIORITY_MAX, ReadyLines } from "./ready_lines.ts";
import type { QueueSettings } from "../format/settings.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { hasFeature } from "../format/feature_level.ts";

/** At least this many offsets are passed one by one, before the table is asked for the next message. */
const STEPS_MIN = 1_000;

/** What is captured of the messages. */
export interface MessagesState {
  readonly table: MessageTable;
  readonly passed: OffsetSet;
  /** By priority. */
  readonly lines: readonly OffsetSet[];
  readonly delayed: DelayedState;
  readonly leases: LeasesState;
  readonly loose: LooseState;
  /** Absent where keys mean nothing. */
  readonly keys: KeysCapture | undefined;
}

/** The fields of the messages in the partition's own part of a snapshot. */
export type MessagesPart = Pick<
  PartitionPart,
  | "nextOffset"
  | "freshOffset"
  | "bytesPublished"
  | "bytesHeld"
  | "passedOver"
  | "expiredToMs"
  | "expiredToOffset"
>;

/** What dates are measured by: see `feature_level.ts` and `calendar.ts`. */
export interface Calendar {
  readonly level: number;
  readonly calendarAheadMs: number;
}

/** The parts of a snapshot that are about messages, but for leases. */
export type MessagesSnapshot =
  | KeysPart
  | Extract<SnapshotPart, { kind: "passed" | "keyed" | "returned" | "delayed" | "dated" }>;

const NOTHING: MessageDetails = {};

/** The messages of one partition. */
export class Messages {
  /** What consumers hold. */
  readonly leases = new LeaseTable((offset) => this.#table.leaseOf(offset));
  /** The lowest offset that is alive, or the next one where none is. */
  lowOffset = 0;
  readonly #ranges: MessageRanges;
  #bytesPublished = 0;
  readonly #fresh = new FreshMessages();
  /** What is known of each message that is not fresh. */
  readonly #table = new MessageTable();
  /** The ready ones among these, but for those whose keys take turns. */
  readonly #lines = new ReadyLines();
  readonly #delayed = new DelayedMessages(this.#table);
  /** The messages with a key, where keys take turns, or did until all of these have ended. */
  #keyed: KeyedMessages | undefined;
  /** Whether newly published messages with a key take turns. */
  #keysMatter = false;
  /** Whether all messages with a key have to wait, as the queue is growing. */
  #isHolding = false;

  constructor(ranges: MessageRanges) {
    this.#ranges = ranges;
  }

  /** The offset that the next message gets. */
  get nextOffset(): number {
    return this.#fresh.nextOffset;
  }

  /** Bytes ever published. */
  get bytesPublished(): number {
    return this.#bytesPublished;
  }

  /** How many messages could be delivered now. */
  get ready(): number {
    const others = this.#readyOthers;
    return this.#keyed === undefined ? others : others + this.#keyed.ready;
  }

  /** The oldest message that could be delivered now; there must be one. */
  get oldestReady(): number {
    return Math.min(this.#fresh.oldest, this.#lines.oldest, this.#keyed?.oldest ?? Infinity);
  }

  /** The lowest offset of each list of ready messages. */
  get readyHeads(): number[] {
    const heads = [this.#fresh.oldest, this.#lines.oldest, this.#keyed?.oldest ?? Infinity];
    return heads.filter((offset) => offset < Infinity);
  }

  /** How many messages wait for a time. */
  get delayed(): number {
    return this.#delayed.size;
  }

  /** How many are alive. */
  get count(): number {
    return this.#fresh.size + this.#table.size;
  }

  /** When time brings something: a lease ends, a message is due or expires, or a key may go on. */
  get firstDeadlineMs(): number {
    return Math.min(
      this.leases.firstDeadlineMs ?? Infinity,
      this.#delayed.firstDueMs,
      this.#ranges.expiries.firstDueMs() ?? Infinity,
      this.#keyed?.firstDueMs ?? Infinity,
    );
  }

  /** Whether newly published messages with a key take turns. */
  get keysMatter(): boolean {
    return this.#keysMatter;
  }

  /** The messages with a key, where keys take turns. */
  get keyed(): VisibleKeys | undefined {
    return this.#keyed;
  }

  /** What is known of messages that are not fresh. */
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

  /** Whether messages with a key are held back. */
  get isHolding(): boolean {
    return this.#isHolding;
  }

  /** Whether `next` would find a message, apart from those whose keys have to wait. */
  get hasTurns(): boolean {
    if (this.#isHolding) return this.#lines.size > 0;
    return this.ready > 0 && this.#keyed?.hasTurns !== false;
  }

  /** How many may go now, at most: keys may be over their rates. */
  get available(): number {
    if (this.#isHolding) return this.#lines.size;
    return this.#readyOthers + (this.#keyed?.available ?? 0);
  }

  /**
   * Holds back messages with a key, or lets them go. Where keys do not take turns, messages with a
   * delay or a priority are not held back: they have no place in the order of their key. It begins
   * before anything is published.
   */
  hold(isHolding: boolean): void {
    this.#isHolding = isHolding;
  }

  /**
   * Follows the settings of the queue. Messages that were published while keys meant nothing count
   * as having none.
   */
  limitKeys(settings: QueueSettings, level: number): void {
    const limits = keyLimits(settings, level);
    if (!this.#keysMatter && (this.#keyed?.size ?? 0) === 0) {
      this.#keyed = limits === undefined ? undefined : new KeyedMessages(this.#table);
    }
    this.#keysMatter = limits !== undefined;
    this.#keyed?.limit(limits ?? NO_LIMITS);
  }

  /** Tells whether a message is alive. */
  has(offset: number): boolean {
    return this.#fresh.has(offset) || this.#table.has(offset);
  }

  /** Tells whether a message is alive, and with no consumer. */
  isWaiting(offset: number): boolean {
    return this.has(offset) && this.#table.stateOf(offset) !== MessageState.leased;
  }

  /** Tells whether there was a message, whatever number a client has sent, and it has ended. */
  hasEnded(offset: number): boolean {
    return Number.isSafeInteger(offset) && offset >= 0 && offset < this.nextOffset &&
      !this.has(offset);
  }

  /** Finds the lease of a message, whatever number a client has sent; `NO_SLOT` where it has none. */
  leaseOf(offset: number): number {
    return offset >= 0 && offset < this.nextOffset ? this.#table.leaseOf(offset) : NO_SLOT;
  }

  /** How often a message was delivered, including a delivery under way. */
  deliveryCountOf(offset: number): number {
    const table = this.#table;
    const before = table.deliveryCountOf(offset);
    return table.stateOf(offset) === MessageState.leased ? before + 1 : before;
  }

  /** Tells whether a message is held back as the queue is growing. */
  isHeldBack(offset: number): boolean {
    return this.#isHolding && (this.#fresh.has(offset) || this.#table.hashOf(offset) !== NO_KEY);
  }

  /**
   * Finds the oldest message of the same key that precedes a delayed message and is due no later, where both wait for their
   * first delivery. Retries need no such check: they block their key. Scans the delayed messages below `offset`.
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

  /** Finds the oldest fresh message from one offset up to another; `Infinity` where there is none. */
  nextFresh(from: number, end: number): number {
    return this.#fresh.next(from, end);
  }

  /** Goes over the messages that are alive, ascending: all, or those in a state. */
  *offsets(from = 0, end = Infinity, state?: MessageState): Generator<number> {
    const hasFresh = state === undefined || state === MessageState.ready;
    let fresh = hasFresh ? this.#fresh.next(from, end) : Infinity;
    for (const offset of this.#table.offsets(from, end, state)) {
      for (; fresh < offset; fresh = this.#fresh.next(fresh + 1, end)) yield fresh;
      yield offset;
    }
    for (; fresh < Infinity; fresh = this.#fresh.next(fresh + 1, end)) yield fresh;
  }

  /** Adds a batch of messages. */
  publish(count: number, bytes: number, entryIndex: number): number {
    const firstOffset = this.nextOffset;
    this.#ranges.batches.append(firstOffset, entryIndex);
    this.#fresh.nextOffset += count;
    this.#bytesPublished += bytes;
    this.#ranges.held.add(firstOffset, count, bytes);
    return firstOffset;
  }

  /** Notes when the newest messages expire, where they ask for nothing themselves; never if `ttlMs` is 0. */
  expireAfter(firstOffset: number, ttlMs: number, nowMs: number): void {
    this.#ranges.expiries.append(firstOffset, ttlMs > 0 ? nowMs + ttlMs : 0);
  }

  /**
   * Gives each of the newest messages what it asks for: a delay, a priority, a time to live, a turn
   * of its key. `isRepeat` tells whether a message is not to be stored, as another one with its
   * unique text counts.
   */
  applyDetails(
    firstOffset: number,
    details: PublishDetails | undefined,
    settings: QueueSettings,
    nowMs: number,
    { level, calendarAheadMs }: Calendar,
    isRepeat: (offset: number, unique: string, asked: MessageDetails) => boolean,
  ): void {
    if (this.#keyed !== undefined) this.#keyed.nowMs = nowMs;
    for (let offset = firstOffset; offset < this.nextOffset; offset++) {
      const asked = details?.at(offset - firstOffset) ?? NOTHING;
      const { key, delayMs = settings.delayMs, atMs, ttlMs = 0, priority: wanted = 0 } = asked;
      if (asked.unique !== undefined && isRepeat(offset, asked.unique, asked)) {
        this.expireAfter(offset, 0, nowMs);
        this.end(offset);
        continue;
      }
      const priority = Math.min(wanted, PRIORITY_MAX);
      const livesMs = ttlMs > 0 && settings.ttlMs > 0
        ? Math.min(ttlMs, settings.ttlMs)
        : ttlMs || settings.ttlMs;
      if (ttlMs > 0 && settings.retroactiveTtl) {
        this.#ranges.expiries.append(offset, nowMs + livesMs, true);
      } else this.expireAfter(offset, livesMs, nowMs);
      const dueMs = atMs === undefined ? nowMs + delayMs : atMs - calendarAheadMs;
      const hasKey = this.#keysMatter && key !== undefined;
      if (hasKey) this.#table.setHash(offset, hashKey(key));
      if (dueMs > nowMs) {
        this.delay(offset, dueMs, 0, priority);
        if (atMs !== undefined && hasFeature(level, "calendar")) this.#delayed.dated.add(offset);
      } else if (hasKey || priority > 0 || (this.#isHolding && key === undefined)) {
        this.makeReady(offset, 0, priority);
      }
    }
  }

  /**
   * Finds the message that a consumer gets next; `undefined` where all that are ready have to wait for their keys.
   * After `starvationLimit` deliveries in a row that passed over an older message, that one is next; 0 is no limit.
   */
  next(starvationLimit: number, nowMs: number): number | undefined {
    const lines = this.#lines;
    if (this.#isHolding) {
      return lines.size === 0 ? undefined : lines.next(Infinity, starvationLimit);
    }
    if (this.#keyed !== undefined) {
      const turn = this.#keyed.next(this.#readyOthers, nowMs);
      if (turn !== OTHERS) return turn;
    }
    return lines.next(this.#fresh.oldest, starvationLimit);
  }

  /**
   * Gives a ready message to a consumer, and tells how often it was delivered by now. `looseMs` is how long
   * a loose lease lasts.
   */
  lease(offset: number, consumer: Consumer, nowMs: number, looseMs = 0): number {
    const endsAtMs = nowMs + (consumer.lane?.leaseMs ?? looseMs);
    const table = this.#table;
    if (offset === this.#fresh.firstOffset) {
      this.#fresh.pass(offset);
      table.addLeased(offset, this.leases.lease(offset, consumer, endsAtMs, looseMs));
      return 1;
    }
    const before = table.deliveryCountOf(offset);
    const priority = table.priorityOf(offset);
    const link = table.linkOf(offset);
    table.set(offset, MessageState.leased, before, priority);
    if (link === NO_SLOT) this.#lines.delete(offset, priority);
    else this.#keyed!.lease(offset, link, nowMs);
    table.setPlace(offset, this.leases.lease(offset, consumer, endsAtMs, looseMs));
    return before + 1;
  }

  /** Makes a message ready, whatever it does. */
  makeReady(
    offset: number,
    deliveryCount: number,
    priority = this.#table.priorityOf(offset),
  ): void {
    this.#leave(offset);
    this.#table.set(offset, MessageState.ready, deliveryCount, priority);
    if (this.#table.hashOf(offset) === NO_KEY) this.#lines.add(offset, priority);
    else this.#keyed!.enter(offset);
  }

  /** Makes a leased or delayed message ready. Its wait for a consumer starts now. */
  requeue(offset: number, deliveryCount: number, nowMs: number): void {
    this.makeReady(offset, deliveryCount);
    this.#table.setRequeued(offset, nowMs);
  }

  /** Makes a message wait for a time, whatever it does. */
  delay(
    offset: number,
    dueMs: number,
    deliveryCount: number,
    priority = this.#table.priorityOf(offset),
  ): void {
    this.#leave(offset);
    this.#table.set(offset, MessageState.delayed, deliveryCount, priority);
    this.#delayed.add(offset, dueMs);
    if (this.#table.hashOf(offset) !== NO_KEY) this.#keyed!.enter(offset);
  }

  /** Ends a message, whatever it does. */
  end(offset: number): void {
    this.#leave(offset);
    this.#table.delete(offset);
    this.#ranges.held.forget(offset);
  }

  /** Ends all messages that wait, and counts them. */
  endWaiting(): number {
    const count = this.ready + this.delayed;
    const before = this.#table.capture();
    this.#keyed?.clear();
    this.#table.clear();
    this.#fresh.clear();
    this.#lines.clear();
    this.#delayed.clear();
    for (const offset of this.leases.offsets()) {
      const hash = before.hashOf(offset);
      if (hash !== NO_KEY) this.#table.setHash(offset, hash);
      const deliveryCount = before.deliveryCountOf(offset);
      this.#table.set(offset, MessageState.leased, deliveryCount, before.priorityOf(offset));
      this.#table.setPlace(offset, before.leaseOf(offset));
      if (hash !== NO_KEY) this.#keyed!.enter(offset);
    }
    this.#ranges.held.keep(this.leases.offsets());
    return count;
  }

  /** Moves the messages that wait for a date, after the calendar was set. */
  moveDates(laterMs: number): boolean {
    return this.#delayed.moveDates(laterMs);
  }

  /** Applies a change of the queue's TTL to the messages that it has. */
  changeTtl(change: SettingChange, nowMs: number): void {
    const nextAlive = (from: number): number => this.offsets(from).next().value ?? Infinity;
    this.#ranges.expiries.changeTtl(change, nowMs, this.nextOffset, nextAlive);
  }

  /** Applies a change of the queue's delay to the messages that wait for their first delivery. */
  changeDelay({ fromMs, toMs }: SettingChange): void {
    this.#delayed.moveFirstDeliveries(toMs - fromMs);
  }

  /** Lets keys go on that had used up their rate. */
  passKeyTime(nowMs: number): void {
    this.#keyed?.passTime(nowMs);
  }

  /** Finds the delayed message that is due first, if one is due. It is the first until it does something else. */
  due(nowMs: number): number | undefined {
    return this.#delayed.due(nowMs);
  }

  /**
   * Lists the waiting messages of the next range that has expired; `undefined` when there is no
   * such range. Messages that consumers hold are looked at when they come back.
   */
  expired(nowMs: number): number[] | undefined {
    const range = this.#ranges.expiries.due(nowMs, this.nextOffset);
    if (range === undefined) return undefined;
    const expired: number[] = [];
    for (let offset = range.start; offset < range.end; offset++) {
      if (this.isWaiting(offset)) expired.push(offset);
    }
    return expired;
  }

  /**
   * Moves `lowOffset` on, and says whether it has. Each offset is passed once in the life of the
   * partition. Behind a message that stays for long, very many have ended: then the table is asked.
   */
  moveOn(): boolean {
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

  /** Its fields in the partition's own part of a snapshot. */
  get part(): MessagesPart {
    const { expiries, held: { bytes: bytesHeld } } = this.#ranges;
    const { expiresAtMs, offset } = expiries.passed;
    const { passedOver } = this.#lines;
    return {
      nextOffset: this.nextOffset,
      freshOffset: this.#fresh.firstOffset,
      bytesPublished: this.#bytesPublished,
      ...(bytesHeld === 0 ? {} : { bytesHeld }),
      ...(passedOver === 0 ? {} : { passedOver }),
      ...(expiresAtMs === 0 ? {} : { expiredToMs: expiresAtMs, expiredToOffset: offset }),
    };
  }

  /** Takes hold of the messages as they are now. */
  capture(nowMs: number): MessagesState {
    const areKeysOver = !this.#keysMatter && this.#keyed?.size === 0;
    return {
      table: this.#table.capture(),
      passed: this.#fresh.passed.capture(),
      lines: this.#lines.capture(),
      delayed: this.#delayed.capture(),
      leases: this.leases.capture(),
      loose: this.leases.captureLoose(),
      keys: areKeysOver ? undefined : this.#keyed?.capture(nowMs),
    };
  }

  /** Takes over the fields of the partition's own part of a snapshot, before any other part. */
  restore(part: MessagesPart): void {
    this.#fresh.nextOffset = part.nextOffset;
    this.#fresh.firstOffset = this.lowOffset = part.freshOffset;
    this.#bytesPublished = part.bytesPublished;
    this.#ranges.held.restoreBytes(part.bytesHeld ?? 0);
    this.#lines.passedOver = part.passedOver ?? 0;
    this.#ranges.expiries.restorePassed(part.expiredToMs ?? 0, part.expiredToOffset ?? 0);
  }

  /** Takes over another part of a snapshot, in the order in which a capture gives them. */
  restorePart(part: MessagesSnapshot): void {
    switch (part.kind) {
      case "passed":
        return this.#fresh.passed.restore(part);
      case "keyed":
        this.#keyed ??= new KeyedMessages(this.#table);
        for (const [at, hash] of part.hash.entries()) {
          const offset = this.#restoreRow(part, at, part.state[at] as MessageState);
          this.#table.setHash(offset, hash);
          this.#keyed.enter(offset, false);
        }
        return;
      case "returned":
        for (const at of part.offset.keys()) {
          const offset = this.#restoreRow(part, at, MessageState.ready);
          this.#lines.add(offset, this.#table.priorityOf(offset));
        }
        return;
      case "delayed":
        for (const [at, dueMs] of part.dueMs.entries()) {
          this.#delayed.add(this.#restoreRow(part, at, MessageState.delayed), dueMs);
        }
        return;
      case "dated":
        return this.#delayed.dated.restore(part);
      default:
        return this.#keyed!.restore(part);
    }
  }

  /** Takes over leases of a snapshot, after the messages with a key. `holderOf` tells who has the one at a place. */
  restoreLeases(
    part: LeaseSnapshot | LooseLeaseSnapshot,
    holderOf: (at: number) => Consumer,
  ): void {
    const before = { ...part, deliveryCount: part.deliveryCount.map((count) => count - 1) };
    for (const [at, deadlineMs] of part.deadlineMs.entries()) {
      const offset = this.#restoreRow(before, at, MessageState.leased);
      const looseMs = "leaseMs" in part ? part.leaseMs[at] : undefined;
      const slot = this.leases.lease(offset, holderOf(at), deadlineMs, looseMs);
      this.#table.setPlace(offset, slot);
    }
  }

  /** Checks what must hold between two commands. */
  checkInvariants(consumers: ReadonlySet<Consumer>): void {
    const table = this.#table;
    this.#fresh.checkInvariants();
    this.#delayed.checkInvariants();
    this.#keyed?.checkInvariants();
    this.#ranges.checkInvariants(() => this.offsets());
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
      invariant(offset >= this.lowOffset, "A message that is known is alive");
      invariant(!this.#fresh.has(offset), "A message that is known is not fresh");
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

  /** Ready messages, without those whose keys take turns. */
  get #readyOthers(): number {
    return this.#fresh.size + this.#lines.size;
  }

  /** Takes a message out of its list. What follows says what it does now. */
  #leave(offset: number): void {
    const table = this.#table;
    const state = table.stateOf(offset);
    if (state === MessageState.none) return this.#fresh.pass(offset);
    const isKeyed = this.#keyed !== undefined && table.hashOf(offset) !== NO_KEY;
    if (state === MessageState.leased) this.leases.release(table.leaseOf(offset));
    else if (state === MessageState.delayed) this.#delayed.delete(offset);
    else if (!isKeyed) this.#lines.delete(offset, table.priorityOf(offset));
    if (isKeyed) this.#keyed!.leave(offset);
  }

  /** Takes over what a snapshot knows of one message, and gives its offset. */
  #restoreRow(rows: WaitingSnapshot, at: number, state: MessageState): number {
    const offset = rows.offset[at]!;
    this.#table.set(offset, state, rows.deliveryCount[at]!, rows.priority?.[at] ?? 0);
    this.lowOffset = Math.min(this.lowOffset, offset);
    return offset;
  }
}
