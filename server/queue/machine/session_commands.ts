/**
 * The lifecycle of sessions and consumers: client requests, leader changes and timeouts.
 *
 * A consumer receives messages only while both it and its session are attached. A lost connection
 * detaches both. The consumer keeps its leases, but gets no new messages until the client has
 * reattached the session and the consumer. No message is therefore sent over a closed connection,
 * or before the client has reported the leases that it still holds.
 *
 * Closing a closed session or consumer succeeds, because clients retry.
 *
 * @module
 */

import type { AccessTable } from "../tables/access.ts";
import type { CommandMeta, CommandOf } from "../../../format/commands.ts";
import { Consumer } from "../messages/consumer.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import type { Failure } from "../features/feature.ts";
import { sliceOf } from "../structures/work.ts";
import type { Partition } from "../partition/partition.ts";
import { limitReached, OK, refused, type Reply, sessionNotFound } from "../../../format/replies.ts";
import type { Session } from "../sessions/session_table.ts";
import { QUEUE_SETTINGS } from "../../../format/settings.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../../../format/feature_level.ts";

/**
 * Opens an attached session. With a producer name, it takes over from the last session of that
 * name.
 */
export function openSession(
  tables: ShardTables,
  command: CommandOf<"openSession">,
  meta: CommandMeta,
): Reply {
  const { timeoutMs, clientName, producer } = command;
  // The user is ignored until all nodes support users, so that all replicas have the same state.
  const user = hasFeature(tables.level, "users") ? command.user : undefined;
  const { sessionTimeoutMsMin, sessionTimeoutMsMax, clientNameLengthMax } = COMMAND_BOUNDS;
  if (!isIntegerIn(timeoutMs, sessionTimeoutMsMin, sessionTimeoutMsMax)) {
    return refused(
      "invalidArgument",
      `A session timeout must be ${sessionTimeoutMsMin} to ${sessionTimeoutMsMax} ` +
        `milliseconds: current value is ${timeoutMs}`,
    );
  }
  if (typeof clientName !== "string" || clientName.length > clientNameLengthMax) {
    return refused(
      "invalidArgument",
      `A client name must be a string of at most ${clientNameLengthMax} characters`,
    );
  }
  const { producerNameLengthMax } = COMMAND_BOUNDS;
  if (producer !== undefined && !isIntegerIn(producer.length, 1, producerNameLengthMax)) {
    return refused(
      "invalidArgument",
      `A producer name must be 1 to ${producerNameLengthMax} characters: ` +
        `current length is ${producer.length}`,
    );
  }
  const before = producer === undefined ? undefined : tables.sessions.named(producer);
  if (before !== undefined && !mayTakeOver(tables.access, user, before)) {
    return refused("permissionDenied", `Producer name "${producer}" belongs to another user`);
  }
  const { sessionId: foreignId } = command;
  if (foreignId !== undefined) {
    if (tables.sessions.get(foreignId) !== undefined) return opened(tables, foreignId, producer);
    // Another producer has taken the name, so the session is not recreated, and its client will
    // find it gone.
    if (before !== undefined && command.isNew !== true) return OK;
  }
  const id = foreignId ?? meta.index;
  const session = tables.sessions.open(id, clientName, timeoutMs, producer, user, meta.index);
  if (session === undefined) return limitReached("sessions", tables.limits.sessions);
  if (foreignId !== undefined) detach(tables, session);
  if (before !== undefined) {
    tables.publishers.move(before.id, id);
    if (before.state !== "ended") tables.effects.sessionsEnded.push({ sessionId: before.id });
    deleteSession(tables, before);
  }
  return opened(tables, id, producer);
}

function opened({ publishers }: ShardTables, sessionId: number, producer?: string): Reply {
  const reply = { kind: "sessionOpened", sessionId } as const;
  return producer === undefined ? reply : { ...reply, producers: publishers.positions(sessionId) };
}

/**
 * Whether a user may take over a producer name. The name belongs to the user of its last session
 * while that user exists, but an admin may always take it over.
 */
function mayTakeOver(access: AccessTable, user: string | undefined, before: Session): boolean {
  if (before.user === undefined || before.user === user) return true;
  return access.find(before.user) === undefined || access.allowsSome(user ?? "", "admin");
}

export function attachSession(
  tables: ShardTables,
  { sessionId, ifAlive }: CommandOf<"attachSession">,
  meta: CommandMeta,
): Reply {
  const session = tables.sessions.get(sessionId);
  if (session === undefined) return sessionNotFound(sessionId);
  if (ifAlive === true && hasFeature(tables.level, "queueLifetimes")) {
    // Expiry runs in batches, so an overdue session may have lost some of its consumers already.
    const isOverdue = session.state === "detached" && session.deadlineMs <= tables.nowMs;
    if (isOverdue || session.state === "ended") return sessionNotFound(sessionId);
  }
  tables.sessions.attach(session, meta.index);
  // The client may reconnect before the loss of its last connection is detected.
  detachConsumers(tables, session);
  return OK;
}

/**
 * Starts the timeout of a session that lost its latest connection. Reports about older connections
 * are ignored.
 */
export function detachSession(tables: ShardTables, command: CommandOf<"detachSession">): Reply {
  const session = tables.sessions.get(command.sessionId);
  if (session?.attachIndex === command.attachIndex) detach(tables, session);
  return OK;
}

/** Rejects a session that cannot own a temporary queue now. */
export function ownerRejection(tables: ShardTables, owner?: number): Reply | undefined {
  if (owner === undefined) return undefined;
  const session = tables.sessions.get(owner);
  return session === undefined || session.state === "ended" ? sessionNotFound(owner) : undefined;
}

/** Closes a session. A named producer's windows are kept for its next session. */
export function closeSession(tables: ShardTables, sessionId: number): Reply {
  const session = tables.sessions.get(sessionId);
  if (session === undefined) return OK;
  if (session.producer === undefined || tables.publishers.count(sessionId) === 0) {
    deleteSession(tables, session);
    return OK;
  }
  endConsumers(tables, session, undefined);
  tables.catalog?.deleteOwnedBy(sessionId);
  if (session.state !== "ended") tables.sessions.end(session, tables.nowMs);
  return OK;
}

/** A detached session is kept, because every connected producer has one during a failover. */
export function removeProducers(
  tables: ShardTables,
  { user }: CommandOf<"removeProducers">,
): Reply {
  let count = 0;
  for (const session of tables.sessions.values()) {
    if (session.producer === undefined || session.state !== "ended") continue;
    if (user !== undefined && session.user !== user) continue;
    deleteSession(tables, session);
    if (++count === COMMAND_BOUNDS.removedProducersMax) break;
  }
  return { kind: "purged", count };
}

/**
 * Creates, resumes or updates a consumer. If it holds more messages than its new prefetch, it gets
 * none until it is below the limit.
 */
export function attachConsumer(
  tables: ShardTables,
  command: CommandOf<"attachConsumer" | "controlConsumer">,
): Reply {
  const { sessionId, consumerId, partitionId, prefetch, drain, leaseMs = 0 } = command;
  const control = command.kind === "controlConsumer" ? command : undefined;
  const session = tables.sessions.get(sessionId);
  if (session === undefined) return sessionNotFound(sessionId);
  const prefetchMin = control === undefined ? 1 : 0;
  if (!isIntegerIn(prefetch, prefetchMin, COMMAND_BOUNDS.prefetchMax)) {
    return refused(
      "invalidArgument",
      `Prefetch must be ${prefetchMin} to ${COMMAND_BOUNDS.prefetchMax}: current value is ${prefetch}`,
    );
  }
  if (!isIntegerIn(consumerId, 0, COMMAND_BOUNDS.u32Max)) {
    return refused("invalidArgument", `Invalid consumer id: ${consumerId}`);
  }
  const problem = leaseMs === 0 ? undefined : QUEUE_SETTINGS.leaseMs.problem(leaseMs, "leaseMs");
  if (problem !== undefined) return refused("invalidArgument", problem);
  const partition = tables.partition(partitionId);
  if (partition === undefined) return tables.absentRejection(partitionId);
  let consumer = session.consumer(consumerId, partitionId);
  if (consumer === undefined) {
    const { consumersPerPartition } = tables.limits;
    if (partition.consumers.size >= consumersPerPartition) {
      return limitReached("consumers per partition", consumersPerPartition);
    }
    const isStopped = control?.stopped === true;
    const isExclusive = control?.exclusive === true && !isStopped;
    if (!isStopped && !partition.admitsConsumer(isExclusive)) {
      return inExclusiveUse(partition, isExclusive);
    }
    consumer = new Consumer(sessionId, consumerId, partitionId, prefetch);
    consumer.isStopped = isStopped;
    consumer.isExclusive = isExclusive;
    consumer.isolatesPoison = control?.noIsolation !== true ||
      !hasFeature(tables.level, "consumersWithoutIsolation");
    session.addConsumer(consumer);
    partition.attach(consumer, tables.nowMs);
  }
  const isStopping = control?.stopped === true && !consumer.isStopped;
  if (isStopping) partition.stopConsumer(consumer);
  consumer.prefetch = consumer.isStopped ? 0 : prefetch;
  consumer.attached = true;
  consumer.isUnresponsive = false;
  partition.setLease(consumer, leaseMs, tables.nowMs);
  partition.setDraining(consumer, drain === true);
  setReceiving(tables, consumer, session.state === "attached");
  if (control !== undefined) changeLeases(tables, partition, consumer, control);
  if (isStopping) retireIfAbandoned(tables, partition);
  return OK;
}

/** The rejection of a new consumer that conflicts with an existing one. */
function inExclusiveUse({ identity }: Partition, isExclusive: boolean): Reply {
  const queue = JSON.stringify(identity.queueName);
  return refused(
    "exclusiveConsumer",
    isExclusive
      ? `Cannot consume queue ${queue} exclusively: it has other consumers. Close them first`
      : `Cannot consume queue ${queue}: it has an exclusive consumer. Close that one first`,
  );
}

/** Withdraws the deliveries that the application never saw, and pulls a message. */
function changeLeases(
  { nowMs, effects }: ShardTables,
  partition: Partition,
  consumer: Consumer,
  { unseen = [], pull }: CommandOf<"controlConsumer">,
): void {
  for (let at = 0; at + 1 < unseen.length; at += 2) {
    const offset = unseen[at]!;
    if (partition.lifecycle.ownership(consumer, offset, unseen[at + 1]!) === "held") {
      partition.lifecycle.withdraw(offset, nowMs);
    } else partition.lifecycle.refundAttempt(offset, unseen[at + 1]!);
  }
  if (unseen.length > 0) {
    partition.refresh(consumer);
    // A message whose TTL had passed is gone now.
    partition.lifecycle.freeEnded();
  }
  if (pull === true && consumer.isStopped) partition.dispatcher.pull(consumer, nowMs, effects);
}

export function detachConsumer(tables: ShardTables, command: CommandOf<"detachConsumer">): Reply {
  const session = tables.sessions.get(command.sessionId);
  const consumer = session?.consumer(command.consumerId, command.partitionId);
  if (session !== undefined && consumer !== undefined) {
    endConsumer(tables, session, consumer, undefined);
  } else if (tables.departures.has(command.partitionId)) {
    return tables.absentRejection(command.partitionId);
  }
  return OK;
}

/**
 * Starts a new leader's term. Restarts every session timeout, so that clients can find the leader,
 * and every lease, because messages could not be settled without one.
 */
export function beginTerm(tables: ShardTables): void {
  for (const session of tables.sessions.values()) detach(tables, session);
  for (const partition of tables.partitions.busy) partition.renewLeases(tables.nowMs);
}

/**
 * Ends timed-out sessions, and deletes ended ones whose retention has passed, up to the limit per
 * command. The rest stay due. Feature level 0 has no limit. Returns whether it reached the limit.
 */
export function expireSessions(tables: ShardTables): boolean {
  const countMax = hasFeature(tables.level, "boundedExpiry") ? tables.dueAtOnce : Infinity;
  for (let left = countMax; left > 0; left--) {
    const session = tables.sessions.due(tables.nowMs);
    if (session === undefined) return false;
    if (session.state === "ended") {
      deleteSession(tables, session);
      continue;
    }
    left -= endConsumers(tables, session, "sessionTimedOut", left);
    if (session.consumerCount > 0) return true;
    tables.catalog?.deleteOwnedBy(session.id);
    tables.sessions.end(session, tables.nowMs);
    tables.effects.sessionsEnded.push({ sessionId: session.id });
  }
  return true;
}

function detach(tables: ShardTables, session: Session): void {
  tables.sessions.detach(session, tables.nowMs);
  detachConsumers(tables, session);
}

/** Stops deliveries to a session's consumers until each is reattached. */
function detachConsumers(tables: ShardTables, session: Session): void {
  for (const consumer of session.consumers()) {
    consumer.attached = false;
    setReceiving(tables, consumer, false);
  }
}

/** Deletes a session and all its state immediately. */
export function deleteSession(tables: ShardTables, session: Session): void {
  endConsumers(tables, session, undefined);
  tables.catalog?.deleteOwnedBy(session.id);
  tables.publishers.deleteSession(session.id);
  tables.sessions.delete(session);
}

/**
 * Ends a session's consumers (see `Partition.detach`), stopping once `heldMax` messages have been
 * released. A lost consumer with more than a slice releases one, and stays. Returns the number that
 * the visited consumers held.
 */
function endConsumers(
  tables: ShardTables,
  session: Session,
  failure: Failure | undefined,
  heldMax = Infinity,
): number {
  // The order must be deterministic, because messages may be dead-lettered here.
  const consumers = [...session.consumers()].sort((a, b) => a.partitionId - b.partitionId);
  let held = 0;
  for (const consumer of consumers) {
    if (held >= heldMax) break;
    // `autoDelete` removes the stopped consumers along with their partition.
    if (tables.retired.has(consumer.partitionId)) continue;
    held += consumer.held;
    if (failure !== undefined && consumer.held > sliceOf(tables)) {
      const partition = tables.partition(consumer.partitionId)!;
      partition.releaseSlice(consumer, failure, tables.nowMs);
      tables.touch(partition);
      break;
    }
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
  if (!consumer.isStopped) retireIfAbandoned(tables, partition);
}

/** Applies `autoDelete` after a consumer has left. No other consumer can attach in between. */
function retireIfAbandoned(tables: ShardTables, partition: Partition): void {
  if (partition.identity.settings.autoDelete && partition.consumerCount === 0) {
    tables.retire(partition);
  }
}

function setReceiving(tables: ShardTables, consumer: Consumer, receiving: boolean): void {
  const partition = tables.partition(consumer.partitionId)!;
  consumer.receiving = receiving;
  partition.refresh(consumer);
  tables.touch(partition);
}
