/**
 * The catalog, stored in shard 0: all queues, their settings, and the shard of each partition.
 *
 * The catalog holds the desired state, and a reconciler on the leader of shard 0 brings the shards
 * in line with it (`server/broker/reconcilers/catalog_reconciler.ts`). The reconciler takes a task
 * from the catalog, proposes `createPartition`, `updatePartition` or `deletePartition` in the
 * affected shard, and then `partitionDone` here. Every step is idempotent, so after a failover the
 * next leader resumes from the task list.
 *
 * ```text
 *   createQueue ─▶ creating ── all partitions created ─▶ ready
 *                     └──────────── deleteQueue ───────────┴─▶ deleting ── all deleted ─▶ (none)
 * ```
 *
 * `editQueue` changes a creating or ready queue and increments its revision, without changing its
 * state. Existing partitions get the change through an update, others at their creation. A
 * partition has no task once it has the latest revision.
 *
 * See `growing_queues.ts` for adding partitions, `restore_index.ts` for restores, and `topics.ts`
 * for the entries that are topics.
 *
 * @module
 */

import {
  type CatalogQueue,
  indexByName,
  infoFor,
  isCreated,
  type Task,
  totalPartitionCount,
} from "./catalog_queue.ts";
import type { CommandOf, PartitionAction } from "../../../format/commands.ts";
import { protectionProblem, protectionRejection } from "./deletion_protection.ts";
import { FINGERPRINT_BYTES, withDeclaration } from "./declared_settings.ts";
import type { ChangedSettings } from "./edit_risks.ts";
import { GrowingQueues } from "./growing_queues.ts";
import { invariant } from "../structures/invariant.ts";
import { COMMAND_BOUNDS, isIntegerIn, type MachineLimits } from "../../../format/limits.ts";
import type { CatalogCounters, QueueSnapshot } from "../../../format/machine_snapshot.ts";
import { newQueueDefaults } from "../../../format/rules/new_queue_defaults.ts";
import { planMoves } from "./moving_queues.ts";
import { extrasOf } from "./extras.ts";
import { NO_MAP } from "../structures/empty_collections.ts";
import { OwnedQueues, ownerRejection } from "./owned_queues.ts";
import { PartitionCounts } from "./partition_counts.ts";
import type { PartitionTask } from "./partition_task.ts";
import type { PartitionInfo, QueueInfo } from "../../../format/queue_info.ts";
import { Policies } from "../policies/policies.ts";
import { QueueLinks, replacementProblem, SHARED_DEAD_LETTER_SETTINGS } from "./queue_links.ts";
import { queueNameProblem } from "../../../format/queue_name.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { migratedSettings, requestedSettings } from "../../../format/rules/reserved_tags.ts";
import { OK, refused, type Reply } from "../../../format/replies.ts";
import { isStaged, type OpenRestore, RestoreIndex } from "./restore_index.ts";
import {
  editProblem,
  type GivenSettings,
  partitionsProblem,
  pickSettings,
  type QueueSettings,
  queueSettings,
  queueSettingsProblem,
  settingsConflict,
  settingsDifferences,
  sharedSettings,
} from "../../../format/settings.ts";
import { type TopicSettings, topicSettingsAt } from "../../../format/topic.ts";
import { notAQueue, restoredKindProblem } from "../topics/entry_kinds.ts";
import { Topics } from "../topics/topics.ts";
import { FLOOR_MAX, OffsetFloors } from "./offset_floors.ts";
import { Counts } from "../structures/counts.ts";
import { textSettingsBytes } from "../../../format/settings.ts";

const NONE: readonly never[] = [];

/** The shard of the catalog, which keeps the copies of topics. */
interface CatalogShard {
  readonly level: number;
  queueGrown?(name: string): void;
  queueDeleted?(name: string): void;
  deletionRejection?(queue: QueueInfo): Reply | undefined;
  /** The shards that get no new partitions. */
  readonly avoidedShards?: readonly number[] | undefined;
}

/** All queues of the cluster. */
export class Catalog {
  readonly topics: Topics;
  readonly floors = new OffsetFloors();
  readonly policies = new Policies(() => this.#queues.values().map(({ info }) => info));
  /** By queue: the memory of its tags, port settings and declarations. */
  readonly charges = new Counts<string>();
  readonly #limits: MachineLimits;
  /** By name. */
  readonly #queues = new Map<string, CatalogQueue>();
  readonly #restorations = new RestoreIndex();
  readonly #owned = new OwnedQueues();
  /** The queue of each partition that has a pending task. */
  readonly #tasks = new Map<number, CatalogQueue>();
  readonly #growing = new GrowingQueues({
    allocatePartitions: (...wanted) => this.#allocatePartitions(...wanted),
    addTask: (...wanted) => this.#addTask(...wanted),
    revise: (...wanted) => this.#revise(...wanted),
  });
  readonly #counts: PartitionCounts;
  readonly #shard: CatalogShard;
  readonly #links: QueueLinks;
  #nextQueueId = 1;
  #nextPartitionId = 1;
  /** All queues sorted by name. Built on first use. */
  #sorted: QueueInfo[] | undefined;

  constructor(limits: MachineLimits, shard: CatalogShard = { level: 0 }) {
    this.#shard = shard;
    this.#links = new QueueLinks((name) => this.find(name), shard);
    this.#limits = limits;
    this.topics = new Topics(limits, {
      get level() {
        return shard.level;
      },
      find: (name) => this.find(name),
      policies: this.policies,
      add: (name, settings, topic) => this.#addTopic(name, settings, topic),
      change: (name, change) => this.#change(this.#queues.get(name)!, change),
    });
    this.#counts = new PartitionCounts(limits.partitionsPerShard);
  }

  /** The number of queues and topics. */
  get size(): number {
    return this.#queues.size;
  }

  get partitionUse(): PartitionCounts["use"] {
    return this.#counts.use;
  }

  find(name: string): QueueInfo | undefined {
    return this.#queues.get(name)?.info;
  }

  /** All queues and topics, sorted by name. */
  list(): readonly QueueInfo[] {
    this.#sorted ??= Array.from(this.#queues.values(), (queue) => queue.info)
      .sort((a, b) => a.name < b.name ? -1 : 1);
    return this.#sorted;
  }

  /** The restores that are neither committed nor aborted, by id. */
  get restorations(): ReadonlyMap<string, OpenRestore> {
    return this.#restorations.open;
  }

  /**
   * The pending tasks, sorted by partition id. Started ones count toward `countMax`, but are
   * omitted.
   */
  tasks(
    countMax = Infinity,
    isStarted?: (partitionId: number) => boolean,
    onlyQueue?: string,
  ): PartitionTask[] {
    const tasks: PartitionTask[] = [];
    let count = 0;
    const pending = onlyQueue === undefined ? this.#tasks : this.#queues.get(onlyQueue)?.tasks;
    for (const partitionId of pending?.keys() ?? []) {
      if (count >= countMax) break;
      const queue = this.#tasks.get(partitionId);
      if (queue === undefined) continue;
      const { action } = queue.tasks.get(partitionId)!;
      // Activate a restored partition only after the queues that its restore replaces are deleted.
      // Otherwise it could send messages to one of those, where they would be lost.
      if (action === "create" && this.#restorations.isReplacing(queue.info.restoration)) continue;
      count++;
      if (!isStarted?.(partitionId)) tasks.push(this.taskOf(partitionId));
    }
    return tasks.sort((a, b) => a.partitionId - b.partitionId);
  }

  /** The task of a partition that has one. */
  taskOf(partitionId: number): PartitionTask {
    const queue = this.#tasks.get(partitionId)!;
    return this.#describe(queue, queue.tasks.get(partitionId)!);
  }

  /** The task that would create an existing partition. For offline repairs. */
  creationOf(name: string, number: number): PartitionTask {
    const queue = this.#queues.get(name)!;
    return this.#describe(queue, { action: "create", partition: queue.info.partitions[number]! });
  }

  #describe(queue: CatalogQueue, { action, partition }: Task): PartitionTask {
    const { id: queueId, name: queueName, paused, revision } = queue.info;
    const { id: partitionId, shard: home, number: partitionNumber, movingTo } = partition;
    // The messages of a topic have no ids that a client can look up.
    const firstOffset = action === "create" && !queue.info.topic ? this.floors.of(queueName) : 0;
    return {
      action,
      partitionId,
      shard: action === "cancel" ? movingTo! : home,
      home,
      queueId,
      queueName,
      partitionNumber,
      paused,
      revision,
      ...(firstOffset > 0 && { firstOffset }),
      ...infoFor(queue, partitionNumber),
      ...extrasOf({ feedPartitions: this.#links.feedPartitions(queue.info.settings) }),
    };
  }

  /** The settings for the command that creates a queue. Policies are applied with the command. */
  withDefaults(name: string, given: GivenSettings): QueueSettings {
    if (!hasFeature(this.#shard.level, "newQueueDefaults")) return queueSettings(given);
    const { forDeadLetters } = this.#links.asTarget(name, queueSettings(given));
    const defaults = newQueueDefaults(name, { ...given, forDeadLetters }, this.policies.of(name));
    return queueSettings({ ...given, ...defaults });
  }

  /** Returns an error message if a queue exists with other settings than a creation chose. */
  conflict(
    existing: QueueInfo,
    settings: QueueSettings,
    chosen: readonly string[] = NONE,
  ): string | undefined {
    const compared = hasFeature(this.#shard.level, "newQueueDefaults")
      ? { ...existing.settings, ...pickSettings(settings, chosen) }
      : this.policies.tolerated(existing, settings, chosen);
    return settingsConflict(existing, compared);
  }

  /** Creates a queue. Succeeds if it exists with the chosen settings. */
  create(command: CommandOf<"createQueue">): Reply {
    const { name, shardCount, chosen } = command;
    const settings = requestedSettings(this.#shard.level, command);
    const nameProblem = queueNameProblem(name);
    if (nameProblem !== undefined) return refused("queueNameInvalid", nameProblem);
    const existing = this.#queues.get(name)?.info;
    if (existing?.state === "deleting") {
      return refused("queueDeleting", `Queue "${name}" is being deleted`);
    }
    if (existing !== undefined && command.acceptExisting) return found(existing);
    if (existing?.topic !== undefined) return refused("queueExists", notAQueue(name));
    const settingsProblem = queueSettingsProblem(settings);
    if (settingsProblem !== undefined) return refused("settingsInvalid", settingsProblem);
    if (existing !== undefined) {
      const rejection = ownerRejection(existing, command.owner);
      if (rejection !== undefined) return rejection;
      const problem = this.conflict(existing, settings, chosen);
      if (problem !== undefined) return refused("queueExists", problem);
      this.#ensureDeadLetterQueue(existing.settings.deadLetterQueue, shardCount);
      return found(existing);
    }
    if (!isIntegerIn(shardCount, 1, COMMAND_BOUNDS.shardCountMax)) {
      return refused("invalidArgument", `Invalid shard count: ${shardCount}`);
    }
    const completed = this.policies.completed(name, settings, chosen);
    const wanted = sharedSettings(this.#links.asTarget(name, completed));
    const problem = partitionsProblem(wanted) ?? this.#links.problem(name, wanted) ??
      protectionProblem(wanted, command.owner !== undefined);
    if (problem !== undefined) return refused("settingsInvalid", problem);
    const queue = this.#addQueue(name, wanted, shardCount);
    if ("kind" in queue) return queue;
    if (command.owner !== undefined) {
      this.#change(queue, { owner: command.owner });
      this.#owned.add(queue);
    }
    for (const partition of queue.info.partitions) this.#addTask(queue, partition, "create");
    const reply = created(queue.info);
    this.#ensureDeadLetterQueue(wanted.deadLetterQueue, shardCount);
    return reply;
  }

  #addTopic(name: string, settings: QueueSettings, topic: TopicSettings): Reply {
    const problem = this.#links.topicProblem(name);
    if (problem !== undefined) return refused("topicExists", problem);
    // With a shard count of 1, the partition is placed in shard 0.
    const queue = this.#addQueue(name, settings, 1, { topic });
    if ("kind" in queue) return queue;
    this.#addTask(queue, queue.info.partitions[0]!, "create");
    return created(queue.info);
  }

  /**
   * Creates a dead-letter queue, or marks an existing queue as one. If a limit prevents that now,
   * it is created for the first dead letter.
   */
  #ensureDeadLetterQueue(name: string, shardCount: number): void {
    if (name === "") return;
    const queue = this.#queues.get(name);
    if (queue === undefined) {
      const settings = SHARED_DEAD_LETTER_SETTINGS;
      this.create({ kind: "createQueue", name, settings, shardCount, acceptExisting: true });
    } else if (
      queue.info.state !== "deleting" && !queue.info.settings.forDeadLetters &&
      !this.#links.forwardsDeadLetters(queue.info.settings)
    ) {
      const settings = sharedSettings({ ...queue.info.settings, forDeadLetters: true });
      this.#revise(queue, { settings });
    }
  }

  /** The fingerprints of what programs have declared for a queue or topic. */
  declaredFor(name: string): readonly string[] {
    return this.#queues.get(name)?.declared ?? NONE;
  }

  /** Stores the declaration of a command that has succeeded with this reply. */
  storeDeclaration(reply: Reply, { declared }: { readonly declared?: readonly string[] }): Reply {
    if (reply.kind !== "queue" || !declared?.length) return reply;
    const { name, id } = reply.queue;
    const queue = [this.#queues.get(name), this.#restorations.shadows.get(name)]
      .find((one) => one?.info.id === id);
    if (queue !== undefined && hasFeature(this.#shard.level, "declaredSettings")) {
      queue.declared = withDeclaration(queue.declared ?? NONE, declared);
      this.#recharge(name);
    }
    return reply;
  }

  /** The settings that an edit would give a queue, and the queue that gets its dead letters. */
  changesOf(name: string, before: QueueSettings, edit: GivenSettings = {}): ChangedSettings {
    const settings = queueSettings(this.#links.edited(name, before, edit));
    const changes = new Map([[name, settings]]);
    const target = this.find(settings.deadLetterQueue);
    if (target !== undefined && !this.#links.forwardsDeadLetters(target.settings)) {
      changes.set(target.name, { ...target.settings, forDeadLetters: true });
    }
    return changes;
  }

  /** Updates a queue. Idempotent. */
  edit(command: CommandOf<"editQueue">): Reply {
    const { name, paused, shardCount = 0 } = command;
    const queue = this.#editableQueue(name);
    if ("kind" in queue) return queue;
    const { info } = queue;
    const settings = requestedSettings(this.#shard.level, command, info.settings);
    // Include the partitions that are still being created, so that a retried edit is seen as no
    // change.
    const current = { ...info.settings, partitions: totalPartitionCount(queue) };
    const wanted = sharedSettings(this.#links.edited(name, current, settings));
    const problem = queueSettingsProblem(settings) ?? editProblem(current, wanted) ??
      this.#links.problem(name, wanted) ?? protectionProblem(wanted, info.owner !== undefined);
    if (problem !== undefined) return refused("settingsInvalid", problem);
    const violation = this.policies.rejection({ name, settings: wanted }, current);
    if (violation !== undefined) return violation;
    const addedCount = wanted.partitions - current.partitions;
    const rejection = addedCount === 0
      ? undefined
      : this.#growing.begin(queue, addedCount, shardCount);
    if (rejection !== undefined) return rejection;
    const isPaused = paused ?? info.paused;
    const known = sharedSettings({ ...wanted, partitions: info.settings.partitions });
    const isSame = isPaused === info.paused &&
      settingsDifferences(info.settings, known).length === 0;
    if (!isSame) this.#revise(queue, { settings: known, paused: isPaused });
    this.#ensureDeadLetterQueue(known.deadLetterQueue, shardCount);
    return found(queue.info);
  }

  /** Moves all reserved tags into settings. Partitions store neither, so no revision changes. */
  migrateReservedTags(): void {
    for (const queue of this.#all()) {
      const { settings, topic } = queue.info;
      const migrated = migratedSettings(topic === undefined ? "queue" : "topic", settings);
      if (migrated !== settings) this.#change(queue, { settings: sharedSettings(migrated) });
    }
  }

  /**
   * Stages a queue for a restore: it gets partitions, but is unusable until the commit. Idempotent.
   */
  stage(command: CommandOf<"restoreQueue" | "stageQueue">): Reply {
    if (command.kind === "stageQueue") this.#skipIds(command);
    const reply = this.#stage(command);
    if (reply.kind !== "queue" || command.kind !== "stageQueue") return reply;
    // A late retry may find the restore committed.
    if (!this.restorations.has(command.restoration)) return reply;
    this.storeDeclaration(reply, command);
    const outcome = this.topics.stage(reply.queue, command.subscriptions ?? NONE);
    return outcome.kind === "refused" ? outcome : reply;
  }

  /**
   * Skips the ids that the cluster of a backup may have assigned. The bounds leave enough for
   * later.
   */
  #skipIds({ name, firstOffset = 0, firstPartitionId = 0 }: CommandOf<"stageQueue">): void {
    const { level } = this.#shard;
    const floor = Math.min(firstOffset, FLOOR_MAX);
    // An empty cluster may replace a lost one, which also had queues that the backup lacks.
    const isInUse = this.#queues.values().some(({ info }) => info.state !== "deleting");
    if (isInUse && hasFeature(level, "restoredNameFloors")) this.floors.raise(name, floor, level);
    else this.floors.raiseAll(floor);
    this.#nextPartitionId = Math.max(this.#nextPartitionId, Math.min(firstPartitionId, 2 ** 31));
  }

  #stage(command: CommandOf<"restoreQueue" | "stageQueue">): Reply {
    const { name, paused, growingFrom, restoration } = command;
    const topic = command.kind === "stageQueue" ? command.topic : undefined;
    const settings = hasFeature(this.#shard.level, "portSettings")
      ? migratedSettings(topic === undefined ? "queue" : "topic", command.settings)
      : command.settings;
    const shardCount = topic === undefined ? command.shardCount : 1;
    const existing = this.#queues.get(name)?.info;
    const shadow = this.#restorations.shadows.get(name)?.info;
    const isLeased = command.kind === "stageQueue";
    const restoring = [existing, shadow].find((queue) =>
      queue?.restoration !== undefined && queue.state === "creating"
    );
    if (restoring?.restoration === restoration) return found(restoring);
    if (restoring !== undefined) {
      return refused("queueExists", `Queue "${name}" is being restored by another client`);
    }
    const isShadow = existing !== undefined && isLeased && command.replace;
    if ((isShadow ? shadow : existing)?.state === "deleting") {
      return refused("queueDeleting", `Queue "${name}" is being deleted`);
    }
    if (existing !== undefined && !isShadow) {
      return refused("queueExists", `Queue "${name}" already exists`);
    }
    const rejection = this.#protectionOf(name);
    if (rejection !== undefined) return rejection;
    const nameProblem = queueNameProblem(name);
    if (nameProblem !== undefined) return refused("queueNameInvalid", nameProblem);
    const topicProblem = restoredKindProblem(command, topic, existing) ??
      (topic && this.#links.topicProblem(name));
    if (topicProblem !== undefined) return refused("invalidArgument", topicProblem);
    // The dead-letter and fan-out links of a shadow (a staged replacement for an existing queue)
    // take effect, and are checked, only at the commit.
    const wanted = sharedSettings(isShadow ? settings : this.#links.asTarget(name, settings));
    const problem = queueSettingsProblem(settings) ?? protectionProblem(wanted, false) ??
      (isShadow ? undefined : this.#links.problem(name, wanted));
    if (problem !== undefined) return refused("settingsInvalid", problem);
    if (
      !isIntegerIn(shardCount, 1, COMMAND_BOUNDS.shardCountMax) ||
      growingFrom !== undefined && !isIntegerIn(growingFrom, 1, wanted.partitions - 1)
    ) {
      return refused(
        "invalidArgument",
        `Cannot restore queue "${name}": invalid shard count or previous partition count`,
      );
    }
    const from = growingFrom === undefined ? {} : { growingFrom };
    // The field order must match that of a queue restored from a snapshot, because the state hash
    // depends on it.
    const queue = this.#addQueue(name, wanted, shardCount, {
      paused,
      ...(topic && { topic: topicSettingsAt(this.#shard.level, topic) }),
      ...from,
      restoration,
    });
    if ("kind" in queue) return queue;
    this.#restorations.addStaged(queue, isLeased);
    if (growingFrom !== undefined) this.#growing.resume(queue, growingFrom);
    return created(queue.info);
  }

  /**
   * Commits a restore below feature level 3, where its partitions are already active and it
   * replaces nothing.
   */
  endRestoration({ restoration, shardCount }: CommandOf<"endRestoration">): void {
    for (const queue of this.#stagedBy(restoration)) {
      this.#restorations.removeStaged(queue);
      const { restoration: _, ...info } = queue.info;
      queue.info = info;
      this.#revise(queue, { state: "ready" });
      this.#ensureDeadLetterQueue(info.settings.deadLetterQueue, shardCount);
    }
  }

  /**
   * Commits a restore: all its staged queues take effect, or none. Their partitions are activated
   * by `create` tasks.
   */
  commit(command: CommandOf<"commitRestoration" | "endRestoration">): Reply {
    const staged = this.#stagedBy(command.restoration);
    if (staged.length === 0) return OK;
    if (
      command.kind === "commitRestoration" &&
      (staged.length !== command.queues || staged.at(-1)!.info.id !== command.lastQueueId)
    ) {
      return refused("invalidArgument", "A queue was deleted while it was being restored");
    }
    const shadows = staged.filter((queue) => this.#restorations.isShadow(queue));
    const rejection = shadows.map(({ info }) => this.#protectionOf(info.name)).find(Boolean);
    if (rejection !== undefined) return rejection;
    const problem = replacementProblem(
      this.list(),
      shadows.map(({ info }) => info),
      this.#shard.level,
    );
    if (problem !== undefined) return refused("settingsInvalid", problem);
    const commitSubscriptions = this.topics.prepareCommit(staged.map(({ info }) => info));
    if (typeof commitSubscriptions !== "function") return commitSubscriptions;
    for (const queue of shadows) this.#swapIn(queue);
    for (const queue of staged) {
      const { name, settings, partitions } = queue.info;
      this.#restorations.removeStaged(queue);
      for (const partition of partitions) this.#addTask(queue, partition, "create");
      this.#revise(queue, { settings: sharedSettings(this.#links.asTarget(name, settings)) });
      this.#ensureDeadLetterQueue(settings.deadLetterQueue, command.shardCount);
    }
    commitSubscriptions();
    return OK;
  }

  /** Deletes the staged queues of a restore. */
  abort(restoration: string): void {
    for (const queue of this.#stagedBy(restoration)) this.#delete(queue);
  }

  #stagedBy(restoration: string): CatalogQueue[] {
    return [...this.restorations.get(restoration)?.queues ?? NONE];
  }

  /**
   * Makes a staged replacement the queue of its name, and starts deleting the queue that it
   * replaces.
   */
  #swapIn(queue: CatalogQueue): void {
    const { name, settings, restoration } = queue.info;
    const replaced = this.#queues.get(name);
    const partitionsBefore = replaced?.info.settings.partitions ?? 0;
    this.#restorations.removeShadow(queue);
    if (replaced !== undefined) {
      this.#delete(replaced, { isReplaced: true });
      replaced.info = { ...replaced.info, restoration: restoration! };
      this.#restorations.addShadow(replaced);
    }
    this.#queues.set(name, queue);
    if (replaced === undefined) this.policies.countEntry(name, 1);
    this.#links.update(name, replaced?.info.settings, settings);
    this.#updateSorted(name);
    this.#updateFanOutSources(name);
    if (replaced !== undefined && settings.partitions > partitionsBefore) {
      this.#shard.queueGrown?.(name);
    }
  }

  /**
   * Starts moving a queue's partitions to other shards. Succeeds if they are already there or
   * moving there.
   */
  move({ name, shards, shardCount }: CommandOf<"moveQueue">): Reply {
    const queue = this.#editableQueue(name);
    if ("kind" in queue) return queue;
    const moves = planMoves(queue, shards, shardCount, this.#counts);
    if (!Array.isArray(moves)) return moves;
    if (moves.length === 0) return found(queue.info);
    for (const partition of queue.info.partitions) this.#counts.remove(partition);
    for (const partition of moves) this.#counts.add(partition);
    this.#revise(queue, { partitions: moves });
    return found(queue.info);
  }

  /**
   * Cancels the move of a queue. The source shards are updated first, because a partition that is
   * already frozen there continues to move. For the others, the target shards then discard their
   * partial copies.
   */
  cancelMove(name: string): Reply {
    const queue = this.#editableQueue(name);
    if ("kind" in queue) return queue;
    const isMoving = ({ movingTo, isCancelled }: PartitionInfo) =>
      movingTo !== undefined && !isCancelled;
    const { partitions } = queue.info;
    if (!partitions.some(isMoving)) return found(queue.info);
    this.#revise(queue, {
      partitions: partitions.map((one) => isMoving(one) ? { ...one, isCancelled: true } : one),
    });
    return found(queue.info);
  }

  /** Records that a partition arrived in its target shard. Ignores stale reports. */
  markMoved({ queueName, partitionId, revision, shard }: CommandOf<"partitionMoved">): void {
    const queue = this.#queues.get(queueName);
    const partition = queue?.info.partitions.find(({ id }) => id === partitionId);
    if (queue === undefined || partition?.movingTo !== shard) return;
    if (revision < partition.movingSince!) return;
    // A partition that is being deleted keeps `movingTo`, so that it is removed from both shards.
    if (queue.info.state !== "deleting") this.#reassign(shard, queue, partition);
  }

  /**
   * Records that a move is canceled and the target shard has discarded the partition. Ignores stale
   * reports.
   */
  #completeCancel(queue: CatalogQueue, partition: PartitionInfo, revision: number): void {
    if (revision < partition.movingSince!) return;
    const { id, number, shard } = partition;
    const staying = { id, number, shard };
    this.#replace(queue, partition, staying);
    // The queue may have changed while the cancel task was pending, so send the latest revision.
    this.#addTask(queue, staying, "update");
  }

  /** Reassigns a partition from its source shard to its target shard. */
  #reassign(shard: number, queue: CatalogQueue, partition: PartitionInfo): PartitionInfo {
    const { id, number } = partition;
    const moved = { id, number, shard };
    this.#replace(queue, partition, moved);
    const task = queue.tasks.get(id);
    if (task !== undefined) queue.tasks.set(id, { ...task, partition: moved });
    return moved;
  }

  /** Whether a queue has no pending tasks. */
  isUpToDate(name: string): boolean {
    return (this.#queues.get(name)?.tasks.size ?? 0) === 0;
  }

  /**
   * Starts deleting a queue and its partitions. Idempotent. With `only`, the deletion is rejected
   * unless the queue still has that id and revision.
   */
  delete(name: string, only: Partial<CommandOf<"deleteQueue">> = {}): Reply {
    const queue = this.#queues.get(name);
    if (queue === undefined) return refused("queueNotFound", `Queue "${name}" not found`);
    if (queue.info.state === "deleting") return OK;
    if (queue.info.topic !== undefined) return refused("invalidArgument", notAQueue(name));
    const { queueId = queue.info.id, revision = queue.info.revision } = only;
    if (queueId !== queue.info.id || revision !== queue.info.revision) {
      return refused("invalidArgument", `Queue "${name}" was changed or replaced`);
    }
    // An id without a revision follows a retirement, which its shard allowed and cannot undo.
    const isRetired = only.queueId !== undefined && only.revision === undefined;
    const rejection = isRetired ? undefined : this.#protectionOf(name);
    if (rejection !== undefined) return rejection;
    this.#delete(queue);
    return OK;
  }

  /**
   * Rejects the deletion of a protected queue, or one that is quarantined in this shard. A restored
   * queue is protected from its commit on.
   */
  #protectionOf(name: string): Reply | undefined {
    const queue = this.#queues.get(name);
    if (queue === undefined || queue.info.state === "deleting" || isStaged(queue)) return undefined;
    return this.#shard.deletionRejection?.(queue.info) ??
      protectionRejection(name, queue.info.settings);
  }

  /** Starts deleting the temporary queues of a session. */
  deleteOwnedBy(sessionId: number): void {
    for (const queue of this.#owned.of(sessionId)) this.#delete(queue);
  }

  /** Starts deleting a topic that exists. */
  deleteTopic(name: string): void {
    this.#delete(this.#queues.get(name)!);
  }

  /**
   * A queue that a restore replaces leaves its subscriptions and incoming copies to its successor.
   */
  #delete(queue: CatalogQueue, { isReplaced = false } = {}): void {
    if (queue.info.state === "deleting") return;
    this.#owned.remove(queue);
    this.#restorations.removeStaged(queue);
    const { growingFrom: _, restoration: __, heldKeyHashes: ___, ...info } = queue.info;
    // Whether or not its move completes, a partition must be removed from both shards.
    const known = info.partitions.map(({ isCancelled: _, ...partition }) => partition);
    const partitions = [...known, ...queue.growth?.added ?? NONE];
    const settings = { ...info.settings, partitions: partitions.length };
    queue.info = { ...info, settings, partitions, state: "deleting" };
    if (!this.#restorations.isShadow(queue)) {
      this.#updateFanOutSources(info.name);
      if (!isReplaced) this.#shard.queueDeleted?.(info.name);
    }
    this.#growing.remove(queue);
    this.#updateSorted(queue.info.name);
    this.topics.dropStaged(info.id);
    if (!isReplaced && !this.#restorations.isShadow(queue)) this.topics.entryDeleted(queue.info);
    // Include partitions that do not exist yet: the tombstone blocks a creation in flight.
    for (const partition of partitions) this.#addTask(queue, partition, "delete");
  }

  /** Records that a shard completed a task. Ignores stale reports. */
  completeTask(
    partitionId: number,
    action: PartitionAction,
    revision = 0,
    shard?: number,
    endOffset = 0,
  ): void {
    const queue = this.#tasks.get(partitionId);
    const task = queue?.tasks.get(partitionId);
    if (queue === undefined || task?.action !== action) return;
    const { partition } = task;
    this.floors.raise(queue.info.name, endOffset, this.#shard.level);
    if (shard !== undefined && shard !== partition.shard) return;
    if (action === "delete" && partition.movingTo !== undefined) {
      // The partition was moving and may also exist in the target shard, so repeat the task there.
      this.#reassign(partition.movingTo, queue, partition);
      return;
    }
    if (action === "cancel") return this.#completeCancel(queue, partition, revision);
    const now = queue.info.partitions[partition.number];
    if (action !== "delete" && revision < queue.info.revision) {
      this.#addTask(queue, partition, "update");
    } else if (action === "update" && now?.isCancelled) {
      this.#addTask(queue, now, "cancel");
    } else {
      this.#tasks.delete(partitionId);
      queue.tasks.delete(partitionId);
      if (queue.tasks.size === 0) queue.tasks = NO_MAP;
    }
    if (action === "create" && isCreated(queue)) {
      const { restoration, ...info } = queue.info;
      queue.info = info;
      // A queue restored in the middle of a growth already lists all its partitions, so it only has
      // to become ready.
      if (queue.growth === undefined || restoration !== undefined) {
        this.#change(queue, { state: "ready" });
      } else this.#growing.exposePartitions(queue, queue.growth);
    } else if (action === "delete" && queue.tasks.size === 0) {
      if (this.#restorations.isShadow(queue)) this.#restorations.removeShadow(queue);
      else {
        this.#queues.delete(queue.info.name);
        this.policies.countEntry(queue.info.name, -1);
        this.#links.update(queue.info.name, queue.info.settings, undefined);
        this.#updateSorted(queue.info.name);
      }
      for (const partition of queue.info.partitions) this.#counts.remove(partition);
    }
  }

  /**
   * Records that an old partition of a growing queue is drained: its messages from before the
   * growth are gone.
   */
  markDrained(partitionId: number, revision: number): void {
    this.#growing.markDrained(partitionId, revision);
  }

  /** See {@linkcode GrowingQueues.reportUniqueKeys}. */
  reportUniqueKeys(report: CommandOf<"reportUniqueKeys">): Reply {
    const queue = this.#queues.get(report.queueName);
    if (queue === undefined) return OK;
    this.#growing.reportUniqueKeys(queue, report);
    // An empty change puts the new info into the sorted list. The partitions need no new revision.
    this.#change(queue, {});
    return OK;
  }

  /** The next ids to assign. */
  get numbers(): CatalogCounters {
    return {
      nextQueueId: this.#nextQueueId,
      nextPartitionId: this.#nextPartitionId,
      ...this.floors.capture(),
    };
  }

  /**
   * Captures the queues, sorted by id. There may be many, so a queue without pending work is
   * captured as just its info: see `snapshotOfQueue`.
   */
  capture(): (QueueInfo | QueueSnapshot)[] {
    return this.#all().map((queue) => {
      const { info, tasks, growth, declared } = queue;
      const isShadow = this.#restorations.isShadow(queue);
      const isLeased = isStaged(queue) && this.restorations.get(info.restoration!)!.isLeased;
      return tasks.size === 0 && !growth && !isShadow && !isLeased && !declared ? info : {
        ...info,
        unsettled: idsOf(tasks, (action) => action === "create" || action === "delete"),
        updating: idsOf(tasks, (action) => action === "update"),
        ...(growth === undefined ? {} : {
          growth: { ...growth, draining: [...growth.draining].sort((a, b) => a - b) },
        }),
        ...(isShadow && { isShadow }),
        ...(isLeased && { isLeased }),
        ...(declared && { declared }),
      };
    });
  }

  /**
   * All queues, including shadows (`restore_index.ts`), sorted by id. They are nearly in that order
   * already, so sorting is cheap.
   */
  #all(): CatalogQueue[] {
    return [...this.#queues.values(), ...this.#restorations.shadows.values()]
      .sort((a, b) => a.info.id - b.info.id);
  }

  restoreNumbers({ nextQueueId, nextPartitionId, ...floors }: CatalogCounters): void {
    this.floors.restore(floors);
    this.#nextQueueId = nextQueueId;
    this.#nextPartitionId = nextPartitionId;
  }

  /** Restores a queue from a snapshot. Queues must be restored in id order. */
  restore({ unsettled, updating = NONE, growth, ...saved }: QueueSnapshot): void {
    const { id, name, partitions: known, state, paused = false, revision = 0 } = saved;
    const { growingFrom, restoration } = saved;
    const settings = sharedSettings(saved.settings);
    const basics = { id, name, settings, paused, revision, partitions: known, state };
    const info: QueueInfo = {
      ...basics,
      ...(saved.owner === undefined ? {} : { owner: saved.owner }),
      ...(saved.topic && { topic: saved.topic }),
      ...(growingFrom === undefined ? {} : { growingFrom }),
      ...(restoration === undefined ? {} : { restoration }),
    };
    const queue: CatalogQueue = { info, tasks: NO_MAP, growth: undefined };
    if (saved.declared) queue.declared = saved.declared;
    this.#owned.add(queue);
    if (saved.isShadow) this.#restorations.addShadow(queue);
    else {
      this.#queues.set(info.name, queue);
      this.#recharge(info.name);
      this.#links.update(name, undefined, settings);
      this.topics.entryChanged(name, info);
      this.policies.countEntry(name, 1);
      this.policies.entryChanged(name, info);
    }
    if (growth !== undefined) this.#growing.restore(queue, growth);
    const partitions = [...info.partitions, ...growth?.added ?? NONE];
    const action = info.state === "deleting" ? "delete" : "create";
    const isIn = (ids: readonly number[]) => partitions.filter(({ id }) => ids.includes(id));
    for (const partition of isIn(unsettled)) this.#addTask(queue, partition, action);
    for (const partition of partitions) {
      if (partition.isCancelled) this.#addTask(queue, partition, "cancel");
    }
    for (const partition of isIn(updating)) this.#addTask(queue, partition, "update");
    for (const partition of partitions) this.#counts.add(partition);
    if (isStaged(queue)) this.#restorations.addStaged(queue, saved.isLeased ?? false);
  }

  /** Checks the queues against the list of tasks. */
  checkInvariants(): void {
    let tasks = 0;
    let lastId = 0;
    const all = this.#all();
    for (const queue of all) {
      const { info, growth } = queue;
      invariant(
        this.#restorations.isShadow(queue)
          ? isStaged(queue) || info.state === "deleting"
          : this.#queues.get(info.name) === queue,
        "A queue is indexed by its name, unless it is staged or being deleted",
      );
      invariant(
        isStaged(queue) === (this.restorations.get(info.restoration!)?.queues.has(queue) ?? false),
        "A staged queue belongs to an open restore",
      );
      invariant(info.id > lastId && info.id < this.#nextQueueId, "Queue ids increase");
      lastId = info.id;
      const left = new Set(queue.tasks.values().map(({ action }) => action));
      invariant(
        (info.state === "creating" && !isStaged(queue) ||
          growth !== undefined && growth.added.length > 0) === left.has("create"),
        "A queue has create tasks exactly while it is being created or adding partitions",
      );
      invariant(
        info.state === "deleting" ? left.has("delete") && left.size === 1 : !left.has("delete"),
        "A queue has delete tasks, and no others, exactly while it is being deleted",
      );
      invariant(
        info.partitions.length === info.settings.partitions,
        "A queue's partition count matches its settings",
      );
      for (const { id } of info.partitions) {
        invariant(id < this.#nextPartitionId, "Partition ids increase");
      }
      for (const id of queue.tasks.keys()) {
        invariant(this.#tasks.get(id) === queue, "Every task of a queue is in the task index");
      }
      tasks += queue.tasks.size;
    }
    invariant(tasks === this.#tasks.size, "The task index has no stale entries");
    this.#growing.checkInvariants(all);
    this.topics.checkInvariants();
    this.policies.checkInvariants();
  }

  /** Returns a queue that may be changed, or the rejection. */
  #editableQueue(name: string): CatalogQueue | Reply {
    const queue = this.#queues.get(name);
    if (queue === undefined) return refused("queueNotFound", `Queue "${name}" not found`);
    if (queue.info.topic !== undefined) return refused("invalidArgument", notAQueue(name));
    if (queue.info.state !== "deleting") return queue;
    return refused("queueDeleting", `Queue "${name}" is being deleted`);
  }

  /**
   * Adds a queue without tasks. If its name is taken, it is added as a shadow (`restore_index.ts`).
   * `restored` is given for a queue that a restore stages.
   */
  #addQueue(
    name: string,
    settings: QueueSettings,
    shardCount: number,
    restored?: Partial<Pick<QueueInfo, "paused" | "growingFrom" | "restoration" | "topic">>,
  ): CatalogQueue | Reply {
    const isShadow = this.#queues.has(name);
    if (!isShadow && this.#queues.size >= this.#limits.queues) {
      return refused(
        "limitReached",
        `The cluster has reached its limit of ${this.#limits.queues} queues`,
      );
    }
    // A backup may predate a policy, and must stay restorable. Only an admin can restore.
    const violation = restored?.restoration === undefined
      ? this.policies.rejection({ name, settings, ...restored }, undefined)
      : undefined;
    if (violation !== undefined) return violation;
    const partitions = this.#allocatePartitions(0, settings.partitions, shardCount);
    if (!Array.isArray(partitions)) return partitions;
    const info: QueueInfo = {
      id: this.#nextQueueId++,
      name,
      settings,
      paused: false,
      revision: 0,
      partitions,
      state: "creating",
      ...restored,
    };
    const queue: CatalogQueue = { info, tasks: NO_MAP, growth: undefined };
    if (isShadow) {
      this.#restorations.addShadow(queue);
      return queue;
    }
    this.#queues.set(name, queue);
    this.policies.countEntry(name, 1);
    this.#links.update(name, undefined, settings);
    this.#updateSorted(name);
    this.#updateFanOutSources(name);
    return queue;
  }

  /** Allocates ids and shard capacity for partitions, or returns the rejection. */
  #allocatePartitions(
    firstNumber: number,
    count: number,
    shardCount: number,
  ): PartitionInfo[] | Reply {
    if (this.#nextPartitionId + count - 1 > COMMAND_BOUNDS.u32Max) {
      return refused("limitReached", "Partition ids are exhausted");
    }
    const partitions: PartitionInfo[] = [];
    // Shard 0 is running, or this command would not be applied.
    const shards = Array.from({ length: shardCount }, (_, shard) => shard)
      .filter((shard) => shard === 0 || !this.#shard.avoidedShards?.includes(shard));
    for (let at = 0; at < count; at++) {
      const id = this.#nextPartitionId + at;
      partitions.push({ id, number: firstNumber + at, shard: shards[(id - 1) % shards.length]! });
    }
    for (const partition of partitions) this.#counts.add(partition);
    const { countMax } = this.#counts;
    const fullShard = partitions.find(({ shard }) => this.#counts.of(shard) > countMax)?.shard;
    if (fullShard !== undefined) {
      for (const partition of partitions) this.#counts.remove(partition);
      return refused(
        "limitReached",
        `Shard ${fullShard} would exceed its limit of ${countMax} partitions`,
      );
    }
    this.#nextPartitionId += count;
    return partitions;
  }

  /** Changes a queue, and adds update tasks for its partitions. */
  #revise(queue: CatalogQueue, change: Partial<QueueInfo>): void {
    this.#change(queue, { ...change, revision: queue.info.revision + 1 });
    // The partitions of a staged queue may not exist yet. They get the change when the restore is
    // committed.
    if (isStaged(queue)) return;
    for (const partition of queue.info.partitions) {
      if (!queue.tasks.has(partition.id)) this.#addTask(queue, partition, "update");
    }
  }

  /** The topics and queues from which copies can reach a queue, directly or through each other. */
  sourcesOf(queue: string): string[] {
    const found = new Set([queue]);
    for (const name of found) {
      for (const source of this.topics.sourcesOf(name)) found.add(source);
      for (const source of this.#links.fanOutSourcesOf(name)) found.add(source);
    }
    return [...found].slice(1);
  }

  /**
   * Updates the queues that fan out to this one, so that their partitions get its current partition
   * count.
   */
  #updateFanOutSources(name: string): void {
    for (const other of this.#links.fanOutSourcesOf(name)) {
      const queue = this.#queues.get(other)!;
      if (queue.info.state !== "deleting") this.#revise(queue, {});
    }
  }

  #change(queue: CatalogQueue, change: Partial<QueueInfo>): void {
    const { name, settings } = queue.info;
    queue.info = { ...queue.info, ...change };
    if (this.#restorations.isShadow(queue)) return;
    this.#links.update(name, settings, queue.info.settings);
    if (settings.partitions !== queue.info.settings.partitions) {
      this.#updateFanOutSources(name);
      this.#shard.queueGrown?.(name);
    }
    this.#updateSorted(queue.info.name);
  }

  /** Replaces a partition's catalog entry. */
  #replace(queue: CatalogQueue, before: PartitionInfo, now: PartitionInfo): void {
    this.#counts.remove(before);
    this.#counts.add(now);
    this.#change(queue, { partitions: queue.info.partitions.with(now.number, now) });
  }

  /** Updates the sorted list, topics and policies after a queue was created, changed or deleted. */
  #updateSorted(name: string): void {
    this.topics.entryChanged(name, this.find(name));
    this.policies.entryChanged(name, this.find(name));
    this.#recharge(name);
    const sorted = this.#sorted;
    if (sorted === undefined) return;
    const at = indexByName(sorted, name);
    const wasListed = sorted[at]?.name === name ? 1 : 0;
    const info = this.#queues.get(name)?.info;
    if (info === undefined) sorted.splice(at, wasListed);
    else sorted.splice(at, wasListed, info);
  }

  #recharge(name: string): void {
    const settings = this.#queues.get(name)?.info.settings;
    const declaredBytes = this.declaredFor(name).length * FINGERPRINT_BYTES;
    const bytes = settings ? textSettingsBytes(settings) + declaredBytes : 0;
    this.charges.add(name, bytes - this.charges.of(name));
  }

  /** Adds a task, replacing any earlier one for the same partition. */
  #addTask(queue: CatalogQueue, partition: PartitionInfo, action: PartitionAction): void {
    if (queue.tasks === NO_MAP) queue.tasks = new Map();
    queue.tasks.set(partition.id, { action, partition });
    this.#tasks.set(partition.id, queue);
  }
}

/** Converts a captured queue to its snapshot form, adding empty task lists if it has none. */
export function snapshotOfQueue(queue: QueueInfo | QueueSnapshot): QueueSnapshot {
  return "unsettled" in queue ? queue : { ...queue, unsettled: NONE, updating: NONE };
}

/** The ids of the partitions with a matching task, ascending. */
function idsOf(
  tasks: ReadonlyMap<number, Task>,
  isWanted: (action: PartitionAction) => boolean,
): readonly number[] {
  const ids = [...tasks].filter(([, { action }]) => isWanted(action)).map(([id]) => id);
  return ids.length === 0 ? NONE : ids.sort((a, b) => a - b);
}

function created(queue: QueueInfo): Reply {
  return { kind: "queue", queue, created: true };
}

function found(queue: QueueInfo): Reply {
  return { kind: "queue", queue, created: false };
}
