/**
 * Reads the messages in a shard's on-disk log, with the final state of each.
 *
 * @module
 */

import { transfersIn, type WaitingTransfer } from "../../server/broker/backup/pending_copies.ts";
import { addTransferred } from "../../server/broker/reconcilers/transferred_message.ts";
import {
  isOrphan,
  isStranded,
  type RolledBackCatalog,
  rolledBackCatalog,
} from "../../server/broker/recovery/orphans.ts";
import type { ApplyError } from "../../server/broker/snapshots/apply_failure.ts";
import { LogReplay, type ReplayedEntry } from "../../server/broker/snapshots/log_replay.ts";
import {
  batchesIn,
  type LiveState,
  type SettleAndPublishCommand,
  type ShardMachine,
} from "../../server/queue/mod.ts";
import type { FileSystem } from "../../lib/runtime/file_system.ts";
import { findFatalDamage } from "../../storage/mod.ts";
import {
  commandPartitionId,
  commandTimestampMs,
  decodeMessage,
  isTrimmed,
  type Message,
  type MessageBounds,
  messageBoundsIn,
  PublishArena,
  PublishBatch,
  publishCount,
  trimmedPositions,
} from "../../lib/wire/mod.ts";

/**
 * The final state of a message in the log:
 *
 * - `ready`, `delayed`, `leased`: still in its queue;
 * - `inTransit`: on its way to its queue. Its source lists it too, in most cases as `acked`;
 * - `acked`: in any terminal state (acked, dead-lettered, expired, dropped or removed);
 * - `gone`: its queue was deleted, or it reached a terminal state before the snapshot, which no
 *   longer lists it;
 * - `duplicate`: a repeat of an earlier publish;
 * - `refused`: rejected by the queue;
 * - `unapplied`: in or after an entry that made the state machine throw, or after a corrupt one.
 *   Also a live message whose partition shard 0 created after such an entry: a recovery loses both.
 */
export type MessageOutcome =
  | LiveState
  | "inTransit"
  | "acked"
  | Exclude<Placement["fate"], "stored">;

export interface LoggedMessage extends Message {
  /** The queue name, or `null` if the part of the log that names it was compacted. */
  readonly queue: string | null;
  /** The zero-based partition number. */
  readonly partition: number | null;
  /** For a message in transit: the partition in which it waits, or `null` in the outbox. */
  readonly partitionId: number | null;
  /** `null` if the message has no offset, or it is no longer known. */
  readonly offset: number | null;
  readonly fate: MessageOutcome;
  readonly publishedAtMs: number;
  readonly index: number;
  readonly term: number;
  /** The segment file that contains the message. */
  readonly path: string;
  /** The position of the entry's record in that file. */
  readonly byte: number;
}

/** The messages that an entry carries for a partition. */
interface Addition extends Placement {
  readonly partitionId: number;
  /** The number of messages. A trimmed entry lists their positions. */
  readonly count: number;
}

interface PartitionName {
  readonly queue: string;
  readonly partition: number;
}

/**
 * The first offset and the outcome of a batch. With `stored`, the state of each message has to be
 * looked up in its partition.
 */
interface Placement {
  readonly firstOffset: number | undefined;
  readonly fate: "stored" | "gone" | "duplicate" | "refused" | "unapplied";
}

const gone: Placement = { firstOffset: undefined, fate: "gone" };

const bounds: MessageBounds = { start: 0, end: 0 };

/** Reads the messages of one shard. */
export class LoggedMessages {
  /** The exception that stopped the replay. Set by `read()`. */
  failure: ApplyError | undefined;
  /** Set by `read()` if the snapshot breaks an invariant. */
  warning: string | undefined;
  /** The corruption that was skipped. Set by `read()`. */
  damage: readonly Error[] = [];
  /** The catalog, if the replay of shard 0 stopped early. For shard 0, set by `read()`. */
  catalog: RolledBackCatalog | undefined;
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #shard: number;
  readonly #names: Map<number, PartitionName>;
  /** By queue, partition and source shard: the last transfer that has arrived, in any shard. */
  readonly #marks: Map<string, number>;
  #transfers: WaitingTransfer[] = [];

  /** @param previous The shard that was read before, which knows the catalog. */
  constructor(files: FileSystem, directory: string, shard: number, previous?: LoggedMessages) {
    this.catalog = previous?.catalog;
    this.#names = previous ? previous.#names : new Map();
    this.#marks = previous ? previous.#marks : new Map();
    this.#files = files;
    this.#directory = directory;
    this.#shard = shard;
  }

  /** The names of all queues seen so far. */
  get queues(): ReadonlySet<string> {
    return new Set([...this.#names.values()].map(({ queue }) => queue));
  }

  /**
   * Yields the messages of one queue, or of all, in log order. Reads the log twice: first for the
   * final states, then for the messages. A body is valid only until the next message is read.
   */
  *read(queue?: string): Generator<LoggedMessage, void> {
    const first = this.#replay();
    // A restored partition gets its messages before its name.
    for (const { command } of first.entries()) {
      if (command?.kind !== "createPartition") continue;
      const { partitionId, queueName, partitionNumber } = command;
      this.#names.set(partitionId, { queue: queueName, partition: partitionNumber });
    }
    const end = first.machine;
    this.failure = first.failure;
    this.warning = first.warning;
    const fatal = first.damage.length === 0 && findFatalDamage(this.#files, this.#directory);
    this.damage = fatal ? [fatal] : first.damage;
    if (this.#shard === 0) this.catalog = rolledBackCatalog(first);
    // Another shard may have lost the entry that names a partition.
    for (const { name: queue, partitions } of first.machine.catalog?.list() ?? []) {
      for (const { id, number } of partitions) this.#names.set(id, { queue, partition: number });
    }
    this.#recordTransit(end);
    const replay = this.#replay(first.failure?.entry.index);
    this.#recordNames(replay.machine);
    const before = new SnapshotBatches(replay.machine);
    for (const replayed of replay.entries()) {
      const added = additionOf(replayed, replay.machine, before);
      if (added === undefined) continue;
      const name = this.#names.get(added.partitionId);
      if (queue === undefined || name?.queue === queue) {
        yield* messagesOf(replayed, added, name, end, this.#shard === 0 ? undefined : this.catalog);
      }
    }
  }

  /**
   * Yields the messages in transit from this shard, as their targets would store them. Call
   * `read()` on all shards first: a transfer stays in the outbox for a moment after it has arrived.
   */
  *readInTransit(queue?: string): Generator<LoggedMessage, void> {
    const waiting = this.#transfers.filter(({ id, target, waitsIn }) =>
      (queue ?? target.queue) === target.queue && (waitsIn !== undefined ||
        id > (this.#marks.get(`${target.queue}/${target.partition}/${this.#shard}`) ?? 0))
    );
    if (waiting.length === 0) return;
    const byEntry = Map.groupBy(waiting, ({ entryIndex }) => entryIndex);
    const arena = new PublishArena();
    for (const located of this.#replay(0).entries()) {
      const { index, data } = located.entry;
      for (const transfer of byEntry.get(index) ?? []) {
        const batch = new PublishBatch(arena);
        messageBoundsIn(data, transfer.position, bounds);
        addTransferred(batch, { dateOf: (logMs) => logMs }, transfer, data, bounds);
        const record = batch.recordAt(0);
        yield {
          ...decodeMessage(record, 0, record.length),
          ...transfer.target,
          partitionId: transfer.waitsIn ?? null,
          offset: null,
          fate: this.catalog && isStranded(this.catalog, transfer) ? "unapplied" : "inTransit",
          ...sourceOf(located),
        };
      }
    }
  }

  #recordTransit(machine: ShardMachine): void {
    this.#transfers = [...transfersIn(machine)];
    for (const saved of machine.capture().parts()) {
      const part = saved.kind === "carried" ? saved.part : saved;
      for (const mark of part.kind === "transferMarks" ? part.marks : []) {
        const to = machine.identity(mark.partitionId);
        if (to) this.#marks.set(`${to.queueName}/${to.number}/${mark.sourceShard}`, mark.id);
      }
    }
  }

  #replay(stopIndex?: number): LogReplay {
    return new LogReplay(this.#files, this.#directory, this.#shard, stopIndex, {
      skipsCorruption: true,
    });
  }

  /** Records the names of the partitions in the snapshot. */
  #recordNames(machine: ShardMachine): void {
    for (const { identity: { id, queueName, number } } of machine.readablePartitions()) {
      this.#names.set(id, { queue: queueName, partition: number });
    }
  }
}

/** `machine` is the state after the entry, or the snapshot if that covers the entry. */
function additionOf(
  replayed: ReplayedEntry,
  machine: ShardMachine,
  before: SnapshotBatches,
): Addition | undefined {
  const { command, entry, reply } = replayed;
  if (isTrimmed(entry.data)) {
    const [partitionId, count] = [commandPartitionId(entry.data), publishCount(entry.data)];
    return { partitionId, count, ...placementOf(replayed, partitionId, before) };
  }
  switch (command?.kind) {
    case "publish":
    case "transfer":
    case "createBatch":
    case "fireSchedule": {
      const { partitionId } = command;
      const count = publishCount(entry.data);
      if (reply?.kind === "jobBatch") {
        const firstOffset = reply.batch.offset;
        const isNew = machine.partition(partitionId)?.find(firstOffset)?.entryIndex === entry.index;
        return { partitionId, count, firstOffset, fate: isNew ? "stored" : "duplicate" };
      }
      return { partitionId, count, ...placementOf(replayed, partitionId, before) };
    }
    case "arriveMessages": {
      const { partitionId, count, firstOffset } = command;
      return {
        partitionId,
        count,
        firstOffset,
        fate: replayed.isUnapplied ? "unapplied" : "stored",
      };
    }
    case "settleAndPublish":
      if (replayed.isUnapplied) return undefined;
      return directRepliesOf(replayed, command, machine, before);
    default:
      return undefined;
  }
}

/**
 * Finds the replies that an ack stored directly in their queue. Other messages of an ack go through
 * the outbox, and are listed as in transit, or with their transfers.
 */
function directRepliesOf(
  { entry, reply }: ReplayedEntry,
  { targets, replies }: SettleAndPublishCommand,
  machine: ShardMachine,
  before: SnapshotBatches,
): Addition | undefined {
  const place = replies &&
    machine.catalog?.find(targets[0]!.queue)?.partitions.find(({ number }) => number === 0);
  const partition = place && machine.partition(place.id);
  if (partition === undefined) return undefined;
  const batch = { partitionId: partition.identity.id, count: targets.length };
  if (reply === undefined) {
    const placement = before.placementOf(batch.partitionId, entry.index);
    return placement === gone ? undefined : { ...batch, ...placement };
  }
  const { nextOffset } = partition.stats();
  if (nextOffset === 0 || partition.find(nextOffset - 1)?.entryIndex !== entry.index) {
    return undefined;
  }
  return { ...batch, firstOffset: nextOffset - batch.count, fate: "stored" };
}

function placementOf(
  { entry, reply, isUnapplied }: ReplayedEntry,
  partitionId: number,
  before: SnapshotBatches,
): Placement {
  if (isUnapplied) return { firstOffset: undefined, fate: "unapplied" };
  if (reply === undefined) return before.placementOf(partitionId, entry.index);
  if (reply.kind === "transferred") {
    const { firstOffset } = reply;
    return { firstOffset, fate: firstOffset === undefined ? "duplicate" : "stored" };
  }
  if (reply.kind !== "published") return { firstOffset: undefined, fate: "refused" };
  const { firstOffset, duplicate } = reply;
  return { firstOffset, fate: duplicate ? "duplicate" : "stored" };
}

function* messagesOf(
  replayed: ReplayedEntry,
  { partitionId, count, firstOffset, fate }: Addition,
  name: PartitionName | undefined,
  end: ShardMachine,
  catalog: RolledBackCatalog | undefined,
): Generator<LoggedMessage, void> {
  const { command, entry: { data } } = replayed;
  const queue = end.partition(partitionId) ?? end.departure(partitionId)?.partition;
  const isLost = queue && catalog && isOrphan(catalog, end.shard, queue.identity);
  const stored = (offset: number): MessageOutcome => {
    if (queue === undefined) return "gone";
    const state = queue.stateOf(offset);
    return state === undefined ? "acked" : isLost ? "unapplied" : state;
  };
  for (const position of isTrimmed(data) ? trimmedPositions(data) : Array(count).keys()) {
    messageBoundsIn(data, position, bounds);
    const offset = firstOffset === undefined ? null : firstOffset + position;
    const message = decodeMessage(data, bounds.start, bounds.end);
    const outcome = fate === "stored" ? stored(offset!) : fate;
    // As in an export, the completion job of a running batch is delayed until the batch expires.
    const isGated = command?.kind === "createBatch" && ["delayed", "unapplied"].includes(outcome);
    yield {
      ...message,
      ...isGated && { options: { ...message.options, delayMs: command.expiresInMs } },
      queue: name?.queue ?? null,
      partition: name?.partition ?? null,
      partitionId,
      offset,
      fate: outcome,
      ...sourceOf(replayed),
    };
  }
}

function sourceOf(
  { entry: { index, term, data }, path, offset: byte }: ReplayedEntry,
): Pick<LoggedMessage, "publishedAtMs" | "index" | "term" | "path" | "byte"> {
  return { publishedAtMs: commandTimestampMs(data), index, term, path, byte };
}

/** The messages that one entry added to a partition. */
interface Batch {
  readonly firstOffset: number;
  readonly entryIndex: number;
}

/**
 * Finds the offsets of batches that are older than the snapshot but still in the log. Their entries
 * are not applied again, so only the snapshot has the offsets. Lookups must be in log order.
 */
class SnapshotBatches {
  readonly #walks: ReadonlyMap<number, Iterator<Batch, undefined>>;
  readonly #next = new Map<number, Batch | undefined>();

  constructor(machine: ShardMachine) {
    this.#walks = new Map(
      machine.readablePartitions().map((partition) => [
        partition.identity.id,
        partition.capture().flatMap((part) => part.kind === "batches" ? batchesIn(part) : []),
      ]),
    );
    for (const id of this.#walks.keys()) this.#step(id);
  }

  placementOf(partitionId: number, index: number): Placement {
    let batch = this.#next.get(partitionId);
    while (batch !== undefined && batch.entryIndex < index) batch = this.#step(partitionId);
    if (batch?.entryIndex !== index) return gone;
    return { firstOffset: batch.firstOffset, fate: "stored" };
  }

  #step(partitionId: number): Batch | undefined {
    const batch = this.#walks.get(partitionId)!.next().value;
    this.#next.set(partitionId, batch);
    return batch;
  }
}
