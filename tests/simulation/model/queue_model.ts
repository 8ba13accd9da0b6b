/**
 * A slow, simple reference model of a shard's queues. It follows the committed log and checks each
 * reply and delivery of the queue machine.
 *
 * The model does not choose which consumer gets a message. It checks that the machine's choice was
 * allowed. It keeps leases and sessions in plain maps and scans them every time, so it shares no
 * optimized code with the machine.
 *
 * This file follows the commands and stores messages. The other parts:
 *
 * | file                             | part                                  |
 * | -------------------------------- | ------------------------------------- |
 * | `partition_model.ts`             | the state of each message             |
 * | `settle_model.ts`                | acks, nacks, rejections               |
 * | `session_model.ts`               | sessions and their timeouts           |
 * | `outbox_model.ts`                | messages in transit to other queues   |
 * | `producer_model.ts`              | named producers                       |
 * | `job_record_model.ts`            | job records                           |
 * | `job_batch_model.ts`             | job batches                           |
 * | `topic_model.ts`                 | subscriptions and routing             |
 * | `temporary_queue_model.ts`       | queues that end with a session        |
 * | `declaration_model.ts`           | declarations and edits of settings    |
 * | `schedule_model.ts`              | schedules                             |
 * | `moving_model.ts`                | partitions that move to other shards  |
 * | `../checkers/delivery_checker.ts` | delivery order and credit             |
 *
 * @module
 */

import { FINGERPRINT_CHARACTERS } from "../../../server/queue/dedup/fingerprint.ts";
import { DeclarationModel } from "./declaration_model.ts";
import { hashed } from "./dedup_model.ts";
import { failsWhenFull } from "../../../lib/wire/commands/publish_batch.ts";
import { BACKUP_HOME } from "../../../format/rules/foreign_ids.ts";
import { deadLetterTargetOf } from "../../../format/rules/dead_letter_route.ts";
import { AccessModel } from "./access_model.ts";
import { type Entry, EntryKind } from "../../../raft/mod.ts";
import {
  type Command,
  type Duplicate,
  type Effects,
  isReplyQueue,
  type QueueSettings,
  type Redrive,
  type Reply,
  type Transfer,
} from "../../../server/queue/mod.ts";
import { commandTimestampMs, decodeCommand, publishedWith } from "../../../lib/wire/mod.ts";
import { isEphemeral } from "./fan_out_model.ts";
import { DeliveryChecker } from "../checkers/delivery_checker.ts";
import type { KeyOrderChecker } from "../checkers/key_order_checker.ts";
import { nameOfAlive, nameOfReplay } from "./message_name.ts";
import { readMessages } from "./message_reader.ts";
import { MovingModel, type PartitionInTransit } from "./moving_model.ts";
import { OutboxModel } from "./outbox_model.ts";
import { isAlive, nameOfConsumer, type NewMessage } from "./message_model.ts";
import { ModelPartition, type PartitionHost, type StoredMessage } from "./partition_model.ts";
import { ProducerModel } from "./producer_model.ts";
import { ScheduleModel } from "./schedule_model.ts";
import { SessionModel } from "./session_model.ts";
import { DoneAcks, SettleModel } from "./settle_model.ts";
import type { ShardHost } from "./shard_host.ts";
import { TemporaryQueueModel } from "./temporary_queue_model.ts";
import { type CatalogView, TopicModel } from "./topic_model.ts";
import type { World } from "../world/world.ts";
import { JobBatchModel } from "./job_batch_model.ts";

/** A batch that a client publishes, or the message of a schedule. */
interface PublishedBatch {
  readonly kind: "publish" | "fireSchedule";
  readonly partitionId: number;
  readonly count: number;
  readonly sessionId?: number;
  readonly baseSequence?: number;
  readonly partitionCount?: number;
}

/** The model state that all shards of a cluster share. */
export interface ClusterModel {
  /** Where each message was stored first, by its name. */
  readonly places: Map<string, string>;
  /** The shards' outboxes. */
  readonly outboxes: OutboxModel[];
  /** By message name: the queues whose purge removed it in transit. */
  readonly purgedInTransit: Map<string, readonly string[]>;
  readonly keyOrder: KeyOrderChecker;
  /** The queue of every partition that ever existed. */
  readonly queueOf: Map<number, string>;
  /** Partitions in transit between shards. */
  readonly travelling: Map<number, PartitionInTransit>;
  readonly doneAcks: DoneAcks;
  readonly jobBatches: JobBatchModel;
  /** The messages that have returned to a queue, oldest first, by `QUEUE NAME`. */
  readonly returns: Map<string, readonly StoredMessage[]>;
  /** The progress of redrives, by partition and id. */
  readonly redrives: Map<string, Pick<Redrive, "moved" | "nextOffset">>;
  /**
   * The duplicates that the first response to a batch reported, by the batch's location. A retry
   * must report the same ones.
   */
  readonly repeats: Map<string, string>;
  /** Messages whose deduplication window outlasts the run, by queue, key and deduplication key. */
  readonly timedTexts: Map<
    string,
    { readonly id: string; readonly queue: string; readonly partitionId: number }
  >;
}

/** Longer than any run. */
const LONG_MS = 86_400_000;

export function newClusterModel(keyOrder: KeyOrderChecker): ClusterModel {
  return {
    places: new Map(),
    outboxes: [],
    purgedInTransit: new Map(),
    keyOrder,
    queueOf: new Map(),
    travelling: new Map(),
    doneAcks: new DoneAcks(),
    jobBatches: new JobBatchModel(),
    returns: new Map(),
    redrives: new Map(),
    repeats: new Map(),
    timedTexts: new Map(),
  };
}

/** The queues of one shard. */
export class ShardModel implements PartitionHost, ShardHost {
  readonly shard: number;
  readonly partitions = new Map<number, ModelPartition>();
  /** Partitions restored from a backup. The model does not know their contents. */
  readonly #restored = new Set<number>();
  /** Messages in transit to other queues. */
  readonly outbox: OutboxModel;
  /** The entry of each message that was published with an ack or returned to a queue, by name. */
  readonly posted = new Map<string, number>();
  index = 0;
  nowMs = 0;
  /** The feature level of the machine. See `format/feature_level.ts`. */
  level = 0;
  /** How far the cluster clock is ahead of log time. */
  calendarAheadMs = 0;
  readonly #world: World;
  readonly #cluster: ClusterModel;
  readonly #schedules = new ScheduleModel(this);
  readonly #producers = new ProducerModel(this);
  readonly #sessions = new SessionModel(this, this.#producers);
  readonly #access = new AccessModel(this);
  readonly #topics = new TopicModel();
  readonly #temporaryQueues = new TemporaryQueueModel(this, this.#sessions);
  readonly #declarations = new DeclarationModel(this);
  readonly #settles: SettleModel;
  readonly #deliveries: DeliveryChecker;
  readonly #moves: MovingModel;
  /** The transfers that the current entry has added to the machine's outbox. */
  #transfers: readonly Transfer[] = [];
  /**
   * The queue whose transfers the current entry is about to purge. They are missing from
   * `#transfers`.
   */
  #purgedQueue: string | undefined;
  /**
   * What that purge counts beyond the earlier messages in transit. New dead letters must explain
   * it.
   */
  #purgedSurplus = 0;

  constructor(shard: number, world: World, cluster: ClusterModel) {
    this.shard = shard;
    this.#world = world;
    this.#cluster = cluster;
    this.outbox = new OutboxModel(this);
    cluster.outboxes[shard] = this.outbox;
    const posted = (name: string, at: number) => void this.posted.set(name, at);
    this.#settles = new SettleModel(this, this.outbox, cluster.doneAcks, posted);
    this.#moves = new MovingModel(
      this,
      cluster.travelling,
      this.#sessions,
      this.#producers,
      this.#schedules,
      this.#access,
    );
    this.#deliveries = new DeliveryChecker(this, this.#sessions, cluster.keyOrder, world);
  }

  /** Applies a committed entry and checks the machine's result. */
  apply(
    entry: Entry,
    reply: Reply | undefined,
    effects: Effects,
    transfers: readonly Transfer[],
    catalog?: CatalogView,
  ): void {
    if (entry.kind !== EntryKind.command || entry.data.length === 0) return;
    if (reply === undefined) {
      this.violated("commands are applied", entry, "the machine gave no reply");
    }
    const command = decodeCommand(entry.data);
    this.#world.trace(() =>
      `shard ${this.shard} entry ${entry.index} ${JSON.stringify(command)} -> ${reply.kind}`
    );
    this.index = entry.index;
    this.#transfers = transfers;
    if (command.kind === "purgeIncoming" && reply.kind === "purged") {
      this.#purgedQueue = command.queue;
      const copies = [...this.partitions.values()].flatMap(({ copies }) => [...copies.list()]);
      this.#purgedSurplus = reply.count -
        [...this.outbox.list(), ...copies].filter(({ target }) => target.queue === command.queue)
          .length;
    }
    this.#topics.catalog = catalog;
    this.nowMs = Math.max(this.nowMs, commandTimestampMs(entry.data));
    if (command.kind === "beginTerm") {
      this.#schedules.beginTerm();
      this.#sessions.beginTerm();
      for (const partition of this.partitions.values()) partition.renewLeases(() => true);
    }
    for (const partition of this.partitions.values()) {
      partition.passTime();
      this.#cluster.jobBatches.passTime(partition);
    }
    const autoDeleted = [...this.partitions].filter(([, one]) =>
      one.settings.autoDelete && isConsumed(one)
    );
    const replaced = this.#replacedBy(command);
    for (const { sessionId } of effects.sessionsEnded) {
      if (!replaced.has(sessionId)) this.#sessions.timedOut(entry, sessionId);
    }
    this.#deleteAbandoned(autoDeleted);
    this.#follow(entry, command, reply, transfers);
    this.#deleteAbandoned(autoDeleted);
    this.#forgetDeleted();
    this.#cluster.jobBatches.posted(command, transfers);
    this.#deliveries.withdraw();
    for (const partition of this.partitions.values()) partition.sendParked();
    this.#deliveries.check(entry, effects);
    for (const partition of this.partitions.values()) partition.dropExcessReady();
    this.#temporaryQueues.applied(entry, command, reply, catalog);
    this.#declarations.applied(entry, command, reply, catalog);
    this.outbox.compare(entry, transfers, (target, entryIndex) => {
      for (const { copies } of this.partitions.values()) {
        const message = copies.take(target, entryIndex);
        if (message !== undefined) return message.id;
      }
      return undefined;
    });
    this.#schedules.passed(this.#calendarMs, this.#world.nowMs, this.#world.roomSinceMs);
  }

  /** Applies `autoDelete` to partitions that had consumers before this entry. */
  #deleteAbandoned(partitions: readonly (readonly [number, ModelPartition])[]): void {
    for (const [id, partition] of partitions) {
      if (this.partitions.has(id) && !isConsumed(partition)) this.#deletePartition(id);
    }
  }

  #deletePartition(partitionId: number): void {
    this.partitions.delete(partitionId);
    for (const [text, { partitionId: home }] of this.#cluster.timedTexts) {
      if (home === partitionId) this.#cluster.timedTexts.delete(text);
    }
    this.#schedules.forgetPartition(partitionId);
    this.#moves.deleted(partitionId);
  }

  /** Executes a command, unless the machine has rejected it. */
  #follow(entry: Entry, command: Command, reply: Reply, transfers: readonly Transfer[]): void {
    if (reply.kind === "refused") {
      if (reply.reason === "jobRecordsFull" && command.kind === "reportProgress") {
        // A throttled partition still stores the values that need no more memory.
        const { jobs } = this.partition(entry, command.partitionId);
        if (jobs.isThrottled) this.#settles.reportProgress(entry, command);
      }
      if (reply.reason === "queueFull") this.#refusedFull(entry, command);
      if (reply.reason === "exclusiveConsumer") this.#deliveries.refusedConsumer(entry, command);
      this.count(`queue: rejected ${command.kind}: ${reply.reason}`);
      this.#world.hash.text(reply.reason);
    } else {
      // Look up the queue cluster-wide: the session answers a duplicate ack even if the partition
      // has moved away.
      this.#access.apply(entry, command, reply, (id) => this.#cluster.queueOf.get(id)!);
      this.#execute(entry, command, reply, transfers);
    }
  }

  #forgetDeleted(): void {
    for (const name of this.#topics.takeDeleted()) this.#forgetInTopics(name);
  }

  /** Removes a deleted topic, or the copies from topics to a deleted queue. */
  #forgetInTopics(name: string): void {
    this.outbox.dropTopicCopies(name);
    for (const { id, queue, copies, isTopic } of this.partitions.values()) {
      if (!isTopic) continue;
      copies.drop(name);
      if (queue !== name) continue;
      this.partitions.delete(id);
      this.#schedules.forgetPartition(id);
    }
  }

  #createTopic(reply: Reply): void {
    if (reply.kind !== "queue" || !reply.created) return;
    const { name: queue, settings, partitions } = reply.queue;
    const { id } = partitions[0]!;
    const partition = new ModelPartition({ shard: 0, id, queue, number: 0 }, settings, this);
    partition.isTopic = true;
    this.partitions.set(id, partition);
    this.#cluster.queueOf.set(id, queue);
    this.#topics.created(reply.queue);
  }

  #settleGroup(entry: Entry, { settles }: Command & { kind: "settleGroup" }, reply: Reply): void {
    if (this.level < 3) this.violated("settles are grouped from level 3", entry, `${this.level}`);
    if (reply.kind !== "settledGroup" || reply.replies.length !== settles.length) {
      this.violated("each settle of a group gets a reply", entry, JSON.stringify(reply));
    }
    this.count("queue: settles in groups", settles.length);
    settles.forEach((settle, i) => this.#follow(entry, settle, reply.replies[i]!, []));
  }

  /** The sessions that a command ends because another session takes over their producer name. */
  #replacedBy(command: Command): ReadonlySet<number | undefined> {
    if (command.kind === "arriveState") return this.#moves.replacedBy(command);
    const isOpening = command.kind === "openSession";
    return new Set(isOpening ? [this.#producers.holder(command.producer)] : []);
  }

  get #calendarMs(): number {
    return this.nowMs + this.calendarAheadMs;
  }

  /**
   * Counts messages that are live or in transit to another queue. Replies for departed clients
   * remain until their queue is deleted.
   */
  waiting(): number {
    let count = this.outbox.size;
    for (const { queue, live, history, copies } of this.partitions.values()) {
      count += copies.size;
      // Reply queues and short-lived queues need not be drained.
      if (!isReplyQueue(queue) && !isEphemeral(queue)) count += live + history.wanted;
    }
    return count;
  }

  /** Follows the machine's choice. `QueueChecker` checks that the outbox had no capacity. */
  parks(...[{ queue, number, settings }, { offset }]: Parameters<PartitionHost["parks"]>): boolean {
    const own = deadLetterTargetOf(queue, settings);
    const isSent = this.#transfers.some(({ target, death }) =>
      death?.queue === queue && death.partition === number && death.offset === offset &&
      target.queue === own
    );
    // One that is in the outbox after the purge was parked until then.
    if (own === this.#purgedQueue) return isSent || this.#purgedSurplus-- <= 0;
    return this.level >= 3 && !isSent;
  }

  died(
    ...[{ queue, number: partition, settings }, { id, offset }, reason, deliveryCount]: Parameters<
      PartitionHost["died"]
    >
  ): void {
    const death = { queue, partition, offset, deliveryCount, reason };
    this.outbox.bury(id, death, deadLetterTargetOf(queue, settings));
  }

  revived(
    ...[{ queue, number: partition }, { id, offset }]: Parameters<PartitionHost["revived"]>
  ): void {
    const from = { queue, partition, offset };
    this.outbox.revive(id, from);
    this.posted.set(nameOfReplay(id, `${queue}/${partition}/${offset}`), this.index);
  }

  count(what: string, by?: number): void {
    this.#world.counters.add(what, by);
  }

  partition(entry: Entry, id: number): ModelPartition {
    const partition = this.partitions.get(id);
    if (partition === undefined) this.violated("partitions exist", entry, `partition ${id}`);
    return partition;
  }

  violated(invariant: string, entry: Entry, details: string): never {
    throw this.#world.violated(
      invariant,
      `shard ${this.shard}, entry ${entry.index} of term ${entry.term}: ${details}`,
    );
  }

  #execute(
    entry: Entry,
    command: Command,
    reply: Exclude<Reply, { kind: "refused" }>,
    transfers: readonly Transfer[],
  ): void {
    switch (command.kind) {
      case "publish":
        return this.#publish(entry, command, reply);
      case "settle":
        return this.#settles.settle(entry, command, reply);
      case "settleGroup":
        return this.#settleGroup(entry, command, reply);
      case "settleAndPublish":
        return this.#settles.settleAndPublish(entry, command, reply, () => {
          return this.#storeReplies(entry, command, transfers);
        });
      case "receive":
        return this.#deliveries.received(entry, command, reply);
      case "transfer":
        return this.#transfer(entry, command, reply);
      case "transferDone":
        return this.outbox.done(entry, command.ids);
      case "moveDeadLetters":
        return this.#moveDeadLetters(entry, command, reply);
      case "purgeIncoming":
        return this.#purgeIncoming(entry, command.queue, reply);
      case "rerouteTransfers":
        this.count("queue: transfers rerouted", command.ids.length);
        return this.outbox.reroute(entry, command);
      case "divertDeadLetters":
        this.count("queue: dead letters diverted", command.ids.length);
        return this.outbox.divert(entry, command, transfers);
      case "answerRequest":
        return this.outbox.answer(entry, command.id, command.queue);
      case "openSession":
        return this.#sessions.opened(entry, command, reply);
      case "attachSession":
        return this.#sessions.attached(entry, command);
      case "detachSession":
        return this.#sessions.detached(command);
      case "liftQuarantine":
        throw new Error("No workload repairs a halted shard");
      case "removeProducers":
        throw new Error(
          "No workload removes producers, because the checkers rely on deduplication",
        );
      case "closeSession":
        return this.#sessions.closed(command.sessionId);
      case "attachConsumer":
      case "controlConsumer": {
        const { sessionId, consumerId, partitionId, prefetch, leaseMs = 0 } = command;
        const partition = this.partition(entry, partitionId);
        const { consumers } = partition;
        const name = nameOfConsumer(command);
        const consumer = consumers.get(name);
        if (consumer === undefined) {
          const exclusive = this.#deliveries.admittedConsumer(entry, command);
          const state = { attached: true, held: 0, exclusive };
          if (leaseMs > 0) this.count("queue: consumers with leases of their own");
          consumers.set(name, { sessionId, consumerId, prefetch, leaseMs, ...state });
        } else {
          const lastedMs = partition.leaseMsOf(consumer);
          Object.assign(consumer, { prefetch, leaseMs, attached: true, unresponsive: false });
          partition.renewLeases((one) => one === consumer && partition.leaseMsOf(one) !== lastedMs);
        }
        if (command.kind === "controlConsumer") partition.control(consumers.get(name)!, command);
        return;
      }
      case "detachConsumer": {
        const partition = this.partitions.get(command.partitionId);
        const consumer = partition?.consumers.get(nameOfConsumer(command));
        if (consumer !== undefined) partition!.endConsumer(consumer, "closed");
        return;
      }
      case "createPartition": {
        const { partitionId: id, queueName: queue, partitionNumber: number, settings } = command;
        if (this.#restored.has(id)) return;
        let partition = this.partitions.get(id);
        if (partition === undefined) {
          partition = new ModelPartition({ shard: this.shard, id, queue, number }, settings, this);
          partition.nextOffset = command.firstOffset ?? 0;
          if (partition.nextOffset > 0) this.count("queue: partitions that skip offsets");
          partition.growingFrom = command.growingFrom;
          partition.cameLater = partition.isHolding;
          if (partition.cameLater) this.count("queue: partitions added later");
          this.partitions.set(id, partition);
          this.#cluster.queueOf.set(id, queue);
        }
        const { revision = 0, paused = false } = command;
        if (revision >= partition.revision) {
          partition.feedPartitions = command.feedPartitions ?? [];
        }
        return this.#update(partition, settings, paused, revision, command.growingFrom);
      }
      case "updatePartition": {
        const { partitionId, settings, paused, revision, growingFrom, movingTo } = command;
        if (this.#restored.has(partitionId)) return;
        const partition = this.partition(entry, partitionId);
        if (revision > partition.revision) partition.feedPartitions = command.feedPartitions ?? [];
        return this.#update(partition, settings, paused, revision, growingFrom, movingTo);
      }
      case "inheritTexts": {
        const partition = this.partition(entry, command.partitionId);
        const { isHolding, texts: known } = partition;
        if (command.awaitedKeys) {
          return partition.awaitOnly(command.from, command.awaitedKeys, command.awaitedHashes);
        }
        // Ignore a late duplicate of the command, whose deduplication windows may have expired
        // since.
        if (!isHolding || known.inheritedFrom.has(command.from)) return;
        if (command.isLast) known.inheritedFrom.add(command.from);
        const { texts } = command;
        for (const [at, text] of texts.texts.entries()) {
          const endsMs = texts.endsMs[at]! - command.atMs + this.nowMs;
          const [number, offset] = [texts.partition[at]!, texts.offset[at]!];
          const [index, term] = [texts.index[at]!, texts.term[at]!];
          const first = { endsMs, partition: number, offset, index, term };
          const key = command.isHashed ? text.slice(0, FINGERPRINT_CHARACTERS) : hashed(text);
          known.inherit(key, first, this.nowMs, this.level);
        }
        return;
      }
      case "shortenWindows": {
        const { texts } = this.partition(entry, command.partitionId);
        for (const key of command.keys) texts.shorten(key, this.nowMs + command.forMs);
        return;
      }
      case "throttlePartition":
        this.count(
          `queue: throttles ${command.deliveries === undefined ? "of records" : "of deliveries"}`,
        );
        return this.partition(entry, command.partitionId).throttle(
          command.isThrottled,
          command.deliveries,
        );
      case "purgePartition": {
        const partition = this.partition(entry, command.partitionId);
        const purged = partition.purge(command.leased);
        if (partition.settings.purgeDeduplication) {
          // After partitions were added, this partition may hold deduplication keys inherited from
          // any other, so forget those of the whole queue.
          for (const [text, { queue }] of this.#cluster.timedTexts) {
            if (queue === partition.queue) this.#cluster.timedTexts.delete(text);
          }
        }
        if (reply.kind === "purged" && reply.count === purged) return;
        const what = `${JSON.stringify(reply)} for ${purged} messages`;
        return this.violated("a purge removes all unleased messages", entry, what);
      }
      case "retirePartition":
      case "deletePartition":
        return this.#deletePartition(command.partitionId);
      case "createBatch":
        return this.#createBatch(entry, command, reply);
      case "sealBatch":
      case "cancelBatch":
      case "reportBatch": {
        const partition = this.partition(entry, command.partitionId);
        return this.#cluster.jobBatches.changed(this, entry, partition, command.offset, reply);
      }
      case "finishMembers": {
        const partition = this.partition(entry, command.partitionId);
        return this.#cluster.jobBatches.finishMembers(this, entry, partition, command);
      }
      case "dropFinishedBatches":
        this.count("batches: dropped early");
        return this.#cluster.jobBatches.dropFinished(this.partition(entry, command.partitionId));
      case "dropJobRecords": {
        const partition = this.partition(entry, command.partitionId);
        const { jobs, settings } = partition;
        this.count(`jobs: ${command.errorsOf ? "errors" : "records"} dropped early`);
        if (!settings.maxResults) return;
        for (const offset of command.errorsOf ?? []) jobs.evictError(partition.messageAt(offset)!);
        return command.records > 0 ? jobs.evict(this.nowMs) : undefined;
      }
      case "fireSchedule":
        this.#schedules.apply(entry, command, reply, this.#calendarMs);
        this.count("queue: schedules fired");
        return this.#publish(entry, { ...command, count: 1 }, reply);
      case "addSchedule":
      case "removeSchedule":
      case "pauseSchedule":
      case "resumeSchedule":
      case "planSchedule":
        return this.#schedules.apply(entry, command, reply, this.#calendarMs);
      case "setCalendar":
        for (const partition of this.partitions.values()) {
          partition.moveDates(this.calendarAheadMs - command.aheadMs);
        }
        this.calendarAheadMs = command.aheadMs;
        return;
      case "raiseLevel":
        this.level = Math.max(this.level, command.level);
        return;
      case "createTopic":
        return this.#createTopic(reply);
      case "subscribe":
      case "unsubscribe":
        if (reply.kind === "subscription" && reply.changed === this.#topics.apply(command)) return;
        return this.violated("a subscription changes once", entry, JSON.stringify(command));
      case "deleteTopic":
      case "beginTerm":
      case "tick":
      case "createQueue":
      case "editQueue":
      case "deleteQueue":
      case "partitionDone":
      case "reportUniqueKeys":
      case "setPolicy":
      case "deletePolicy":
      case "setUser":
      case "removeUser":
      case "copyUsers":
      case "moveQueue":
      case "cancelMove":
      case "partitionMoved":
      case "batchAnnounced":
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
      case "startRedrive":
      case "cancelRedrive":
      case "failRedrive":
      // The job checker compares the results that clients read.
      case "arriveResults":
      case "arriveRecords":
      case "arriveCheckpoint":
        return;
      case "closePartition":
        return this.#moves.closed(command.partitionId);
      case "arriveMessages":
        return this.#moves.broughtMessages(entry, command, reply);
      case "arriveState":
        if (command.from === BACKUP_HOME) return void this.#restored.add(command.partitionId);
        return this.#moves.broughtState(entry, command, reply);
      case "leavePartition":
        return this.#moves.left(command);
      case "saveCheckpoint":
        return this.#settles.saveCheckpoint(entry, command, reply);
      case "indexKeys":
        return this.partition(entry, command.partitionId)
          .indexKeys(command.fromOffset, command.nextOffset);
      case "unblockKeys": {
        const { keys, unblocked } = this.partition(entry, command.partitionId);
        for (const token of command.tokens.filter((one) => keys.blockers.delete(one))) {
          unblocked.add(token);
          if (!this.#cluster.keyOrder.hasDeadLetter(token)) continue;
          this.violated("a key is freed only after its dead letter has ended", entry, token);
        }
        return this.count("queue: keys freed because their dead letter is gone");
      }
      case "setCooldown": {
        const partition = this.partition(entry, command.partitionId);
        const { cooldowns, isHolding, lifted } = partition;
        const key = command.key;
        const isLifted = lifted.has(undefined) || lifted.has(command.key);
        if (command.isInherited && (isLifted || !isHolding)) {
          if (reply.kind === "ok") return;
          return this.violated("a lifted cooldown stays lifted", entry, JSON.stringify(reply));
        }
        const untilMs = Math.max(cooldowns.get(key) ?? 0, this.nowMs + command.forMs);
        cooldowns.set(key, untilMs);
        this.count(`queue: cooldowns of a ${command.key === undefined ? "partition" : "key"}`);
        if (reply.kind === "cooldown" && reply.untilMs === untilMs) return;
        return this.violated("a cooldown is never shortened", entry, JSON.stringify(reply));
      }
      case "liftCooldowns": {
        const partition = this.partition(entry, command.partitionId);
        const { cooldowns, isHolding, lifted } = partition;
        const key = command.key;
        if (isHolding && this.level >= 6) lifted.add(command.key);
        return key === undefined ? cooldowns.clear() : void cooldowns.delete(key);
      }
      case "reportProgress":
        return this.#settles.reportProgress(entry, command);
      case "cancelJob": {
        const found = this.partition(entry, command.partitionId).cancel(
          command.offset,
          command.token,
        );
        if (reply.kind === "cancellation" && found.includes(reply.outcome)) return;
        const what = `${JSON.stringify(reply)} instead of ${found}`;
        return this.violated("a cancellation reports what it found", entry, what);
      }
      case "removeMessage":
        if (this.partition(entry, command.partitionId).remove(command.offset)) return;
        return this.violated("only waiting messages are removed", entry, JSON.stringify(command));
      case "promoteMessage":
        if (this.partition(entry, command.partitionId).promote(command.offset)) return;
        return this.violated(
          "a promotion ends a delay, in key order",
          entry,
          JSON.stringify(command),
        );
      case "replay": {
        const { partitionId, sinceMs, untilIndex } = command;
        const reported = reply.kind === "replayed" ? reply.count : undefined;
        const count = this.partition(entry, partitionId).history.replay(
          sinceMs,
          untilIndex,
          reported,
          command.beforeMs,
        );
        if (reported === count) return;
        const what = `${JSON.stringify(reply)} for ${count} messages`;
        return this.violated(
          "a replay selects the messages acked since its start time",
          entry,
          what,
        );
      }
      default:
        return command satisfies never;
    }
  }

  #update(
    partition: ModelPartition,
    settings: QueueSettings,
    paused: boolean,
    revision: number,
    growingFrom: number | undefined,
    movingTo?: number,
  ): void {
    if (revision <= partition.revision) return;
    if (settings.partitions > partition.settings.partitions) partition.grownIndex = this.index;
    if (growingFrom !== partition.growingFrom) {
      const wasHolding = partition.isHolding;
      partition.grow(growingFrom);
      if (wasHolding && !partition.isHolding) {
        this.count("queue: partitions that stopped holding back keys");
      }
    }
    const isRenewed = settings.leaseMs !== partition.settings.leaseMs;
    Object.assign(partition, { paused, revision });
    partition.update(settings);
    partition.keys.update(settings);
    if (settings.historyMs === 0) partition.history.end();
    if (isRenewed) partition.renewLeases(({ leaseMs }) => leaseMs === 0);
    partition.sendParked();
    if (movingTo === undefined) partition.dropOldest();
    this.count(`queue: partitions ${paused ? "paused" : "changed or resumed"}`);
  }

  #refusedFull(entry: Entry, command: Command): void {
    const partition = this.partitions.get((command as Command & { kind: "publish" }).partitionId);
    if (partition === undefined || partition.isFull) return;
    if (command.kind === "createBatch" && partition.isAtLimit) return;
    this.violated("only a full queue rejects a publish as full", entry, JSON.stringify(command));
  }

  #publish(
    entry: Entry,
    command: PublishedBatch,
    reply: Reply,
  ): void {
    if (reply.kind !== "published" || reply.count !== command.count) {
      this.violated("a publish returns its receipt", entry, JSON.stringify(reply));
    }
    const { partitionId, sessionId, baseSequence } = command;
    const partition = this.partition(entry, partitionId);
    const { firstOffset } = reply;
    const place = `${partitionId}/${firstOffset}`;
    const overflow = reply.repeats?.filter(({ refusal }) => refusal === "queueFull") ?? [];
    if (overflow.length > 0) {
      if (command.kind !== "publish" || !failsWhenFull(entry.data)) {
        this.violated("only failWhenFull stores a part of a batch", entry, JSON.stringify(reply));
      }
      this.count("queue: messages rejected as overflow", overflow.length);
      if (overflow.length === command.count) return;
      reply = { ...reply, repeats: reply.repeats!.slice(0, -overflow.length) };
    }
    const messages = readMessages(entry, partition.settings, this, command.count)
      .slice(0, command.count - overflow.length);
    const { partitionCount = 0 } = command;
    const knewFewer = partitionCount > 0 && partitionCount < partition.settings.partitions;
    if (reply.duplicate) {
      this.count("queue: publishes repeated");
      // This is a late copy of a batch that was rejected and then sent to another partition. Other
      // messages have reused its sequence numbers, so it stores nothing, and no client waits for
      // the response.
      if (knewFewer && reply.index > partition.grownIndex) return;
      messages.forEach(({ id }, i) => {
        if (this.#cluster.places.get(id) === `${partitionId}/${firstOffset + i}`) return;
        const where = `${this.#cluster.places.get(id)}, not at ${place}+${i}`;
        const what = `message ${id} is at ${where}`;
        this.violated("a repeated publish gets the first receipt", entry, what);
      });
      return this.#checkRepeats(entry, this.#cluster.repeats.get(place) ?? "[]", reply.repeats);
    }
    if (knewFewer) {
      const what = `${partitionCount} of ${partition.settings.partitions} were known`;
      this.violated("a publisher with a stale partition count must choose again", entry, what);
    }
    if (command.kind === "publish" && partition.isFull && !partition.onlyReplaces(messages)) {
      this.violated("a full queue accepts no messages", entry, `it has ${partition.live} messages`);
    }
    const twice = messages.find(({ id }) => this.#cluster.places.has(id));
    if (twice !== undefined) {
      const where = `${this.#cluster.places.get(twice.id)} and again at ${place}`;
      this.violated("exactly-once publish", entry, `message ${twice.id} is at ${where}`);
    }
    const repeats = JSON.stringify(this.#store(entry, partition, firstOffset, messages));
    this.#checkRepeats(entry, repeats, reply.repeats);
    this.#cluster.repeats.set(place, repeats);
    if (sessionId !== undefined) {
      const names = messages.map(({ id }) => id);
      if (this.#producers.published(entry, sessionId, partitionId, baseSequence!, names)) {
        this.count("queue: messages of named producers", names.length);
      }
    }
    this.count("queue: messages stored", messages.length);
  }

  /** Stores the completion job of a new batch, delayed until the batch expires. */
  #createBatch(entry: Entry, command: Command & { kind: "createBatch" }, reply: Reply): void {
    const { jobBatches } = this.#cluster;
    if (reply.kind !== "jobBatch") this.violated("a batch is created", entry, reply.kind);
    if (jobBatches.has(command.token)) return;
    const partition = this.partition(entry, command.partitionId);
    if (jobBatches.deduplicate(this, entry, partition, command.unique, reply)) return;
    const [message] = readMessages(entry, partition.settings, this, 1);
    const dueMs = this.nowMs + command.expiresInMs;
    const held = { ...message!, dueMs, isDated: true, expiresAtMs: Infinity, isPinned: true };
    this.#store(entry, partition, reply.batch.offset, [{ ...held, isCompletion: true }], false);
    if (command.rule !== undefined && this.level < 7) {
      this.violated("a batch has a rule only from its feature level on", entry, command.rule);
    }
    partition.messages.at(-1)!.needsSuccess = command.rule !== undefined;
    jobBatches.create(command, partition, partition.messages.at(-1)!);
  }

  /** Checks that the response lists the duplicates, and that a retry lists the same ones. */
  #checkRepeats(entry: Entry, expected: string, repeats: readonly Duplicate[] = []): void {
    const told = JSON.stringify(repeats);
    if (told === expected) return;
    this.violated("a unique message is stored once", entry, `${told} should be ${expected}`);
  }

  /**
   * Checks that no second message with the same key and deduplication key is stored within the
   * window, whatever happens to the queue.
   */
  #checkStoredOnce(entry: Entry, partition: ModelPartition, message: NewMessage): void {
    const { unique, uniqueForMs = 0, key, id } = message;
    // Only windows that outlast the run are checked, because log time differs slightly between
    // shards.
    if (unique === undefined || uniqueForMs < LONG_MS) return;
    const { timedTexts } = this.#cluster;
    const text = JSON.stringify([partition.queue, key, unique]);
    const before = timedTexts.get(text);
    if (before !== undefined) {
      this.violated(
        "a dedup key is stored once within its window",
        entry,
        `${id} and ${before.id} have ${text}`,
      );
    }
    timedTexts.set(text, { id, queue: partition.queue, partitionId: partition.id });
  }

  /** Stores messages. Returns the duplicates, which were not stored. */
  #store(
    entry: Entry,
    partition: ModelPartition,
    firstOffset: number,
    messages: readonly NewMessage[],
    areNew = true,
  ): Duplicate[] {
    if (firstOffset !== partition.nextOffset) {
      const what = `it stored ${firstOffset} after ${partition.nextOffset - 1}`;
      this.violated("offsets have no gaps", entry, what);
    }
    const repeats: Duplicate[] = [];
    for (const [position, message] of messages.entries()) {
      const { places } = this.#cluster;
      if (!places.has(message.id)) {
        places.set(message.id, `${partition.id}/${firstOffset + position}`);
      }
      const earlier = partition.store(message);
      if (earlier === undefined) this.#checkStoredOnce(entry, partition, message);
      const broken = this.#cluster.keyOrder.stored(partition, partition.messages.at(-1)!);
      if (broken !== undefined) {
        this.violated("a key's messages are stored in order", entry, broken);
      }
      if (earlier === undefined) continue;
      const { offset, index, term, partition: number } = earlier;
      const where = number === partition.number ? {} : { partition: number };
      repeats.push({ position, offset, index, term, ...where });
    }
    this.#cluster.jobBatches.stored(this, entry, partition, firstOffset);
    if (partition.isTopic) {
      // A temporary queue may have ended with its session, earlier in this entry.
      this.#forgetDeleted();
      partition.routeFrom(firstOffset, (message) => this.#topics.route(partition.queue, message));
    } else if (areNew) partition.copyFrom(firstOffset);
    partition.dropOldest();
    return repeats;
  }

  /**
   * Applies a background redrive step, which moves as many ready or delayed dead letters as the
   * outbox accepts.
   */
  #moveDeadLetters(
    entry: Entry,
    command: Command & { kind: "moveDeadLetters" },
    reply: Reply,
  ): void {
    if (reply.kind !== "redrive") {
      this.violated("a redrive step returns its progress", entry, JSON.stringify(reply));
    }
    const { partitionId, id, fromOffset, letters } = command;
    const { moved, nextOffset, limit } = reply.redrive;
    const name = `${partitionId}/${id}`;
    const before = this.#cluster.redrives.get(name) ?? { moved: 0, nextOffset: 0 };
    this.#cluster.redrives.set(name, { moved, nextOffset });
    const isLate = nextOffset === before.nextOffset && moved === before.moved;
    if (isLate) return this.count("queue: steps of redrives that came too late");
    if (fromOffset !== before.nextOffset) {
      const what = `${name} resumed from ${fromOffset}, but was at ${before.nextOffset}`;
      this.violated("a redrive resumes where it stopped", entry, what);
    }
    const partition = this.partition(entry, partitionId);
    let count = 0;
    for (const { queue, offsets, partitions } of letters) {
      for (const [at, offset] of offsets.entries()) {
        const message = partition.messageAt(offset)!;
        const target = { queue, partition: partitions[at]! };
        const waits = message.state === "ready" || message.state === "delayed";
        if (!waits || this.outbox.isFullFor(target, this.level) || before.moved + count === limit) {
          continue;
        }
        partition.ack(message, true);
        const alive = nameOfAlive(message.id);
        this.posted.set(alive, entry.index);
        this.outbox.redrive(message.index, alive, target);
        count++;
      }
    }
    if (before.moved + count !== moved) {
      const what = `${name} has moved ${moved}, and not ${before.moved} and ${count}`;
      this.violated("a redrive moves each dead letter that waits", entry, what);
    }
    this.count("queue: dead letters redriven by the cluster", count);
  }

  /**
   * Stores the replies of an ack if the machine has not put them into its outbox. The model has no
   * catalog, so it only checks that this choice was allowed.
   */
  #storeReplies(
    entry: Entry,
    { targets }: Command & { kind: "settleAndPublish" },
    transfers: readonly Transfer[],
  ): boolean {
    if (transfers.some(({ entryIndex }) => entryIndex === entry.index)) return false;
    const partition = this.partitions.values().find(({ queue }) =>
      isReplyQueue(queue) && targets.every((target) => target.queue === queue)
    );
    if (partition === undefined || this.level < 3) {
      this.violated("only local replies bypass the outbox", entry, JSON.stringify(targets));
    }
    const published = { ...entry, data: publishedWith(entry.data) };
    const messages = readMessages(published, partition.settings, this, targets.length);
    this.#store(entry, partition, partition.nextOffset, messages);
    return true;
  }

  #purgeIncoming(entry: Entry, queue: string, reply: Reply): void {
    this.#purgedQueue = undefined;
    const names = this.outbox.purge(queue);
    for (const { id, copies } of this.partitions.values()) {
      // The machine purges no partition that is frozen for a move.
      if (this.#cluster.travelling.has(id)) continue;
      for (const { name, target } of copies.list()) if (target.queue === queue) names.push(name);
      copies.drop(queue);
    }
    const { purgedInTransit: purged } = this.#cluster;
    for (const name of names) purged.set(name, [...purged.get(name) ?? [], queue]);
    this.count("queue: messages purged in transit", names.length);
    if (reply.kind === "purged" && reply.count === names.length) return;
    const what = `${JSON.stringify(reply)} for ${names.length} messages`;
    this.violated("a purge removes the messages in transit to its queue", entry, what);
  }

  #transfer(entry: Entry, command: Command & { kind: "transfer" }, reply: Reply): void {
    if (reply.kind !== "transferred") {
      this.violated("a transfer returns its progress", entry, JSON.stringify(reply));
    }
    const { firstOffset } = reply;
    const { sourceShard, firstId, lastId } = command;
    const partition = this.partition(entry, command.partitionId);
    if (reply.grownTo !== undefined) return this.count("queue: transfers rejected for a moved key");
    if (firstOffset === undefined) return this.count("queue: transfers repeated");
    const messages = readMessages(entry, partition.settings, this, command.count);
    const names = messages.map(({ id }) => id);
    const { queue, number } = partition;
    const target = { queue, partition: number };
    const outbox = this.#cluster.outboxes[sourceShard]!;
    const { dead, comeBack } = outbox.arrive(entry, target, firstId, lastId, names);
    const areNew = command.labels !== undefined;
    if (partition.settings.feeds.length > 0 && areNew === comeBack) {
      this.violated("only new messages are copied", entry, `${names}`);
    }
    // The ack of a dead letter may also publish new messages, which start new jobs.
    const known = new Set(comeBack ? names.filter((name) => this.#cluster.places.has(name)) : []);
    this.#store(entry, partition, firstOffset, messages, areNew);
    for (const message of partition.messagesFrom(firstOffset)) {
      if (!known.has(message.id) || !isAlive(message)) continue;
      const { returns } = this.#cluster;
      const name = `${queue} ${message.id}`;
      returns.set(name, [...returns.get(name) ?? [], { partition, message }]);
    }
    this.count("queue: messages transferred", command.count);
    this.count("queue: dead letters stored", dead);
  }
}

function isConsumed({ consumers }: ModelPartition): boolean {
  return consumers.values().some(({ stopped }) => !stopped);
}
