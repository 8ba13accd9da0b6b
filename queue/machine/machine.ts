/**
 * The state machine of a shard: `apply` carries out one command of the log, and gives the answer,
 * and what the shell has to do.
 *
 * Every replica applies the same commands in the same order, and so has the same state at the same
 * index. That holds only if nothing but the log decides. So the machine asks no clock and no random
 * source, and goes over its tables in orders that follow from the log. Time is the timestamp of the
 * entry that is applied; whatever is due by then happens before the command itself.
 *
 * A command never makes the machine throw. What cannot be done is refused, the same on every
 * replica. Only a bug throws, and has to stop the process.
 *
 * @module
 */

import type { AccessTable } from "../tables/access.ts";
import { copyUsers, removeUser, restoreUsers, setUser } from "./access_commands.ts";
import { earlyRefusal, type PublishToCome } from "./admission.ts";
import { raiseLevel, setCalendar } from "./calendar.ts";
import type { Catalog } from "../catalog/catalog.ts";
import type { Command, CommandMeta } from "../format/commands.ts";
import { partsToCarry } from "../moves/departures.ts";
import type { Effects } from "../messages/effects.ts";
import { invariant, unreachable } from "../structures/invariant.ts";
import {
  COMMAND_BOUNDS,
  isIntegerIn,
  type MachineLimits,
  resolveLimits,
} from "../format/limits.ts";
import type { MemberList } from "../format/member_list.ts";
import type { MachineCapture } from "./machine_capture.ts";
import { TablesRestorer } from "./machine_restorer.ts";
import type { LastBackups, SnapshotPart } from "../format/machine_snapshot.ts";
import { type Alive, aliveIn } from "../partition/alive.ts";
import type { PartitionFlow } from "../partition/message_view.ts";
import type { Outbox } from "../tables/outbox.ts";
import {
  answerRequest,
  rerouteTransfers,
  settleAndPublish,
  transfer,
  transferDone,
} from "./outbox_commands.ts";
import { arriveMessages, arriveState, closePartition, leavePartition } from "./move_commands.ts";
import {
  changeMessage,
  createPartition,
  deletePartition,
  inheritTexts,
  publish,
  purgePartition,
  receive,
  replay,
  settle,
  updatePartition,
} from "./partition_commands.ts";
import type { PartitionView } from "../partition/partition_view.ts";
import type { PartitionStats } from "../partition/partition_stats.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";
import { OK, refused, type Reply } from "../format/replies.ts";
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
} from "./session_commands.ts";
import type { SessionInfo } from "../sessions/session_table.ts";
import { changeMembers } from "./member_commands.ts";
import { applyBackupCommand } from "./restore_commands.ts";
import { changeShards, type ShardNumbers } from "./shard_numbers.ts";
import type { TermHistory } from "./term_history.ts";
import { ShardTables } from "./shard_tables.ts";
import { type Tally, UNREAD } from "../partition/tally.ts";
import { hashAll } from "./state_hash.ts";
import { hasFeature } from "../format/feature_level.ts";

/** A partition that has to move to another shard. */
export interface PartitionMove {
  readonly partitionId: number;
  readonly queueName: string;
  /** The revision of the queue's info that it knows. */
  readonly revision: number;
  /** Where to. */
  readonly shard: number;
  /** Whether it takes nothing more. */
  readonly isClosed: boolean;
}

/** All there is to know of a closed partition. */
export interface CarriedState {
  readonly partition: PartitionView;
  /** The time of the log when it was closed, and how far the calendar was ahead. */
  readonly closedMs: number;
  readonly calendarAheadMs: number;
  /** Makes the parts: the same ones each time. */
  parts(): Generator<SnapshotPart>;
}

export interface MachineOptions {
  /** The number of the shard. Shard 0 keeps the catalog. */
  readonly shard: number;
  /** The same on every replica, for as long as the log exists. @default {DEFAULT_LIMITS} */
  readonly limits?: Partial<MachineLimits>;
}

/** Makes a machine of the parts of a snapshot. */
export interface MachineRestorer {
  /**
   * Takes the next part. Throws a `RangeError` when it cannot come here, or the snapshot is of
   * another version or shard.
   */
  take(part: SnapshotPart): void;
  /** Gives the machine. Throws a `RangeError` when parts are missing. */
  finish(): ShardMachine;
}

/**
 * The replicated state of one shard.
 *
 * @example Publish, deliver, ack
 * ```ts
 * import { assertEquals } from "@std/assert";
 * import { queueSettings } from "../format/settings.ts";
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
  /** The number of the shard. */
  readonly shard: number;

  #tables: ShardTables;

  /** Makes the machine of an empty log. Throws a `RangeError` when an option is out of range. */
  constructor(options: MachineOptions) {
    if (!isIntegerIn(options.shard, 0, COMMAND_BOUNDS.shardCountMax - 1)) {
      throw new RangeError(
        `Cannot make a shard as its number must be an integer from 0: current value is ${options.shard}`,
      );
    }
    this.shard = options.shard;
    this.#tables = new ShardTables(options.shard, resolveLimits(options.limits));
  }

  /** What the last `apply` has the shell do. The next one uses the same arrays. */
  get effects(): Effects {
    return this.#tables.effects;
  }

  /** The index of the last command applied, 0 before the first. */
  get appliedIndex(): number {
    return this.#tables.appliedIndex;
  }

  /** The time of the log: the highest timestamp that was applied. */
  get timestampMs(): number {
    return this.#tables.nowMs;
  }

  /** How far the calendar is ahead of the time of the log: see `calendar.ts`. */
  get calendarAheadMs(): number {
    return this.#tables.calendarAheadMs;
  }

  /** The rules that the machine follows: see `feature_level.ts`. */
  get level(): number {
    return this.#tables.level;
  }

  get terms(): TermHistory {
    return this.#tables.terms;
  }

  /**
   * Carries out one command. Whatever is due at its timestamp happens first; at the end, ready
   * messages are delivered to consumers with credit.
   *
   * @param hasClients Whether anybody carries the effects out. Otherwise these lack the deliveries.
   */
  apply(meta: CommandMeta, command: Command, hasClients = true): Reply {
    const tables = this.#tables;
    invariant(meta.index > tables.appliedIndex, "Commands are applied in the order of the log");
    tables.effects.clear();
    tables.effects.hasClients = hasClients;
    tables.appliedIndex = meta.index;
    if (meta.timestampMs > tables.nowMs) tables.nowMs = meta.timestampMs;
    // Before anything times out: without a leader, no client could have been in time.
    if (command.kind === "beginTerm") beginTerm(tables);
    tables.passTime();
    expireSessions(tables);
    const reply = this.#execute(meta, command);
    tables.dispatch();
    if (hasFeature(tables.level, "termHistory")) tables.terms.applied(meta);
    return reply;
  }

  /**
   * When time next brings something, in milliseconds since the epoch; `undefined` for never. A
   * leader without other traffic proposes a `tick` then.
   */
  nextDeadlineMs(): number | undefined {
    return this.#tables.nextDeadlineMs();
  }

  /**
   * The oldest entry that is needed, `undefined` where none is: the bodies of messages are only in
   * the log. Costs as much as there are partitions and transfers, and not messages.
   */
  lowestLiveEntryIndex(): number | undefined {
    let lowest = this.#tables.outbox.firstEntryIndex;
    for (const { firstEntryIndex } of this.#tables.partitions.busy) {
      if (firstEntryIndex !== undefined && firstEntryIndex < (lowest ?? Infinity)) {
        lowest = firstEntryIndex;
      }
    }
    for (const firstEntryIndex of this.#tables.travelling()) {
      if (firstEntryIndex < (lowest ?? Infinity)) lowest = firstEntryIndex;
    }
    return lowest;
  }

  /** The users of the cluster, as far as this shard knows. */
  get access(): Pick<
    AccessTable,
    | "isOpen"
    | "find"
    | "list"
    | "listWithSecrets"
    | "login"
    | "allows"
    | "allowsSome"
    | "joinsLeft"
    | "findKey"
    | "sees"
    | "revision"
    | "changesSince"
  > {
    return this.#tables.access;
  }

  /** Describes a session. */
  session(id: number): SessionInfo | undefined {
    return this.#tables.sessions.get(id)?.info(this.#tables.publishers.count(id));
  }

  /** Describes all sessions, in the order of their ids. */
  sessions(): SessionInfo[] {
    const { sessions, publishers } = this.#tables;
    return Array.from(sessions.values(), (session) => session.info(publishers.count(session.id)));
  }

  /** A partition that lives here, to be looked at until the next command. */
  partition(id: number): PartitionView | undefined {
    return this.#tables.partitions.look(id)?.view();
  }

  /** Tells what a partition is that lives here, or is closed. */
  identity(id: number): PartitionIdentity | undefined {
    const { partitions, departures } = this.#tables;
    return partitions.identity(id) ?? departures.find(id)?.partition.identity;
  }

  /** Counts the messages of a partition that lives here. */
  stats(id: number): PartitionStats | undefined {
    return this.#tables.partitions.stats(id);
  }

  /** How many messages of a partition wait for somebody to receive them. */
  available(id: number): number {
    return this.#tables.partitions.findBusy(id)?.dispatcher.available ?? 0;
  }

  /** Counts what has gone through each partition, but for those to which nothing was ever published. */
  flows(): Iterable<readonly [id: number, flow: PartitionFlow]> {
    return this.#tables.partitions.flows();
  }

  /** All partitions that live here, in the order in which they were created. */
  partitions(): IteratorObject<PartitionView, undefined> {
    return this.#tables.partitions.all().map((partition) => partition.view());
  }

  /** Counts what is alive in all partitions. Costs as much as there are that have messages or consumers. */
  alive(): Alive {
    return aliveIn(this.#tables.partitions.busy);
  }

  /** Counts what happens to messages from now on; without a tally, nobody wants to know any more. */
  count(tally: Tally = UNREAD): void {
    this.#tables.tally = tally;
  }

  /** Refuses a publish that would be refused at this moment, so that it need not go through the log. */
  earlyRefusal(command: PublishToCome): Reply | undefined {
    return earlyRefusal(this.#tables, command);
  }

  /** The queues of the cluster, in shard 0. */
  get catalog():
    | Pick<Catalog, "find" | "list" | "isUpToDate" | "tasks" | "restorations">
    | undefined {
    return this.#tables.catalog;
  }

  /** When the last full and partial backups were completed, in shard 0. */
  get lastBackups(): LastBackups {
    return this.#tables.lastBackups ?? {};
  }

  /** How many shards the cluster has, in shard 0. */
  get shardNumbers(): Pick<ShardNumbers, "count" | "coming" | "areOn"> | undefined {
    return this.#tables.shardNumbers;
  }

  /** The nodes of the cluster, in shard 0; `undefined` until all nodes understand such a list. */
  get members(): MemberList | undefined {
    return this.#tables.members?.list;
  }

  /** The schedules of the partitions that live here. */
  get schedules(): Pick<ScheduleTable, "find" | "list" | "firstDueMs" | "dueBy"> {
    return this.#tables.schedules;
  }

  /** The redrives that go on by themselves, and the last ones that have ended. */
  get redrives(): Pick<RedriveTable, "list" | "running"> {
    return this.#tables.redrives;
  }

  /** The messages that are on their way from this shard to other queues. */
  get outbox(): Pick<Outbox, "size" | "newestId" | "lane" | "lanes" | "roomFor"> {
    return this.#tables.outbox;
  }

  /** Counts the copies that wait in the partitions of this shard until they may go to a queue. */
  copiesTo(queue: string): number {
    let count = 0;
    for (const { copies } of this.#tables.copying) {
      for (const { target, offsets } of copies!.waiting) {
        if (target.queue === queue) count += offsets.size;
      }
    }
    return count;
  }

  /** How many partitions have to say when their messages from before the queue grew have ended. */
  get drainingCount(): number {
    return this.#tables.draining.size;
  }

  /** Lists the partitions that were there before their queue began to grow, until it has grown. */
  draining(): PartitionIdentity[] {
    return Array.from(this.#tables.draining, ({ identity }) => identity);
  }

  /**
   * Lists the partitions whose messages from before the queue grew have ended. The catalog has to learn it,
   * by a `partitionDone` with the action `drain`. `told` has the partitions, and their revisions, that it
   * knows of. May go over all that waits in each partition.
   */
  drained(
    told: ReadonlyMap<number, number> = NOTHING_TOLD,
  ): { readonly partitionId: number; readonly revision: number }[] {
    return Array.from(this.#tables.draining)
      .filter(({ identity: { id, revision } }) => told.get(id) !== revision)
      .filter(({ growth }) => growth?.isDrained)
      .map(({ identity: { id, revision } }) => ({ partitionId: id, revision }));
  }

  /** Whether partitions have to move to other shards. */
  get isMoving(): boolean {
    const { moving, departures } = this.#tables;
    return moving.size > 0 || !departures.closed.next().done;
  }

  /** The partitions that have to move to other shards, those that are closed first. */
  *moving(): Generator<number> {
    for (const { partition } of this.#tables.departures.closed) yield partition.identity.id;
    for (const { identity } of this.#tables.moving) yield identity.id;
  }

  /** Tells where a partition has to move; `undefined` if it stays, or is there. */
  moveOf(partitionId: number): PartitionMove | undefined {
    const closed = this.#tables.departures.find(partitionId)?.partition;
    const identity = (closed ?? this.#tables.partition(partitionId))?.identity;
    if (identity?.movingTo === undefined) return undefined;
    const { queueName, revision, movingTo: shard } = identity;
    return { partitionId, queueName, revision, shard, isClosed: closed !== undefined };
  }

  /** Finds a closed partition, with all there is to know of it. */
  departure(partitionId: number): CarriedState | undefined {
    const departure = this.#tables.departures.find(partitionId);
    if (departure === undefined) return undefined;
    const { closedMs, calendarAheadMs } = departure;
    const partition = departure.partition.view();
    return { partition, closedMs, calendarAheadMs, parts: () => partsToCarry(departure) };
  }

  /** What has come of a partition that is arriving here, as parts of a snapshot. */
  arrived(partitionId: number): readonly SnapshotPart[] {
    return this.#tables.arrivals.get(partitionId)?.capture() ?? [];
  }

  /** Whether partitions have left, or are about to. */
  get hasDepartures(): boolean {
    return this.#tables.departures.size > 0;
  }

  /**
   * Where a partition is that has left, or is about to: its shard, or `"closed"` where nobody can say yet. It is
   * `undefined` for one that lives here, or never did.
   */
  whereabouts(partitionId: number): number | "closed" | undefined {
    const { departures } = this.#tables;
    if (departures.find(partitionId) !== undefined) return "closed";
    return departures.movedTo(partitionId)?.shard;
  }

  /** Hashes all replicated state. Replicas at the same index have the same hash. */
  stateHash(): string {
    return hashAll(this.capture().parts());
  }

  /**
   * Takes hold of the whole state as it is now, in a time that does not depend on how many messages
   * wait.
   */
  capture(): MachineCapture {
    return this.#tables.capture();
  }

  /**
   * Makes a machine of a snapshot. Throws a `RangeError` when the snapshot is of another version or
   * shard, or not whole.
   */
  static restore(options: MachineOptions, parts: Iterable<SnapshotPart>): ShardMachine {
    const restorer = ShardMachine.restorer(options);
    for (const part of parts) restorer.take(part);
    return restorer.finish();
  }

  /** Makes a machine of a snapshot, part by part. */
  static restorer(options: MachineOptions): MachineRestorer {
    const machine = new ShardMachine(options);
    const restorer = new TablesRestorer(machine.shard, machine.#tables.limits);
    return {
      take: (part) => restorer.take(part),
      finish: () => {
        machine.#tables = restorer.finish();
        return machine;
      },
    };
  }

  /** Checks everything that must hold between two commands. */
  checkInvariants(): void {
    this.#tables.checkInvariants();
  }

  #execute(meta: CommandMeta, command: Command): Reply {
    const tables = this.#tables;
    switch (command.kind) {
      case "publish":
        return publish(tables, meta, command);
      case "settle":
        return settle(tables, command);
      case "settleAndPublish":
        return settleAndPublish(tables, meta, command);
      case "receive":
        return receive(tables, command);
      case "transfer":
        return transfer(tables, meta, command);
      case "transferDone":
        return transferDone(tables, command);
      case "rerouteTransfers":
        return rerouteTransfers(tables, command);
      case "answerRequest":
        return answerRequest(tables, command);
      case "startRedrive":
        return startRedrive(tables, command);
      case "cancelRedrive":
        return cancelRedrive(tables, command);
      case "moveDeadLetters":
        return moveDeadLetters(tables, command);
      case "failRedrive":
        return failRedrive(tables, command);
      case "openSession":
        return openSession(tables, meta, command);
      case "attachSession":
        return attachSession(tables, meta, command.sessionId);
      case "detachSession":
        return detachSession(tables, command);
      case "closeSession":
        return closeSession(tables, command.sessionId);
      case "attachConsumer":
        return attachConsumer(tables, command);
      case "detachConsumer":
        return detachConsumer(tables, command);
      case "beginTerm":
      case "tick":
        return OK;
      case "raiseLevel":
        return raiseLevel(tables, command.level);
      case "setCalendar":
        return setCalendar(tables, command.aheadMs);
      case "removeMessage":
      case "promoteMessage":
        return changeMessage(tables, command);
      case "replay":
        return replay(tables, command);
      case "createPartition":
        return createPartition(tables, command);
      case "updatePartition":
        return updatePartition(tables, command);
      case "closePartition":
        return closePartition(tables, command.partitionId);
      case "leavePartition":
        return leavePartition(tables, command);
      case "arriveMessages":
        return arriveMessages(tables, meta, command);
      case "arriveState":
        return arriveState(tables, meta, command);
      case "inheritTexts":
        return inheritTexts(tables, command);
      case "purgePartition":
        return purgePartition(tables, command);
      case "deletePartition":
        return deletePartition(tables, command.partitionId);
      case "createQueue":
        return tables.catalog?.create(tables.shardNumbers!.widen(command)) ??
          notCatalog(this.shard);
      case "editQueue":
        return tables.catalog?.edit(tables.shardNumbers!.widen(command)) ??
          notCatalog(this.shard);
      case "restoreQueue":
      case "endRestoration":
      case "stageQueue":
      case "commitRestoration":
      case "abortRestoration":
      case "recordBackup":
        return applyBackupCommand(tables, command);
      case "moveQueue":
        if (!hasFeature(tables.level, "queueMoves")) return refused("overloaded", NOT_UPGRADED);
        return tables.catalog?.move(tables.shardNumbers!.widen(command)) ??
          notCatalog(this.shard);
      case "cancelMove":
        return tables.catalog?.cancelMove(command.name) ?? notCatalog(this.shard);
      case "deleteQueue":
        return tables.catalog?.delete(command.name, command) ?? notCatalog(this.shard);
      case "partitionDone":
        if (tables.catalog === undefined) return notCatalog(this.shard);
        if (command.action === "drain") {
          tables.catalog.drained(command.partitionId, command.revision ?? 0);
        } else {
          tables.catalog.done(
            command.partitionId,
            command.action,
            command.revision,
            command.shard,
          );
        }
        return OK;
      case "partitionMoved":
        if (tables.catalog === undefined) return notCatalog(this.shard);
        tables.catalog.moved(command);
        return OK;
      case "setUser":
        return setUser(tables, command);
      case "removeUser":
        return removeUser(tables, command.name);
      case "copyUsers":
        return copyUsers(tables, command);
      case "restoreUsers":
        return restoreUsers(tables, command);
      case "addShards":
      case "foundShards":
      case "shardsAdded":
        return changeShards(tables, command);
      case "beginMembers":
      case "addNode":
      case "removeNode":
      case "moveNode":
      case "drainNode":
      case "followMembers":
        return changeMembers(tables, command);
      case "addSchedule":
        return addSchedule(tables, meta, command);
      case "removeSchedule":
        return removeSchedule(tables, command);
      case "pauseSchedule":
        return pauseSchedule(tables, command);
      case "resumeSchedule":
        return resumeSchedule(tables, command);
      case "fireSchedule":
        return fireSchedule(tables, meta, command);
      case "planSchedule":
        return planSchedule(tables, command);
      default:
        unreachable(command);
    }
  }
}

const NOT_UPGRADED = "Queues can be moved when all nodes are there and have FlowMQ 0.2.0 or later";

const NOTHING_TOLD: ReadonlyMap<number, number> = new Map();

function notCatalog(shard: number): Reply {
  return refused("invalidArgument", `Shard ${shard} does not keep the catalog: shard 0 does`);
}
