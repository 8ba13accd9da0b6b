/**
 * A read-only view of a partition for clients and tools: its messages, their lease holders, what
 * blocks them, and their history.
 *
 * @module
 */

import type { KeyCountsPage, KeyRange } from "../../../format/views/key_counts.ts";
import type { FinishedState } from "../../../format/job_record.ts";
import type { JobListState, LocatedJob } from "../../../format/job_status.ts";
import type { Consumer } from "../messages/consumer.ts";
import { HistoryEventKind } from "../features/history_events.ts";
import type {
  ConsumerInfo,
  HappeningName,
  HeldMessage,
  HistoryReport,
  KeyBlockView,
  LeaseView,
  LiveState,
  LongestWait,
  MessageHappening,
  MessageHistory,
  MessageLocation,
  MessagePage,
  MessageView,
  PartitionFlow,
  ScanOptions,
} from "../../../format/views/message_view.ts";
import { hashKey, NO_KEY } from "../structures/key_hash.ts";
import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import { MessageState } from "../messages/message_table.ts";
import { partsOfPartition } from "./partition_capture.ts";
import { flowOf, type PartitionStats } from "../../../format/views/partition_stats.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import type { DedupWindow } from "../messages/dedup_windows.ts";
import type { DedupScope } from "../messages/deduplicator.ts";
import { PARKED_DUE_MS, PARKING } from "../features/parked_messages.ts";
import { FULL_RETRY_MS } from "../tables/outbox.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import type { JobTable } from "../features/job_table.ts";
import { JOBS } from "../features/jobs.ts";
import { replacementId } from "../features/debounce.ts";
import { findCustomJob, findJob, isHidden } from "./job_view.ts";
import { BLOCKED_KEYS } from "../features/blocked_keys.ts";
import type { KeyBlocker } from "../../../format/transfer.ts";
import { CANCELLATIONS } from "../features/cancellations.ts";
import { CHECKPOINTS, type Checkpoints } from "../features/checkpoints.ts";
import { COOLDOWNS, type Cooldowns } from "../features/cooldowns.ts";
import { DEDUPLICATION } from "../features/deduplication.ts";
import { FAN_OUT } from "../features/fan_out.ts";
import type { DependentMessage, FeatureStates } from "../features/feature.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { HISTORY } from "../features/history_feature.ts";
import type { Lifecycle, LifecycleState } from "./lifecycle.ts";
import { neededOffsets } from "./retention.ts";
import { LargeMap } from "../structures/large_collections.ts";
import type { Partition } from "./partition.ts";

/** The maximum number of messages that one scan examines, including those that its filters skip. */
const STEPS_MAX = 16_384;

const ALL_KEYS: KeyRange = { place: 0, count: Infinity };

const EVENT_NAMES = new Map<number, HappeningName>(
  Object.entries(HistoryEventKind).map(([name, kind]) => [kind, name as HappeningName]),
);

/** The states of the job listing that select messages instead of records. */
export type MessageListState = Exclude<JobListState, FinishedState> | "any";

const VISIBLE_STATES: { readonly [State in LifecycleState]: LiveState } = {
  ready: "ready",
  delayed: "delayed",
  gated: "delayed",
  parked: "delayed",
  reserved: "leased",
  leased: "leased",
};

/** A view of a partition, valid until the next command. */
export class PartitionView {
  readonly #partition: Partition;
  readonly #lifecycle: Lifecycle;
  readonly #nowMs: number;
  /**
   * By key hash: the leased message, and the delayed retry, that blocks the key. Each map is
   * computed on first use.
   */
  #leased: ReadonlyMap<number, KeyBlockView> | undefined;
  #returned: ReadonlyMap<number, KeyBlockView> | undefined;

  constructor(partition: Partition, lifecycle: Lifecycle, nowMs: number) {
    this.#partition = partition;
    this.#lifecycle = lifecycle;
    this.#nowMs = nowMs;
  }

  get identity(): PartitionIdentity {
    return this.#partition.identity;
  }

  stats(): PartitionStats {
    return this.#partition.stats();
  }

  /** Whether `ShardMachine.drained()` has more of its messages to scan. */
  get isDrainCheckPending(): boolean {
    return this.#partition.growth?.isScanning ?? false;
  }

  /** See `PartitionGrowth.undrainedKeys()`. */
  undrainedKeys(): string[] | undefined {
    return this.#partition.growth?.undrainedKeys();
  }

  /** See `PartitionGrowth.stalledHashes`. */
  get stalledHashes(): number[] {
    return this.#partition.growth?.stalledHashes ?? [];
  }

  /** The dead letters that block its keys, oldest first. */
  keyBlockers(): Iterable<KeyBlocker> {
    return this.features.get(BLOCKED_KEYS)?.byToken.values() ?? [];
  }

  /** The number of ready messages whose key waits for a dead letter. */
  get readyBlocked(): number {
    return this.#lifecycle.messages.keyed?.readyBlocked ?? 0;
  }

  /** Whether a key waits for the dead letter with this token. */
  isBlockedBy(token: string): boolean {
    return this.features.get(BLOCKED_KEYS)?.byToken.has(token) ?? false;
  }

  /** Whether a live message has a deduplication key that has no window. */
  hasLiveUnique(text: string): boolean {
    return this.features.get(DEDUPLICATION)?.isLive(text) ?? false;
  }

  /** See `Deduplicator.endedTokens`. */
  get endedTokens(): readonly string[] {
    return this.features.get(DEDUPLICATION)?.endedTokens ?? [];
  }

  /** See `PartitionGrowth.uniqueOffsets()`. */
  uniqueOffsets(): number[] | undefined {
    return this.#partition.growth?.uniqueOffsets();
  }

  /** Whether a batch can be added without exceeding a size limit. */
  fits(count: number, bytes: number): boolean {
    return this.#partition.fits(count, bytes);
  }

  /** The state of its features, for reading. */
  get features(): Pick<FeatureStates, "get"> {
    return this.#lifecycle.features;
  }

  /** The status of a job: see {@linkcode findJob}. */
  job(offset: number, home?: number): LocatedJob {
    return findJob(this.#lifecycle, offset, home);
  }

  /** @param reader If set, the jobs of other publishers are ignored. */
  customJob(customId: string, reader?: number): LocatedJob {
    return findCustomJob(this.#lifecycle, customId, reader);
  }

  /** A job that has left no record reveals nothing, and its publisher is no longer known. */
  hidesJob({ state, offset }: LocatedJob, reader: number | undefined): boolean {
    if (state === "unknown" || state === "unrecorded") return false;
    return isHidden(this.#lifecycle, offset, reader);
  }

  /** The results that it keeps in the log; `undefined` without job records. */
  get results():
    | Pick<
      JobTable,
      | "recordCount"
      | "retainedCount"
      | "records"
      | "bytes"
      | "storedBytes"
      | "storedResults"
      | "customIdOf"
      | "noteOf"
      | "recordOf"
      | "fewOffsetsOf"
    >
    | undefined {
    return this.features.get(JOBS);
  }

  get checkpoints(): Pick<Checkpoints, "get" | "values" | "size" | "storedBytes"> | undefined {
    return this.features.get(CHECKPOINTS);
  }

  /** The size of the data that its features keep in the log, such as results and checkpoints. */
  get storedBytes(): number {
    return this.#lifecycle.features.storedBytes;
  }

  /** The live messages that cannot be delivered without another log entry. */
  dependentMessages(): Iterable<DependentMessage> {
    return this.#lifecycle.features.dependentMessages();
  }

  get cooldowns():
    | Pick<Cooldowns, "get" | "covers" | "list" | "size" | "firstDeadlineMs">
    | undefined {
    return this.features.get(COOLDOWNS);
  }

  /** When the current delivery of a message began; `undefined` if it is not leased. */
  leaseStartOf(offset: number): number | undefined {
    const { messages } = this.#lifecycle;
    const slot = messages.leaseOf(offset);
    return slot === NO_SLOT ? undefined : messages.leases.startAt(slot);
  }

  /** The status of exactly this message, even if its job was redriven. */
  messageStatus(offset: number): LocatedJob {
    return findJob(
      this.#lifecycle,
      offset,
      undefined,
      false,
    );
  }

  /** The number of a live message's deliveries that were released without a failure. */
  releasesOf(offset: number): number {
    return this.#lifecycle.releasesOf(offset);
  }

  /** See `Lifecycle.isRefundable`. */
  isRefundable(offset: number, deliveryCount: number): boolean {
    return this.#lifecycle.isRefundable(offset, deliveryCount);
  }

  /** Whether a message was canceled recently. */
  isCanceled(offset: number): boolean {
    return this.features.get(CANCELLATIONS)?.get(offset) !== undefined;
  }

  /** Its leases, and its share of the queue's concurrency limit; `undefined` if there is none. */
  get concurrency(): { readonly leased: number; readonly share: number } | undefined {
    const share = this.#partition.dispatcher.concurrencyShare;
    return share === Infinity ? undefined : { leased: this.#lifecycle.messages.leases.size, share };
  }

  /** The number of dead letters that wait for outbox capacity. */
  get parked(): number {
    return this.features.get(PARKING)?.count ?? 0;
  }

  /** The most copies that wait for one target partition. */
  get longestCopyBacklog(): number {
    let count = 0;
    for (const { offsets } of this.features.get(FAN_OUT)?.waiting ?? []) {
      count = Math.max(count, offsets.size);
    }
    return count;
  }

  /** Whether a fan-out copy of a message waits for outbox capacity. */
  hasPendingCopy(offset: number): boolean {
    return this.features.get(FAN_OUT)?.nextKept(offset, offset + 1) === offset;
  }

  /** How much longer a message's deduplication key applies; `undefined` if it no longer does. */
  dedupScopeOf(offset: number, text: string): DedupScope | undefined {
    return this.features.get(DEDUPLICATION)?.scopeOf(
      offset,
      text,
      this.identity.number,
      this.#nowMs,
    );
  }

  /** Whether a deduplication key has an open window. */
  hasDedupWindow(text: string): boolean {
    return this.features.get(DEDUPLICATION)?.findWindow(text, this.#nowMs) !== undefined;
  }

  /** When a message expires, in log time; `Infinity` for never. */
  expiryOf(offset: number): number {
    return this.#lifecycle.ranges.expiries.at(offset);
  }

  /** When a rate limit next allows a waiting message; `Infinity` if none is throttled. */
  get throttledUntilMs(): number {
    const { keyed } = this.#lifecycle.messages;
    return Math.min(this.#partition.dispatcher.rate.restsUntilMs, keyed?.firstDueMs ?? Infinity);
  }

  /** A capture of the deduplication window entries, unaffected by later commands. */
  dedupWindows(): { texts: Iterable<DedupWindow>; hashed: Iterable<DedupWindow> | undefined } {
    const dedup = this.features.get(DEDUPLICATION);
    return { texts: dedup?.capture().remembered?.entries() ?? [], hashed: dedup?.hashedWindows() };
  }

  /** The memory of its deduplication keys and windows. */
  get dedupBytes(): number {
    return this.features.get(DEDUPLICATION)?.memoryBytes ?? 0;
  }

  flow(): PartitionFlow {
    return flowOf(this.stats(), this.#partition.delivered, this.#lifecycle.failures?.count);
  }

  /** The oldest log entry that it needs, if any. */
  get firstEntryIndex(): number | undefined {
    return this.#partition.firstEntryIndex;
  }

  /** The oldest live message. */
  get oldest(): MessageLocation | undefined {
    const { lowOffset, nextOffset } = this.#lifecycle.messages;
    return lowOffset === nextOffset ? undefined : this.locate(lowOffset);
  }

  /**
   * The ready message that has waited longest. Reads only the head of each list of ready messages,
   * so the cost does not grow with the backlog.
   */
  get longestWait(): LongestWait {
    const { readyHeads, table } = this.#lifecycle.messages;
    let [oldest, requeuedAtMs] = [Infinity, Infinity];
    for (const offset of readyHeads) {
      const atMs = table.requeuedAtMsOf(offset);
      if (atMs === undefined) oldest = Math.min(oldest, offset);
      else requeuedAtMs = Math.min(requeuedAtMs, atMs);
    }
    return { published: oldest === Infinity ? undefined : this.locate(oldest), requeuedAtMs };
  }

  /** Its consumers, in order of first attachment. A stopped one is listed while it has leases. */
  consumers(countMax = Infinity): ConsumerInfo[] {
    const { consumers } = this.#partition;
    return consumers.values().filter(({ isStopped, held }) => !isStopped || held > 0).take(countMax)
      .map((consumer) => this.#info(consumer)).toArray();
  }

  /** Whether a consumer that has not stopped matches. */
  hasConsumer(
    matches: (consumer: Readonly<Pick<Consumer, "sessionId" | "isExclusive">>) => boolean,
  ): boolean {
    return this.#partition.consumers.values().some((one) => !one.isStopped && matches(one));
  }

  consumer(sessionId: number, consumerId: number): ConsumerInfo | undefined {
    const consumer = this.#find(sessionId, consumerId);
    return consumer && this.#info(consumer);
  }

  /**
   * A consumer's leases, sorted by offset; empty for an unknown consumer.
   *
   * @param known Deliveries to leave out.
   */
  leases(
    sessionId: number,
    consumerId: number,
    known: Iterable<readonly [offset: number, deliveryCount: number]> = [],
  ): HeldMessage[] {
    const consumer = this.#find(sessionId, consumerId);
    if (consumer === undefined) return [];
    const omitted = new OffsetSet();
    for (const [offset, deliveryCount] of known) {
      const isHeld = this.#lifecycle.ownership(consumer, offset, deliveryCount) === "held";
      if (isHeld && !omitted.has(offset)) omitted.add(offset);
    }
    return omitted.size === consumer.held ? [] : this.heldBy(consumer, omitted);
  }

  /** The duration of a consumer's leases; `undefined` unless it follows the queue's setting. */
  followedLease(
    sessionId: number,
    consumerId: number,
  ): { holder: object; leaseMs: number } | undefined {
    const holder = this.#find(sessionId, consumerId);
    return holder?.leaseMs === 0 ? { holder, leaseMs: holder.lane!.leaseMs } : undefined;
  }

  /** The current term of a delivery's lease; `undefined` if the lease has ended. */
  leaseTerm(
    offset: number,
    deliveryCount: number,
  ): { holder: Readonly<Consumer>; leaseMs: number; endsAtMs: number } | undefined {
    const { messages, messages: { leases } } = this.#lifecycle;
    if (this.#lifecycle.stateOf(offset) !== "leased") return undefined;
    if (messages.deliveryCountOf(offset) !== deliveryCount) return undefined;
    const slot = messages.leaseOf(offset);
    const holder = leases.holderAt(slot);
    return { holder, leaseMs: leases.durationAt(slot), endsAtMs: leases.deadlineAt(slot) };
  }

  /** The messages delivered to a consumer and not yet settled, sorted by offset. */
  heldBy(consumer: Consumer, omitted?: OffsetSet): HeldMessage[] {
    const { messages } = this.#lifecycle;
    return messages.leases.heldBy(consumer)
      .filter((offset) => !omitted?.has(offset) && this.#lifecycle.stateOf(offset) !== "reserved")
      .map((offset) => ({
        ...this.locate(offset),
        deliveryCount: messages.deliveryCountOf(offset),
      }));
  }

  /** Where a message is in the log. */
  locate(offset: number): MessageLocation {
    const { batches } = this.#lifecycle.ranges;
    batches.locate(offset);
    return { offset, entryIndex: batches.entryIndex, position: batches.position };
  }

  /** Whether a message has or had this offset. */
  wasPublished(offset: number): boolean {
    return this.#lifecycle.messages.wasPublished(offset);
  }

  /** Whether a message is ready, delayed or leased; `undefined` if it is not live. */
  stateOf(offset: number): LiveState | undefined {
    const state = this.#lifecycle.stateOf(offset);
    return state && VISIBLE_STATES[state];
  }

  /** Scans the live messages. */
  scan({ fromOffset, state, key, priority, messagesMax, offsetsMax }: ScanOptions): MessagePage {
    const { lowOffset, nextOffset } = this.#lifecycle.messages;
    const first = this.#lifecycle.messages.unskipped(Math.max(fromOffset, lowOffset));
    const end = Math.min(nextOffset, first + offsetsMax);
    const hash = key === undefined ? NO_KEY : hashKey(key);
    const wanted = state && MessageState[state];
    const messages: MessageView[] = [];
    let next = end;
    let steps = 0;
    for (const offset of this.#lifecycle.messages.offsets(first, end, wanted)) {
      const hasPriority = priority === undefined ||
        this.#lifecycle.messages.table.priorityOf(offset) === priority;
      if (hasPriority && this.#mayHaveKey(offset, hash)) messages.push(this.#view(offset));
      if (++steps < STEPS_MAX && messages.length < messagesMax) continue;
      next = offset + 1;
      break;
    }
    next = this.#lifecycle.messages.unskipped(next);
    return { messages, nextOffset: next < nextOffset ? next : undefined };
  }

  /**
   * Yields the live offsets in `[from, end)` that are in a state of the job listing, ascending.
   * Parked dead letters count as delayed. In a dead-letter queue, every message is a failed job.
   */
  offsetsIn(state: MessageListState, from: number, end: number): Generator<number, undefined> {
    const { messages } = this.#lifecycle;
    if (state === "scheduled" || state === "retrying") {
      return messages.table.offsets(from, end, MessageState.delayed, state === "retrying");
    }
    const wanted = { waiting: MessageState.ready, running: MessageState.leased };
    return messages.offsets(
      from,
      end,
      state === "any" || state === "failed" ? undefined : wanted[state],
    );
  }

  /** The messages that are live or that a feature retains, sorted by offset. */
  needed(fromOffset: number, countMax: number): MessageLocation[] {
    return neededOffsets(this.#lifecycle, fromOffset, countMax).map((one) => this.locate(one));
  }

  /** Returns a message that is live, or acked and retained by the history. */
  find(offset: number): MessageView | undefined {
    const [live] = this.scan({ fromOffset: offset, messagesMax: 1, offsetsMax: 1 }).messages;
    if (live?.offset === offset) return live;
    const history = this.features.get(HISTORY);
    if (history === undefined || !history.keeps(offset)) return undefined;
    const deliveryCount = history.of(offset).at(-1)?.deliveryCount ?? 0;
    return { ...this.locate(offset), state: "acked", deliveryCount };
  }

  /**
   * Counts the keys with ready messages in a range of key slots; `undefined` if the queue ignores
   * keys.
   */
  keyCounts(range: KeyRange = ALL_KEYS): KeyCountsPage | undefined {
    return this.#lifecycle.messages.keyed?.counts(this.#nowMs, range);
  }

  get history(): HistoryReport | undefined {
    return this.features.get(HISTORY)?.report;
  }

  /** See `History.replaySliceEndMs`. */
  replaySliceEndMs(sinceMs: number, untilIndex: number): number | undefined {
    return this.features.get(HISTORY)?.replaySliceEndMs(sinceMs, untilIndex);
  }

  /** The retained events of a message; `undefined` if the partition has no history. */
  historyOf(offset: number): MessageHistory | undefined {
    const history = this.features.get(HISTORY);
    if (history === undefined) return undefined;
    const happenings = history.of(offset).map((event): MessageHappening => {
      const { kind, atMs, index, sessionId, consumerId, deliveryCount, detail } = event;
      const clientName = history.clientName(sessionId);
      const what = EVENT_NAMES.get(kind)!;
      return {
        what,
        atMs,
        index,
        ...(sessionId === 0 ? {} : { sessionId }),
        ...(clientName === undefined ? {} : { clientName }),
        ...(consumerId === 0 ? {} : { consumerId }),
        ...(deliveryCount === 0 ? {} : { deliveryCount }),
        ...(detail === undefined ? {} : { detail }),
        ...(what === "replaced" && { detail: replacementId(this.identity, detail!) }),
      };
    });
    return { sinceMs: history.report.sinceMs, happenings };
  }

  /** Captures its state. The parts can be read while further commands are applied. */
  capture(): Generator<SnapshotPart> {
    return partsOfPartition(this.#partition.capture(this.#nowMs));
  }

  #find(sessionId: number, consumerId: number): Consumer | undefined {
    return this.#lifecycle.shard.sessions.get(sessionId)?.consumer(consumerId, this.identity.id);
  }

  #info(consumer: Consumer): ConsumerInfo {
    const { sessionId, consumerId, held, isReachable: receiving } = consumer;
    const prefetch = consumer.isStandby ? 0 : consumer.prefetch;
    const { clientName } = this.#lifecycle.shard.sessions.get(sessionId)!;
    const oldest = this.#lifecycle.messages.leases.oldestOf(consumer);
    const heldSinceMs = oldest === NO_SLOT ? undefined : this.#leaseView(oldest).sinceMs;
    return { sessionId, clientName, consumerId, prefetch, held, heldSinceMs, receiving };
  }

  /**
   * Whether a message may have the key with this hash. Keys are known only with round-robin by key.
   */
  #mayHaveKey(offset: number, hash: number): boolean {
    if (hash === NO_KEY) return true;
    const known = this.#lifecycle.messages.table.hashOf(offset);
    return known === NO_KEY || known === hash;
  }

  #view(offset: number): MessageView {
    const { messages } = this.#lifecycle;
    const place = this.locate(offset);
    const deliveryCount = messages.deliveryCountOf(offset);
    const lease = messages.leaseOf(offset);
    if (lease !== NO_SLOT) {
      return { ...place, state: "leased", deliveryCount, lease: this.#leaseView(lease) };
    }
    const dueAtMs = this.#dueMsOf(offset);
    if (dueAtMs !== undefined) return { ...place, state: "delayed", deliveryCount, dueAtMs };
    const block = this.#blockOf(offset);
    return { ...place, state: "ready", deliveryCount, ...(block === undefined ? {} : { block }) };
  }

  /** A parked message has no due time, but clients expect one, so it is always due shortly. */
  #dueMsOf(offset: number): number | undefined {
    const dueMs = this.#lifecycle.messages.table.dueMsOf(offset);
    return dueMs === PARKED_DUE_MS ? this.#nowMs + FULL_RETRY_MS : dueMs;
  }

  #leaseView(slot: number): LeaseView {
    const { leases } = this.#lifecycle.messages;
    const { sessionId, consumerId } = leases.holderAt(slot);
    const endsAtMs = leases.deadlineAt(slot);
    return { sessionId, consumerId, sinceMs: endsAtMs - leases.durationAt(slot), endsAtMs };
  }

  /** What blocks a ready message, other than a lack of consumers. */
  #blockOf(offset: number): KeyBlockView | undefined {
    const { messages } = this.#lifecycle;
    // A cooldown comes first, because it also keeps the older messages of its key from draining.
    if (messages.awaitsGrowth(offset) && !this.cooldowns?.covers(offset)) return { by: "growing" };
    const { untilMs } = this.cooldowns?.get() ?? {};
    if (untilMs !== undefined) return { by: "rate", untilMs, ofQueue: true, isCooldown: true };
    const { keyed } = messages;
    const block = keyed?.blockOf(offset, this.#nowMs);
    if (keyed === undefined || block === undefined) return this.#blockOfQueue;
    if (block.by === "rate") return block;
    if (block.by === "deadLetter") {
      return { by: "returned", offset: block.offset, untilMs: this.#nowMs, isDeadLetter: true };
    }
    if (block.by === "message") return this.#waitFor(block.offset);
    const blocks = block.by === "leased"
      ? this.#leased ??= this.#longestHeld()
      : this.#returned ??= this.#lastToReturn(keyed.returned);
    return blocks.get(messages.table.hashOf(offset));
  }

  /** The block caused by an earlier message with the same key. */
  #waitFor(offset: number): KeyBlockView {
    const { table } = this.#lifecycle.messages;
    const untilMs = this.#dueMsOf(offset);
    return untilMs === undefined
      ? { by: "leased", offset, lease: this.#leaseView(table.leaseOf(offset)) }
      : { by: "returned", offset, untilMs };
  }

  /** The block caused by the queue's rate limit, if any. */
  get #blockOfQueue(): KeyBlockView | undefined {
    const untilMs = this.#partition.dispatcher.rate.freeAtMs;
    return untilMs > this.#nowMs ? { by: "rate", untilMs, ofQueue: true } : undefined;
  }

  /** For each key, the message that has been leased longest. */
  #longestHeld(): ReadonlyMap<number, KeyBlockView> {
    const { table, leases } = this.#lifecycle.messages;
    const longest = new LargeMap<number, KeyBlockView & { readonly by: "leased" }>();
    for (const offset of leases.offsets()) {
      const hash = table.hashOf(offset);
      const lease = this.#leaseView(table.leaseOf(offset));
      const other = longest.get(hash);
      const order = other && (lease.sinceMs - other.lease.sinceMs || offset - other.offset);
      if (order === undefined || order < 0) longest.set(hash, { by: "leased", offset, lease });
    }
    return longest;
  }

  /** For each key, the delayed retry that is due last. */
  #lastToReturn(offsets: Iterable<number>): ReadonlyMap<number, KeyBlockView> {
    const { table } = this.#lifecycle.messages;
    const last = new LargeMap<number, KeyBlockView & { readonly by: "returned" }>();
    for (const offset of offsets) {
      const untilMs = this.#dueMsOf(offset)!;
      const other = last.get(table.hashOf(offset));
      if (other !== undefined && other.untilMs >= untilMs) continue;
      last.set(table.hashOf(offset), { by: "returned", offset, untilMs });
    }
    return last;
  }
}
