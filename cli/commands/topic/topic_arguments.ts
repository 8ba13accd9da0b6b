/**
 * The argument that all topic commands share.
 *
 * @module
 */

import { topicNameOf } from "../../../format/topic.ts";

export const topicArgument = { name: "TOPIC", help: "The topic: NAME or topic:NAME." } as const;

/** Accepts the prefix that `flowmq pub` requires, so that a script can use one variable for both. */
export function topicName(argument: string): string {
  return topicNameOf(argument) ?? argument;
}
