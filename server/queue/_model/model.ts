/**
 * The reference model of the queue state machine. Every message is an object that is never removed,
 * and every query scans all of them. It is slow, but easy to verify. The tests compare the machine
 * with it.
 *
 * Partitions are in `partition_model.ts`, the outcomes of unacked messages in `outcomes_model.ts`,
 * and consumers in `consumers_model.ts`. Sessions and their publishes are in `session_model.ts`,
 * queues in `catalog_model.ts`, and users in `access_model.ts`. This file has the logic that spans
 * several of them.
 *
 * Not modeled: error messages, and table size limits, which have their own tests.
 *
 * @module
 */

import { declarationOf } from "../../../format/command_table.ts";
import type { MessageKeys, MessageLabels } from "../../../format/feeds.ts";
import type {
  Command,
  CommandMeta,
  CommandOf,
  MessageDetails,
  PublishCommand,
  ScheduleCommand,
  SettleAndPublishCommand,
  SettleCommand,
  TransferCommand,
} from "../../../format/commands.ts";
import { AccessModel } from "./access_model.ts";
import { CatalogModel } from "./catalog_model.ts";
import { isLive, isWaiting, type ModelConsumer, type ModelMessage } from "./message_model.ts";
import { type ModelReply, refused } from "./model_reply.ts";
import {
  type ModelEffects,
  type ModelLimits,
  type ModelShard,
  noEffects,
  type PublishedBy,
} from "./model_shard.ts";
import { OutboxModel } from "./outbox_model.ts";
import { firstTurn } from "../structures/work.ts";
import { type Arrived, byId, PartitionModel } from "./partition_model.ts";
import { RedriveListModel } from "./redrive_model.ts";
import { ScheduleListModel } from "./schedule_model.ts";
import { PublishedModel, SessionListModel } from "./session_model.ts";
import { TopicsModel } from "./topics_model.ts";
import { JobBatchHeader } from "../../../format/job_batch.ts";
import { publisherIdOf } from "../partition/job_publishers.ts";

/** The reference model of shard 0. */
export class Model implements ModelShard {
  /** In order of creation or arrival. */
  readonly partitions: PartitionModel[] = [];
  readonly sessions = new SessionListModel(this, this.partitions);
  readonly catalog: CatalogModel = new CatalogModel(this);
  readonly topics: TopicsModel = new TopicsModel(this, {
    create: (command) => this.partitions.push(new PartitionModel(command, this, true)),
    delete: (partitionId) => this.#deletePartition(partitionId),
  });
  readonly access = new AccessModel(() => this.level);
  readonly schedules = new ScheduleListModel();
  readonly redrives = new RedriveListModel();
  readonly outbox: OutboxModel;
  readonly clientNames = new Map<number, string>();
  effects: ModelEffects = noEffects();
  nowMs = 0;
  level = 0;
  calendarAheadMs = 0;
  index = 0;
  /** The ids of the retired partitions. */
  readonly retired = new Set<number>();
  #deleted = new Set<number>();
  /** The messages published since a full slice, while due work is left over. */
  #sinceSlice = Infinity;

  /** The command that is being applied. */
  #command: Command | undefined;

  constructor(readonly limits: ModelLimits) {
    this.outbox = new OutboxModel(
      limits.outboxTransfers,
      limits.outboxDeadLetters,
      limits.outboxQueueBytes,
      this,
    );
  }

  apply(meta: CommandMeta, command: Command): ModelReply {
    this.#command = command;
    const previous = { index: this.index, nowMs: this.nowMs, level: this.level };
    this.effects = noEffects();
    this.nowMs = Math.max(this.nowMs, meta.timestampMs);
    this.index = meta.index;
    if (command.kind === "beginTerm") {
      this.sessions.detachAll();
      for (const { consumers } of this.partitions) consumers.renewAll();
      for (const { cancellations } of this.partitions) cancellations.renew(this.nowMs);
    }
    const wasBehind = this.#sinceSlice < Infinity;
    if (command.kind === "tick") this.#sinceSlice = Infinity;
    if (command.kind === "publish" || command.kind === "transfer") {
      this.#sinceSlice += command.count;
    }
    const isDeferred = this.#sinceSlice < this.limits.dueAtOnce;
    if (!isDeferred) this.#sinceSlice = this.#advanceTime(wasBehind) ? 0 : Infinity;
    for (const { jobBatches } of this.partitions) jobBatches.observe();
    const acking = "results" in command ? this.#partition(command.partitionId)?.jobs : undefined;
    if (acking !== undefined) acking.hasResults = true;
    const reply = this.#execute(meta, command);
    this.topics.deleteUnused();
    if (acking !== undefined) acking.hasResults = false;
    for (const { jobBatches } of this.partitions) jobBatches.observe();
    for (const partition of byId(this.partitions)) partition.dispatch();
    for (const { jobBatches } of this.partitions) jobBatches.observe();
    for (const { consumers } of byId(this.partitions)) consumers.reportDrained();
    const isBehind = this.level >= 4 && this.nextDeadlineMs()! <= this.nowMs;
    if (!isBehind) this.#sinceSlice = Infinity;
    this.sessions.trimWindows(previous);
    return reply;
  }

  /** Passes an entry that the model does not implement, at the time of the last one. */
  skip(index: number): void {
    const previous = { index: this.index, nowMs: this.nowMs, level: this.level };
    this.index = index;
    this.sessions.trimWindows(previous);
  }

  nextDeadlineMs(): number | undefined {
    const deadlines = [
      ...this.partitions.map(({ firstDeadlineMs }) => firstDeadlineMs).filter(isFinite),
      ...this.sessions.all.filter(({ state }) => state !== "attached").map((s) => s.deadlineMs),
    ];
    return deadlines.length === 0 ? undefined : Math.min(...deadlines);
  }

  lowestLiveEntryIndex(): number | undefined {
    return this.liveEntries()[0];
  }

  /**
   * The entries that hold a live, retained or in-transit message, a result or a checkpoint,
   * ascending.
   */
  liveEntries(): number[] {
    const live = [
      ...this.partitions.flatMap(({ messages, history: { kept } }) =>
        messages.filter((message) => isLive(message) || kept.has(message.offset))
      ),
      ...this.partitions.flatMap(({ copies }) => copies.lanes.flatMap(({ messages }) => messages)),
      ...this.outbox.transfers,
    ];
    const results = [
      ...this.partitions.flatMap(({ jobs }) => jobs.entries),
      ...this.partitions.flatMap(({ messages }) => messages.filter(isLive))
        .flatMap(({ checkpoint }) => checkpoint?.entryIndex ?? []),
      ...this.outbox.transfers.flatMap(({ death }) => death?.checkpointIndex ?? []),
    ];
    return [...new Set(live.map(({ entryIndex }) => entryIndex).concat(results))].sort((a, b) =>
      a - b
    );
  }

  held(consumer: ModelConsumer): ModelMessage[] {
    return this.#partition(consumer.partitionId)!.consumers.held(consumer);
  }

  /** The drained partitions of growing queues. */
  drained(): { partitionId: number; revision: number }[] {
    return this.partitions.filter(({ isDrained }) => isDrained)
      .map(({ id, revision }) => ({ partitionId: id, revision }));
  }

  get historyShare(): number {
    if (this.level >= 5) return this.limits.historyBytes;
    const count = this.partitions.filter(({ history }) => history.windowMs > 0).length;
    let shares = 1;
    while (shares < count) shares *= 2;
    return Math.floor(this.limits.historyBytes / shares);
  }

  trimHistories(): void {
    for (const { history } of this.partitions) history.trim(this.historyShare, this.clientNames);
  }

  /**
   * Simulates a partition's move to another shard and back. Only its log locations change, and its
   * consumers must reattach.
   */
  carried(partition: PartitionModel, arrived: Arrived): void {
    this.effects = noEffects();
    this.partitions.splice(this.partitions.indexOf(partition), 1);
    this.partitions.push(partition);
    for (const { published } of this.sessions.all) {
      const own = published.get(partition.id);
      if (!published.delete(partition.id)) continue;
      published.set(partition.id, own!);
      if (this.level >= 6) own!.forgetAllBut(this.limits.windowBatchesKept);
    }
    partition.arrive(arrived);
    partition.dispatch();
  }

  retire(partitionId: number): void {
    this.#deletePartition(partitionId);
    this.retired.add(partitionId);
  }

  deleteOwnedBy(sessionId: number): void {
    for (const { info: { name, owner } } of this.catalog.queues) {
      if (owner === sessionId) this.catalog.delete({ kind: "deleteQueue", name });
    }
  }

  publishedBy(position: number): PublishedBy {
    const command = this.#command!;
    if (command.kind === "transfer") {
      const publisher = command.publishers?.[position];
      return publisher ? { publisher } : {};
    }
    if (this.level < 7 || this.access.users.length === 0) return {};
    const named = command.kind === "publish"
      ? command.publisher ?? publisherIdOf(this.sessions.find(command.sessionId)!.user)
      : command.kind === "fireSchedule"
      ? this.schedules.all.find(({ number }) => number === command.number)!.publisher
      : "publisher" in command && command.publisher;
    return { publisher: named || publisherIdOf(undefined) };
  }

  isAttached(sessionId: number): boolean {
    return this.sessions.find(sessionId)?.state === "attached";
  }

  /** Returns whether it did as much as one command may. */
  #advanceTime(wasBehind: boolean): boolean {
    let left = this.limits.dueAtOnce;
    if (wasBehind && this.level >= 6) {
      const due = byId(this.partitions).filter((one) => one.firstDeadlineMs <= this.nowMs);
      const share = Math.ceil(left / due.length);
      const first = firstTurn(this.index, due.length);
      for (const partition of [...due.slice(first), ...due.slice(0, first)]) {
        if (left > 0) left -= partition.advanceTime(Math.min(share, left));
      }
    }
    while (left > 0) {
      const partition = this.partitions
        .filter(({ firstDeadlineMs }) => firstDeadlineMs <= this.nowMs)
        .sort((a, b) => a.firstDeadlineMs - b.firstDeadlineMs || a.id - b.id)[0];
      if (partition === undefined) break;
      left -= partition.advanceTime(left);
    }
    return this.sessions.advanceTime() || left <= 0;
  }

  #execute(meta: CommandMeta, command: Command): ModelReply {
    if (this.level < (declarationOf(command.kind).level ?? 0)) return refused("overloaded");
    switch (command.kind) {
      case "publish":
        return this.#publish(meta, command);
      case "settle":
        return this.#settle(command);
      case "settleGroup":
        return { kind: "settledGroup", replies: command.settles.map((one) => this.#settle(one)) };
      case "settleAndPublish":
        return this.#settleAndPublish(meta, command);
      case "receive":
        return this.#receive(command);
      case "transfer":
        return this.#transfer(meta, command);
      case "transferDone": {
        const freed = this.outbox.queuesOf(command.ids);
        this.outbox.done(command.ids);
        for (const partition of byId(this.partitions)) partition.sendPending(freed);
        return { kind: "ok" };
      }
      case "rerouteTransfers":
        this.outbox.reroute(command);
        for (const partition of byId(this.partitions)) partition.sendPending([command.queue]);
        return { kind: "ok" };
      case "divertDeadLetters": {
        const freed = this.outbox.queuesOf(command.ids);
        this.outbox.divert(command);
        for (const partition of byId(this.partitions)) partition.sendPending(freed);
        return { kind: "ok" };
      }
      case "answerRequest": {
        const freed = this.outbox.queuesOf([command.id]);
        this.outbox.forwardToRequester(command.id, command.queue);
        if (this.level >= 3) {
          for (const partition of byId(this.partitions)) partition.sendPending(freed);
        }
        return { kind: "ok" };
      }
      case "createTopic":
      case "deleteTopic":
      case "subscribe":
      case "unsubscribe":
        return this.topics.apply(command);
      case "startRedrive":
      case "cancelRedrive":
      case "moveDeadLetters":
      case "failRedrive": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        return this.redrives.apply(command, partition, this);
      }
      case "createBatch":
      case "sealBatch":
      case "cancelBatch":
      case "reportBatch":
      case "finishMembers":
      case "batchAnnounced": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        return command.kind === "createBatch"
          ? partition.createBatch(meta, command)
          : partition.jobBatches.apply(command);
      }
      case "dropFinishedBatches":
        return this.#partition(command.partitionId)?.jobBatches.dropFinished(command) ??
          refused("partitionNotFound");
      case "dropJobRecords": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        const { jobs, jobBatches } = partition;
        jobs.evictErrors(command.errorsOf ?? []);
        const keptFromMs = jobs.evict(command.records) ?? 0;
        jobBatches.finishedLists = jobBatches.finishedLists.filter(({ finishedAtMs }, at) =>
          at >= command.records || finishedAtMs >= keptFromMs
        );
        return { kind: "ok" };
      }
      case "openSession":
        return this.sessions.open(command);
      case "attachSession":
        return this.sessions.attach(command);
      case "detachSession":
        this.sessions.detach(command);
        return { kind: "ok" };
      // Only an offline repair starts a quarantine.
      case "liftQuarantine":
        throw new Error("The model has no quarantine");
      case "removeProducers":
        return this.sessions.removeProducers(command);
      case "closeSession":
        this.sessions.close(command);
        return { kind: "ok" };
      case "attachConsumer":
      case "controlConsumer": {
        const isControl = command.kind === "controlConsumer";
        const { sessionId, partitionId, prefetch } = command;
        const partition = this.#partition(partitionId);
        if (this.sessions.find(sessionId) === undefined) return refused("sessionNotFound");
        if (!(prefetch >= (isControl ? 0 : 1) && prefetch <= 65_536)) {
          return refused("invalidArgument");
        }
        if (partition === undefined) return refused("partitionNotFound");
        const known = partition.consumers.find(sessionId, command.consumerId);
        const wasCounted = known !== undefined && !known.stopped;
        const consumer = partition.consumers.attach(command);
        if (consumer === undefined) return refused("exclusiveConsumer");
        if (isControl) partition.dispatcher.control(consumer, command);
        if (wasCounted && consumer.stopped) partition.retireIfAbandoned();
        return { kind: "ok" };
      }
      case "detachConsumer": {
        const { sessionId, consumerId, partitionId } = command;
        const partition = this.#partition(partitionId);
        const consumer = partition?.consumers.find(sessionId, consumerId);
        if (consumer !== undefined) partition!.endConsumer(consumer);
        return { kind: "ok" };
      }
      case "beginTerm":
      case "tick":
        return { kind: "ok" };
      case "raiseLevel":
        if (this.level < 2 && command.level >= 2) {
          const nowMs = this.nowMs + this.calendarAheadMs;
          this.schedules.markStale(({ lastMs }) => lastMs > nowMs);
        }
        if (this.level < 4 && command.level >= 4) {
          this.level = command.level;
          for (const partition of byId(this.partitions)) partition.sendPending([]);
        }
        this.level = Math.max(this.level, command.level);
        return { kind: "ok" };
      case "setCalendar": {
        const laterMs = this.calendarAheadMs - command.aheadMs;
        this.calendarAheadMs = command.aheadMs;
        if (this.level >= 2 && laterMs > 0) this.schedules.markStale();
        for (const message of this.partitions.flatMap(({ messages }) => messages)) {
          if (message.state === "delayed" && message.isDated) message.dueMs += laterMs;
        }
        return { kind: "ok" };
      }
      case "createPartition":
        return this.#createPartition(command);
      case "updatePartition": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        partition.update(command);
        return { kind: "ok" };
      }
      case "inheritTexts": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        if (command.awaitedKeys && this.level < 6) return refused("overloaded");
        partition.inherit(command);
        return { kind: "ok" };
      }
      case "indexKeys": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        const { keys, messages } = partition;
        if (keys.unindexed?.from !== command.fromOffset) return { kind: "ok" };
        for (const message of command.offsets.map((offset) => messages[offset]!)) {
          if (!isLive(message) || message.key !== undefined) continue;
          message.key = message.givenKey;
          keys.wake(messages, message.key);
        }
        const { end } = keys.unindexed;
        keys.unindexed = command.nextOffset < end ? { from: command.nextOffset, end } : undefined;
        return { kind: "ok" };
      }
      case "unblockKeys": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        const { keys, messages } = partition;
        for (const token of command.tokens) keys.unblock(messages, (one) => one === token);
        return { kind: "ok" };
      }
      case "shortenWindows": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        partition.shortenWindows(command);
        return { kind: "ok" };
      }
      case "throttlePartition": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        partition.throttle(command.isThrottled, command.deliveries, command.historyBytes);
        return { kind: "ok" };
      }
      case "purgePartition": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        return { kind: "purged", count: partition.purge(command.leased) };
      }
      case "purgeIncoming": {
        const { queue } = command;
        const lost = this.outbox.transfers.filter(({ target, as }) =>
          target.queue === queue && as !== "member"
        );
        this.outbox.done(lost.map(({ id }) => id));
        const count = this.partitions.reduce((sum, { copies }) => sum + copies.drop(queue), 0);
        for (const partition of byId(this.partitions)) partition.sendPending([queue]);
        return { kind: "purged", count: count + lost.length };
      }
      case "retirePartition": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        const { settings, consumers, messages, copies } = partition;
        if (settings.deletionProtection) return refused("queueProtected");
        if (settings.partitions > 1) return refused("invalidArgument");
        if (command.ifUnused && consumers.counted.length > 0) return refused("queueInUse");
        const hasCopies = copies.lanes.some(({ messages }) => messages.length > 0);
        if (command.ifEmpty && (messages.some(isLive) || hasCopies)) {
          return refused("queueNotEmpty");
        }
        this.retire(partition.id);
        return { kind: "purged", count: messages.filter(isWaiting).length };
      }
      case "deletePartition":
        this.retired.delete(command.partitionId);
        this.#deletePartition(command.partitionId);
        return { kind: "ok" };
      case "cancelJob":
      case "removeMessage":
      case "promoteMessage": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        const message = partition.messages[command.offset];
        if (message === undefined) return refused("messageNotFound");
        if (command.kind === "cancelJob") return partition.cancelJob(message, command);
        if (!isLive(message)) return refused("messageGone");
        if (!isWaiting(message)) return refused("messageLeased");
        if (command.kind === "promoteMessage") return partition.promote(message);
        partition.remove(message);
        return { kind: "ok" };
      }
      case "saveCheckpoint":
      case "setCooldown":
      case "liftCooldowns": {
        const sessionId = command.kind === "saveCheckpoint" ? command.sessionId ?? 0 : 0;
        if (sessionId !== 0 && !this.sessions.find(sessionId)) return refused("sessionNotFound");
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        if (command.kind === "setCooldown") return partition.setCooldown(command);
        if (command.kind === "liftCooldowns") return partition.liftCooldowns(command);
        return { kind: "settled", statuses: [partition.saveCheckpoint(command)] };
      }
      case "reportProgress": {
        const { sessionId = 0 } = command;
        if (sessionId !== 0 && this.sessions.find(sessionId) === undefined) {
          return refused("sessionNotFound");
        }
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        if (!partition.jobs.isEnabled) return refused("noJobRecords");
        partition.jobs.hasSkipped = false;
        const statuses = partition.reportProgress(command);
        return partition.jobs.hasSkipped
          ? refused("jobRecordsFull")
          : { kind: "settled", statuses };
      }
      case "replay": {
        const partition = this.#partition(command.partitionId);
        if (partition === undefined) return refused("partitionNotFound");
        const { history, settings } = partition;
        if (settings.historyMs === 0) return refused("noHistory");
        const { sinceMs, untilIndex } = command;
        return { kind: "replayed", count: history.replay(sinceMs, untilIndex, this.nowMs) };
      }
      case "createQueue": {
        const { owner } = command;
        const state = owner === undefined
          ? "attached"
          : this.sessions.find(owner)?.state ?? "ended";
        if (state === "ended") return refused("sessionNotFound");
        return this.catalog.declare(this.catalog.create(command), command);
      }
      case "editQueue":
        return this.catalog.declare(this.catalog.edit(command), command);
      case "setPolicy":
        return this.level < ("memoryQuotaBytes" in command.policy ? 5 : 4)
          ? refused("overloaded")
          : this.catalog.policies.set(command.policy);
      case "deletePolicy":
        return this.catalog.policies.delete(command.name);
      case "deleteQueue":
        return this.catalog.delete(command);
      case "reportUniqueKeys":
        this.catalog.reportUniqueKeys(command);
        return { kind: "ok" };
      case "partitionDone":
        this.catalog.done(command);
        return { kind: "ok" };
      case "moveQueue":
        return this.catalog.move(command);
      case "cancelMove":
        return this.catalog.cancelMove(command);
      case "partitionMoved":
        this.catalog.moved(command);
        return { kind: "ok" };
      case "closePartition":
      case "leavePartition":
      case "arriveMessages":
      case "arriveResults":
      case "arriveRecords":
      case "arriveCheckpoint":
      case "arriveState":
        throw new Error("A move is one step here: see `carried`");
      case "setUser":
      case "removeUser": {
        const dateMs = Math.max(0, this.nowMs + this.calendarAheadMs);
        const { loginsEnded } = this.effects;
        return command.kind === "setUser"
          ? this.access.set(command, dateMs, loginsEnded)
          : this.access.remove(command.name, dateMs, loginsEnded);
      }
      case "copyUsers":
        return refused("invalidArgument");
      case "addShards":
      case "foundShards":
      case "shardsAdded":
      case "beginMembers":
      case "addNode":
      case "removeNode":
      case "moveNode":
      case "drainNode":
      case "followMembers":
      case "restoreQueue":
      case "endRestoration":
      case "stageQueue":
      case "commitRestoration":
      case "abortRestoration":
      case "recordBackup":
      case "restoreUsers":
        // Covered by `shard_count_test.ts`, `member_commands_test.ts` and
        // `restored_queues_test.ts`.
        throw new Error(`The model does not know ${command.kind}`);
      case "addSchedule":
      case "removeSchedule":
      case "pauseSchedule":
      case "resumeSchedule":
      case "fireSchedule":
      case "planSchedule":
        return this.#schedule(meta, command);
    }
  }

  #createPartition(command: CommandOf<"createPartition">): ModelReply {
    const { partitionId, settings, paused = false, revision = 0, growingFrom } = command;
    const { feedPartitions = [] } = command;
    if (this.#deleted.has(partitionId)) return refused("partitionNotFound");
    const known = this.#partition(partitionId);
    if (known !== undefined) {
      known.update({ settings, paused, revision, growingFrom, feedPartitions });
    } else {
      const partition = new PartitionModel(command, this);
      this.partitions.push(partition);
      partition.remember();
    }
    return { kind: "ok" };
  }

  #deletePartition(partitionId: number): void {
    this.#deleted.add(partitionId);
    this.schedules.forgetPartition(partitionId);
    this.redrives.forgetPartition(partitionId);
    this.sessions.forgetPartition(partitionId);
    const partition = this.#partition(partitionId);
    if (partition === undefined) return;
    this.partitions.splice(this.partitions.indexOf(partition), 1);
    for (const { sessionId, consumerId } of partition.consumers.all) {
      this.effects.consumersEnded.push({ sessionId, consumerId, partitionId });
    }
  }

  #schedule(meta: CommandMeta, command: ScheduleCommand): ModelReply {
    const partition = this.#partition(command.partitionId);
    if (partition === undefined) return refused("partitionNotFound");
    const verdict = this.schedules.apply(
      meta.index,
      this.nowMs + this.calendarAheadMs,
      this.calendarAheadMs,
      this.level,
      command,
    );
    if (verdict.kind === "fire" && command.kind === "fireSchedule") {
      const home = this.#movedTo(partition, 0, command.labels);
      const target = { queue: partition.queueName, partition: home ?? 0 };
      if (home !== undefined && this.outbox.takesFor(target) && this.outbox.hasBytesFor(target)) {
        this.outbox.put(
          { target, entryIndex: this.index, position: 0, ...this.publishedBy(0) },
          command.bytes,
        );
        return { kind: "ok" };
      }
      const reply = partition.store(meta, 1, command.bytes, command.details, 0, command.labels);
      if (this.level >= 6 && "repeats" in reply && reply.repeats) {
        this.schedules.countSkipped(command.number);
      }
      return reply;
    }
    return verdict as ModelReply;
  }

  #publish(meta: CommandMeta, command: PublishCommand): ModelReply {
    const { sessionId, partitionId, baseSequence: base, count, bytes } = command;
    const session = this.sessions.find(sessionId);
    if (session === undefined) return refused("sessionNotFound");
    if (this.#deleted.has(partitionId)) return refused("partitionNotFound");
    const partition = this.#partition(partitionId);
    let published = session.published.get(partitionId);
    if (published === undefined) {
      if (partition !== undefined && base > 0) return refused("sequenceGap");
      published = new PublishedModel(base);
      session.published.set(partitionId, published);
    }
    const answer = published.answer(base, count, this.limits.windowBatches);
    if (answer !== undefined) return answer;
    let reply: ModelReply = refused("partitionNotFound");
    if (partition !== undefined) {
      const { partitionCount = 0, details } = command;
      if (partitionCount > 0 && partitionCount < partition.settings.partitions) {
        return refused("queueGrown");
      }
      const asked = Array.from({ length: count }, (_, at) => details?.at(at) ?? {});
      const mustWait = ({ key, unique, uniqueForMs }: MessageDetails) =>
        unique !== undefined &&
        (uniqueForMs === undefined
          ? partition.holdsUnique(key ?? unique)
          : !partition.hasAllWindows);
      if (partition.isHolding && asked.some(mustWait)) return refused("queueGrowing");
      if (command.failsWhenFull) reply = partition.storeWhatFits(meta, command, asked);
      else if (partition.lacksCapacityFor(asked, command.batchMembers)) return refused("queueFull");
      else reply = partition.store(meta, count, bytes, details, sessionId, command.labels, command);
    }
    published.add({ base, count, reply });
    return reply;
  }

  #receive(command: CommandOf<"receive">): ModelReply {
    const { partitionId, leaseMs } = command;
    const partition = this.#partition(partitionId);
    if (partition === undefined) return refused("partitionNotFound");
    const lastsMs = leaseMs || partition.settings.leaseMs;
    const messages = partition.dispatcher.receive({ ...command, leaseMs: lastsMs });
    return { kind: "received", messages, endsAtMs: this.nowMs + lastsMs };
  }

  #settle(command: SettleCommand): ModelReply {
    const { sessionId, consumerId, partitionId } = command;
    const isLoose = sessionId === 0 && this.level >= 2;
    if (this.sessions.find(sessionId) === undefined && !isLoose) return refused("sessionNotFound");
    if (command.operation === 4 && this.level < 2) return refused("invalidArgument");
    const partition = this.#partition(partitionId);
    if (partition === undefined) return refused("partitionNotFound");
    if (isLoose) return { kind: "settled", statuses: partition.settleSessionless(command) };
    const consumer = partition.consumers.find(sessionId, consumerId);
    return { kind: "settled", statuses: partition.settle(consumer, command) };
  }

  #settleAndPublish(meta: CommandMeta, command: SettleAndPublishCommand): ModelReply {
    const { sessionId, consumerId, partitionId, offsets, deliveryCounts, targets } = command;
    const session = this.sessions.find(sessionId);
    const isSessionless = sessionId === 0 && this.level >= 3;
    if (session === undefined && !isSessionless) return refused("sessionNotFound");
    if (command.sequence < command.answeredBelow) return refused("invalidArgument");
    if (session) session.answeredBelow = Math.max(session.answeredBelow, command.answeredBelow);
    const isKnown = session?.settled.has(command.sequence) &&
      command.sequence >= session.answeredBelow;
    if (isKnown) return { kind: "settled", statuses: offsets.map(() => 0) };
    const partition = this.#partition(partitionId);
    if (partition === undefined) return refused("partitionNotFound");
    const consumer = partition.consumers.find(sessionId, consumerId);
    const statuses = offsets.map((offset, at) =>
      isSessionless
        ? partition.sessionlessAckStatus(consumerId, offset, deliveryCounts[at]!)
        : partition.isHeld(consumer, offset, deliveryCounts[at]!)
        ? 2
        : partition.cancellations.find(offset)
        ? 3
        : 1
    );
    if (statuses.some((status) => status !== 2)) return { kind: "settled", statuses };
    if (!this.outbox.takesAll(targets)) return refused("overloaded");
    const isForDead = partition.isDeadLetterPartition;
    const comesBack = isForDead && this.level >= 2 ? { as: "return" } as const : {};
    if (isForDead || !this.#storeReplies(meta, command)) {
      for (const [position, target] of targets.entries()) {
        const header = command.batchMembers?.headersOf(position)[JobBatchHeader.member];
        const isMember = !isForDead && partition.jobBatches.addChild(offsets, header);
        const as = isMember ? { as: "member" } as const : comesBack;
        const { length } = targets.filter(({ queue }) => queue === target.queue);
        const bytes = Math.ceil((command.bytes ?? 0) / length);
        this.outbox.put({
          target,
          entryIndex: this.index,
          position,
          ...as,
          ...this.publishedBy(position),
        }, bytes);
      }
    }
    if (session === undefined) {
      const acks = { ...command, kind: "settle", operation: 0 } as const;
      return { kind: "settled", statuses: partition.settleSessionless(acks) };
    }
    for (const offset of offsets) partition.ack(partition.messages[offset]!);
    session.settled.add(command.sequence);
    consumer!.unresponsive = false;
    partition.consumers.updateTurn(consumer!);
    return { kind: "settled", statuses: offsets.map(() => 0) };
  }

  /** Stores replies directly in their queue. Returns `false` if they need the outbox. */
  #storeReplies(meta: CommandMeta, { targets, replies }: SettleAndPublishCommand): boolean {
    if (replies === undefined || this.level < 3) return false;
    const { queue } = targets[0]!;
    const isBehind = this.outbox.transfers.some(({ target }) =>
      target.queue === queue && target.partition === 0
    );
    const place = this.catalog.queues.find(({ info }) => info.name === queue)?.info.partitions[0];
    const partition = place && this.#partition(place.id);
    if (isBehind || partition === undefined || partition.isFull) return false;
    partition.store(meta, targets.length, replies.bytes, undefined, 0, replies.labels);
    return true;
  }

  #transfer(meta: CommandMeta, command: TransferCommand): ModelReply {
    const { partitionId, sourceShard, firstId, lastId, count, bytes } = command;
    const partition = this.#partition(partitionId);
    if (partition === undefined) return refused("partitionNotFound");
    const takenId = partition.taken.get(sourceShard) ?? 0;
    if (firstId <= takenId) return { kind: "transferred", takenId };
    const homes = Array.from(
      { length: count },
      (_, at) =>
        command.details?.at(at).unique?.startsWith("flowmq-blocks-key/")
          ? undefined
          : this.#movedTo(partition, at, command.keys),
    );
    if (homes.some((home) => home !== undefined)) {
      return { kind: "transferred", takenId, grownTo: partition.settings.partitions };
    }
    const onlyUnblocks = homes.every((_, at) =>
      partition.keys.blockers.some(({ token }) => token === command.details?.at(at).unique)
    );
    const { blockers } = partition.keys;
    const isStuck = blockers.length > 0 &&
      partition.messages.every(({ state, key }) =>
        state !== "ready" || blockers.some((one) => one.key === key)
      );
    if (partition.isFull && !onlyUnblocks && !(isStuck && command.returning)) {
      return refused("queueFull");
    }
    const isExact = this.level >= 4 && !partition.isTopic &&
      partition.settings.overflow === "reject";
    if (isExact && count > 1 && !partition.fits(count, bytes)) {
      let capacity = count - 1;
      const each = Math.ceil(bytes / count);
      while (capacity > 1 && !partition.fits(capacity, capacity * each)) capacity--;
      return { kind: "transferred", takenId, capacity };
    }
    if (this.level >= 3 && count > 256 && !partition.fits(count, bytes)) {
      return { kind: "transferred", takenId };
    }
    const { details, keys, returning } = command;
    const labels = partition.isTopic && returning !== undefined
      ? { ...keys, ...returning } as MessageLabels
      : command.labels;
    const { firstOffset } = partition.store(meta, count, bytes, details, 0, labels, command);
    if (command.returning !== undefined) partition.jobs.link(firstOffset, command.returning);
    partition.taken.set(sourceShard, lastId);
    return { kind: "transferred", takenId: lastId, firstOffset };
  }

  /** The new partition of a message whose key has moved from this partition to a newer one. */
  #movedTo(partition: PartitionModel, position: number, keys?: MessageKeys): number | undefined {
    const { number, settings, isDeadLetterPartition: isForDead } = partition;
    if (this.level < 3 || isForDead) return undefined;
    const home = keys?.partitionOf(position, settings.partitions) ?? number;
    return home > number && keys?.partitionOf(position, number + 1) === number ? home : undefined;
  }

  #partition(id: number): PartitionModel | undefined {
    return this.partitions.find((partition) => partition.id === id);
  }
}
