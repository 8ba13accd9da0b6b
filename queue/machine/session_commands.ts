/**
 * The life of sessions and consumers: what clients ask for, what a new leader does, and what time
 * does.
 *
 * A consumer receives messages only while it and its session are attached. When the connection is
 * lost, both are detached. The consumer keeps what it holds, and gets nothing more until its client
 * has attached the session and the consumer again. So no message is sent over a connection that has
 * closed, and none arrives before the client has said what it still holds.
 *
 * Ending something that has ended is fine: a client may repeat its request.
 *
 * @module
 */

import type { AccessTable } from "../tables/access.ts";
import type { CommandMeta, CommandOf } from "../format/commands.ts";
import { Consumer } from "../messages/consumer.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../format/limits.ts";
import type { Failure } from "../partition/outcomes.ts";
import { limitReached, OK, refused, type Reply, sessionNotFound } from "../format/replies.ts";
import type { Session } from "../sessions/session_table.ts";
import { QUEUE_SETTINGS } from "../format/settings.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../format/feature_level.ts";

/**
 * Opens an attached session. Where a producer's name is given, it takes over from the last session
 * of that name.
 */
export function openSession(
  tables: ShardTables,
  meta: CommandMeta,
  command: CommandOf<"openSession">,
): Reply {
  const { timeoutMs, clientName, producer } = command;
  // Older nodes do not know of users before.
  const user = hasFeature(tables.level, "users") ? command.user : undefined;
  const { sessionTimeoutMsMin, sessionTimeoutMsMax, clientNameLengthMax } = COMMAND_BOUNDS;
  if (!isIntegerIn(timeoutMs, sessionTimeoutMsMin, sessionTimeoutMsMax)) {
    return refused(
      "invalidArgument",
      `A session's time-out must be ${sessionTimeoutMsMin} to ${sessionTimeoutMsMax} ` +
        `milliseconds: current value is ${timeoutMs}`,
    );
  }
  if (typeof clientName !== "string" || clientName.length > clientNameLengthMax) {
    return refused(
      "invalidArgument",
      `A client name must be a text of up to ${clientNameLengthMax} characters`,
    );
  }
  const { producerNameLengthMax } = COMMAND_BOUNDS;
  if (producer !== undefined && !isIntegerIn(producer.length, 1, producerNameLengthMax)) {
    return refused(
      "invalidArgument",
      `A producer's name must have 1 to ${producerNameLengthMax} characters: ` +
        `current length is ${producer.length}`,
    );
  }
  const before = producer === undefined ? undefined : tables.sessions.named(producer);
  if (before !== undefined && !mayFollow(tables.access, user, before)) {
    return refused("permissionDenied", `The producer's name "${producer}" belongs to another user`);
  }
  const { sessionId: foreignId } = command;
  if (foreignId !== undefined) {
    if (tables.sessions.get(foreignId) !== undefined) return opened(tables, foreignId, producer);
    // Another producer has taken the name: the session does not come back, and its client learns that.
    if (before !== undefined && command.isNew !== true) return OK;
  }
  const id = foreignId ?? meta.index;
  const session = tables.sessions.open(id, clientName, timeoutMs, producer, user, meta.index);
  if (session === undefined) return limitReached("sessions", tables.limits.sessions);
  if (foreignId !== undefined) detach(tables, session);
  if (before !== undefined) {
    tables.publishers.move(before.id, id);
    if (before.state !== "ended") tables.effects.sessionsEnded.push({ sessionId: before.id });
    forget(tables, before);
  }
  return opened(tables, id, producer);
}

function opened({ publishers }: ShardTables, sessionId: number, producer?: string): Reply {
  const reply = { kind: "sessionOpened", sessionId } as const;
  return producer === undefined ? reply : { ...reply, producers: publishers.positions(sessionId) };
}

/** Whether a user may go on where the last session of a named producer ended: it belongs to its user, if there is one. */
function mayFollow(access: AccessTable, user: string | undefined, before: Session): boolean {
  if (before.user === undefined || before.user === user) return true;
  return access.find(before.user) === undefined || access.allowsSome(user ?? "", "admin");
}

/** Notes that a session has a connection again. */
export function attachSession(tables: ShardTables, meta: CommandMeta, sessionId: number): Reply {
  const session = tables.sessions.get(sessionId);
  if (session === undefined) return sessionNotFound(sessionId);
  tables.sessions.attach(session, meta.index);
  // Its client may be back before anybody has noticed that the last connection was lost.
  detachConsumers(tables, session);
  return OK;
}

/**
 * Starts the time-out of a session that has lost its newest connection. News of an older connection
 * changes nothing.
 */
export function detachSession(tables: ShardTables, command: CommandOf<"detachSession">): Reply {
  const session = tables.sessions.get(command.sessionId);
  if (session?.attachIndex === command.attachIndex) detach(tables, session);
  return OK;
}

/** Ends a session. Of a named producer, the windows stay for its next session. */
export function closeSession(tables: ShardTables, sessionId: number): Reply {
  const session = tables.sessions.get(sessionId);
  if (session === undefined) return OK;
  if (session.producer === undefined || tables.publishers.count(sessionId) === 0) {
    forget(tables, session);
    return OK;
  }
  endConsumers(tables, session, undefined);
  if (session.state !== "ended") tables.sessions.end(session, tables.nowMs);
  return OK;
}

/**
 * Starts, resumes or changes a consumer. If its prefetch is less than what it holds, it gets
 * nothing until it holds less.
 */
export function attachConsumer(tables: ShardTables, command: CommandOf<"attachConsumer">): Reply {
  const { sessionId, consumerId, partitionId, prefetch, drain, leaseMs = 0 } = command;
  const session = tables.sessions.get(sessionId);
  if (session === undefined) return sessionNotFound(sessionId);
  if (!isIntegerIn(prefetch, 1, COMMAND_BOUNDS.prefetchMax)) {
    return refused(
      "invalidArgument",
      `Prefetch must be 1 to ${COMMAND_BOUNDS.prefetchMax}: current value is ${prefetch}`,
    );
  }
  if (!isIntegerIn(consumerId, 0, COMMAND_BOUNDS.u32Max)) {
    return refused("invalidArgument", `A consumer cannot have the id ${consumerId}`);
  }
  const problem = leaseMs === 0 ? undefined : QUEUE_SETTINGS.leaseMs.problem(leaseMs, "leaseMs");
  if (problem !== undefined) return refused("invalidArgument", problem);
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absent(partitionId);
  let consumer = session.consumer(consumerId, partitionId);
  if (consumer === undefined) {
    const { consumersPerPartition } = tables.limits;
    if (partition.consumers.size >= consumersPerPartition) {
      return limitReached("consumers of a partition", consumersPerPartition);
    }
    consumer = new Consumer(sessionId, consumerId, partitionId, prefetch);
    session.addConsumer(consumer);
    partition.attach(consumer, tables.nowMs);
  }
  consumer.prefetch = prefetch;
  consumer.attached = true;
  partition.setLease(consumer, leaseMs, tables.nowMs);
  partition.setDraining(consumer, drain === true);
  setReceiving(tables, consumer, session.state === "attached");
  return OK;
}

export function detachConsumer(tables: ShardTables, command: CommandOf<"detachConsumer">): Reply {
  const session = tables.sessions.get(command.sessionId);
  const consumer = session?.consumer(command.consumerId, command.partitionId);
  if (session !== undefined && consumer !== undefined) {
    endConsumer(tables, session, consumer, undefined);
  } else if (tables.departures.knows(command.partitionId)) {
    return tables.absent(command.partitionId);
  }
  return OK;
}

/**
 * Begins the time of a new leader. Every session gets its full time-out to find that leader, and
 * every lease all its time, as nobody could settle messages without a leader.
 */
export function beginTerm(tables: ShardTables): void {
  for (const session of tables.sessions.values()) detach(tables, session);
  for (const partition of tables.partitions.busy) partition.renewLeases(tables.nowMs);
}

/**
 * Ends the sessions whose time-out has passed, and forgets ended ones whose time is over, or as
 * many as one command may. The others stay due. On feature level 0, all end at once.
 */
export function expireSessions(tables: ShardTables): void {
  const countMax = hasFeature(tables.level, "boundedExpiry") ? tables.limits.dueAtOnce : Infinity;
  for (let left = countMax; left > 0; left--) {
    const session = tables.sessions.due(tables.nowMs);
    if (session === undefined) return;
    if (session.state === "ended") {
      forget(tables, session);
      continue;
    }
    left -= endConsumers(tables, session, "sessionTimedOut", left);
    if (session.consumerCount > 0) return;
    tables.sessions.end(session, tables.nowMs);
    tables.effects.sessionsEnded.push({ sessionId: session.id });
  }
}

function detach(tables: ShardTables, session: Session): void {
  tables.sessions.detach(session, tables.nowMs);
  detachConsumers(tables, session);
}

/** Gives the consumers of a session nothing more until each is attached again. */
function detachConsumers(tables: ShardTables, session: Session): void {
  for (const consumer of session.consumers()) {
    consumer.attached = false;
    setReceiving(tables, consumer, false);
  }
}

/** Ends a session at once, with all that is known of it. */
export function forget(tables: ShardTables, session: Session): void {
  endConsumers(tables, session, undefined);
  tables.publishers.forgetSession(session.id);
  tables.sessions.forget(session);
}

/**
 * Ends the consumers of a session: see `Partition.detach`. Once these have held `heldMax` messages,
 * the others stay. Gives how many messages they held.
 */
function endConsumers(
  tables: ShardTables,
  session: Session,
  failure: Failure | undefined,
  heldMax = Infinity,
): number {
  // In an order that follows from the log, as messages may go to the dead-letter queue here.
  const consumers = [...session.consumers()].sort((a, b) => a.partitionId - b.partitionId);
  let held = 0;
  for (const consumer of consumers) {
    if (held >= heldMax) break;
    held += consumer.held;
    endConsumer(tables, session, consumer, failure);
  }
  return held;
}

function endConsumer(
  tables: ShardTables,
  session: Session,
  consumer: Consumer,
  failure: Failure | undefined,
): void {
  const partition = tables.partition(consumer.partitionId)!;
  partition.detach(consumer, failure, tables.nowMs);
  session.removeConsumer(consumer);
  tables.touch(partition);
}

function setReceiving(tables: ShardTables, consumer: Consumer, receiving: boolean): void {
  const partition = tables.partition(consumer.partitionId)!;
  consumer.receiving = receiving;
  partition.refresh(consumer);
  tables.touch(partition);
}
