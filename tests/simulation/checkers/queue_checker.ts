/**
 * Checks the responses that clients receive against the committed log.
 *
 * Each shard has a {@linkcode ShardModel}, which applies an entry as soon as any node does. Every
 * later response must agree with the model: a confirmed message is stored where its receipt says, a
 * confirmed ack took effect, and each received delivery was made with that delivery count and to
 * only one application.
 *
 * @module
 */

import type { Entry } from "../../../raft/mod.ts";
import type {
  QueueInfo,
  QueueSettings,
  Reply,
  ShardMachine,
  Transfer,
} from "../../../server/queue/mod.ts";
import { deadLetterTargetOf } from "../../../format/rules/dead_letter_route.ts";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import type { MessageProperties } from "../../../client/publish/message_properties.ts";
import { BackupChecker } from "./backup_checker.ts";
import { Conservation } from "./conservation.ts";
import { JobBatchChecker } from "./job_batch_checker.ts";
import { JobChecker } from "./job_checker.ts";
import { KeyOrderChecker } from "./key_order_checker.ts";
import { type ConsumerApi, LeaseChecker, type TrackedLease } from "./lease_checker.ts";
import { isAlive, isAt, isUnsettled, type ModelMessage } from "../model/message_model.ts";
import type { ModelPartition } from "../model/partition_model.ts";
import { newClusterModel, ShardModel } from "../model/queue_model.ts";
import { findMisplaced } from "./publisher_order.ts";
import { ReadChecker } from "./read_checker.ts";
import { TopicChecker } from "./topic_checker.ts";
import type { Machine, World } from "../world/world.ts";

/** A message's location, as reported to clients. */
export interface MessagePosition {
  readonly partition: number;
  readonly offset: number;
  readonly term: number;
  readonly index: number;
}

/** A delivery as an application received it. */
export interface SeenDelivery extends MessagePosition {
  readonly id: string;
  readonly deliveryCount: number;
}

/** A publish as its caller sees it. */
export interface PublishRecord {
  readonly id: string;
  readonly queue: string;
  /** The application, and how many messages it had published to this queue before. */
  readonly publisher: string;
  readonly number: number;
  /** For a batch publish, a number shared by all messages of the batch. */
  readonly call?: number | undefined;
  /** The publish options. */
  readonly asked: MessageProperties;
  state: "underWay" | "confirmed" | "notApplied" | "maybeApplied";
  place?: MessagePosition;
}

/** Tracks all queues of a cluster and what clients have observed of them. */
export class QueueChecker {
  readonly shards: ShardModel[];
  readonly publishes: PublishRecord[] = [];
  readonly #world: World;
  readonly #keyOrder = new KeyOrderChecker();
  readonly #cluster = newClusterModel(this.#keyOrder);
  /** Checks the reads of clients. */
  readonly reads: ReadChecker;
  readonly jobs: JobChecker;
  readonly leases: LeaseChecker;
  readonly batches: JobBatchChecker;
  readonly topics: TopicChecker;
  readonly backups: BackupChecker;
  readonly #conservation: Conservation[];
  /** By shard: the id of the newest transfer seen in its outbox. */
  readonly #sent: number[] = [];
  readonly #ids = new Set<string>();
  readonly #notForwarded: string[] = [];

  constructor(world: World, shardCount: number) {
    this.#world = world;
    this.shards = Array.from(
      { length: shardCount },
      (_, id) => new ShardModel(id, world, this.#cluster),
    );
    this.#conservation = this.shards.map(({ shard }) => new Conservation(shard, world));
    this.reads = new ReadChecker(world, this.#conservation);
    this.jobs = new JobChecker(world, {
      find: ({ queue, partition: number, offset }) => {
        const partition = this.#partition(queue, number);
        const message = partition?.messageAt(offset);
        return message && { partition: partition!, message };
      },
      partitionsOf: (queue) => this.#partitions().filter((one) => one.queue === queue).toArray(),
      returnsOf: (queue, name) => this.#cluster.returns.get(`${queue} ${name}`) ?? [],
    });
    this.leases = new LeaseChecker(world);
    this.batches = new JobBatchChecker(world, this.#cluster.jobBatches);
    this.topics = new TopicChecker(world);
    this.backups = new BackupChecker(world, this.shards);
  }

  /** Called the first time any node applies an entry. */
  applied({ id, machine }: Shard, entry: Entry, reply: Reply | undefined): void {
    const model = this.shards[id]!;
    model.apply(entry, reply, machine.effects, this.#sentBy(id, machine), machine.catalog);
    if (machine.outbox.size !== model.outbox.size) {
      const counts = `${machine.outbox.size} of ${model.outbox.size}`;
      this.#world.violated("messages in transit are in the outbox", `shard ${id}: ${counts}`);
    }
    for (const { queue, settings, parked } of model.partitions.values()) {
      if (parked.size > 0 && machine.outbox.admitsDeadLetter(deadLetterTargetOf(queue, settings))) {
        const what = `shard ${id}, entry ${entry.index}: ${parked.size} in ${queue}`;
        this.#world.violated("dead letters are parked only while the outbox admits none", what);
      }
    }
    this.#conservation[id]!.record(entry.index, model.partitions);
    this.jobs.applied();
    this.leases.applied(model, entry);
    this.backups.applied(id, entry);
    const mayChangeCatalog = id === 0 &&
      (reply?.kind === "queue" || reply?.kind === "ok" || machine.effects.sessionsEnded.length > 0);
    const entries = mayChangeCatalog ? machine.catalog?.list() : undefined;
    this.reads.applied(id, entry.index, entries?.filter(({ topic }) => topic === undefined));
  }

  /** The transfers that an entry added to the outbox. */
  #sentBy(shard: number, machine: ShardMachine): Transfer[] {
    const before = this.#sent[shard] ?? 0;
    if (machine.outbox.newestId === before) return [];
    this.#sent[shard] = machine.outbox.newestId;
    return [...machine.outbox.lanes]
      .flatMap(({ transfers }) => [...transfers.values()].filter(({ id }) => id > before))
      .sort((a, b) => a.id - b.id);
  }

  /**
   * Checks a replica's state after an entry, whether or not the replica is the first to apply it.
   */
  stepped(node: number, { id, machine }: Shard, index: number): void {
    this.#conservation[id]!.check(node, index, machine);
  }

  /** Whether a queue has been created. */
  has(queue: string): boolean {
    return this.#partition(queue, 0) !== undefined;
  }

  /**
   * Checks a confirmed queue edit: every partition that is still in its shard must have applied it.
   */
  edited({ name, revision, partitions }: QueueInfo): void {
    for (const { id, shard } of partitions) {
      const partition = this.shards[shard]!.partitions.get(id);
      if (partition === undefined || partition.revision >= revision) continue;
      const what = `${name}/${partition.number} has ${partition.revision} of ${revision}`;
      this.#world.violated("a change is confirmed only after it is applied", what);
    }
  }

  /** Records the start of a publish. */
  publishing(
    queue: string,
    publisher: string,
    number: number,
    id: string,
    asked: MessageProperties = {},
    call?: number,
  ): PublishRecord {
    const record: PublishRecord = { id, queue, publisher, number, call, asked, state: "underWay" };
    this.publishes.push(record);
    this.#keyOrder.publishing(record);
    return record;
  }

  /** Checks a confirmed publish. */
  confirmed(record: PublishRecord, place: MessagePosition): void {
    record.state = "confirmed";
    const message = this.#message(record.queue, place.partition, place.offset);
    // For a duplicate, the receipt points to the earlier message.
    const isOther = message !== undefined && message.id !== record.id;
    const { unique } = record.asked;
    const isRepeat = isOther && unique !== undefined &&
      (message.unscopedUnique ?? message.unique) === unique;
    if (!isRepeat) record.place = place;
    if (
      message === undefined || isOther && !isRepeat || !isAt(message, place)
    ) {
      const found = message === undefined ? "nothing" : `${message.id} of entry ${message.index}`;
      this.#world.violated(
        "a confirmed message is stored at its receipt's position",
        `${record.id} in ${record.queue} ${placeText(place)}: there is ${found}`,
      );
    }
    // The partition may have moved since the receipt, so use the message's index in its current
    // shard.
    this.#told(record.queue, place, message?.storedIndex ?? 0);
    this.#world.counters.add("client: publishes confirmed");
  }

  /** Records a failed publish. */
  refused(record: PublishRecord, maybeApplied: boolean): void {
    record.state = maybeApplied ? "maybeApplied" : "notApplied";
    if (!maybeApplied && this.#cluster.places.has(record.id)) {
      this.#world.violated(
        "a publish that definitely failed is not stored",
        `${record.id} in ${record.queue} is at ${this.#cluster.places.get(record.id)}`,
      );
    }
    const how = maybeApplied ? "with unknown outcome" : "definitely";
    this.#world.counters.add(`client: publishes failed ${how}`);
  }

  /** Checks a delivery that an application received. */
  delivered(queue: string, consumer: string, seen: SeenDelivery): void {
    const message = this.#message(queue, seen.partition, seen.offset);
    const what = `${consumer} got ${seen.id} of ${queue} ${placeText(seen)}, ` +
      `delivery ${seen.deliveryCount}`;
    if (message === undefined || message.id !== seen.id || !isAt(message, seen)) {
      this.#world.violated("every delivered message was published", what);
      return;
    }
    if (seen.deliveryCount > message.deliveryCount || seen.deliveryCount < 1) {
      const count = `${message.deliveryCount} were made`;
      this.#world.violated("every delivery that a client sees is in the log", `${what}: ${count}`);
    }
    const other = message.seen.get(seen.deliveryCount);
    if (other !== undefined) {
      const who = `${what}: ${other} had it`;
      this.#world.violated("a delivery reaches one application, once", who);
    }
    message.seen.set(seen.deliveryCount, consumer);
    if (seen.deliveryCount === message.deliveryCount) {
      this.#told(queue, seen, message.deliveredIndex);
    }
    this.#world.trace(() => what);
    if (!isAlive(message)) {
      this.#world.counters.add("client: stale deliveries of finished messages");
    }
    this.#world.counters.add("client: deliveries");
    if (seen.deliveryCount > 1) this.#world.counters.add("client: redeliveries");
  }

  /** Checks the lease of a delivery whose handler starts now. */
  started(
    machine: Machine,
    api: ConsumerApi,
    queue: string,
    { partition, offset, deliveryCount }: SeenDelivery,
  ): TrackedLease | undefined {
    const message = this.#message(queue, partition, offset);
    return message && this.leases.started(machine, api, message, deliveryCount);
  }

  /** Checks a confirmed ack. */
  acked(queue: string, consumer: string, seen: SeenDelivery): void {
    const message = this.#message(queue, seen.partition, seen.offset);
    if (message === undefined || isUnsettled(message)) {
      this.#world.violated(
        "a confirmed ack is permanent",
        `${consumer} acked ${seen.id} of ${queue} ${placeText(seen)}, and it is ${message?.state}`,
      );
    }
    if (
      message?.canceled !== undefined &&
      this.#partition(queue, seen.partition)!.remembersCanceled(seen.offset)
    ) {
      const what = `${consumer} acked ${seen.id} of ${queue} ${placeText(seen)}`;
      this.#world.violated("an ack and a cancellation never both succeed", what);
    }
    this.#told(queue, seen, message?.goneIndex ?? 0);
    this.#world.counters.add("client: acks confirmed");
  }

  /** Checks a confirmed removal. The message may have been removed earlier. */
  removed(
    queue: string,
    { partition, offset, id }: MessagePosition & { readonly id: string },
  ): void {
    const message = this.#message(queue, partition, offset);
    if (message?.id !== id || isAlive(message)) {
      const what = `${id} of ${queue} at ${partition}/${offset} is in its queue`;
      this.#world.violated("a removed message is gone", what);
    }
    this.#told(queue, { partition }, message?.goneIndex ?? 0);
  }

  /**
   * Returns `wanted`, with a suffix if it is already in use. That happens when a consumer forwards
   * fan-out copies of one message from several queues.
   */
  newId(wanted: string): string {
    let id = wanted;
    while (this.#ids.has(id)) id += "+";
    this.#ids.add(id);
    return id;
  }

  /** Checks that a message published with a confirmed ack has entered an outbox. */
  forwarded(id: string): void {
    if (!this.#wasPosted(id)) {
      this.#world.violated("a message published with a confirmed ack is in transit", id);
    }
    this.#world.counters.add("client: acks that publish confirmed");
  }

  /** Records that a confirmed ack has published the message `id` with `joinBatch`. */
  joined(queue: string, { partition, offset }: SeenDelivery, batchId: string, id: string): void {
    this.batches.addedByAck(batchId, this.#message(queue, partition, offset)!, id);
  }

  /** Records an ack that definitely failed. Its messages must never be published. */
  notForwarded(id: string): void {
    this.#notForwarded.push(id);
  }

  #wasPosted(id: string): boolean {
    return this.shards.some(({ posted }) => posted.has(id));
  }

  /** The settings of each partition of a queue. They differ while an edit is in progress. */
  settingsOf(name: string): QueueSettings[] {
    return this.shards.flatMap(({ partitions }) => [...partitions.values()])
      .filter(({ queue }) => queue === name)
      .map(({ settings }) => settings);
  }

  /** Number of messages that the shards must still deliver or transfer. */
  waiting(): number {
    return this.shards.reduce((sum, shard) => sum + shard.waiting(), 0);
  }

  /** Describes the remaining messages, for error messages. */
  describeWaiting(): string {
    const places: string[] = [];
    for (const { partitions } of this.shards) {
      for (const [id, { queue, number, live, counts }] of partitions) {
        if (live === 0) continue;
        const { leased, delayed } = counts;
        const what = `${live}, ${leased} leased, ${delayed} delayed`;
        places.push(`partition ${id} (${queue}/${number}): ${what}`);
      }
    }
    return places.join("; ");
  }

  /** Number of publishes without a response. */
  inFlight(): number {
    return this.publishes.filter(({ state }) => state === "underWay").length;
  }

  /** Checks the end-of-run invariants. */
  checkEnd(): void {
    this.#checkOrder();
    this.batches.checkEnd();
    this.topics.checkEnd(this.#partitions(), this.#cluster.purgedInTransit);
    for (const id of this.#notForwarded) {
      if (!this.#wasPosted(id)) continue;
      this.#world.violated("nothing is published with an ack that definitely failed", id);
    }
    for (const [id, { isDeleted, from }] of this.#cluster.travelling) {
      if (!isDeleted) this.#world.violated("a partition that moves arrives", `${id}, from ${from}`);
    }
    for (const { posted } of this.shards) {
      for (const id of posted.keys()) {
        if (this.#cluster.places.has(id) || this.#cluster.purgedInTransit.has(id)) continue;
        this.#world.violated("messages published with an ack or redriven arrive", id);
      }
    }
    for (const record of this.publishes) {
      if (record.state === "notApplied" && this.#cluster.places.has(record.id)) {
        this.#world.violated("a publish that definitely failed is not stored", record.id);
      }
    }
  }

  #checkOrder(): void {
    const wrong = findMisplaced(this.publishes, (queue, partition) => {
      return this.#partition(queue, partition)?.cameLater === true;
    });
    if (wrong === undefined) return;
    const { earlier, later } = wrong;
    this.#world.violated(
      "publisher order is preserved",
      `${earlier.id} at ${placeText(earlier.place!)} was published before ${later.id} at ` +
        placeText(later.place!),
    );
  }

  /**
   * Records that a client has observed the effect of the entry at `index`, so later reads must
   * reflect it.
   */
  #told(queue: string, { partition }: Pick<MessagePosition, "partition">, index: number): void {
    const shard = this.#partition(queue, partition)?.shard;
    if (shard !== undefined) this.reads.told(shard, index);
  }

  #message(queue: string, partition: number, offset: number): ModelMessage | undefined {
    return this.#partition(queue, partition)?.messageAt(offset);
  }

  #partition(queue: string, number: number): ModelPartition | undefined {
    return this.#partitions().find((one) => one.queue === queue && one.number === number);
  }

  *#partitions(): Generator<ModelPartition> {
    for (const { partitions } of this.shards) yield* partitions.values();
    for (const { partition } of this.#cluster.travelling.values()) yield partition;
  }
}

function placeText({ partition, offset, term, index }: MessagePosition): string {
  return `partition ${partition} offset ${offset} (entry ${index} of term ${term})`;
}
