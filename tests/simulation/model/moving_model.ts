/**
 * Models partition moves between shards: the new shard must end up with everything that the old
 * shard knew about the partition when it was closed.
 *
 * Times, log positions, session ids and schedule ids differ in the new shard.
 *
 * @module
 */

import type {
  ArriveMessagesCommand,
  ArriveStateCommand,
  CommandOf,
} from "../../../format/commands.ts";
import { translateId } from "../../../format/rules/foreign_ids.ts";
import type { SessionSnapshot, SnapshotPart } from "../../../format/machine_snapshot.ts";
import type { Reply } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { AccessModel } from "./access_model.ts";
import type { ModelPartition, PartitionHost } from "./partition_model.ts";
import type { ProducerModel } from "./producer_model.ts";
import type { ModelSchedule, ScheduleModel } from "./schedule_model.ts";
import type { ModelSession, SessionModel } from "./session_model.ts";
import type { ShardHost } from "./shard_host.ts";

/** A partition in transit between shards. */
export interface PartitionInTransit {
  readonly partition: ModelPartition;
  readonly from: number;
  readonly closedMs: number;
  readonly calendarAheadMs: number;
  /** All sessions of its old shard. */
  readonly sessions: ReadonlyMap<number, ModelSession>;
  /** Returns the next sequence number in this partition of a session's named producer. */
  readonly positionOf: (sessionId: number) => number | undefined;
  readonly schedules: readonly [number, ModelSchedule][];
  /** Its queue was deleted, so it must not arrive. */
  isDeleted: boolean;
}

/** A partition that is being copied into this shard. */
interface Coming {
  /** The partition's revision when the copy began. */
  readonly revision: number;
  copiedTo: number;
  /** Number of snapshot parts (pieces of the partition's state) received. */
  parts: number;
  laterMs: number;
  /** By offset: the entry that copied the message into this shard. */
  readonly places: Map<number, { readonly index: number; readonly term: number }>;
  readonly sessions: SessionSnapshot[];
}

/** The members of the shard model that moves need. */
interface Home extends ShardHost, PartitionHost {
  readonly partitions: Map<number, ModelPartition>;
  readonly calendarAheadMs: number;
}

/** Models the partitions that move into and out of one shard. */
export class MovingModel {
  readonly #home: Home;
  /** The partitions in transit, by id. All shards share this map. */
  readonly #travelling: Map<number, PartitionInTransit>;
  readonly #sessions: SessionModel;
  readonly #producers: ProducerModel;
  readonly #schedules: ScheduleModel;
  readonly #access: AccessModel;
  readonly #coming = new Map<number, Coming>();
  /**
   * The revision of each partition that was closed here and whose departure is not yet confirmed.
   */
  readonly #closed = new Map<number, number>();

  constructor(
    home: Home,
    travelling: Map<number, PartitionInTransit>,
    sessions: SessionModel,
    producers: ProducerModel,
    schedules: ScheduleModel,
    access: AccessModel,
  ) {
    this.#home = home;
    this.#travelling = travelling;
    this.#sessions = sessions;
    this.#producers = producers;
    this.#schedules = schedules;
    this.#access = access;
  }

  /** Freezes a partition for a move. */
  closed(id: number): void {
    const { shard: from, partitions, nowMs: closedMs, calendarAheadMs } = this.#home;
    const partition = partitions.get(id);
    if (partition === undefined) return;
    partition.close();
    partitions.delete(id);
    this.#closed.set(id, partition.revision);
    const sessions = this.#sessions.copy();
    const positions = new Map(
      sessions.keys().map((one) => [one, this.#producers.positionOf(one, id)]),
    );
    const positionOf = (sessionId: number) => positions.get(sessionId);
    const schedules = this.#schedules.forgetPartition(id);
    this.#travelling.set(id, {
      partition,
      from,
      closedMs,
      calendarAheadMs,
      sessions,
      positionOf,
      schedules,
      isDeleted: false,
    });
  }

  /** Drops a partition that now belongs to another shard. */
  left({ partitionId: id, revision }: CommandOf<"leavePartition">): void {
    // It may have moved back since.
    if (this.#home.partitions.has(id) || this.#travelling.get(id)?.from === this.#home.shard) {
      return;
    }
    const coming = this.#coming.get(id);
    if (coming !== undefined && coming.revision <= revision) {
      this.#coming.delete(id);
      this.#home.count("queue: partitions that stayed when some of their messages had moved");
    }
    this.#forget(id);
  }

  #forget(id: number): void {
    this.#closed.delete(id);
    this.#producers.forgetPartition(id);
  }

  /** Records a batch of messages copied from the partition's old shard. */
  broughtMessages(
    { index, term }: Entry,
    { partitionId, revision, after, firstOffset, count }: ArriveMessagesCommand,
    reply: Reply,
  ): void {
    this.#comesBack(partitionId, revision);
    const coming = this.#comingFor(partitionId, revision, after);
    const copiedTo = firstOffset + count;
    if (reply.kind !== "arriving" || reply.copiedTo !== copiedTo) return;
    if (coming?.copiedTo !== after) return;
    coming.copiedTo = copiedTo;
    for (let at = firstOffset; at < copiedTo; at++) coming.places.set(at, { index, term });
  }

  /**
   * Records pieces of the partition's state from its old shard. The last one activates the
   * partition here.
   */
  broughtState(entry: Entry, command: ArriveStateCommand, reply: Reply): void {
    const { partitionId, revision, after, parts, isLast } = command;
    this.#comesBack(partitionId, revision);
    const travelling = this.#travelling.get(partitionId);
    const isMeant = travelling?.partition.revision === revision &&
      travelling.from === command.from && travelling.from !== this.#home.shard;
    if (!isMeant || reply.kind !== "arriving") return;
    const coming = this.#comingFor(partitionId, revision, after);
    if (coming?.parts !== after) return;
    if (after === 0) coming.laterMs = this.#home.nowMs - travelling.closedMs;
    coming.parts += parts.length;
    coming.sessions.push(...sessionsIn(parts));
    if (reply.isThere !== isLast) {
      this.#home.violated(
        "a partition is activated only once it has fully moved",
        entry,
        JSON.stringify(reply),
      );
    }
    if (isLast) this.#settle(entry, travelling, coming);
  }

  deleted(id: number): void {
    this.#coming.delete(id);
    const travelling = this.#travelling.get(id);
    if (travelling !== undefined) travelling.isDeleted = true;
  }

  /** The sessions here that an imported session replaces, because it has the same producer name. */
  replacedBy({ partitionId, parts, isLast, from }: ArriveStateCommand): Set<number> {
    const replaced = new Set<number>();
    if (!isLast) return replaced;
    const before = this.#coming.get(partitionId)?.sessions ?? [];
    for (const { sessionId, producer } of [...before, ...sessionsIn(parts)]) {
      const holder = this.#producers.holder(producer);
      if (holder !== undefined && holder !== translateId(this.#home.shard, sessionId, from)) {
        replaced.add(holder);
      }
    }
    return replaced;
  }

  /**
   * Forgets the closed copy of a partition that is moving back. A later revision shows that it has
   * been in another shard since.
   */
  #comesBack(id: number, revision: number): void {
    if (revision > (this.#closed.get(id) ?? Infinity)) this.#forget(id);
  }

  #comingFor(id: number, revision: number, after: number): Coming | undefined {
    let coming = this.#coming.get(id);
    if (coming === undefined && after === 0) {
      coming = { revision, copiedTo: 0, parts: 0, laterMs: 0, places: new Map(), sessions: [] };
      this.#coming.set(id, coming);
    }
    return coming;
  }

  #settle(entry: Entry, travelling: PartitionInTransit, coming: Coming): void {
    const { partition, from, calendarAheadMs, schedules } = travelling;
    const { shard, partitions } = this.#home;
    const { id } = partition;
    const { laterMs } = coming;
    const idHere = (foreign: number) => translateId(shard, foreign, from);
    for (const { sessionId, producer, user, state, timeoutMs } of coming.sessions) {
      // The queue machine keeps the ended session of a producer whose publishes were all rejected,
      // but the model does not, so accept it.
      const isRemembered = state === "ended" && producer !== undefined;
      const session = travelling.sessions.get(sessionId) ??
        (isRemembered ? { timeoutMs, ended: true } : undefined);
      if (session === undefined) {
        this.#home.violated(
          "only known sessions move with a partition",
          entry,
          `session ${sessionId}`,
        );
      }
      const here = idHere(sessionId);
      this.#sessions.follow(here, session, this.#producers.holder(producer));
      this.#access.follow(here, user);
      if (producer === undefined) continue;
      this.#producers.follow(producer, here, id, travelling.positionOf(sessionId));
    }
    for (const [number, schedule] of schedules) this.#schedules.follow(idHere(number), schedule);
    partition.arrive({
      host: this.#home,
      shard,
      laterMs,
      datesLaterMs: calendarAheadMs - this.#home.calendarAheadMs,
      sessionIn: idHere,
      placeOf: (offset) => coming.places.get(offset),
    });
    partitions.set(id, partition);
    this.#coming.delete(id);
    this.#travelling.delete(id);
    this.#home.count("queue: partitions moved");
    this.#home.count("queue: messages leased to consumers that moved", partition.counts.leased);
  }
}

function sessionsIn(parts: readonly SnapshotPart[]): SessionSnapshot[] {
  return parts.flatMap((part) => part.kind === "sessions" ? part.sessions : []);
}
