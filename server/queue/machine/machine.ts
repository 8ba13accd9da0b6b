/**
 * The state machine of a shard. `apply` executes one log command, and produces a response and the
 * effects for the broker to perform.
 *
 * Every replica applies the same commands in the same order, and so has the same state at the same
 * index. This requires determinism: the machine reads no clock or random source, and iterates over
 * its tables in orders that the log determines. The current time is the timestamp of the entry
 * being applied; everything due by then happens before the command itself.
 *
 * A command never makes the machine throw. An invalid command is rejected, identically on every
 * replica. Only a bug throws, and that must halt the replica.
 *
 * @module
 */

import type { AccessTable } from "../tables/access.ts";
import { copyUsers, removeUser, restoreUsers, setUser } from "./access_commands.ts";
import { earlyRejection, isNewBatch, type PendingPublish } from "./admission.ts";
import { raiseLevel, setCalendar } from "./cluster_clock.ts";
import type { Catalog } from "../catalog/catalog.ts";
import { declarationOf } from "../../../format/command_table.ts";
import type { Command, CommandKind, CommandMeta, CommandOf } from "../../../format/commands.ts";
import { partsToMove } from "../moves/departures.ts";
import type { Effects } from "../messages/effects.ts";
import { invariant, unreachable } from "../structures/invariant.ts";
import {
  COMMAND_BOUNDS,
  isIntegerIn,
  type MachineLimits,
  resolveLimits,
} from "../../../format/limits.ts";
import type { MemberList } from "../../../format/member_list.ts";
import type { MachineCapture } from "./machine_capture.ts";
import { TablesRestorer } from "./machine_restorer.ts";
import type {
  LastBackups,
  PausedCommand,
  RetiredPartition,
  SnapshotPart,
  Throttles,
} from "../../../format/machine_snapshot.ts";
import type { JobMemory } from "../../../format/resources.ts";
import type { Partition } from "../partition/partition.ts";
import { type EvictableRecords, evictableRecords, measureJobMemory } from "./job_memory.ts";
import { countLive, type LiveCounts } from "../partition/live_counts.ts";
import type { JobCounts, PartitionFlow } from "../../../format/views/message_view.ts";
import type { TransferTarget } from "../../../format/transfer.ts";
import type { Outbox } from "../tables/outbox.ts";
import {
  answerRequest,
  divertDeadLetters,
  earlyAckRejection,
  earlyTransferRejection,
  purgeIncoming,
  rerouteTransfers,
  settleAndPublish,
  transfer,
  transferDone,
  type TransitLine,
  transitLines,
} from "./outbox_commands.ts";
import {
  arriveCheckpoint,
  arriveMessages,
  arriveRecords,
  arriveResults,
  arriveState,
  closePartition,
  leavePartition,
} from "./move_commands.ts";
import {
  changeMessage,
  createPartition,
  deletePartition,
  indexKeys,
  inheritTexts,
  publish,
  purgePartition,
  receive,
  replay,
  retirePartition,
  settle,
  shortenWindows,
  skipPublish,
  throttlePartition,
  unblockKeys,
  updatePartition,
} from "./partition_commands.ts";
import type { PartitionView } from "../partition/partition_view.ts";
import type { PartitionStats } from "../../../format/views/partition_stats.ts";
import { OK, type Reply } from "../../../format/replies.ts";
import type { Quarantine } from "../tables/quarantine.ts";
import {
  dropPartition,
  isDamaged,
  liftQuarantine,
  quarantinePartition,
} from "./quarantine_commands.ts";
import { cancelRedrive, failRedrive, moveDeadLetters, startRedrive } from "./redrive_commands.ts";
import type { RedriveTable } from "../tables/redrive_table.ts";
import {
  addSchedule,
  fireSchedule,
  pauseSchedule,
  planSchedule,
  removeSchedule,
  resumeSchedule,
} from "./schedule_commands.ts";
import type { ScheduleTable } from "../tables/schedule_table.ts";
import {
  attachConsumer,
  attachSession,
  beginTerm,
  closeSession,
  detachConsumer,
  detachSession,
  expireSessions,
  openSession,
  removeProducers,
} from "./session_commands.ts";
import type { SessionInfo } from "../sessions/session_table.ts";
import { changeMembers } from "./member_commands.ts";
import {
  applyBackupCommand,
  defineQueue,
  moveQueue,
  notCatalog,
  partitionDone,
  partitionMoved,
  reportUniqueKeys,
  setPolicy,
} from "./catalog_commands.ts";
import { changeShards, type ShardCount } from "./shard_count.ts";
import type { TermHistory } from "../tables/term_history.ts";
import { ShardTables } from "./shard_tables.ts";
import { NULL_TALLY, type Tally } from "../messages/tally.ts";
import { hashAll } from "./state_hash.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import type { PartitionIdentity, QueueInfo } from "../../../format/queue_info.ts";
import {
  dropJobRecords,
  liftCooldowns,
  reportProgress,
  saveCheckpoint,
  setCooldown,
} from "./job_commands.ts";
import { CHECKPOINTS, type Checkpoints } from "../features/checkpoints.ts";
import { applyJobBatchCommand, dropFinishedBatches } from "./job_batch_commands.ts";
import type { JobBatchIndex } from "./job_batch_index.ts";
import {
  applyTopicCommand,
  deleteUnusedTopics,
  sourceRejection,
  topicInfo,
} from "./topic_commands.ts";
import type { TopicInfo } from "../../../format/topic.ts";
import { stepCount, stepsSince } from "../structures/work.ts";
import { releasesBefore, type ReleaseSlice } from "../partition/lease_releases.ts";
import type { MemoryLedger } from "../memory/memory_ledger.ts";

/** A pending move of a partition to another shard. */
export interface PartitionMove {
  readonly partitionId: number;
  readonly queueName: string;
  /** The last queue revision that the partition applied. */
  readonly revision: number;
  /** The target shard. */
  readonly shard: number;
  /** Whether the partition is closed: frozen, so that its state can be copied to the target. */
  readonly isClosed: boolean;
}

/** The full state of a closed partition: one that is frozen for a move to another shard. */
export interface ClosedPartitionState {
  readonly partition: PartitionView;
  /** The log time at which it was closed, and the wall clock's offset at that time. */
  readonly closedMs: number;
  readonly calendarAheadMs: number;
  /** Generates the state as snapshot parts, which are the same on every call. */
  parts(): Generator<SnapshotPart>;
  /** The same, without the job records if a move copies those in advance. */
  uncopiedParts(): Generator<SnapshotPart>;
}

export interface MachineOptions {
  /** The number of the shard. Shard 0 keeps the catalog. */
  readonly shard: number;
  /** Must be the same on every replica, for as long as the log exists. @default {DEFAULT_LIMITS} */
  readonly limits?: Partial<MachineLimits>;
  /** Whether a restore rejects a state that breaks an invariant. @default {true} */
  readonly checksInvariants?: boolean;
}

/** Builds a machine from the parts of a snapshot. */
export interface MachineRestorer {
  /**
   * Adds the next part. Throws a `RangeError` if it is out of order, or the snapshot is of another
   * version or shard.
   */
  take(part: SnapshotPart): void;
  /** Returns the machine. Throws a `RangeError` if parts are missing. */
  finish(): ShardMachine;
}

/**
 * The replicated state of one shard.
 *
 * @example Publish, deliver, ack
 * ```ts
 * import { assertEquals } from "@std/assert";
 * import { queueSettings } from "../../../format/settings.ts";
 *
 * const machine = new ShardMachine({ shard: 0 });
 * const meta = (index: number) => ({ index, term: 1, timestampMs: 1_000 + index });
 * const settings = queueSettings();
 * machine.apply(meta(1), {
 *   kind: "createPartition", partitionId: 1, queueId: 1, queueName: "jobs", partitionNumber: 0, settings,
 * });
 * machine.apply(meta(2), { kind: "openSession", timeoutMs: 10_000, clientName: "demo" });
 * machine.apply(meta(3), {
 *   kind: "attachConsumer", sessionId: 2, consumerId: 1, partitionId: 1, prefetch: 10, drain: false,
 * });
 * machine.apply(meta(4), {
 *   kind: "publish", sessionId: 2, partitionId: 1, baseSequence: 0, count: 3, bytes: 12,
 * });
 * assertEquals(machine.effects.deliveries.count, 3);
 * machine.apply(meta(5), {
 *   kind: "settle", sessionId: 2, consumerId: 1, partitionId: 1, operation: 0,
 *   offsets: [0, 1, 2], deliveryCounts: [1, 1, 1],
 * });
 * assertEquals(machine.partition(1)?.stats().acked, 3);
 * ```
 */
export class ShardMachine {
  readonly shard: number;

  #tables: ShardTables;
  #steps = 0;

  /** Creates the machine for an empty log. Throws a `RangeError` if an option is out of range. */
  constructor(options: MachineOptions) {
    if (!isIntegerIn(options.shard, 0, COMMAND_BOUNDS.shardCountMax - 1)) {
      throw new RangeError(
        `A shard number must be a non-negative integer: current value is ${options.shard}`,
      );
    }
    this.shard = options.shard;
    this.#tables = new ShardTables(options.shard, resolveLimits(options.limits));
  }

  /** The effects of the last `apply`. The next call reuses the arrays. */
  get effects(): Effects {
    return this.#tables.effects;
  }

  /** The work of the last `apply`: see `work.ts`. */
  get steps(): number {
    return this.#steps;
  }

  /** The index of the last command applied, 0 before the first. */
  get appliedIndex(): number {
    return this.#tables.appliedIndex;
  }

  /** Log time: the highest timestamp applied. */
  get timestampMs(): number {
    return this.#tables.nowMs;
  }

  /** The wall clock's offset from log time: see `cluster_clock.ts`. */
  get calendarAheadMs(): number {
    return this.#tables.calendarAheadMs;
  }

  /** The feature level: see `feature_level.ts`. */
  get level(): number {
    return this.#tables.level;
  }

  get terms(): TermHistory {
    return this.#tables.terms;
  }

  /**
   * Applies one command. A slice of the work that is due at its timestamp happens first. Afterward,
   * ready messages are delivered to consumers with credit.
   *
   * @param hasClients Whether the effects will be performed. If not, they omit the deliveries.
   */
  apply(meta: CommandMeta, given: Command, hasClients = true): Reply {
    const tables = this.#tables;
    const rejection = tables.quarantine.rejection(given);
    const command = rejection === undefined ? given : TICK;
    invariant(meta.index > tables.appliedIndex, "Commands are applied in log order");
    tables.activePartitionId = 0;
    const stepsBefore = stepCount();
    tables.effects.clear();
    tables.effects.hasClients = hasClients;
    const { appliedIndex: previousIndex, nowMs: previousMs, publishers } = tables;
    tables.appliedIndex = meta.index;
    if (meta.timestampMs > tables.nowMs) tables.nowMs = meta.timestampMs;
    // Restarts session timeouts and leases before any can expire, because no client could meet its
    // deadline while there was no leader.
    if (command.kind === "beginTerm") beginTerm(tables);
    const isSliceFull = tables.defersDueWork(command) || this.#processDue();
    tables.activePartitionId = "partitionId" in command ? command.partitionId : 0;
    const reply = this.#execute(meta, command);
    if (tables.catalog?.topics.unused.size) deleteUnusedTopics(tables, tables.catalog);
    tables.dispatch();
    if (isSliceFull) tables.checkBehind();
    if (
      publishers.isTrimDue(previousIndex, previousMs, tables) &&
      hasFeature(tables.level, "trimmedWindows")
    ) publishers.trim(tables, tables.sessions);
    if (hasFeature(tables.level, "termHistory")) {
      tables.terms.applied(meta, hasFeature(tables.level, "replicaChecks"));
    }
    this.#steps = stepsSince(stepsBefore);
    return rejection ?? reply;
  }

  /**
   * The next deadline, in milliseconds since the epoch; `undefined` if there is none. A leader
   * without other traffic proposes a `tick` then.
   *
   * @param untilMs Ignores later deadlines. This saves checking each partition whose leases have
   *   been acked since the last call.
   */
  nextDeadlineMs(untilMs = Infinity): number | undefined {
    return this.#tables.nextDeadlineMs(untilMs);
  }

  /** The ids of the partitions that need log entries. */
  partitionsInLog(): number[] {
    return [...this.#tables.partitions.busy].filter((one) => one.firstEntryIndex !== undefined)
      .map(({ identity }) => identity.id);
  }

  /**
   * The oldest log entry still needed for message bodies, or `undefined`. The cost is linear in
   * partitions and transfers, not in messages.
   */
  lowestLiveEntryIndex(): number | undefined {
    let lowest = this.#tables.outbox.firstEntryIndex;
    for (const { firstEntryIndex } of this.#tables.partitions.busy) {
      if (firstEntryIndex !== undefined && firstEntryIndex < (lowest ?? Infinity)) {
        lowest = firstEntryIndex;
      }
    }
    for (const firstEntryIndex of this.#tables.movingEntryIndexes()) {
      if (firstEntryIndex < (lowest ?? Infinity)) lowest = firstEntryIndex;
    }
    return lowest;
  }

  /** This shard's copy of the cluster's users. */
  get access(): Pick<
    AccessTable,
    | "isOpen"
    | "size"
    | "find"
    | "list"
    | "listWithSecrets"
    | "login"
    | "allows"
    | "allowsPrefix"
    | "allowsSome"
    | "joinsLeft"
    | "findKey"
    | "sees"
    | "revision"
    | "revoked"
    | "changesSince"
  > {
    return this.#tables.access;
  }

  session(id: number): SessionInfo | undefined {
    return this.#tables.sessions.get(id)?.info(this.#tables.publishers.count(id));
  }

  /** The number of a user's consumers in this shard. */
  consumersOf(user: string): number {
    return this.#tables.sessions.consumersOf(user);
  }

  /** All sessions, in order of opening or arrival. */
  sessions(): SessionInfo[] {
    const { sessions, publishers } = this.#tables;
    return Array.from(sessions.values(), (session) => session.info(publishers.count(session.id)));
  }

  /**
   * A view of a local partition, valid until the next command. A quarantined one can be read too.
   */
  partition(id: number): PartitionView | undefined {
    return (this.#tables.partitions.peek(id) ?? this.#quarantined(id))?.view();
  }

  #quarantined(id: number): Partition | undefined {
    return this.#tables.departures.quarantined.get(id)?.partition;
  }

  get quarantine(): Pick<
    Quarantine,
    "isEmpty" | "rejection" | "rejectionFor" | "pausedPartitions" | "capture"
  > {
    return this.#tables.quarantine;
  }

  /** Why the quarantine keeps a command out of the log, if it does. */
  quarantineRejection(command: Command): Reply | undefined {
    return this.#tables.quarantine.rejection(command) ?? sourceRejection(this.#tables, command);
  }

  /** The identity of a local partition, even if it is closed (frozen for a move). */
  identity(id: number): PartitionIdentity | undefined {
    const { partitions, departures } = this.#tables;
    return partitions.identity(id) ?? departures.find(id)?.partition.identity;
  }

  /** The next offset of a recently deleted partition; 0 if it is unknown. */
  endOffsetOf(partitionId: number): number {
    return this.#tables.tombstones.endOffsetOf(partitionId);
  }

  /** An offset above that of every message that this shard has had, as far as it remembers. */
  get highestOffset(): number {
    const { catalog, partitions, tombstones, departures } = this.#tables;
    return Math.max(
      ...departures.quarantined.values().map(({ partition }) => partition.nextOffset),
      catalog?.floors.highest ?? 0,
      partitions.highestOffset,
      tombstones.highestOffset,
    );
  }

  stats(id: number): PartitionStats | undefined {
    const stats = this.#tables.partitions.stats(id);
    if (stats !== undefined || this.#tables.quarantine.isEmpty) return stats;
    const frozen = this.#quarantined(id)?.stats();
    // Clients reject a response with a negative count.
    return frozen &&
      Object.fromEntries(
        Object.entries(frozen).map(([name, n]) => [name, Math.max(0, n)]),
      ) as never;
  }

  /** The total deliveries of a partition, including redeliveries. */
  delivered(id: number): number {
    return this.#tables.partitions.delivered(id);
  }

  /** The failed attempts that this node has applied since it loaded a partition. */
  failedAttempts(id: number): number {
    return this.#tables.partitions.failuresOf(id)?.count ?? 0;
  }

  /** The retries, failures and job records of a partition. */
  jobCounts({ partitionId, acked }: PartitionStats): JobCounts {
    return this.#tables.partitions.jobCounts(partitionId, acked, this.#quarantined(partitionId));
  }

  /** The number of messages in a partition that `receive` can lease. */
  available(id: number): number {
    return this.#tables.partitions.findBusy(id)?.dispatcher.available ?? 0;
  }

  /**
   * The checkpoints of a partition. Its last deliveries may be sent after it was frozen for a move.
   */
  checkpointsOf(id: number): Pick<Checkpoints, "get"> | undefined {
    const { partitions, departures } = this.#tables;
    return (partitions.findBusy(id) ?? departures.find(id)?.partition)?.features.get(CHECKPOINTS);
  }

  /** Whether a change of settings is still in progress in a partition. */
  hasBulkChange(id: number): boolean {
    return this.#tables.partitions.findBusy(id)?.hasBulkChange ?? false;
  }

  /** See {@linkcode releasesBefore}. */
  releasesBefore(
    close: CommandOf<"closeSession" | "detachConsumer">,
  ): Generator<ReleaseSlice, undefined> {
    return releasesBefore(this.#tables, close);
  }

  /** The counters of each partition, except those that never had a message. */
  flows(): Iterable<readonly [id: number, flow: PartitionFlow]> {
    return this.#tables.partitions.flows();
  }

  /** All local partitions, in creation order. */
  partitions(): IteratorObject<PartitionView, undefined> {
    return this.#tables.partitions.all().map((partition) => partition.view());
  }

  /** All local partitions, followed by those that are quarantined or closed for a move. */
  readablePartitions(): PartitionView[] {
    const frozen = this.#tables.departures.closed;
    return [...this.partitions(), ...Array.from(frozen, ({ partition }) => partition.view())];
  }

  /** Counts live messages and consumers. The cost is linear in the partitions that have any. */
  liveCounts(): LiveCounts {
    return countLive(this.#tables.partitions.busy);
  }

  /** The memory that its state uses. */
  get memory(): Omit<MemoryLedger, "changed" | "postpone"> {
    return this.#tables.memory;
  }

  /**
   * The memory for job records; `undefined` if none is in use.
   *
   * @param stateBytesMax The memory for the state of all queues.
   */
  jobMemory(stateBytesMax = Infinity): JobMemory | undefined {
    return measureJobMemory(this.#tables, stateBytesMax);
  }

  get throttles(): Throttles {
    return this.#tables.throttles;
  }

  /**
   * The ids of the partitions that have changed. Not replicated: the leader removes those it has
   * checked.
   */
  get changedPartitions(): Set<number> {
    return this.#tables.changedPartitions;
  }

  /** The job records that may give way to new work. It visits every partition that is not idle. */
  evictableRecords(nowMs: number): Iterable<EvictableRecords> {
    return evictableRecords(this.#tables, nowMs);
  }

  /**
   * What decides a partition's throttle, beside its memory; `undefined` if it is idle or absent.
   */
  activityOf(
    partitionId: number,
  ):
    | Pick<Partition, "delivered" | "leased" | "jobs" | "optionalBytes" | "leaseReserveBytes">
    | undefined {
    return this.#tables.partitions.findBusy(partitionId);
  }

  /** Sets the tally that counts message events from now on. Without an argument, stops counting. */
  setTally(tally: Tally = NULL_TALLY): void {
    this.#tables.tally = tally;
  }

  /** Returns the rejection that a publish would get now, so that it can skip the log. */
  earlyRejection(command: PendingPublish): Reply | undefined {
    return this.#tables.quarantine.rejectionFor(command.partitionId) ??
      earlyRejection(this.#tables, command);
  }

  /** The same for a transfer. */
  earlyTransferRejection(command: CommandOf<"transfer">): Reply | undefined {
    return earlyTransferRejection(this.#tables, command);
  }

  /** Whether a publish is no retry of a stored batch. */
  isNewBatch(command: PendingPublish): boolean {
    return isNewBatch(this.#tables, command);
  }

  /**
   * Why an ack with messages would be rejected for its target's share of the outbox, if it would.
   */
  earlyAckRejection(command: Extract<Command, { kind: "settleAndPublish" }>): Reply | undefined {
    return earlyAckRejection(this.#tables, command);
  }

  /** The queues of the cluster, in shard 0. */
  get catalog():
    | Pick<
      Catalog,
      | "find"
      | "list"
      | "isUpToDate"
      | "tasks"
      | "creationOf"
      | "withDefaults"
      | "conflict"
      | "declaredFor"
      | "changesOf"
      | "restorations"
      | "sourcesOf"
      | "topics"
      | "policies"
      | "numbers"
    >
    | undefined {
    return this.#tables.catalog;
  }

  /** Describes a topic of the catalog, with its counts. */
  topicInfo(entry: QueueInfo): TopicInfo {
    return topicInfo(this.#tables, entry, this);
  }

  /** When the last full and partial backups were completed, in shard 0. */
  get lastBackups(): LastBackups {
    return this.#tables.lastBackups ?? {};
  }

  /** The cluster's shard count, in shard 0. */
  get shardNumbers(): Pick<ShardCount, "count" | "coming" | "hasReplicasOn"> | undefined {
    return this.#tables.shardNumbers;
  }

  /** The member list, in shard 0; `undefined` until its first leader has created it. */
  get members(): MemberList | undefined {
    return this.#tables.members?.list;
  }

  /** The deleted partitions whose queues the catalog has yet to delete, by id. */
  get retired(): ReadonlyMap<number, RetiredPartition> {
    return this.#tables.retired;
  }

  /** The schedules of the local partitions. */
  get schedules(): Pick<ScheduleTable, "find" | "list" | "firstDueMs" | "dueBy"> {
    return this.#tables.schedules;
  }

  /** The schedules of a partition, even if it is quarantined. */
  schedulesOf(id: number): ReturnType<ScheduleTable["list"]> {
    return this.#tables.departures.quarantined.get(id)?.otherParts
      .flatMap((part) => part.kind === "schedules" ? part.schedules : []) ??
      this.#tables.schedules.list(id);
  }

  /** The running redrives, and the most recently ended ones. */
  get redrives(): Pick<RedriveTable, "list" | "running"> {
    return this.#tables.redrives;
  }

  /** The job batches of the local partitions, and the work for their reconciler. */
  get jobBatches(): Omit<JobBatchIndex, "update" | "remove" | "largest"> {
    return this.#tables.jobBatches;
  }

  /** The messages in transit from this shard to other queues. */
  get outbox(): Pick<
    Outbox,
    | "size"
    | "newestId"
    | "lane"
    | "lanes"
    | "lanesTo"
    | "copiesFrom"
    | "watch"
    | "freeCapacityFor"
    | "admitsDeadLetter"
    | "mayBeCongested"
    | "isCongested"
    | "isSaturated"
    | "hasShares"
    | "fullTargetOf"
  > {
    return this.#tables.outbox;
  }

  get limits(): MachineLimits {
    return this.#tables.limits;
  }

  /**
   * Counts the fan-out copies that are pending in this shard's partitions, by source and target.
   */
  pendingCopies(): { source: PartitionIdentity; target: TransferTarget; count: number }[] {
    return this.#copySources.flatMap(({ identity: source, copies }) =>
      Array.from(copies?.waiting ?? [], ({ target, offsets }) => {
        return { source, target, count: offsets.size };
      })
    );
  }

  /** The messages that this shard has yet to send to a queue or topic. */
  transitLines(queue: string): Generator<TransitLine> {
    return transitLines(this.#tables, queue);
  }

  /** Counts the fan-out copies that are pending in a partition. */
  copiesIn(partitionId: number): number {
    const partition = this.#tables.partitions.findBusy(partitionId) ??
      this.#quarantined(partitionId);
    return partition?.copies?.size ?? 0;
  }

  /** Counts the fan-out copies for a queue that are pending in this shard's partitions. */
  copiesTo(queue: string): number {
    return this.#copySources.reduce((sum, { copies }) => sum + (copies?.sizeFor(queue) ?? 0), 0);
  }

  /** The partitions that may have pending copies, including the quarantined ones. */
  get #copySources(): Partition[] {
    const { waitingForOutbox, departures } = this.#tables;
    return [...waitingForOutbox, ...departures.quarantined.values().map((one) => one.partition)];
  }

  /**
   * The number of old partitions of growing queues. Each must report when the messages that it had
   * before partitions were added are gone.
   */
  get drainingCount(): number {
    return this.#tables.draining.size;
  }

  /** Lists the old partitions of growing queues. */
  draining(): PartitionIdentity[] {
    return Array.from(this.#tables.draining, ({ identity }) => identity);
  }

  /** The ids of the partitions with keys that wait for a dead letter. */
  get withBlockedKeys(): ReadonlySet<number> {
    return this.#tables.withBlockedKeys;
  }

  /** By partition id: the offsets whose keys have yet to be read from the log. */
  get unindexed(): ReadonlyMap<number, { readonly from: number; readonly end: number }> {
    return this.#tables.unindexed;
  }

  /**
   * Lists the old partitions of growing queues whose messages from before the growth are gone. The
   * caller reports them to the catalog with a `partitionDone` of action `drain`. `reported` maps
   * already reported partitions to their revisions. May scan all waiting messages of each
   * partition.
   */
  drained(
    reported: ReadonlyMap<number, number> = NONE_REPORTED,
  ): { readonly partitionId: number; readonly revision: number }[] {
    return Array.from(this.#tables.draining)
      .filter(({ identity: { id, revision } }) => reported.get(id) !== revision)
      .filter(({ growth }) => growth?.isDrained)
      .map(({ identity: { id, revision } }) => ({ partitionId: id, revision }));
  }

  /** Whether any partition has a pending move. */
  get isMoving(): boolean {
    const { moving, departures } = this.#tables;
    return moving.size > 0 || departures.size > 0 && !this.moving().next().done;
  }

  /** The ids of the partitions with a pending move, starting with those already frozen for it. */
  *moving(): Generator<number> {
    for (const { partition, quarantine } of this.#tables.departures.closed) {
      if (quarantine === undefined) yield partition.identity.id;
    }
    for (const { identity } of this.#tables.moving) yield identity.id;
  }

  /** A partition's pending move; `undefined` if it has none. */
  moveOf(partitionId: number): PartitionMove | undefined {
    const closed = this.#tables.departures.find(partitionId)?.partition;
    const identity = (closed ?? this.#tables.partition(partitionId))?.identity;
    if (identity?.movingTo === undefined || this.#quarantined(partitionId)) return undefined;
    const { queueName, revision, movingTo: shard } = identity;
    return { partitionId, queueName, revision, shard, isClosed: closed !== undefined };
  }

  /** The full state of a partition that is frozen for a move; `undefined` for any other. */
  departure(partitionId: number): ClosedPartitionState | undefined {
    const departure = this.#tables.departures.find(partitionId);
    if (departure === undefined) return undefined;
    const { closedMs, calendarAheadMs } = departure;
    const partition = departure.partition.view();
    return {
      partition,
      closedMs,
      calendarAheadMs,
      parts: () => partsToMove(departure, false),
      uncopiedParts: () => partsToMove(departure, departure.copiesRecords === true),
    };
  }

  /** The state received so far for a partition that is moving to this shard, as snapshot parts. */
  arrived(partitionId: number): readonly SnapshotPart[] {
    return [...this.#tables.arrivals.get(partitionId)?.capture() ?? []];
  }

  /** Whether any partition is frozen for a move, or has moved to another shard. */
  get hasDepartures(): boolean {
    return this.#tables.departures.size > 0;
  }

  /**
   * The shard that a partition has moved to, or `"closed"` while it is frozen and the outcome of
   * its move is not known here. `undefined` for an active, quarantined or unknown partition.
   */
  locationOf(partitionId: number): number | "closed" | undefined {
    const { departures } = this.#tables;
    const frozen = departures.find(partitionId);
    return frozen && !frozen.quarantine ? "closed" : departures.movedTo(partitionId)?.shard;
  }

  /** Hashes all replicated state. Replicas at the same index have the same hash. */
  stateHash(): string {
    return hashAll(this.capture().parts());
  }

  /** Captures the full state. The cost does not depend on the backlog. */
  capture(): MachineCapture {
    return this.#tables.capture();
  }

  /**
   * Builds a machine from a snapshot. Throws a `RangeError` if the snapshot is incomplete, or of
   * another version or shard.
   */
  static restore(options: MachineOptions, parts: Iterable<SnapshotPart>): ShardMachine {
    const restorer = ShardMachine.restorer(options);
    for (const part of parts) restorer.take(part);
    return restorer.finish();
  }

  /** Builds a machine from a snapshot, part by part. */
  static restorer(options: MachineOptions): MachineRestorer {
    const machine = new ShardMachine(options);
    const restorer = new TablesRestorer(machine.shard, machine.#tables.limits);
    return {
      take: (part) => restorer.take(part),
      finish: () => {
        machine.#tables = restorer.finish(options.checksInvariants ?? true);
        return machine;
      },
    };
  }

  /** After `apply` has thrown: the partition that it was processing, or 0. */
  get activePartitionId(): number {
    return this.#tables.activePartitionId;
  }

  /** A new machine with only the users, the members, the shard count and the feature level. */
  withoutQueues(): ShardMachine {
    const machine = new ShardMachine({ shard: this.shard, limits: this.limits });
    machine.#tables.copyClusterState(this.#tables);
    return machine;
  }

  /** Whether a partition is in this shard, and not frozen. */
  isActive(id: number): boolean {
    return this.#tables.partitions.has(id);
  }

  /** The ids of the active partitions that fail their checks. */
  damagedPartitions(): number[] {
    return this.#tables.partitions.all().filter(isDamaged).map(({ identity }) => identity.id)
      .toArray();
  }

  /**
   * Replaces an active or quarantined partition with an empty one. This is not a command: it is for
   * offline repairs, whose result is stored as a snapshot.
   */
  dropPartition(id: number): void {
    if (this.isActive(id)) return dropPartition(this.#tables, id);
    liftQuarantine(this.#tables, { kind: "liftQuarantine", drop: id });
    this.#tables.dispatch();
  }

  /** Forgets that an absent partition was deleted or has moved. For offline repairs. */
  forgetPartition(id: number): void {
    this.#tables.tombstones.remove(id);
    this.#tables.departures.remove(id);
  }

  /** Creates a partition without a log entry. For offline repairs. */
  createPartition(command: CommandOf<"createPartition">): void {
    createPartition(this.#tables, command);
    this.#tables.dispatch();
  }

  /** Freezes an active partition. For offline repairs. */
  quarantinePartition(id: number): void {
    quarantinePartition(this.#tables, id);
  }

  /** See {@linkcode Quarantine.pause}. For offline repairs. */
  pause(command: Command): PausedCommand | undefined {
    return this.#tables.quarantine.pause(command);
  }

  /**
   * Uses up the offsets of a publish without storing it. Like {@linkcode dropPartition}, this is
   * for offline repairs.
   */
  skipPublish(command: Extract<Command, { kind: "publish" }>): void {
    skipPublish(this.#tables, command);
    this.#tables.dispatch();
  }

  /** Leaves transfer ids unused, because their targets may have seen them. For offline repairs. */
  skipTransferIds(count: number): void {
    const { outbox } = this.#tables;
    outbox.restoreNextId(outbox.nextId + count);
  }

  /**
   * Checks all invariants that hold between commands, in partitions of up to `bytesMax` in total.
   */
  checkInvariants(bytesMax?: number): void {
    this.#tables.checkInvariants(bytesMax);
  }

  /** Does a slice of the due work, and returns whether it was a full one. */
  #processDue(): boolean {
    const isFull = this.#tables.advanceTime();
    return expireSessions(this.#tables) || isFull;
  }

  /** Publishes and settles are most of a log, so they are direct calls that V8 can inline. */
  #execute(meta: CommandMeta, command: Command): Reply {
    const tables = this.#tables;
    switch (command.kind) {
      case "publish":
        return publish(tables, command, meta);
      case "settle":
        return settle(tables, command);
      case "settleGroup":
        return {
          kind: "settledGroup",
          replies: command.settles.map((one) =>
            tables.quarantine.rejection(one) ?? settle(tables, one)
          ),
        };
      default: {
        if (tables.level < (declarationOf(command.kind)?.level ?? 0)) return tables.notUpgraded();
        const handler = HANDLERS[command.kind] as Handler<CommandKind> | undefined;
        return handler ? handler(tables, command, meta) : unreachable(command as never);
      }
    }
  }
}

type Handler<Kind extends CommandKind> = (
  tables: ShardTables,
  command: CommandOf<Kind>,
  meta: CommandMeta,
) => Reply;

/** The compiler requires a handler for each command that `#execute()` does not call directly. */
const HANDLERS: {
  readonly [Kind in Exclude<CommandKind, "publish" | "settle" | "settleGroup">]: Handler<Kind>;
} = {
  settleAndPublish,
  receive,
  transfer,
  transferDone,
  rerouteTransfers,
  divertDeadLetters,
  answerRequest,
  startRedrive,
  cancelRedrive,
  moveDeadLetters,
  failRedrive,
  createBatch: applyJobBatchCommand,
  sealBatch: applyJobBatchCommand,
  cancelBatch: applyJobBatchCommand,
  reportBatch: applyJobBatchCommand,
  finishMembers: applyJobBatchCommand,
  batchAnnounced: applyJobBatchCommand,
  dropFinishedBatches,
  dropJobRecords,
  openSession,
  attachSession,
  removeProducers,
  detachSession,
  closeSession: (tables, { sessionId }) => closeSession(tables, sessionId),
  attachConsumer,
  controlConsumer: attachConsumer,
  detachConsumer,
  beginTerm: () => OK,
  tick: () => OK,
  raiseLevel: (tables, { level }) => raiseLevel(tables, level),
  setCalendar: (tables, { aheadMs }) => setCalendar(tables, aheadMs),
  liftQuarantine,
  cancelJob: changeMessage,
  removeMessage: changeMessage,
  promoteMessage: changeMessage,
  reportProgress,
  saveCheckpoint,
  setCooldown,
  liftCooldowns,
  unblockKeys,
  indexKeys,
  replay,
  createPartition,
  updatePartition,
  closePartition: (tables, { partitionId }) => closePartition(tables, partitionId),
  leavePartition,
  arriveMessages,
  arriveRecords,
  arriveResults,
  arriveCheckpoint,
  arriveState,
  inheritTexts,
  shortenWindows,
  throttlePartition,
  purgePartition,
  purgeIncoming,
  deletePartition: (tables, { partitionId }) => deletePartition(tables, partitionId),
  retirePartition,
  createQueue: defineQueue,
  editQueue: defineQueue,
  setPolicy,
  deletePolicy: (tables, { name }) => tables.catalog?.policies.delete(name) ?? notCatalog(tables),
  restoreQueue: applyBackupCommand,
  endRestoration: applyBackupCommand,
  stageQueue: applyBackupCommand,
  commitRestoration: applyBackupCommand,
  abortRestoration: applyBackupCommand,
  recordBackup: applyBackupCommand,
  moveQueue,
  cancelMove: (tables, { name }) => tables.catalog?.cancelMove(name) ?? notCatalog(tables),
  deleteQueue: (tables, command) =>
    tables.catalog?.delete(command.name, command) ?? notCatalog(tables),
  reportUniqueKeys,
  partitionDone,
  partitionMoved,
  createTopic: applyTopicCommand,
  deleteTopic: applyTopicCommand,
  subscribe: applyTopicCommand,
  unsubscribe: applyTopicCommand,
  setUser,
  removeUser: (tables, { name }) => removeUser(tables, name),
  copyUsers,
  restoreUsers,
  addShards: changeShards,
  foundShards: changeShards,
  shardsAdded: changeShards,
  beginMembers: changeMembers,
  addNode: changeMembers,
  removeNode: changeMembers,
  moveNode: changeMembers,
  drainNode: changeMembers,
  followMembers: changeMembers,
  addSchedule,
  removeSchedule,
  pauseSchedule,
  resumeSchedule,
  fireSchedule,
  planSchedule,
};

/** Replaces a command that the quarantine rejects, so that only its timestamp takes effect. */
const TICK: Command = { kind: "tick" };

const NONE_REPORTED: ReadonlyMap<number, number> = new Map();
