/**
 * Which messages of a queue other queues get copies of.
 *
 * @module
 */

import { queueNameProblem } from "./queue_name.ts";

/** Another queue that gets copies of new messages: of all, or of those that fit. */
export interface Feed {
  /** Its name. */
  readonly queue: string;
  /** Only messages with this key. A star stands for any text: `eu-*`. @default {all messages} */
  readonly key?: string;
  /** Only messages that have all of these headers. A star in a value stands for any text. */
  readonly headers?: { readonly [name: string]: string };
}

/** What feeds go by: read out of the messages of a command when somebody asks. */
export interface MessageLabels {
  /** The key of a message, by its place in the command. */
  keyOf(position: number): string | undefined;
  headersOf(position: number): { readonly [name: string]: string };
  /** The partition that its key belongs to in a queue with so many; `undefined` where it has none. */
  partitionOf(position: number, partitions: number): number | undefined;
}

/** The part of the labels that routing needs. */
export type MessageKeys = Pick<MessageLabels, "partitionOf">;

/** How many other queues one queue may feed. */
const FEEDS_MAX = 32;

/** Says what is wrong with the list of feeds of a queue, `undefined` where nothing is. */
export function feedsProblem(value: unknown): string | undefined {
  if (!Array.isArray(value)) return "The queues that a queue feeds must be a list";
  if (value.length > FEEDS_MAX) {
    return `A queue can feed ${FEEDS_MAX} others at most: current value is ${value.length}`;
  }
  for (const feed of value) {
    const problem = feedProblem(feed);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

function feedProblem(feed: unknown): string | undefined {
  if (typeof feed !== "object" || feed === null) {
    const queue = JSON.stringify(typeof feed === "string" ? feed : "NAME");
    return `A feed must name a queue in an object, as in { queue: ${queue} }`;
  }
  const { queue, key = "", headers = {}, ...others } = feed as Record<string, unknown>;
  const problem = queueNameProblem(queue);
  if (problem !== undefined) return `A feed must name a queue: ${problem}`;
  const [stranger] = Object.keys(others);
  if (stranger !== undefined) return `A feed has no field ${JSON.stringify(stranger)}`;
  if (typeof key !== "string") return "The key of a feed must be a text";
  const areTexts = typeof headers === "object" && headers !== null && !Array.isArray(headers) &&
    Object.values(headers).every((header) => typeof header === "string");
  return areTexts ? undefined : "The headers of a feed must be texts";
}
