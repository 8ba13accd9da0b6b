/**
 * Looks up topics for commands that take a queue name.
 *
 * @module
 */

import { coreOf } from "../../client/internal.ts";
import {
  type Client,
  QueueNotFoundError,
  type Topic,
  type TopicInfo,
  TopicNotFoundError,
} from "../../mod.ts";
import { topicNameOf } from "../../format/topic.ts";

/** Timeout for looking up a hint, which is not worth a longer wait. */
export const HINT_TIMEOUT_MS = 1_000;

/**
 * Returns the topic that a name such as `topic:orders` selects, or `undefined` for a queue.
 *
 * @throws {TopicNotFoundError} If the name has the prefix, and neither exists.
 */
export async function findTopic(client: Client, target: string): Promise<Topic | undefined> {
  const name = topicNameOf(target);
  if (name === undefined) return undefined;
  const topic = client.topic(name);
  try {
    await topic.info();
    return topic;
  } catch (error) {
    if (!(error instanceof TopicNotFoundError)) throw error;
    // A plain queue can have the prefix too.
    await client.queue(target).info().catch((other) => {
      throw other instanceof QueueNotFoundError ? error : other;
    });
    return undefined;
  }
}

/** The topic that a user may have meant by `NAME` or `topic:NAME`. Never fails. */
export async function intendedTopic(client: Client, name: string): Promise<TopicInfo | undefined> {
  try {
    return await client.topic(topicNameOf(name) ?? name).info({ timeoutMs: HINT_TIMEOUT_MS });
  } catch {
    return undefined;
  }
}

/** The topic that a name selects, as of the client's last lookup; `undefined` for a queue. */
export function knownTopic(client: Client, target: string): string | undefined {
  return coreOf(client).queues.cached(target)?.topic && topicNameOf(target);
}

/** Points from a queue command to the commands for a topic. */
export function topicHint(name: string): string {
  return `${JSON.stringify(name)} is a topic. Manage it with flowmq topic info, edit or rm, and ` +
    "consume from a queue that you add with flowmq topic subscribe";
}

/** Whether a queue or `topic:NAME` is known not to exist. It serves advice, so it never fails. */
export function isMissing(client: Client, target: string): Promise<boolean> {
  const topic = topicNameOf(target);
  const destination = topic === undefined ? client.queue(target) : client.topic(topic);
  return destination.info({ timeoutMs: HINT_TIMEOUT_MS }).then(
    () => false,
    (error) => error instanceof QueueNotFoundError || error instanceof TopicNotFoundError,
  );
}

/** Warns of a fallback that does not exist, because its messages are dropped without an error. */
export async function fallbackWarning(
  client: Client,
  { fallback }: TopicInfo,
): Promise<string | undefined> {
  if (fallback === undefined || !await isMissing(client, fallback)) return undefined;
  return `fallback ${JSON.stringify(fallback)} not found: unmatched messages are dropped until ` +
    `you create it with flowmq ${topicNameOf(fallback) === undefined ? "queue" : "topic"} add`;
}
