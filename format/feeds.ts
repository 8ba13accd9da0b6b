/**
 * Fan-out: which messages of a queue are copied to other queues.
 *
 * @module
 */

import { queueNameProblem } from "./queue_name.ts";

/** A fan-out target: a queue that receives a copy of each new message that matches the filters. */
export interface Feed {
  /** The name of the target queue. */
  readonly queue: string;
  /**
   * Copy only messages with this key. `*` matches any string, as in `eu-*`. @default {all messages}
   */
  readonly key?: string;
  /** Copy only messages that have all of these headers. `*` in a value matches any string. */
  readonly headers?: { readonly [name: string]: string };
}

/** The header in which a message from the AMQP port has its encoded properties, in Base64. */
export const PROPERTIES_HEADER = "flowmq-amqp";

/** The message fields that fan-out filters on, decoded from a command on demand. */
export interface MessageLabels {
  /** The key of the message at a position in the command. */
  keyOf(position: number): string | undefined;
  headersOf(position: number): { readonly [name: string]: string };
  /** A quick test that does not decode the headers. It has no false negatives. */
  mayHaveCustomId?(position: number): boolean;
  /**
   * The partition for the message's key, given the partition count; `undefined` if it has no key.
   */
  partitionOf(position: number, partitions: number): number | undefined;
  /** The total size of the AMQP messages among them, without their bodies. */
  amqpPropertyBytes?(): number;
}

/** The part of the labels that routing needs. */
export type MessageKeys = Pick<MessageLabels, "partitionOf">;

/** The maximum number of fan-out targets per queue. */
export const FEEDS_MAX = 32;

/** Validates a list of fan-out targets. Returns an error message, or `undefined` if it is valid. */
export function feedsProblem(value: unknown): string | undefined {
  if (!Array.isArray(value)) return "Fan-out targets (feeds) must be an array";
  if (value.length > FEEDS_MAX) {
    return `A queue can have at most ${FEEDS_MAX} fan-out targets: current value is ${value.length}`;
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
    return `A fan-out target must be an object, such as { queue: ${queue} }`;
  }
  const { queue, key = "", headers = {}, ...others } = feed as Record<string, unknown>;
  const problem = queueNameProblem(queue);
  if (problem !== undefined) return `Invalid fan-out target: ${problem}`;
  const [unknownField] = Object.keys(others);
  if (unknownField !== undefined) {
    return `Unknown field ${JSON.stringify(unknownField)} in a fan-out target`;
  }
  if (typeof key !== "string") return "The key filter of a fan-out target must be a string";
  const areStrings = typeof headers === "object" && headers !== null && !Array.isArray(headers) &&
    Object.values(headers).every((header) => typeof header === "string");
  return areStrings
    ? undefined
    : "The header filter of a fan-out target must be an object with string values";
}
