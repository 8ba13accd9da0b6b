/**
 * The advice on corrupt data that both the nodes and the health reports give.
 *
 * @module
 */

import { formatMany } from "./counts.ts";

export const NO_COPY = "no reachable node has an intact copy";

/** Explains how to unblock the messages in transit to a queue. */
export function describeCorruptTransit(queue: string, count?: number): string {
  const which = count === undefined ? "corrupt messages" : formatMany(count, "corrupt message");
  return `The transfer stops at ${which}, and ${NO_COPY}. If a node is down, start it. Otherwise ` +
    `remove only the corrupt ones with: flowmq queue purge ${nameOrPlaceholder(queue)} --corrupt`;
}

/**
 * A queue name for a suggested command. Unlike `shellWord()`, it returns the placeholder `QUEUE`
 * for a name that would need quoting, because quoting depends on the shell.
 */
export function nameOrPlaceholder(queue: string): string {
  return /^\w[\w.:-]*$/.test(queue) ? queue : "QUEUE";
}
