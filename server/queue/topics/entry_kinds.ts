/**
 * Keeps the two kinds of catalog entries apart: queues and topics.
 *
 * @module
 */

import type { QueueInfo } from "../../../format/queue_info.ts";
import { nonDefaultSettings, type QueueSettings } from "../../../format/settings.ts";
import {
  topicNameOf,
  topicNameProblem,
  type TopicOptions,
  topicOptionsProblem,
} from "../../../format/topic.ts";

/** The error message for an operation on queues that names a topic. */
export function notAQueue(name: string): string {
  return `"${name}" is a topic, not a queue. Manage it with: flowmq topic`;
}

/**
 * Validates the kind of an entry that a restore stages. Returns an error message, or `undefined`.
 *
 * @param topic Set if the entry is a topic.
 * @param replaced The entry that has its name.
 */
export function restoredKindProblem(
  { name, settings }: { readonly name: string; readonly settings: QueueSettings },
  topic: TopicOptions | undefined,
  replaced: QueueInfo | undefined,
): string | undefined {
  if (replaced !== undefined && (replaced.topic === undefined) !== (topic === undefined)) {
    const [from, to] = topic === undefined ? ["topic", "queue"] : ["queue", "topic"];
    return `Cannot replace the ${from} "${name}" with a ${to}. Delete it first`;
  }
  if (topic === undefined) return undefined;
  if (topicNameProblem(topicNameOf(name)) !== undefined) {
    return `Cannot restore a topic as "${name}": the name must have the form topic:NAME`;
  }
  const setting = Object.keys(nonDefaultSettings(settings))
    .find((one) => one !== "tags" && one !== "amqpDeclaration");
  return setting === undefined ? topicOptionsProblem(topic) : `A topic has no setting ${setting}`;
}
