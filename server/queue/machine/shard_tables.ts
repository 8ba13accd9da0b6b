/**
 * The tables that make up a shard's state. `ShardMachine` owns them; the `*_commands.ts` files
 * change them.
 *
 * A command that may make a message ready, or give a consumer credit, calls `touch`. After the
 * command, `dispatch` delivers the ready messages of the touched partitions.
 *
 * @module
 */

import { AccessTable } from "../tables/access.ts";
import type { Arrival } from "../moves/arrival.ts";
import { Catalog } from "../catalog/catalog.ts";
import { DeadlineWatch } from "../tables/deadline_watch.ts";
import { Departures } from "../moves/departures.ts";
import { EffectBuffer } from "../messages/effects.ts";
import { TopicCopies } from "../fanout/topic_copies.ts";
import { HistoryBudget } from "../features/history_budget.ts";
import { invariant } from "../structures/invariant.ts";
import type { Command } from "../../../format/commands.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import { MachineCapture } from "./machine_capture.ts";
import {
  type LastBackups,
  type PartitionPart,
  type RetiredPartition,
  type ShardPart,
  SNAPSHOT_VERSION,
  SNAPSHOT_VERSION_0,
  type Throttle,
} from "../../../format/machine_snapshot.ts";
import { MemberTable } from "../tables/member_table.ts";
import { Outbox } from "../tables/outbox.ts";
import { firstTurn, sliceOf } from "../structures/work.ts";
import { BLOCKED_KEYS } from "../features/blocked_keys.ts";
import { Partition } from "../partition/partition.ts";
import { PartitionTable } from "../partition/partition_table.ts";
import { PublisherTable } from "../sessions/publisher_table.ts";
import { partitionNotFound, refused, type Reply } from "../../../format/replies.ts";
import type { QueueInfo } from "../../../format/queue_info.ts";
import { Quarantine } from "../tables/quarantine.ts";
import { RedriveTable } from "../tables/redrive_table.ts";
import { ScheduleTable } from "../tables/schedule_table.ts";
import { SessionTable } from "../sessions/session_table.ts";
import { ShardCount } from "./shard_count.ts";
import {
  partsOfMarks,
  partsOfOutbox,
  partsOfPartitions,
  partsOfPolicies,
  partsOfProducers,
  partsOfQueues,
  partsOfRedrives,
  partsOfRevocations,
  partsOfSchedules,
  partsOfSessions,
  partsOfSubscriptions,
  partsOfUsers,
} from "./table_parts.ts";
import { DedupBudget } from "../messages/dedup_windows.ts";
import { Tombstones } from "../moves/tombstones.ts";
import { NULL_TALLY } from "../messages/tally.ts";
import { TransferMarks } from "../moves/transfer_marks.ts";
import { TermHistory } from "../tables/term_history.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { JobBudget } from "../features/job_budget.ts";
import { JobBatchIndex } from "./job_batch_index.ts";
import { MemoryLedger } from "../memory/memory_ledger.ts";

/**
 * Checking a partition takes longer and needs more memory than restoring it, so a restore checks
 * only this much. A snapshot has a checksum.
 */
const RESTORE_CHECKED_BYTES_MAX = 4 << 20;

export class ShardTables {
  readonly shard: number;
  readonly limits: MachineLimits;
  readonly sessions: SessionTable;
  readonly publishers: PublisherTable;
  readonly tombstones: Tombstones;
  readonly schedules: ScheduleTable;
  readonly redrives = new RedriveTable();
  readonly jobBatches = new JobBatchIndex((id) => this.partitions.findBusy(id));
  /** Messages in transit to other queues. */
  readonly outbox: Outbox;
  /** The last transfer that each partition stored from each shard's outbox. */
  readonly transferMarks = new TransferMarks();
  /** The memory budget for the partitions' histories. */
  readonly historyBudget: HistoryBudget;
  /** The memory budget for deduplication windows. */
  readonly dedupBudget: DedupBudget;
  /** The memory budget for job records. */
  readonly jobBudget: JobBudget;
  /** The queues of the cluster. Only in shard 0. */
  readonly catalog: Catalog | undefined;
  /** The cluster's shard count. Only in shard 0. */
  readonly shardNumbers: ShardCount | undefined;
  /** The nodes of the cluster. Only in shard 0. */
  readonly members: MemberTable | undefined;
  /** The users of the cluster: the original in shard 0, a copy elsewhere. */
  readonly access = new AccessTable();
  readonly effects = new EffectBuffer();
  /** Counts message events. */
  tally = NULL_TALLY;
  readonly partitions: PartitionTable = new PartitionTable(
    (part) => this.restorePartition(part),
    (partition) => this.memory.changed(partition),
  );
  /** The partitions that are quarantined or leaving for other shards, and those that have left. */
  readonly departures: Departures;
  readonly quarantine: Quarantine;
  /** The partitions that are moving here, by id, in start order. */
  readonly arrivals = new Map<number, Arrival>();
  readonly memory: MemoryLedger = new MemoryLedger(this);
  readonly terms = new TermHistory();
  /** The deleted partitions whose queues the catalog has yet to delete, by id. */
  readonly retired = new Map<number, RetiredPartition>();
  readonly throttles = new Map<number, Throttle>();
  /** See {@linkcode ShardMachine.changedPartitions}. */
  readonly changedPartitions = new Set<number>();
  appliedIndex = 0;
  /** Log time. */
  nowMs = 0;
  /** The feature level: see `feature_level.ts`. */
  level = 0;
  /** The wall clock's offset from log time: see `cluster_clock.ts`. */
  calendarAheadMs = 0;
  /** When the last full and partial backups were completed. Only in shard 0. */
  lastBackups: LastBackups | undefined;
  /** Set while due work is left over from a full slice: the messages published since that slice. */
  sinceSlice: number | undefined;
  /** The partition that is being processed, or 0. Not replicated: it only locates an exception. */
  activePartitionId = 0;
  /** The shards that get no new partitions in the current command. */
  avoidedShards: readonly number[] | undefined;

  readonly #watch = new DeadlineWatch((id) => this.partitions.findBusy(id));
  readonly #touched: Partition[] = [];
  readonly #draining = new Set<Partition>();
  readonly #moving = new Set<Partition>();
  readonly #waitingForOutbox = new Set<Partition>();
  /** The ids of the partitions with keys that wait for a dead letter. */
  readonly withBlockedKeys = new Set<number>();
  /** By partition id: the offsets whose keys have yet to be read from the log. */
  readonly unindexed = new Map<number, { readonly from: number; readonly end: number }>();

  constructor(shard: number, limits: MachineLimits) {
    this.shard = shard;
    this.limits = limits;
    this.sessions = new SessionTable(limits);
    this.publishers = new PublisherTable(limits);
    this.tombstones = new Tombstones(limits.tombstones);
    this.departures = new Departures(limits.tombstones);
    this.quarantine = new Quarantine(this.departures.quarantined);
    this.schedules = new ScheduleTable(limits);
    this.outbox = new Outbox(
      limits.outboxTransfers,
      limits.outboxDeadLetters,
      this,
      limits.outboxQueueBytes,
    );
    this.historyBudget = new HistoryBudget(limits.historyBytes, this);
    this.dedupBudget = new DedupBudget(limits.rememberedBytes);
    this.jobBudget = new JobBudget(limits.jobRecordBytes);
    this.catalog = shard === 0 ? new Catalog(limits, this) : undefined;
    this.shardNumbers = shard === 0 ? new ShardCount() : undefined;
    this.members = shard === 0 ? new MemberTable() : undefined;
  }

  /** The current wall-clock time. */
  get calendarMs(): number {
    return this.nowMs + this.calendarAheadMs;
  }

  /**
   * Returns a partition for a command. An idle partition is woken, and quiesced after the command
   * if it is still idle.
   */
  partition(id: number): Partition | undefined {
    this.activePartitionId = id;
    const busy = this.partitions.findBusy(id);
    if (busy !== undefined) return busy;
    const partition = this.partitions.wake(id);
    if (partition !== undefined) this.touch(partition);
    return partition;
  }

  /**
   * The old partitions of growing queues. Each must report when the messages that it had before
   * partitions were added are gone.
   */
  get draining(): ReadonlySet<Partition> {
    return this.#draining;
  }

  /** The partitions with a pending move that are not yet frozen for it. */
  get moving(): ReadonlySet<Partition> {
    return this.#moving;
  }

  /** Updates the sets of partitions that need a reconciler, after a partition changed. */
  watchChanges(partition: Partition): void {
    if (partition.growth?.mustDrain) this.#draining.add(partition);
    else this.#draining.delete(partition);
    if (partition.identity.movingTo !== undefined) this.#moving.add(partition);
    else this.#moving.delete(partition);
  }

  /** The partitions whose dead letters or fan-out copies wait for outbox capacity, sorted by id. */
  get waitingForOutbox(): readonly Partition[] {
    return [...this.#waitingForOutbox].sort((a, b) => a.identity.id - b.identity.id);
  }

  /**
   * Sends parked dead letters and pending fan-out copies. Called when transfers to the queues in
   * `freed` have left the outbox.
   */
  sendPending(freed: readonly string[]): void {
    // A deadline may have parked messages earlier in this command, after the index was updated.
    for (const partition of this.#touched) {
      // An expired session may also have deleted the partition (`autoDelete`).
      if (!partition.isBusy && hasFeature(this.level, "finalDeletions")) continue;
      if (partition.features.waitsForOutbox) this.#waitingForOutbox.add(partition);
    }
    if (this.#waitingForOutbox.size === 0) return;
    for (const partition of this.waitingForOutbox) {
      partition.sendPending(freed);
      this.touch(partition);
    }
  }

  /**
   * The partitions whose pending fan-out copies are updated when their target is purged, deleted or
   * grown. That includes quarantined partitions, which would otherwise send stale copies after the
   * quarantine is lifted, perhaps to a new queue of the same name.
   */
  *mutableCopySources(): Generator<Partition> {
    yield* this.#waitingForOutbox;
    if (!hasFeature(this.level, "keptQuarantines")) return;
    for (const { partition, quarantine } of this.departures.quarantined.values()) {
      if (!quarantine!.isDamaged) yield partition;
    }
  }

  /** Called by the catalog before it deletes or replaces a queue or topic. */
  deletionRejection({ partitions }: QueueInfo): Reply | undefined {
    if (this.quarantine.isEmpty || !hasFeature(this.level, "keptQuarantines")) return undefined;
    return partitions.map(({ id }) => this.quarantine.rejectionFor(id)).find(Boolean);
  }

  /** Called by the catalog when a queue has gained partitions. */
  queueGrown(queue: string): void {
    for (const { copies, nextOffset } of this.mutableCopySources()) {
      if (copies instanceof TopicCopies) copies.targetGrown(queue, nextOffset);
    }
  }

  /**
   * Called by the catalog when a queue's deletion begins. Drops the copies from topics at once, so
   * that none reaches a later queue of that name.
   */
  queueDeleted(queue: string): void {
    let isDropped = this.outbox.drop(queue, ({ topic }) => topic !== undefined) > 0;
    for (const { copies } of this.mutableCopySources()) {
      if (copies instanceof TopicCopies && copies.discard(queue) > 0) isDropped = true;
    }
    if (isDropped) this.sendPending([]);
  }

  /** The rejection for a command that needs a higher feature level. */
  notUpgraded(): Reply {
    return refused("overloaded", `Shard ${this.shard} is being upgraded`);
  }

  /** The rejection for a partition that is not in this shard. */
  absentRejection(partitionId: number): Reply {
    if (!this.departures.has(partitionId)) return partitionNotFound(partitionId);
    return refused("overloaded", `Partition ${partitionId} is moving to another shard`);
  }

  /** The oldest log entry that each leaving or arriving partition needs. */
  *movingEntryIndexes(): Generator<number> {
    for (const { partition } of this.departures.closed) {
      if (partition.firstEntryIndex !== undefined) yield partition.firstEntryIndex;
    }
    for (const { firstEntryIndex } of this.arrivals.values()) {
      if (firstEntryIndex !== undefined) yield firstEntryIndex;
    }
  }

  /** Builds a partition from its header part in a snapshot. */
  restorePartition(part: PartitionPart): Partition {
    return Partition.restore(part, this);
  }

  /** Deletes a partition, or what has arrived of it, and ends its consumers. */
  deletePartition(partitionId: number): void {
    const last = this.partitions.peek(partitionId) ?? this.departures.find(partitionId)?.partition;
    this.tombstones.add(partitionId, hasFeature(this.level, "uniqueIds") ? last?.nextOffset : 0);
    this.publishers.deletePartition(partitionId);
    this.schedules.deletePartition(partitionId);
    this.arrivals.get(partitionId)?.abandon();
    this.arrivals.delete(partitionId);
    const partition = this.partition(partitionId);
    if (partition === undefined) return;
    for (const consumer of partition.consumers) {
      const { sessionId, consumerId } = consumer;
      this.sessions.get(sessionId)!.removeConsumer(consumer);
      this.effects.consumersEnded.push({ sessionId, consumerId, partitionId });
    }
    this.removePartition(partition);
    this.effects.available.push(partitionId);
  }

  /**
   * Deletes a partition ahead of its queue: see
   * `server/broker/reconcilers/retirement_reconciler.ts`.
   */
  retire({ identity: { id: partitionId, queueId, queueName } }: Partition): void {
    this.deletePartition(partitionId);
    this.retired.set(partitionId, { partitionId, queueId, queueName });
  }

  /** Adds a partition that was built outside the table. */
  activate(partition: Partition): void {
    this.partitions.put(partition);
    this.watchChanges(partition);
    this.touch(partition);
  }

  /** Copies the state that is not about queues. The tables must be empty. */
  copyClusterState(from: ShardTables): void {
    this.appliedIndex = from.appliedIndex;
    this.nowMs = from.nowMs;
    this.level = from.level;
    this.calendarAheadMs = from.calendarAheadMs;
    this.lastBackups = from.lastBackups;
    const { numbers } = from.access;
    if (numbers !== undefined) this.access.restoreNumbers(numbers);
    for (const user of from.access.capture()) this.access.restore(user);
    for (const one of from.access.revoked) this.access.revoked.add(one);
    const shards = from.shardNumbers?.capture();
    if (shards !== undefined) this.shardNumbers!.restore(shards);
    const members = from.members?.list;
    if (members !== undefined) this.members!.restore(members);
  }

  removePartition(partition: Partition): void {
    const { id } = partition.identity;
    this.partitions.delete(partition);
    this.memory.changed(partition);
    this.changedPartitions.delete(id);
    this.throttles.delete(id);
    partition.features.notify("release");
    this.#draining.delete(partition);
    this.#moving.delete(partition);
    this.#waitingForOutbox.delete(partition);
    this.withBlockedKeys.delete(id);
    this.unindexed.delete(id);
    this.#watch.unwatch(partition);
    this.transferMarks.deletePartition(id);
    this.redrives.deletePartition(id);
    this.jobBatches.remove(partition);
  }

  /** Runs a change of the catalog that places no partition in the command's avoided shards. */
  placing(
    { avoidedShards }: { readonly avoidedShards?: readonly number[] },
    change: () => Reply,
  ): Reply {
    this.avoidedShards = avoidedShards;
    const reply = change();
    this.avoidedShards = undefined;
    return reply;
  }

  /** Marks a partition for dispatch at the end of the command. */
  touch(partition: Partition): void {
    if (partition.touched) return;
    partition.touched = true;
    this.#touched.push(partition);
  }

  /** Records that a partition's memory may have changed. A dispatch does so too. */
  resized(partition: Partition): void {
    this.memory.changed(partition);
    this.changedPartitions.add(partition.identity.id);
  }

  /** Delivers the ready messages of the touched partitions. */
  dispatch(): void {
    const touched = this.#touched;
    if (touched.length === 0) return;
    // Sort by id, because the touch order may depend on a table's internal layout.
    if (touched.length > 1) touched.sort((a, b) => a.identity.id - b.identity.id);
    for (const partition of touched) {
      partition.touched = false;
      // The command that touched the partition may also have deleted it.
      if (!partition.isBusy) continue;
      this.activePartitionId = partition.identity.id;
      partition.dispatcher.dispatch(this.nowMs, this.effects);
      if (partition.dropUndelivered()) partition.dispatcher.dispatch(this.nowMs, this.effects);
      this.#watchOrQuiesce(partition);
    }
    // Unlike setting the length, this keeps the array's capacity.
    while (touched.length > 0) touched.pop();
  }

  /** The approximate number of due messages that one command processes. */
  get dueAtOnce(): number {
    return Math.min(this.limits.dueAtOnce, sliceOf(this));
  }

  /**
   * Whether a command leaves the due work to a later one. If each did a slice, the many commands of
   * one event loop turn would together block it. Ticks continue the work, one per commit, and so
   * does each slice of new messages, so that publishers cannot outrun it.
   */
  defersDueWork(command: Command): boolean {
    if (this.sinceSlice === undefined || command.kind === "tick") return false;
    if (command.kind === "publish" || command.kind === "transfer") this.sinceSlice += command.count;
    return this.sinceSlice < this.dueAtOnce;
  }

  /** Records whether work is still due after a command that did a full slice, or deferred it. */
  checkBehind(): void {
    const isBehind = hasFeature(this.level, "bulkChanges") &&
      this.nextDeadlineMs(this.nowMs) !== undefined;
    this.sinceSlice = isBehind ? this.sinceSlice ?? 0 : undefined;
  }

  /** Processes due partition deadlines, and returns whether it reached the limit per command. */
  advanceTime(): boolean {
    const takesTurns = this.sinceSlice !== undefined && hasFeature(this.level, "deadlineTurns");
    this.sinceSlice = undefined;
    for (let left = takesTurns ? this.#advanceInTurns() : this.dueAtOnce; left > 0;) {
      const partition = this.#watch.due(this.nowMs);
      if (partition === undefined) return false;
      left -= this.#advance(partition, left);
    }
    return true;
  }

  /**
   * Divides a slice of work equally among the due partitions, and returns what is left of the
   * slice. If they were served in deadline order, all would wait for the partition with the oldest
   * backlog.
   */
  #advanceInTurns(): number {
    const { nowMs } = this;
    const due = this.partitions.busy.values()
      .filter((one) => one.watchedMs <= nowMs && (one.firstDeadlineMs ?? Infinity) <= nowMs)
      .toArray().sort((a, b) => a.identity.id - b.identity.id);
    let left = this.dueAtOnce;
    const share = Math.ceil(left / due.length);
    const first = firstTurn(this.appliedIndex, due.length);
    for (let at = 0; at < due.length && left > 0; at++) {
      const partition = due[(first + at) % due.length]!;
      left -= this.#advance(partition, Math.min(share, left));
      // A turn can uncover an earlier deadline. Replicas differ in their check times, so the order
      // of the rest of the slice must not depend on when the watch notices it.
      this.#watch.watch(partition);
    }
    return left;
  }

  #advance(partition: Partition, countMax: number): number {
    this.activePartitionId = partition.identity.id;
    const count = partition.advanceTime(
      this.nowMs,
      countMax,
      hasFeature(this.level, "boundedExpiry"),
    );
    this.touch(partition);
    return count;
  }

  /** See {@linkcode ShardMachine.nextDeadlineMs}. */
  nextDeadlineMs(untilMs: number): number | undefined {
    const partitionMs = this.#watch.firstDeadlineMs(untilMs) ?? Infinity;
    const nextMs = Math.min(partitionMs, this.sessions.firstDeadlineMs ?? Infinity);
    return nextMs <= untilMs && nextMs < Infinity ? nextMs : undefined;
  }

  capture(): MachineCapture {
    const { catalog, outbox, access: { numbers: access } } = this;
    const shards = this.shardNumbers?.capture();
    const members = this.members?.list;
    const head: ShardPart = {
      kind: "shard",
      version: hasFeature(this.level, "storedLevel") ? SNAPSHOT_VERSION : SNAPSHOT_VERSION_0,
      shard: this.shard,
      ...(hasFeature(this.level, "storedLevel") ? { level: this.level } : {}),
      ...(this.calendarAheadMs === 0 ? {} : { calendarAheadMs: this.calendarAheadMs }),
      appliedIndex: this.appliedIndex,
      timestampMs: this.nowMs,
      ...this.tombstones.capture(),
      ...(catalog === undefined ? {} : { catalog: catalog.numbers }),
      ...(access === undefined ? {} : { access }),
      ...(shards === undefined ? {} : { shards }),
      ...(members === undefined ? {} : { members }),
      ...(this.lastBackups === undefined ? {} : { lastBackups: this.lastBackups }),
      ...(hasFeature(this.level, "termHistory") ? { terms: this.terms.capture() } : {}),
      ...(this.sinceSlice === undefined ? {} : { sinceSlice: this.sinceSlice }),
      ...(this.retired.size === 0 ? {} : { retired: [...this.retired.values()] }),
      ...(this.throttles.size === 0 ? {} : { throttles: [...this.throttles.values()] }),
      ...(this.quarantine.isEmpty ? {} : { quarantine: this.quarantine.capture() }),
    };
    return new MachineCapture([
      [head],
      partsOfUsers(this.access.capture()),
      partsOfRevocations([...this.access.revoked]),
      partsOfPolicies(catalog?.policies.list() ?? []),
      partsOfQueues(catalog?.capture() ?? []),
      partsOfSubscriptions(catalog?.topics.capture() ?? []),
      partsOfSessions(this.sessions.capture()),
      partsOfProducers(this.publishers.capture()),
      partsOfSchedules(this.schedules.capture()),
      partsOfRedrives(this.redrives.capture()),
      partsOfOutbox(outbox.nextId, [...outbox.values()]),
      partsOfPartitions(this.partitions.capture(this.nowMs)),
      partsOfMarks(this.transferMarks.capture()),
      ...this.departures.capture(),
      ...this.arrivals.values().map((arrival) => arrival.capture()),
    ]);
  }

  /** Restores the shard header of a snapshot. The tables must be empty. */
  restore(part: ShardPart): void {
    this.appliedIndex = part.appliedIndex;
    this.nowMs = part.timestampMs;
    this.level = part.level ?? 0;
    this.calendarAheadMs = part.calendarAheadMs ?? 0;
    this.lastBackups = part.lastBackups;
    this.sinceSlice = part.sinceSlice;
    this.terms.restore(part.terms ?? []);
    for (const one of part.retired ?? []) this.retired.set(one.partitionId, one);
    for (const one of part.throttles ?? []) this.throttles.set(one.partitionId, one);
    this.quarantine.commands = part.quarantine?.commands ?? [];
    this.tombstones.restore(part);
    if (part.catalog !== undefined) this.catalog?.restoreNumbers(part.catalog);
    if (part.access !== undefined) this.access.restoreNumbers(part.access);
    if (part.shards !== undefined) this.shardNumbers?.restore(part.shards);
    if (part.members !== undefined) this.members?.restore(part.members);
  }

  /** Finishes restoring a snapshot. */
  finishRestore(checksInvariants: boolean): void {
    for (const partition of this.partitions.busy) {
      this.#watchOrQuiesce(partition);
      this.watchChanges(partition);
    }
    if (checksInvariants) this.checkInvariants(RESTORE_CHECKED_BYTES_MAX);
  }

  /**
   * Checks each table, and the tables against each other.
   *
   * @param bytesMax Partitions are checked internally only while their total memory is below this.
   */
  checkInvariants(bytesMax = Infinity): void {
    invariant(this.#touched.length === 0, "No dispatch is pending between commands");
    this.access.checkInvariants();
    this.sessions.checkInvariants();
    this.catalog?.checkInvariants();
    this.shardNumbers?.checkInvariants();
    this.members?.checkInvariants();
    this.publishers.checkInvariants((sessionId, partitionId) =>
      this.sessions.get(sessionId) !== undefined && !this.tombstones.has(partitionId)
    );
    this.schedules.checkInvariants((id) => this.partitions.has(id));
    this.redrives.checkInvariants((id) => this.partitions.has(id));
    this.outbox.checkInvariants();
    this.transferMarks.checkInvariants((id) => this.partitions.has(id));
    this.partitions.checkInvariants((id) => this.tombstones.has(id));
    this.departures.checkInvariants((id) => this.partitions.has(id));
    for (const id of this.arrivals.keys()) {
      invariant(!this.partitions.has(id), "An arriving partition is not active yet");
    }
    for (const id of this.throttles.keys()) {
      invariant(this.partitions.has(id), "Only an active partition is throttled");
    }
    this.#watch.checkInvariants(this.partitions.busy);
    let consumers = 0;
    let checkedBytes = 0;
    for (const partition of this.partitions.busy) {
      checkedBytes += partition.memoryBytes;
      if (checkedBytes < bytesMax) partition.checkInvariants();
      invariant(
        this.#draining.has(partition) === (partition.growth?.mustDrain ?? false),
        "Draining partitions are indexed",
      );
      invariant(
        this.#moving.has(partition) === (partition.identity.movingTo !== undefined),
        "Partitions with a pending move are indexed",
      );
      invariant(
        this.#waitingForOutbox.has(partition) === partition.features.waitsForOutbox,
        "Partitions that wait for the outbox are indexed",
      );
      this.#checkConsumers(partition);
      consumers += partition.consumers.size;
    }
    for (const session of this.sessions.values()) consumers -= session.consumerCount;
    invariant(consumers === 0, "Sessions and partitions have the same consumers");
  }

  /** Watches a partition's next deadline, or quiesces it if it is idle. */
  #watchOrQuiesce(partition: Partition): void {
    const isThrottled = this.throttles.size > 0 && this.throttles.has(partition.identity.id);
    if (isThrottled || !this.memory.postpone(partition)) this.resized(partition);
    if (partition.jobBatches !== undefined) this.jobBatches.update(partition);
    if (partition.features.waitsForOutbox) this.#waitingForOutbox.add(partition);
    else if (this.#waitingForOutbox.size > 0) this.#waitingForOutbox.delete(partition);
    if (partition.features.get(BLOCKED_KEYS)) this.withBlockedKeys.add(partition.identity.id);
    else if (this.withBlockedKeys.size > 0) this.withBlockedKeys.delete(partition.identity.id);
    const { unindexed } = partition.lifecycle.messages;
    if (unindexed !== undefined) this.unindexed.set(partition.identity.id, unindexed);
    else if (this.unindexed.size > 0) this.unindexed.delete(partition.identity.id);
    if (this.partitions.quiesce(partition)) this.#watch.unwatch(partition);
    else this.#watch.watch(partition);
  }

  #checkConsumers(partition: Partition): void {
    for (const consumer of partition.consumers) {
      const { consumerId, partitionId, attached, receiving, held } = consumer;
      const session = this.sessions.get(consumer.sessionId);
      invariant(
        session?.consumer(consumerId, partitionId) === consumer,
        "A consumer belongs to its session",
      );
      invariant(
        receiving === (attached && session.state === "attached"),
        "A consumer receives when it and its session are attached",
      );
      invariant(session.state !== "ended" || held === 0, "An ended session holds no leases");
    }
  }
}
