/**
 * One partition of the reference model. Every message ever published is an object in a list that
 * every query scans.
 *
 * @module
 */

import { CANCELED_REQUEST } from "../../../format/cancellation.ts";
import type {
  CommandMeta,
  CommandOf,
  MessageDetails,
  PublishDetails,
  SettleCommand,
} from "../../../format/commands.ts";
import { HistoryEventKind } from "../features/history_events.ts";
import type { QueueState } from "../partition/partition.ts";
import { debounceKey, hashKey } from "../structures/key_hash.ts";
import { CancellationsModel } from "./cancellations_model.ts";
import { ConsumersModel } from "./consumers_model.ts";
import { CopiesModel } from "./copies_model.ts";
import { TopicCopiesModel } from "./topic_copies_model.ts";
import { topicNameOf } from "../../../format/topic.ts";
import { DispatcherModel } from "./dispatcher_model.ts";
import type { MessageLabels } from "../../../format/feeds.ts";
import { HistoryModel, type PartialEvent } from "./history_model.ts";
import { KeyModel } from "./key_model.ts";
import {
  isLive,
  isParked,
  isWaiting,
  type ModelConsumer,
  type ModelMessage,
} from "./message_model.ts";
import { type ModelReply, refused } from "./model_reply.ts";
import type { ModelShard } from "./model_shard.ts";
import { OutcomesModel } from "./outcomes_model.ts";
import type { PartitionStats } from "../../../format/views/partition_stats.ts";
import type { Duplicate } from "../../../format/replies.ts";
import type { QueueSettings, StoredSettings } from "../../../format/settings.ts";
import { DedupWindowsModel } from "./dedup_windows_model.ts";
import type { MemberLabels } from "../../../format/job_batch.ts";
import { JobBatchesModel, keyIn } from "./job_batch_model.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import { JobsModel } from "./jobs_model.ts";
import { changesDestination } from "../../../format/rules/dead_letter_route.ts";
import { isDeadLetterQueue } from "../../../format/queue_name.ts";

/** The fields of a partition that change with its queue. */
type ModelQueueState = Omit<QueueState, "growingFrom"> & { growingFrom?: number | undefined };

/** Consecutive messages that expire at the same time. */
interface Range {
  start: number;
  end: number;
  expiresAtMs: number;
  /** Its messages have their own TTL, which a change of the queue's TTL does not affect. */
  isPinned: boolean;
  hadItsTurn: boolean;
}

/** The result of a partition's move into a shard. */
export interface Arrived {
  readonly revision: number;
  /** The log entries in which its messages arrived, each with the first offset that it contains. */
  readonly places: readonly {
    readonly firstOffset: number;
    readonly entryIndex: number;
    readonly term: number;
  }[];
  /** The log index of the entry in which its job results arrived. */
  readonly resultsAt: number;
  /** By offset: the log index of the entry in which a checkpoint arrived. */
  readonly checkpointsAt: ReadonlyMap<number, number>;
  /** The log index of the entry in which its history arrived. */
  readonly happenedAt: number;
}

/** A partition, its consumers, and its history. */
export class PartitionModel {
  readonly id: number;
  readonly queueName: string;
  readonly number: number;
  settings: QueueSettings;
  paused: boolean;
  /** Set during a bulk change. */
  bulk: { dropsReady?: true } | undefined;
  revision: number;
  growingFrom: number | undefined;
  readonly messages: ModelMessage[] = [];
  readonly keys: KeyModel;
  readonly jobs: JobsModel;
  readonly consumers: ConsumersModel;
  /** The id of the last transfer stored from each shard. */
  readonly taken = new Map<number, number>();
  readonly history = new HistoryModel();
  readonly isTopic: boolean;
  readonly copies: CopiesModel;
  readonly cancellations = new CancellationsModel();
  /** The partition count of each fan-out target. */
  feedPartitions: readonly number[];
  readonly dispatcher: DispatcherModel;
  readonly jobBatches: JobBatchesModel;
  readonly #texts: DedupWindowsModel;
  readonly #shard: ModelShard;
  readonly #outcomes: OutcomesModel;
  #ranges: Range[] = [];
  #bytesPublished = 0;
  /**
   * In an old partition of a growing queue: it is drained when the messages below this offset are
   * gone.
   */
  #drainTo: number | undefined;
  readonly #awaitedKeys = new Map<number, readonly string[]>();
  /** Every report of the keys that have a message with `unique` in an old partition. */
  #uniqueReports: { from: number; keys: readonly string[] }[] = [];

  constructor(command: CommandOf<"createPartition">, shard: ModelShard, isTopic = false) {
    const { partitionId, queueName, partitionNumber, settings } = command;
    const { paused = false, revision = 0, growingFrom } = command;
    this.id = partitionId;
    this.isTopic = isTopic;
    this.copies = isTopic ? new TopicCopiesModel(topicNameOf(queueName)) : new CopiesModel();
    this.queueName = queueName;
    this.number = partitionNumber;
    this.settings = settings;
    this.paused = paused;
    this.revision = revision;
    this.growingFrom = growingFrom;
    this.feedPartitions = command.feedPartitions ?? [];
    this.keys = new KeyModel(settings, shard);
    this.jobs = new JobsModel(this, shard);
    this.#shard = shard;
    this.consumers = new ConsumersModel(this, shard);
    this.#outcomes = new OutcomesModel(this, shard);
    this.dispatcher = new DispatcherModel(this, this.#outcomes, shard);
    this.jobBatches = new JobBatchesModel(this, shard, this.#outcomes);
    this.#texts = new DedupWindowsModel(partitionNumber, shard);
  }

  get isDeadLetterPartition(): boolean {
    return isDeadLetterQueue(this.queueName, this.settings);
  }

  get isFull(): boolean {
    const { copies } = this;
    if (copies instanceof TopicCopiesModel) return copies.size >= this.#shard.limits.topicCopies;
    return this.#isAtLimit &&
      this.messages.some((message) => isLive(message) && !this.jobBatches.isGated(message));
  }

  get #isAtLimit(): boolean {
    const { overflow, maxMessages, maxBytes } = this.settings;
    const { live, bytes } = this.#size;
    const free = this.#freeForReady;
    const isAtReadyLimit = this.#ready.length > 0 && (free.count <= 0 || free.bytes <= 0);
    return overflow === "reject" &&
      (live >= this.#shareOf(maxMessages) || bytes >= this.#shareOf(maxBytes) || isAtReadyLimit);
  }

  get #ready(): ModelMessage[] {
    return this.messages.filter(({ state }) => state === "ready");
  }

  /** The distance from the limits on ready messages; negative above them. */
  get #freeForReady(): { count: number; bytes: number } {
    const share = (max: number) => max === 0 ? 0 : this.#shareOf(Math.max(0, max));
    const ready = this.#ready;
    return {
      count: share(this.settings.maxReady) - ready.length,
      bytes: share(this.settings.maxReadyBytes) - ready.reduce((sum, one) => sum + one.bytes, 0),
    };
  }

  /** Whether the new messages that no consumer takes at once fit the limits on ready messages. */
  #fitsReady(count: number, each: number): boolean {
    const waiting = count - (this.paused || this.#ready.length > 0 ? 0 : this.consumers.credit);
    const free = this.#freeForReady;
    return waiting <= 0 || waiting <= free.count && waiting * each <= free.bytes;
  }

  /** Delivers messages, and then enforces the limits on ready messages. */
  dispatch(): void {
    this.dispatcher.dispatch();
    if (this.bulk !== undefined || !this.#hasExcessReady) return;
    this.#dropWhile(() => this.#hasExcessReady, this.#slice);
    if (this.#hasExcessReady) this.bulk = { dropsReady: true };
    this.dispatcher.dispatch();
  }

  get #hasExcessReady(): boolean {
    const { count, bytes } = this.#freeForReady;
    return this.settings.overflow !== "reject" && this.#ready.length > 0 &&
      (count < 0 || bytes < 0);
  }

  /** The number of messages that one command may process in a bulk change. */
  get #slice(): number {
    return this.#shard.level < 4 ? Infinity : this.#shard.limits.dueAtOnce;
  }

  /** Applies `autoDelete` after a consumer has left or stopped. */
  retireIfAbandoned(): void {
    if (this.settings.autoDelete && this.consumers.counted.length === 0) {
      this.#shard.retire(this.id);
    }
  }

  fits(count: number, addedBytes: number): boolean {
    const { maxMessages, maxBytes } = this.settings;
    const { live, bytes } = this.#size;
    return live + count <= this.#shareOf(maxMessages) &&
      bytes + addedBytes <= this.#shareOf(maxBytes) &&
      this.#fitsReady(count, Math.ceil(addedBytes / count));
  }

  /**
   * Whether it is a newly added partition, which holds back keyed messages until the old ones have
   * drained.
   */
  get isHolding(): boolean {
    return this.growingFrom !== undefined && this.number >= this.growingFrom;
  }

  /** Whether it has inherited the deduplication windows of all old partitions, or needs none. */
  get hasAllWindows(): boolean {
    return !this.isHolding || this.#texts.inheritedFrom.length === this.growingFrom;
  }

  /** Whether it is an old partition of a growing queue, and has drained. */
  get isDrained(): boolean {
    const delayMs = this.settings.delayMs || -Infinity;
    return this.#drainTo !== undefined &&
      !this.keys.blockers.some(({ offset }) => offset < this.#drainTo!) &&
      !this.messages.slice(0, this.#drainTo).some((message) => {
        const waits = message.state === "delayed" && message.deliveryCount === 0;
        return isLive(message) &&
          (!waits || this.#isKeyActive(message) || message.dueMs <= this.#shard.nowMs + delayMs);
      });
  }

  stats(): PartitionStats {
    const count = (...states: ModelMessage["state"][]) =>
      this.messages.filter(({ state }) => states.includes(state)).length;
    return {
      partitionId: this.id,
      published: this.messages.length,
      acked: count("acked"),
      ready: count("ready"),
      leased: count("leased"),
      bytesPublished: this.#bytesPublished,
      ...(this.#countsBytes ? { bytesHeld: this.#size.bytes } : {}),
      redelivered: this.dispatcher.redelivered,
      consumers: this.consumers.counted.length,
      nextOffset: this.messages.length,
      delayed: count("delayed"),
      dead: count("dead"),
      expired: count("expired"),
      dropped: count("dropped"),
      purged: count("purged"),
      repeated: count("repeated"),
    };
  }

  /** The next deadline: a lease expires, or a message is due or expires. */
  get firstDeadlineMs(): number {
    return Math.min(
      this.bulk === undefined ? Infinity : this.#shard.nowMs,
      this.history.firstDeadlineMs(),
      ...this.consumers.leased.map(({ deadlineMs }) => deadlineMs),
      ...this.messages.filter(({ state }) => state === "delayed").map(({ dueMs }) => dueMs),
      ...this.#pendingRanges.map(({ expiresAtMs }) => expiresAtMs),
      ...this.keys.rests.values(),
      ...this.keys.cooldowns.values(),
      this.#texts.firstDeadlineMs,
      this.jobs.firstDeadlineMs,
      this.jobBatches.firstDeadlineMs,
      this.cancellations.firstDeadlineMs,
      this.dispatcher.restsUntilMs,
    );
  }

  /**
   * Processes due deadlines, and returns the number of messages, deduplication windows and job
   * records processed.
   */
  advanceTime(countMax: number): number {
    const { bulk } = this;
    if (bulk === undefined) return this.#advanceDue(countMax);
    let count = 0;
    if (this.settings.discardDeadLetters) count += this.#outcomes.sendParked(countMax - count);
    this.jobBatches.observe();
    count += this.#advanceDue(countMax - count);
    count += this.#dropWhile(() => this.#isOverfull, countMax - count);
    if (bulk.dropsReady) count += this.#dropWhile(() => this.#hasExcessReady, countMax - count);
    if (count < countMax) this.bulk = undefined;
    return count;
  }

  #revoke(message: ModelMessage): void {
    const consumer = message.holder!;
    this.#outcomes.takeOut(message);
    this.remove(message);
    this.consumers.updateTurn(consumer);
  }

  #advanceDue(countMax: number): number {
    let count = this.#advanceHistory(countMax);
    this.cancellations.dropExpired(this.#shard.nowMs);
    count += this.#texts.dropExpired(countMax - count);
    count += this.jobs.recordPurged(countMax - count);
    count += this.jobs.dropExpired(countMax - count);
    const isDue = (_: unknown, untilMs: number) => untilMs <= this.#shard.nowMs;
    return count + this.keys.endCooldowns(this.messages, isDue, countMax - count);
  }

  #advanceHistory(countMax: number): number {
    let count = this.#advanceMessages(countMax);
    count += this.jobBatches.advanceTime(countMax - count);
    const { nowMs, outbox } = this.#shard;
    const { history } = this;
    if (this.#shard.level < 4) history.forget(nowMs, Infinity);
    else count += Math.floor(history.forget(nowMs, 8 * (countMax - count)) / 8);
    if (history.feedMs > nowMs) return count;
    const target = { queue: this.queueName, partition: this.number };
    const fed = history.replaying.slice(0, Math.max(0, countMax - count));
    for (const [at, offset] of fed.entries()) {
      if (!outbox.takesReplay(target)) {
        history.feedMs = nowMs + (this.#shard.level < 4 ? 1_000 : 100);
        return count + at;
      }
      const { entryIndex, position, publishedBy } = this.messages[offset]!;
      outbox.put(
        { target, entryIndex, position, replayOf: { ...target, offset }, ...publishedBy },
        this.#averageBytes,
      );
      history.replaying.shift();
      this.note(HistoryEventKind.replayed, { offset });
    }
    return count + fed.length;
  }

  store(
    meta: CommandMeta,
    count: number,
    bytes: number,
    details?: PublishDetails,
    sessionId = 0,
    labels?: MessageLabels,
    command?: { kind: "publish" | "transfer" | "createBatch"; batchMembers?: MemberLabels },
  ): ModelReply & { kind: "published" } {
    const { index, term, timestampMs: publishedAtMs } = meta;
    const { nowMs } = this.#shard;
    const firstOffset = this.messages.length;
    if (!this.messages.some(isLive)) this.#ranges = [];
    const repeats: Duplicate[] = [];
    const replacements: [replaced: ModelMessage, by: number][] = [];
    for (let position = 0; position < count; position++) {
      const asked = details?.at(position) ?? {};
      const { delayMs = this.settings.delayMs, atMs, ttlMs = Infinity } = asked;
      const priority = Math.min(asked.priority ?? 0, this.settings.maxPriority);
      const scope = this.jobBatches.scopeOf(command?.batchMembers, position);
      const unique = asked.uniqueForMs === undefined ? keyIn(scope, asked.unique) : undefined;
      const { level, calendarAheadMs } = this.#shard;
      const keysBursts = level >= 7 && this.settings.order === "key";
      const key = asked.key ??
        (keysBursts && asked.debounceMs !== undefined ? debounceKey(unique!) : undefined);
      let isRescheduled = false;
      let dueMs = atMs === undefined ? nowMs + delayMs : atMs - calendarAheadMs;
      let burstAtMs: number | undefined;
      if (asked.debounceMs !== undefined) {
        const replaced = this.#replacedBy(asked, scope);
        if (replaced !== undefined) replacements.push([replaced, firstOffset + position]);
        isRescheduled = replaced !== undefined && this.#isOutsideBurst(replaced);
        burstAtMs = replaced?.burstAtMs ?? nowMs;
        dueMs = Math.min(nowMs + asked.debounceMs, burstAtMs + (asked.debounceMaxMs ?? Infinity));
        for (const one of this.messages) if (one.unique === unique) one.unique = undefined;
      }
      const alive = this.messages.find((message) =>
        unique !== undefined && message.unique === unique && this.#isKeyActive(message)
      );
      const place = { position, offset: firstOffset + position, index, term };
      const earlier = alive === undefined
        ? this.#texts.remember(asked, place, scope)
        : { ...place, offset: alive.offset, index: alive.entryIndex, term: alive.term };
      const livesMs = Math.min(ttlMs, this.settings.ttlMs || Infinity);
      const isRetention = this.settings.retroactiveTtl && ttlMs === Infinity &&
        dueMs <= nowMs + 900_000;
      const ttlFromMs = level >= 7 && !isRetention ? Math.max(nowMs, dueMs) : nowMs;
      const expiresAtMs = earlier === undefined ? ttlFromMs + livesMs : Infinity;
      const offset = firstOffset + position;
      if (earlier !== undefined) repeats.push(earlier);
      else {
        const headers = command?.batchMembers?.headersOf(position);
        this.jobs.published(offset, asked.key, headers, command?.kind === "createBatch");
      }
      const followsBursts = this.#ordersBursts && !isRescheduled && this.keys.usesKeys &&
        key !== undefined && earlier === undefined;
      for (const one of followsBursts ? this.messages : []) {
        if (!one.isOpenBurst || one.key !== key) continue;
        one.isOpenBurst = false;
        const waits = one.state === "delayed" && one.deliveryCount === 0 && !isParked(one);
        const isReplaced = replacements.some(([replaced]) => replaced === one);
        if (waits && !isReplaced && !this.#outcomes.isLate(one)) this.#outcomes.requeue(one);
      }
      this.messages.push({
        unique,
        isUniqueUntilDelivery: asked.uniqueUntil === "delivery" || burstAtMs !== undefined,
        burstAtMs,
        isOpenBurst: followsBursts && burstAtMs !== undefined,
        term,
        offset,
        entryIndex: index,
        position,
        publishedBy: this.#shard.publishedBy(position),
        state: earlier !== undefined ? "repeated" : dueMs > nowMs ? "delayed" : "ready",
        key: this.keys.usesKeys ? key : undefined,
        givenKey: asked.key,
        isInOrder: key !== undefined && dueMs <= nowMs && priority === 0,
        deliveryCount: 0,
        priority,
        dueMs,
        isDated: atMs !== undefined && level > 0,
        expiresAtMs,
        deadlineMs: 0,
        bytes: Math.ceil(bytes / count),
        leaseNumber: 0,
      });
      this.keys.wake(this.messages, key);
      const last = this.#ranges.at(-1);
      const isPinned = this.settings.retroactiveTtl && ttlMs < Infinity && earlier === undefined;
      const range = { start: offset, end: offset + 1, expiresAtMs, isPinned, hadItsTurn: false };
      if (last?.expiresAtMs === expiresAtMs && last.isPinned === isPinned) last.end = range.end;
      else this.#ranges.push(range);
    }
    this.#bytesPublished += bytes;
    this.note(HistoryEventKind.published, { offset: firstOffset, count, sessionId });
    for (const [message, by] of replacements) {
      this.#outcomes.takeOut(message);
      message.state = "repeated";
      const detail = `${this.queueName}/${this.number}/${by}`;
      this.note(HistoryEventKind.replaced, { offset: message.offset, detail });
    }
    if (command?.batchMembers !== undefined) {
      const stored = this.messages.slice(firstOffset);
      this.jobBatches.join(stored, command.batchMembers, command.kind === "transfer", repeats);
    }
    if (labels !== undefined) this.#copy(this.messages.slice(firstOffset), labels);
    for (const message of this.messages.slice(firstOffset).filter(isLive)) {
      this.#returnToKey(message, details?.at(message.position).unique);
    }
    // A gated completion job is not ready, so it displaces no ready message.
    if (this.bulk?.dropsReady && command?.kind !== "createBatch") {
      this.#dropWhile(() => this.#hasExcessReady, count);
    }
    this.#dropOldest(count);
    const receipt = { firstOffset, count, index, term, publishedAtMs, duplicate: false };
    return { kind: "published", ...receipt, ...(repeats.length === 0 ? {} : { repeats }) };
  }

  /** Puts a message first in its key, if it has the token of a dead letter that blocks the key. */
  #returnToKey(message: ModelMessage, token: string | undefined): void {
    const blocker = this.keys.blockers.find((one) => one.token === token);
    if (blocker === undefined) return;
    Object.assign(message, { key: blocker.key, deliveryCount: 1, unfailed: 1 });
    this.#outcomes.requeue(message);
    if (blocker.offset < (this.#drainTo ?? 0)) this.#drainTo = message.offset + 1;
    this.keys.unblock(this.messages, (one) => one === token);
  }

  get #ordersBursts(): boolean {
    return this.#shard.level >= 7
      ? this.settings.order === "key"
      : !!(this.settings as StoredSettings).orderedDebounce;
  }

  #isOutsideBurst({ key, isOpenBurst }: ModelMessage): boolean {
    return this.#ordersBursts && key !== undefined && !isOpenBurst;
  }

  /** Whether it is full, and a batch does more than replace messages. */
  lacksCapacityFor(batch: readonly MessageDetails[], members?: MemberLabels): boolean {
    if (!this.isFull) return false;
    return this.#size.bytes >= this.#shareOf(this.settings.maxBytes) ||
      batch.some((one, at) =>
        one.debounceMs === undefined ||
        this.#replacedBy(one, this.jobBatches.scopeOf(members, at)) === undefined
      );
  }

  /** Stores the first messages of a batch that fit, and rejects the others. */
  storeWhatFits(
    meta: CommandMeta,
    command: CommandOf<"publish">,
    batch: readonly MessageDetails[],
  ): ModelReply {
    const { count, bytes, details, sessionId, labels, batchMembers } = command;
    const { overflow, maxMessages, maxBytes } = this.settings;
    const each = Math.ceil(bytes / count);
    const size = this.#size;
    const isUnlimited = overflow !== "reject" ||
      this.isFull && !this.lacksCapacityFor(batch, batchMembers);
    const isFullTopic = this.copies instanceof TopicCopiesModel && this.isFull;
    const stored = isFullTopic
      ? 0
      : batch.filter((_, at) =>
        isUnlimited || size.live + at < this.#shareOf(maxMessages) &&
          size.bytes + (at + 1) * each <= this.#shareOf(maxBytes) && this.#fitsReady(at + 1, each)
      ).length;
    if (stored === count) {
      return this.store(meta, count, bytes, details, sessionId, labels, command);
    }
    const { index, term, timestampMs: publishedAtMs } = meta;
    const firstOffset = this.messages.length;
    const keepsRejected = this.settings.deadLetterOverflow && this.settings.feeds.length === 0;
    const admitted = { hasOptions: true, at: (at: number) => at < stored ? batch[at]! : {} };
    const members = batchMembers === undefined || this.#shard.level < 4 ? command : {
      kind: command.kind,
      batchMembers: { headersOf: (at: number) => at < stored ? batchMembers.headersOf(at) : {} },
    };
    const { repeats = [] } = keepsRejected
      ? this.store(meta, count, bytes, admitted, sessionId, labels, members)
      : stored === 0
      ? {}
      : this.store(meta, stored, stored * each, details, sessionId, labels, command);
    for (const message of this.messages.slice(firstOffset + stored)) {
      this.#outcomes.takeOut(message);
      this.#outcomes.overflow(message);
    }
    const rejected = batch.slice(stored).map((_, at): Duplicate => {
      return { position: stored + at, offset: 0, index: 0, term: 0, refusal: "queueFull" };
    });
    const receipt = { firstOffset, count, index, term, publishedAtMs, duplicate: false };
    return { kind: "published", ...receipt, repeats: [...repeats, ...rejected] };
  }

  /** The message that a debounced one replaces, if any. */
  #replacedBy(
    { unique, debounceMaxMs = Infinity }: MessageDetails,
    scope: string | undefined,
  ): ModelMessage | undefined {
    const { nowMs } = this.#shard;
    return this.messages.find((one) =>
      one.unique === keyIn(scope, unique) && isWaiting(one) && one.deliveryCount === 0 &&
      !isParked(one) &&
      !this.#outcomes.isLate(one) &&
      (!this.#isOutsideBurst(one) ||
        this.#shard.level >= 7 && one.state === "delayed" &&
          one.dueMs > nowMs + this.settings.delayMs) &&
      (one.state === "delayed" && one.dueMs > nowMs ||
        nowMs - (one.burstAtMs ?? nowMs) < debounceMaxMs)
    );
  }

  createBatch(meta: CommandMeta, command: CommandOf<"createBatch">): ModelReply {
    const { jobBatches, settings } = this;
    const known = jobBatches.batches.find((one) => one.command.token === command.token);
    if (known !== undefined) return jobBatches.replyWith(known);
    if (this.isDeadLetterPartition) return refused("invalidArgument");
    const earlier = jobBatches.withUnique(command.unique);
    if (earlier !== undefined && earlier.state !== "open") {
      return { kind: "jobBatch", batch: jobBatches.infoOf(earlier), duplicate: true };
    }
    const needsCapacity = earlier === undefined || !this.fits(0, command.bytes);
    if (this.#isAtLimit && needsCapacity) return refused("queueFull");
    if (earlier !== undefined) jobBatches.replace(earlier);
    const atMs = Math.max(0, this.#shard.nowMs + this.#shard.calendarAheadMs + command.expiresInMs);
    const at = () => ({ atMs, priority: command.priority, ttlMs: COMMAND_BOUNDS.messageTimeMsMax });
    this.settings = { ...settings, ttlMs: 0, retroactiveTtl: true };
    this.store(meta, 1, command.bytes, { hasOptions: true, at }, 0, undefined, command);
    this.settings = settings;
    return jobBatches.open(this.messages.at(-1)!, command, atMs);
  }

  /** Whether a message's deduplication key is still in effect. */
  #isKeyActive(message: ModelMessage): boolean {
    if (message.unique === undefined || !isLive(message)) return false;
    return !message.isUniqueUntilDelivery ||
      message.deliveryCount === 0 && !this.#outcomes.isLate(message);
  }

  /** Fans out new messages. */
  #copy(messages: ModelMessage[], labels: MessageLabels): void {
    if (this.copies instanceof TopicCopiesModel) return this.#route(messages, labels, this.copies);
    const { feeds, feedsOnly } = this.settings;
    for (const message of messages.filter(isLive)) {
      const { outbox } = this.#shard;
      const count = this.copies.copy(message, feeds, this.feedPartitions, labels, outbox);
      if (count === 0 || !feedsOnly) continue;
      this.#outcomes.takeOut(message);
      this.#markAcked(message);
      this.history.replayed.add(message.offset);
      this.note(HistoryEventKind.acked, { offset: message.offset });
    }
  }

  /** Copies the new messages of a topic, and keeps none. */
  #route(messages: ModelMessage[], labels: MessageLabels, copies: TopicCopiesModel): void {
    const { topics, outbox } = this.#shard;
    const live = messages.filter(isLive);
    const routes = live.flatMap((message) =>
      topics.routesOf(this.queueName, message, labels.headersOf(message.position))
    );
    copies.copyAll(routes, labels, outbox);
    for (const message of live) {
      this.#outcomes.takeOut(message);
      if (routes.some((route) => route.message === message)) this.#markAcked(message);
      else message.state = "dropped";
    }
  }

  /** Adds deduplication window entries from an old partition, up to its last batch. */
  inherit(command: CommandOf<"inheritTexts">): void {
    const { from, awaitedHashes = [] } = command;
    const stalled = ["a", "b", "c"].filter((key) => awaitedHashes.includes(hashKey(key)));
    const awaitedKeys = command.awaitedKeys && [...command.awaitedKeys, ...stalled];
    if (!this.isHolding) return;
    if (awaitedKeys === undefined) return this.#texts.inherit(command);
    if (command.uniqueKeys) this.#uniqueReports.push({ from, keys: command.uniqueKeys });
    const reports = this.#awaitedKeys;
    reports.set(
      from,
      (reports.get(from) ?? awaitedKeys).filter((key) => awaitedKeys.includes(key)),
    );
    if (reports.size !== this.growingFrom) return;
    this.keys.setAwaited(this.messages, [...reports.values()].flat());
  }

  /**
   * Whether an old partition has yet to rule out a message with `unique` for a partitioning key.
   */
  holdsUnique(key: string): boolean {
    const bySender = [...Map.groupBy(this.#uniqueReports, ({ from }) => from).values()];
    return bySender.length !== this.growingFrom ||
      bySender.some((reports) => reports.every(({ keys }) => keys.includes(key)));
  }

  /** Whether a message waits for older messages of its key in other partitions. */
  awaitsGrowth({ key, isInOrder }: Pick<ModelMessage, "key" | "isInOrder">): boolean {
    return this.isHolding &&
      (key === undefined ? !!isInOrder : this.keys.awaited?.includes(key) ?? true);
  }

  shortenWindows({ keys, forMs }: CommandOf<"shortenWindows">): void {
    for (const key of keys) this.#texts.shorten(key, forMs);
  }

  settle(consumer: ModelConsumer | undefined, command: SettleCommand): number[] {
    const { operation, offsets, deliveryCounts, reason, delayMs, leaseMs } = command;
    const statuses = offsets.map((offset, at) => {
      const message = this.messages[offset];
      if (this.cancellations.find(offset)) return 3;
      if (message !== undefined && (!isLive(message) || isParked(message))) {
        return operation === 2 && this.#shard.level >= 6 ? 1 : 0;
      }
      if (!this.isHeld(consumer, offset, deliveryCounts[at]!)) {
        if (operation === 4) this.#outcomes.refundAttempt(offset, deliveryCounts[at]!);
        return 1;
      }
      const held = message!;
      if (operation === 0) this.ack(held);
      else if (operation === 1) {
        this.noteLease(HistoryEventKind.nacked, held, reason);
        this.#outcomes.fail(held, reason, delayMs);
      } else if (operation === 2) {
        if (leaseMs !== undefined) held.looseMs = leaseMs;
        this.consumers.extend(held);
      } else if (operation === 4) {
        this.noteLease(HistoryEventKind.returned, held, reason);
        this.#release(held, delayMs);
      } else {
        this.noteLease(HistoryEventKind.rejected, held, reason);
        this.#outcomes.reject(held, reason, command.blocksKey);
      }
      return 0;
    });
    if (consumer !== undefined && operation !== 2) consumer.unresponsive = false;
    if (consumer !== undefined) this.consumers.updateTurn(consumer);
    return statuses;
  }

  /** Stores the progress of the messages that the sender has leased. */
  reportProgress(command: CommandOf<"reportProgress">): number[] {
    return command.offsets.map((offset, at) => {
      const status = this.#leaseStatus(command, offset, command.deliveryCounts[at]!);
      if (status === 0) this.jobs.annotate(offset, { progress: command.values[at]! });
      return status;
    });
  }

  saveCheckpoint(command: CommandOf<"saveCheckpoint">): number {
    const { offset, deliveryCount, sequence, value: { length: bytes } } = command;
    const status = this.#leaseStatus(command, offset, deliveryCount);
    const before = this.messages[offset]?.checkpoint;
    const isLate = before?.deliveryCount === deliveryCount && before.sequence > sequence;
    if (status !== 0 || isLate) return status;
    const entryIndex = this.#shard.index;
    this.messages[offset]!.checkpoint = { entryIndex, bytes, deliveryCount, sequence };
    return status;
  }

  /** The settle status for a sender that claims a lease: 0 if it has it. */
  #leaseStatus(
    { sessionId = 0, consumerId }: { readonly sessionId?: number; readonly consumerId: number },
    offset: number,
    count: number,
  ): number {
    const { state, holder, deliveryCount: newest } = this.messages[offset] ?? {};
    const isHolder = sessionId === 0 && consumerId === 1
      ? holder === this.consumers.sharedHolder && count > 0 && count <= newest!
      : holder?.sessionId === sessionId && count === newest &&
        (sessionId === 0 || holder.consumerId === consumerId);
    return state === "leased" && isHolder ? 0 : this.cancellations.find(offset) ? 3 : 1;
  }

  setCooldown({ key, forMs, offset = -1 }: CommandOf<"setCooldown">): ModelReply {
    const { cooldowns, usesKeys } = this.keys;
    const job = this.messages[offset];
    if (key !== undefined && (!usesKeys || job !== undefined && isLive(job) && job.key !== key)) {
      return refused("invalidArgument");
    }
    const untilMs = Math.max(cooldowns.get(key) ?? 0, this.#shard.nowMs + forMs);
    cooldowns.set(key, untilMs);
    return { kind: "cooldown", untilMs };
  }

  liftCooldowns({ key }: CommandOf<"liftCooldowns">): ModelReply {
    const count = this.keys.endCooldowns(this.messages, (one) => key === undefined || one === key);
    return { kind: "cooldownsLifted", count };
  }

  isHeld(consumer: ModelConsumer | undefined, offset: number, deliveryCount: number): boolean {
    const message = this.messages[offset];
    return consumer !== undefined && message?.state === "leased" && message.holder === consumer &&
      message.deliveryCount === deliveryCount;
  }

  /**
   * Settles sessionless leases. A shared lease accepts any delivery, even of a message that is
   * waiting again.
   */
  settleSessionless(command: SettleCommand): number[] {
    const { consumerId, operation, offsets, deliveryCounts } = command;
    return offsets.map((offset, at) => {
      const message = this.messages[offset];
      if (message === undefined) return 1;
      if (this.cancellations.find(offset)) return 3;
      if (!isLive(message) || isParked(message)) return operation === 0 || operation === 3 ? 0 : 1;
      const { state, deliveryCount: newest, holder } = message;
      if (!this.#ownsSessionless(consumerId, message, deliveryCounts[at]!)) return 1;
      if (state !== "leased") return this.#settleWaiting(message, command);
      const one = { ...command, offsets: [offset], deliveryCounts: [newest] };
      return this.settle(holder, one)[0]!;
    });
  }

  #ownsSessionless(consumerId: number, message: ModelMessage, deliveryCount: number): boolean {
    const { state, deliveryCount: newest, holder } = message;
    return consumerId === 1
      ? deliveryCount > 0 && deliveryCount <= newest &&
        (state !== "leased" || holder === this.consumers.sharedHolder)
      : state === "leased" && holder!.sessionId === 0 && deliveryCount === newest;
  }

  /** The status of a sessionless ack that publishes, before it applies: 2 if it can. */
  sessionlessAckStatus(consumerId: number, offset: number, deliveryCount: number): number {
    const message = this.messages[offset];
    if (message === undefined) return 1;
    if (this.cancellations.find(offset)) return 3;
    if (!isLive(message) || isParked(message)) return 4;
    return this.#ownsSessionless(consumerId, message, deliveryCount) ? 2 : 1;
  }

  #settleWaiting(
    message: ModelMessage,
    { operation, reason, blocksKey, delayMs, leaseMs }: SettleCommand,
  ): number {
    const { consumers: { sharedHolder }, keys, messages } = this;
    const shared = { ...message, holder: sharedHolder };
    if (operation === 0) {
      this.noteLease(HistoryEventKind.acked, shared);
      this.#outcomes.takeOut(message);
      this.#markAcked(message);
    } else if (operation === 3) {
      this.noteLease(HistoryEventKind.rejected, shared, reason);
      this.#outcomes.reject(message, reason, blocksKey);
    } else if (operation === 2) {
      if (this.#isKeyBusy(message) || this.dispatcher.isAtConcurrencyLimit) return 1;
      this.#outcomes.takeOut(message);
      message.lostLease = undefined;
      // The delivery is undone and made again. A first one is outside its key's run meanwhile.
      message.deliveryCount--;
      this.#outcomes.requeue(message);
      message.deliveryCount++;
      const looseMs = leaseMs ?? this.settings.leaseMs;
      Object.assign(message, { state: "leased", holder: sharedHolder, looseMs });
      this.consumers.extend(message);
      keys.taken(messages, message, this.#shard.nowMs);
      this.noteLease(HistoryEventKind.leased, message);
      this.jobs.dropStart(message.offset);
    } else {
      const kind = operation === 1 ? HistoryEventKind.nacked : HistoryEventKind.returned;
      this.noteLease(kind, shared, reason);
      const waitMs = operation === 1 ? delayMs : delayMs ?? 0;
      if (waitMs !== undefined) this.#outcomes.return(message, waitMs);
    }
    return 0;
  }

  /** Whether a message's key is at its concurrency limit, or others of its run go first. */
  #isKeyBusy({ offset, key }: ModelMessage): boolean {
    const { order, keyConcurrency } = this.settings;
    const first = key === undefined ? undefined : this.keys.begun(this.messages, key)[0];
    if (first !== undefined) return first.offset !== offset;
    const most = order === "key" ? 1 : keyConcurrency || Infinity;
    const leased = this.consumers.leased.filter((message) => message.key === key);
    return key !== undefined && leased.length >= most;
  }

  #markAcked(message: ModelMessage): void {
    message.state = "acked";
    this.#texts.acked(message.offset);
  }

  ack(message: ModelMessage): void {
    this.noteLease(HistoryEventKind.acked, message);
    this.#outcomes.takeOut(message);
    this.#markAcked(message);
  }

  /** Removes an unleased message for a redrive, and counts it as acked. */
  takeOut(message: ModelMessage): void {
    this.#outcomes.takeOut(message);
    this.#markAcked(message);
    this.note(HistoryEventKind.acked, { offset: message.offset });
  }

  /** Removes all unleased messages, or with `leased` all messages. */
  purge(leased = false): number {
    const waiting = this.messages.filter(isWaiting);
    const low = this.messages.findIndex(isLive);
    for (const message of waiting) message.state = "purged";
    for (const message of this.messages) message.isOpenBurst = false;
    this.keys.purge();
    for (const message of this.consumers.leased) this.keys.joinRun(this.messages, message);
    const count = this.messages.length - low;
    if (waiting.length > 0) this.note(HistoryEventKind.purged, { offset: low, count });
    const held = leased ? this.consumers.leased : [];
    for (const message of held) this.#revoke(message);
    if (this.settings.purgeDeduplication) this.#texts.clear();
    return waiting.length + held.length;
  }

  remove(message: ModelMessage, kind: HistoryEventKind = HistoryEventKind.removed): void {
    message.state = "purged";
    this.#outcomes.wakeKey(message);
    this.note(kind, message);
  }

  /** Cancels a message, and returns the state that it had if it was live. */
  cancel(offset: number, token = 0): "waiting" | "running" | undefined {
    const message = this.messages[offset];
    if (message === undefined || !isLive(message)) return undefined;
    const holder = message.state === "leased" ? message.holder : undefined;
    const outcome = holder !== undefined && !message.isPending ? "running" : "waiting";
    if (outcome === "running" && holder!.sessionId !== 0) {
      const { sessionId, consumerId, partitionId } = holder!;
      this.#shard.effects.canceled.push({ sessionId, consumerId, partitionId, offset });
    }
    this.cancellations.add(
      { offset, outcome, token, wasDelivered: message.deliveryCount > 0 },
      Math.max(this.#shard.nowMs, outcome === "running" ? message.deadlineMs : 0),
    );
    this.#outcomes.takeOut(message);
    this.remove(message, HistoryEventKind.canceled);
    if (holder !== undefined) this.consumers.updateTurn(holder);
    return outcome;
  }

  cancelJob(message: ModelMessage, { token, replyTo }: CommandOf<"cancelJob">): ModelReply {
    const { offset, entryIndex, position } = message;
    const { outbox, nowMs: atMs } = this.#shard;
    if (
      replyTo !== undefined && isLive(message) && outbox.takesDeadLetter(replyTo, false) &&
      outbox.takesNotice(replyTo)
    ) {
      const place = { queue: this.queueName, partition: this.number, offset };
      const death = { ...place, ...CANCELED_REQUEST, atMs };
      outbox.put(
        {
          target: { queue: replyTo, partition: 0 },
          entryIndex,
          position,
          death,
          ...message.publishedBy,
        },
        this.bytesOf(message),
      );
    }
    const earlier = this.cancellations.find(offset);
    const isRetry = token !== 0 && earlier?.token === token;
    const outcome = this.cancel(offset, token) ??
      (earlier === undefined ? "finished" : isRetry ? earlier.outcome : "alreadyCanceled");
    return { kind: "cancellation", outcome };
  }

  /** Ends the delay of a waiting message. */
  promote(message: ModelMessage): ModelReply {
    if (this.jobBatches.isGated(message)) return refused("batchRunning");
    const { nowMs } = this.#shard;
    if (message.state !== "delayed") return refused("messageReady");
    if (message.expiresAtMs <= nowMs || isParked(message)) return refused("messageGone");
    const overtakes = this.settings.order === "key" && message.key !== undefined &&
      this.messages.slice(0, message.offset).some((other) =>
        other.key === message.key && other.state === "delayed" && other.dueMs <= message.dueMs &&
        other.deliveryCount + message.deliveryCount === 0
      );
    if (overtakes) return refused("messageBlocked");
    this.#outcomes.requeue(message);
    return { kind: "ok" };
  }

  /** Applies a change of the queue. */
  update(state: ModelQueueState): void {
    const { settings, paused, revision, growingFrom, movingTo, feedPartitions = [] } = state;
    if (revision <= this.revision) return;
    if (settings.partitions > this.settings.partitions) {
      for (const { sessionId, consumerId, partitionId } of this.consumers.all) {
        this.#shard.effects.queuesGrown.push({ sessionId, consumerId, partitionId });
      }
    }
    if (growingFrom !== this.growingFrom) {
      const isOld = growingFrom !== undefined && this.number < growingFrom;
      this.#drainTo = isOld ? this.messages.length : undefined;
      this.#texts.inheritedFrom = [];
      this.#awaitedKeys.clear();
      this.#uniqueReports = [];
      this.keys.setAwaited(this.messages, undefined);
    }
    const { consumers, settings: before } = this;
    const lastedMs = consumers.all.map((consumer) => consumers.leaseMs(consumer));
    if (!this.#countsBytes) {
      // Messages that predate the byte limit count as the average size.
      for (const one of this.messages) one.bytes = this.#averageBytes;
    }
    for (const [at, { queue }] of this.#shard.level >= 3 ? settings.feeds.entries() : []) {
      const before = this.feedPartitions[
        this.settings.feeds.findIndex((one) => one.queue === queue)
      ];
      if ((feedPartitions[at] ?? 0) > (before ?? 0)) this.copies.grown(queue);
    }
    const { rate } = this.dispatcher;
    Object.assign(this, { settings, paused, revision, growingFrom, feedPartitions });
    if (this.dispatcher.rate !== rate) this.dispatcher.resetRate();
    this.keys.update(this.messages, settings);
    if (settings.order !== "key") this.keys.unindexed = undefined;
    else if (before.order !== "key" && this.#shard.level >= 7) {
      const hasUnkeyed = this.messages.some((one) => isLive(one) && one.key === undefined);
      if (hasUnkeyed) this.keys.unindexed = { from: 0, end: this.messages.length };
    }
    if (!this.keys.usesKeys) this.keys.endCooldowns(this.messages, (key) => key !== undefined);
    if (settings.order !== "key") this.keys.unblock(this.messages, () => true);
    for (const message of this.#ordersBursts ? [] : this.messages) {
      message.isOpenBurst = false;
    }
    this.jobs.applySettings();
    this.remember();
    if (settings.singleActiveConsumer !== before.singleActiveConsumer) consumers.updateTurns();
    consumers.all.forEach((consumer, at) => {
      if (consumers.leaseMs(consumer) !== lastedMs[at]) consumers.extendAll(consumer);
    });
    if (settings.retroactiveTtl && settings.ttlMs !== before.ttlMs) this.#changeTtl(before.ttlMs);
    if (settings.retroactiveDelay && before.delayMs > 0 && settings.delayMs !== before.delayMs) {
      this.#changeDelay(settings.delayMs - before.delayMs);
    }
    if (changesDestination(before, settings)) {
      this.#outcomes.sendParked(this.#slice);
      if (settings.discardDeadLetters && this.messages.some(isParked)) this.bulk ??= {};
    }
    if (movingTo === undefined) this.#dropOldest(0);
  }

  /** Sends parked dead letters and pending copies while the outbox has capacity. */
  sendPending(freed: readonly string[] = []): void {
    this.#outcomes.sendParked(this.#slice);
    this.copies.flush(this.#shard.outbox, freed);
  }

  #changeTtl(fromMs: number): void {
    const toMs = this.settings.ttlMs || Infinity;
    for (const range of this.#ranges) {
      range.hadItsTurn = false;
      if (range.isPinned) continue;
      const messages = this.messages.slice(range.start, range.end);
      if (fromMs > 0) range.expiresAtMs = Math.max(1, range.expiresAtMs - fromMs + toMs);
      else if (range.expiresAtMs === Infinity && messages.some(isLive)) {
        range.expiresAtMs = this.#shard.nowMs + toMs;
      }
      for (const message of messages) message.expiresAtMs = range.expiresAtMs;
    }
    const isDue = this.#pendingRanges.some(({ expiresAtMs }) => expiresAtMs <= this.#shard.nowMs);
    if (isDue && this.#size.live > this.#slice) this.bulk ??= {};
  }

  #changeDelay(laterMs: number): void {
    const delayed = this.messages.filter(({ state }) => state === "delayed");
    for (const one of delayed) if (one.deliveryCount === 0 && !one.isDated) one.dueMs += laterMs;
    const due = delayed.filter(({ dueMs }) => dueMs <= this.#shard.nowMs);
    for (const one of due.sort((a, b) => a.dueMs - b.dueMs).slice(0, this.#slice)) {
      this.#outcomes.return(one);
    }
    if (due.length > this.#slice) this.bulk ??= {};
  }

  /** Applies a move from another shard. */
  arrive({ revision, places, resultsAt, checkpointsAt, happenedAt }: Arrived): void {
    this.jobs.arrive(resultsAt);
    this.throttle(false);
    this.revision = revision;
    for (const message of this.messages) {
      if (message.checkpoint) message.checkpoint.entryIndex = checkpointsAt.get(message.offset)!;
      const place = places.findLast(({ firstOffset }) => firstOffset <= message.offset);
      if (place === undefined) continue;
      const { firstOffset, entryIndex, term } = place;
      Object.assign(message, { entryIndex, term, position: message.offset - firstOffset });
    }
    for (const event of this.history.events) {
      Object.assign(event, { index: happenedAt });
    }
    for (const consumer of this.consumers.all) {
      consumer.attached = false;
      this.consumers.updateTurn(consumer);
    }
    this.consumers.renewAll();
    this.cancellations.renew(this.#shard.nowMs);
  }

  throttle(isThrottled: boolean, deliveries = Infinity, historyBytes?: number): void {
    const { history, jobs, dispatcher } = this;
    if (!isThrottled) history.bytesMax = Infinity;
    else if (historyBytes !== undefined) history.bytesMax = historyBytes;
    else if (!jobs.isThrottled) history.bytesMax = history.bytes(this.#shard.clientNames);
    history.trim(Infinity, this.#shard.clientNames);
    jobs.isThrottled = isThrottled;
    dispatcher.allowance = isThrottled ? deliveries : Infinity;
  }

  /** Enables or disables the history. */
  remember(): void {
    const { history, settings: { historyMs } } = this;
    const isNew = history.windowMs === 0 && historyMs > 0;
    history.setWindow(historyMs, this.#shard.nowMs);
    if (isNew) this.#shard.trimHistories();
  }

  endConsumer(consumer: ModelConsumer, failure?: "sessionTimedOut"): void {
    this.consumers.remove(consumer);
    this.releaseHeldBy(consumer, failure, Infinity);
    if (!consumer.stopped) this.retireIfAbandoned();
  }

  releaseHeldBy(consumer: ModelConsumer, failure: "sessionTimedOut" | undefined, countMax: number) {
    const pending = this.consumers.held(consumer).find(({ isPending }) => isPending);
    if (pending !== undefined) this.#outcomes.withdraw(pending);
    for (const message of this.consumers.held(consumer).slice(0, countMax)) {
      this.noteLease(HistoryEventKind[failure ?? "returned"], message);
      if (failure === undefined) this.#release(message);
      else this.#outcomes.failLease(message, failure, 0);
    }
  }

  /** Releases a message without counting a failure. */
  #release(message: ModelMessage, delayMs?: number): void {
    message.unfailed = (message.unfailed ?? 0) + 1;
    this.#outcomes.return(message, delayMs);
  }

  /** Records an event, if history is enabled. */
  note(kind: HistoryEventKind, event: PartialEvent): void {
    this.history.note(kind, event, this.#shard);
    this.jobs.observe(kind, event);
  }

  /** Records an event of a delivery. */
  noteLease(kind: HistoryEventKind, message: ModelMessage, detail?: string): void {
    const { offset, deliveryCount, holder } = message;
    const { sessionId, consumerId } = holder!;
    const said = detail === undefined ? {} : { detail };
    this.note(kind, { offset, deliveryCount, sessionId, consumerId, ...said });
  }

  /** The size that a message counts in the outbox. */
  bytesOf(message: ModelMessage): number {
    if (!this.#countsBytes) return this.#averageBytes;
    // Such a limit may not have counted the headers.
    const isReadyLimit = this.settings.maxBytes === 0 && this.#shard.level >= 5;
    return isReadyLimit ? Math.max(message.bytes, this.#averageBytes) : message.bytes;
  }

  get #averageBytes(): number {
    return Math.ceil(this.#bytesPublished / this.messages.length);
  }

  get #countsBytes(): boolean {
    return this.settings.maxBytes > 0 || this.settings.maxReadyBytes >= 0;
  }

  /** The count and bytes of the live messages. */
  get #size(): { live: number; bytes: number } {
    const live = this.messages.filter(isLive);
    return { live: live.length, bytes: live.reduce((sum, { bytes }) => sum + bytes, 0) };
  }

  #shareOf(most: number): number {
    const partitions = this.growingFrom ?? this.settings.partitions;
    return most === 0 ? Infinity : Math.max(1, Math.floor(most / partitions));
  }

  get #pendingRanges(): Range[] {
    const low = this.messages.find(isLive)?.offset ?? this.messages.length;
    return this.#ranges.filter(({ end, hadItsTurn }) => end > low && !hadItsTurn);
  }

  /**
   * Processes expired leases, due messages and expired messages, and returns their number. An
   * expired range without waiting messages counts as one.
   */
  #advanceMessages(countMax: number): number {
    const { nowMs } = this.#shard;
    const ranges = this.#pendingRanges
      .filter(({ expiresAtMs }) => expiresAtMs <= nowMs)
      .sort((a, b) => a.expiresAtMs - b.expiresAtMs || a.start - b.start);
    const ended = this.#endLeases(this.#shard.level === 0 ? Infinity : countMax);
    this.keys.advanceTime(this.messages, nowMs);
    this.dispatcher.advanceTime();
    let count = this.#shard.level === 0 ? 0 : ended;
    const due = this.messages.filter(({ state, dueMs }) => state === "delayed" && dueMs <= nowMs);
    for (const message of due.sort((a, b) => a.dueMs - b.dueMs || a.offset - b.offset)) {
      if (count >= countMax) return count;
      if (!this.jobBatches.expire(message)) this.#outcomes.return(message);
      count++;
    }
    for (const range of ranges) {
      if (count >= countMax) return count;
      range.hadItsTurn = true;
      const expired = this.messages.slice(range.start, range.end).filter(isWaiting);
      for (const message of expired.filter((message) => !isParked(message))) {
        const before = { ...message };
        this.#outcomes.expire(message, this.#shard.level < 3 ? 0 : message.deliveryCount);
        // A delayed message that must be retried stays unchanged.
        const isRetried = isLive(message) && !isParked(message);
        if (before.state === "delayed" && isRetried) Object.assign(message, before);
        this.#outcomes.wakeKey(message);
      }
      count += Math.max(1, expired.length);
    }
    return count;
  }

  /** Processes up to `countMax` expired leases, and returns their number. */
  #endLeases(countMax: number): number {
    const ended = this.consumers.ended().slice(0, countMax);
    for (const message of ended) {
      const consumer = message.holder!;
      if (message.isPending) this.#outcomes.withdraw(message);
      else {
        this.noteLease(HistoryEventKind.leaseExpired, message);
        this.#outcomes.failLease(message, "leaseExpired");
        consumer.unresponsive = this.#shard.level >= 6 && consumer.sessionId !== 0;
      }
      this.consumers.updateTurn(consumer);
    }
    return ended.length;
  }

  #dropOldest(added: number): void {
    this.#dropWhile(() => this.#isOverfull, added + (this.bulk === undefined ? this.#slice : 0));
    if (this.#isOverfull && this.#ready.length > 0) this.bulk ??= {};
  }

  get #isOverfull(): boolean {
    const { overflow, maxMessages, maxBytes } = this.settings;
    const { live, bytes } = this.#size;
    return overflow !== "reject" &&
      (live > this.#shareOf(maxMessages) || bytes > this.#shareOf(maxBytes) && live > 1);
  }

  #dropWhile(isExceeded: () => boolean, countMax: number): number {
    let count = 0;
    for (const message of this.#ready) {
      if (count >= countMax || !isExceeded()) break;
      this.#outcomes.overflow(message);
      count++;
    }
    return count;
  }
}

/** Sorts partitions into dispatch order. */
export function byId(partitions: readonly PartitionModel[]): PartitionModel[] {
  return partitions.toSorted((a, b) => a.id - b.id);
}
