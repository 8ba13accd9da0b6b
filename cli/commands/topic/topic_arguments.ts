/**
 * The argument that all topic commands share.
 *
 * @module
 */

/**
 * Accepts the prefix that `flowmq pub` requires, so that a script can use one variable for both.
 */
export const topicArgument = { name: "TOPIC", help: "The topic: NAME or topic:NAME." } as const;
