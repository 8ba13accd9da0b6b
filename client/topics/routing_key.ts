/**
 * The option `routingKey`, for every path that publishes.
 *
 * @module
 */

import { ROUTING_KEY_HEADER, routingKeyProblem, topicNameOf } from "../../format/topic.ts";
import {
  argumentTypeError,
  checkHeaders,
  type MessageHeaders,
  type QueueInfo,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { QueueNotFoundError } from "../common/errors.ts";
import type { WaitOptions } from "../common/options.ts";
import { TopicNotFoundError } from "../common/topic_not_found.ts";

/** The properties of a message that can hold its routing key. */
interface Routed {
  readonly routingKey?: string | undefined;
  readonly headers?: MessageHeaders | undefined;
}

/**
 * Returns the headers of a message, with its `routingKey` as a header. The option replaces a header
 * that was copied from another message.
 *
 * @throws {TypeError} when the routing key is invalid.
 */
export function routedHeaders({ routingKey, headers }: Routed): MessageHeaders | undefined {
  // A database row has `null` for an absent value.
  if (routingKey === undefined || routingKey === null) return headers;
  const problem = routingKeyProblem(routingKey);
  if (problem !== undefined) throw argumentTypeError(`Cannot publish: ${problem}`);
  return { ...checkHeaders(headers ?? {}), [ROUTING_KEY_HEADER]: routingKey };
}

/**
 * Whether a message is certainly meant for a topic, and so must not go to a plain queue. The prefix
 * alone does not show that: a stored plain queue may have such a name.
 */
export function isForTopic(queue: string, { routingKey, headers }: Routed): boolean {
  return typeof (routingKey ?? headers?.[ROUTING_KEY_HEADER]) === "string" &&
    topicNameOf(queue) !== undefined;
}

/** Reports a missing `topic:NAME` as a missing topic. Other errors are returned unchanged. */
export function asTopicError(error: unknown): unknown {
  if (!(error instanceof QueueNotFoundError)) return error;
  const topic = topicNameOf(error.queue);
  if (topic === undefined) return error;
  return new TopicNotFoundError(topic, { maybeApplied: error.maybeApplied, cause: error });
}

/**
 * Looks up the queue or topic that a message goes to. With `create`, it creates a missing queue.
 */
export function findDestination(
  { queues }: ClientCore,
  name: string,
  message: Routed,
  create: boolean,
  wait: WaitOptions = {},
): Promise<QueueInfo> {
  if (!isForTopic(name, message)) {
    return create ? queues.findOrCreate(name, wait, "publish") : queues.find(name, wait, "publish");
  }
  return findTopic(queues, name, wait).catch((error) => Promise.reject(asTopicError(error)));
}

async function findTopic(
  queues: ClientCore["queues"],
  name: string,
  wait: WaitOptions = {},
): Promise<QueueInfo> {
  // A topic may have replaced the plain queue in the cache.
  if (queues.cached(name)?.topic === undefined) queues.evict(name);
  const info = await queues.find(name, wait, "publish");
  if (info.topic === undefined) throw new QueueNotFoundError(name);
  return info;
}
