/**
 * Resolves the queue that an AMQP method names.
 *
 * @module
 */

import { hasCode, ownsQueue } from "../../../../client/internal.ts";
import { ErrorCode, type QueueInfo, type ReplyTo } from "../../../../lib/wire/mod.ts";
import type { ChannelContext } from "../common/context.ts";
import { AmqpError } from "../common/errors.ts";
import { AbandonedQueues, pollWhile } from "./lost_sessions.ts";

/** The purpose of a queue lookup. */
export interface QueuePurpose {
  /** Restarts the timer of `x-expires`. */
  readonly use?: boolean;
  /** The permission for a denial to name. Omit it if any is enough. */
  readonly needs?: "publish" | "consume" | "manage";
}

/**
 * Looks a queue up in the catalog, bypassing the client's cache. Waits while it is exclusive to a
 * session without a connection.
 *
 * @param given The AMQP name; empty for the queue that the channel declared last.
 * @throws {AmqpError} 404 if it does not exist, or 405 if it is exclusive to another connection.
 */
export async function findQueue(
  channel: ChannelContext,
  given: string,
  purpose?: QueuePurpose,
): Promise<QueueInfo> {
  const name = queueNameOf(channel, given);
  const queue = await lookUpQueue(channel, name, purpose);
  if (queue === undefined) throw queueNotFound(channel, name);
  return queue;
}

/** Like {@linkcode findQueue}, but a missing queue is `undefined`. */
export async function lookUpQueue(
  channel: ChannelContext,
  name: string,
  { use = false, needs }: QueuePurpose = {},
): Promise<QueueInfo | undefined> {
  const { core } = channel.connection;
  const request = {
    kind: "findQueue",
    name: channel.virtualHost.toNative(name),
    use,
    ...needs && { needs: [needs] },
  } as const;
  const isPending = ({ queue, isOwnerDisconnected }: ReplyTo<"findQueue">): boolean =>
    isOwnerDisconnected === true && !ownsQueue(core, queue);
  const what = `look up queue ${JSON.stringify(request.name)}`;
  let queue: QueueInfo;
  try {
    ({ queue } = await pollWhile(channel, isPending, () => core.shards.request(what, request, {})));
  } catch (error) {
    if (hasCode(error, ErrorCode.queueNotFound)) return undefined;
    throw withAccessText(channel, name, error);
  }
  if ("topic" in queue) return undefined;
  if (queue.owner !== undefined && !ownsQueue(core, queue)) throw queueLocked(channel, name);
  return queue;
}

/** Replaces an empty name by that of the queue that the channel declared last. */
export function queueNameOf({ lastQueue }: ChannelContext, given: string): string {
  if (given !== "") return given;
  if (lastQueue === undefined) throw new AmqpError("NOT_FOUND", "no previously declared queue");
  return lastQueue;
}

export function queueNotFound(
  { virtualHost, connection }: ChannelContext,
  name: string,
): AmqpError {
  const what = virtualHost.describe("queue", name);
  if (!connection.part(AbandonedQueues).has(name)) return new AmqpError("NOT_FOUND", `no ${what}`);
  // Clients treat 404 as permanent, but declare and bind again after 320.
  return new AmqpError(
    "CONNECTION_FORCED",
    `auto-delete ${what} expired with its previous consumer: reconnect, and declare it again`,
  );
}

export function queueLocked({ virtualHost }: ChannelContext, name: string): AmqpError {
  return new AmqpError(
    "RESOURCE_LOCKED",
    `cannot obtain exclusive access to locked ${virtualHost.describe("queue", name)}. It could ` +
      "be originally declared on another connection or the exclusive property value does not " +
      "match that of the original declaration.",
  );
}

/**
 * Gives a denial RabbitMQ's text, followed by the missing permission. Returns other errors as is.
 */
export function withAccessText(
  channel: ChannelContext,
  name: string,
  error: unknown,
): unknown {
  if (!hasCode(error, ErrorCode.permissionDenied)) return error;
  const { virtualHost, connection: { user } } = channel;
  const fix = error.message.slice(Math.max(0, error.message.lastIndexOf("this requires ")));
  return new AmqpError(
    "ACCESS_REFUSED",
    `access to ${virtualHost.describe("queue", name)} refused for user '${user}': ${fix}`,
  );
}
