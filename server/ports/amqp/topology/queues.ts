/**
 * `queue.declare`, `queue.delete` and `queue.purge`.
 *
 * An exclusive queue is a temporary queue of the connection's client, so closing that client
 * deletes it.
 *
 * @module
 */

import {
  createTemporaryQueue,
  deleteQueueIf,
  hasCode,
  invalidateQueue,
} from "../../../../client/internal.ts";
import type { Tags } from "../../../../format/tags.ts";
import { topicNameOf } from "../../../../format/topic.ts";
import { ErrorCode, type QueueInfo } from "../../../../lib/wire/mod.ts";
import type { MethodOf } from "../codec/mod.ts";
import type { ChannelContext } from "../common/context.ts";
import { REPLY_TO, replyTargetOf } from "../common/direct_reply.ts";
import { AmqpError } from "../common/errors.ts";
import {
  AbandonedQueues,
  consumersExpired,
  pollWhile,
  type QueueUsage,
  usageOf,
} from "./lost_sessions.ts";
import { checkEquivalence, declarationOf } from "./queue_declaration.ts";
import {
  findQueue,
  lookUpQueue,
  queueLocked,
  queueNameOf,
  queueNotFound,
  withAccessText,
} from "./queue_lookup.ts";
import { impliedSettings, settingsOf } from "./queue_settings.ts";

type Declare = MethodOf<"queue.declare">;

interface Counts {
  readonly messageCount: number;
  readonly consumerCount: number;
}

const EMPTY: Counts = { messageCount: 0, consumerCount: 0 };

/** The largest count that a method can carry. */
const COUNT_MAX = 0xffff_ffff;

/** The pause before a declaration that raced with a creation or deletion is repeated. */
const RETRY_MS = 10;

export async function declareQueue(channel: ChannelContext, method: Declare): Promise<void> {
  const { queue: given, passive, noWait } = method;
  const isReplyTo = given === REPLY_TO || given.startsWith(`${REPLY_TO}.`);
  const name = given === "" && !passive
    ? channel.port.uniqueName("amq.gen-")
    : queueNameOf(channel, given);
  channel.connection.part(AbandonedQueues).delete(name);
  const counts = isReplyTo
    ? await probeReplyAddress(channel, name)
    : passive
    ? await untilDecided(channel, name, () => inspect(channel, name))
    : await declare(channel, name, method);
  channel.lastQueue = name;
  if (!noWait) channel.send({ kind: "queue.declare-ok", queue: name, ...counts });
}

/** Succeeds if the queue does not exist. */
export async function deleteQueue(
  channel: ChannelContext,
  { queue: given, ifEmpty, ifUnused, noWait }: MethodOf<"queue.delete">,
): Promise<void> {
  const name = queueNameOf(channel, given);
  const queue = await lookUpQueue(channel, name, { needs: "manage" });
  channel.connection.part(AbandonedQueues).delete(name);
  let count = 0;
  if (queue !== undefined) {
    const attempt = () => deleteQueueIf(channel.connection.core, queue, { ifEmpty, ifUnused });
    try {
      count = await attempt().catch(async (error) => {
        const isInUse = hasCode(error, ErrorCode.queueInUse);
        if (isInUse && await consumersExpired(channel, queue)) return await attempt();
        throw error;
      });
    } catch (error) {
      if (!hasCode(error, ErrorCode.queueNotFound)) throw deletionError(channel, name, error);
    }
    invalidateQueue(channel.client, queue.name);
  }
  if (!noWait) channel.send({ kind: "queue.delete-ok", messageCount: Math.min(count, COUNT_MAX) });
}

export async function purgeQueue(
  channel: ChannelContext,
  { queue: given, noWait }: MethodOf<"queue.purge">,
): Promise<void> {
  const name = queueNameOf(channel, given);
  const queue = await findQueue(channel, name, { needs: "manage" });
  const count = await channel.client.queue(queue.name).purge().catch((error) => {
    const isDeleted = hasCode(error, ErrorCode.queueNotFound, ErrorCode.partitionNotFound);
    throw isDeleted ? queueNotFound(channel, name) : withAccessText(channel, name, error);
  });
  if (!noWait) channel.send({ kind: "queue.purge-ok", messageCount: Math.min(count, COUNT_MAX) });
}

function declare(channel: ChannelContext, name: string, method: Declare): Promise<Counts> {
  const { virtualHost } = channel;
  const what = virtualHost.describe("queue", name);
  const reserved = method.queue.startsWith("amq.")
    ? "amq."
    : topicNameOf(virtualHost.toNative(name)) === undefined
    ? undefined
    : "topic:";
  if (reserved !== undefined) {
    throw new AmqpError(
      "ACCESS_REFUSED",
      `queue name '${name}' contains reserved prefix '${reserved}*'`,
    );
  }
  const declaration = declarationOf(method, what);
  return untilDecided(channel, name, async () => {
    // The lookup comes first, because it needs neither a commit nor the permission `manage`.
    const queue = method.queue === ""
      ? undefined
      : await lookUpQueue(channel, name, { use: true, needs: "manage" });
    if (queue === undefined) return await create(channel, name, declaration, method.exclusive);
    if (method.exclusive !== (queue.owner !== undefined)) throw queueLocked(channel, name);
    checkEquivalence(queue.settings, declaration, method.exclusive, what);
    return await redeclare(channel, name, queue);
  });
}

/** Returns `undefined` if the queue was deleted meanwhile. */
async function redeclare(
  channel: ChannelContext,
  name: string,
  queue: QueueInfo,
): Promise<Counts | undefined> {
  const { autoDelete } = queue.settings;
  // An exclusive consumer admits no successor, so the queue will be deleted when its session
  // expires.
  const isPending = (usage: QueueUsage | undefined): boolean =>
    autoDelete && usage?.isAbandonedExclusive === true;
  const usage = await pollWhile(channel, isPending, () => usageOf(channel, queue));
  if (autoDelete && usage?.isAbandoned) channel.connection.part(AbandonedQueues).add(name);
  return usage && countsOf(usage);
}

async function inspect(channel: ChannelContext, name: string): Promise<Counts | undefined> {
  const queue = await lookUpQueue(channel, name, { use: true });
  if (queue === undefined) throw queueNotFound(channel, name);
  const usage = await usageOf(channel, queue);
  return usage && countsOf(usage);
}

/** Repeats an attempt while it returns `undefined`, because the queue changed meanwhile. */
async function untilDecided(
  { connection: { core }, virtualHost }: ChannelContext,
  name: string,
  attempt: () => Promise<Counts | undefined>,
): Promise<Counts> {
  const endMs = core.nowMs + core.settings.requestTimeoutMs;
  do {
    const counts = await attempt();
    if (counts !== undefined) return counts;
    await core.pause(RETRY_MS, core.cluster.closed);
  } while (core.nowMs < endMs);
  const what = virtualHost.describe("queue", name);
  throw new AmqpError("CONNECTION_FORCED", `timed out waiting for the deletion of ${what}`);
}

/** Returns `undefined` if another client has just created the queue differently, or deleted it. */
async function create(
  channel: ChannelContext,
  name: string,
  declaration: Tags,
  isExclusive: boolean,
): Promise<Counts | undefined> {
  const { virtualHost, connection: { core } } = channel;
  const native = virtualHost.toNative(name);
  const settings = settingsOf(declaration, virtualHost);
  const options = { implied: impliedSettings(declaration) };
  try {
    if (isExclusive) await createTemporaryQueue(core, native, settings, options);
    else await core.queues.create(native, settings, false, options);
    return EMPTY;
  } catch (error) {
    const { queueExists, queueLocked, queueNotFound } = ErrorCode;
    if (hasCode(error, queueExists, queueLocked, queueNotFound)) return undefined;
    throw withAccessText(channel, name, error);
  } finally {
    // A long-lived connection may declare any number of short-lived queues.
    core.queues.evict(native);
  }
}

function countsOf({ ready, consumers }: QueueUsage): Counts {
  return { messageCount: Math.min(ready, COUNT_MAX), consumerCount: consumers };
}

/**
 * RPC clients declare the pseudo-queue, and servers declare an address to see if its caller is
 * left.
 */
async function probeReplyAddress(channel: ChannelContext, name: string): Promise<Counts> {
  if (name !== REPLY_TO) {
    const target = replyTargetOf(name);
    if (target === undefined) throw queueNotFound(channel, name);
    const request = { kind: "findQueue", name: target.queue } as const;
    await channel.connection.core.queues.request("look up", request, {}).catch((error) => {
      if (hasCode(error, ErrorCode.queueNotFound)) throw queueNotFound(channel, name);
      // Another user's reply queue is invisible. A reply to a missing one is dropped.
      if (!hasCode(error, ErrorCode.permissionDenied)) throw error;
    });
  }
  return { messageCount: 0, consumerCount: 1 };
}

function deletionError(channel: ChannelContext, name: string, error: unknown): unknown {
  const isInUse = hasCode(error, ErrorCode.queueInUse);
  if (!isInUse && !hasCode(error, ErrorCode.queueNotEmpty)) {
    return withAccessText(channel, name, error);
  }
  const what = channel.virtualHost.describe("queue", name);
  return new AmqpError("PRECONDITION_FAILED", `${what} ${isInUse ? "in use" : "not empty"}`);
}
