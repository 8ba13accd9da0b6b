/**
 * Lists messages in transit to a queue, and why they have not arrived.
 *
 * @module
 */

import {
  type DeathNote,
  decodeMessage,
  ErrorCode,
  type IncomingPage,
  type MessageHeaders,
  parseDeadLetterHeaders,
  withoutDeadLetterHeaders,
} from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { hasCode } from "../common/errors.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { waitOptionNames, type WaitOptions } from "../common/options.ts";

/**
 * A message in transit to a queue: a dead letter, a message published with an ack, or a replayed
 * message.
 */
export interface IncomingMessage {
  /** Why and where the message was dead-lettered, if it was. */
  readonly death: DeathNote | undefined;
  /** The message key. */
  readonly key: string | undefined;
  /** The original headers. */
  readonly headers: MessageHeaders;
  /** The body. */
  readonly body: Uint8Array;
}

/** The messages in transit to a queue. */
export interface IncomingReport {
  /** The total number of messages in transit, unless `isIncomplete` is set. */
  readonly count: number;
  /**
   * Set if a shard did not respond within 2 seconds. Its messages are then missing from `count` and
   * `messages`, and `obstacle` names it.
   */
  readonly isIncomplete?: true;
  /** A human-readable reason why some of them are blocked, or `undefined` if none is. */
  readonly obstacle: string | undefined;
  /** Up to `limit` of the messages. */
  readonly messages: readonly IncomingMessage[];
}

/** Options for `Queue.incoming()`. */
export interface IncomingOptions extends WaitOptions {
  /** The maximum number of messages to return. With 0, they are only counted. @default {100} */
  readonly limit?: number | undefined;
  /**
   * Only dead letters from this source queue. Requires nodes at 0.3.0 or later. @default {all
   * messages}
   */
  readonly diedIn?: string | undefined;
}

const incomingOptionNames: OptionNames<IncomingOptions> = ["limit", "diedIn", ...waitOptionNames];

/** A shard that does not respond within this time is skipped, so that the others can be listed. */
const SHARD_TIMEOUT_MS = 2_000;

/**
 * Lists the messages in transit to a queue, from every shard that responds. Skips nodes that are
 * too old to support the request.
 */
export async function incomingMessages(
  core: ClientCore,
  queue: string,
  given: IncomingOptions,
): Promise<IncomingReport> {
  checkOptionNames("list incoming messages", given, incomingOptionNames);
  const { limit = 100, diedIn, ...options } = given;
  const timeoutMs = Math.min(options.timeoutMs ?? core.settings.requestTimeoutMs, SHARD_TIMEOUT_MS);
  const from = (shard: number) =>
    incomingFrom(core, { queue, ...(diedIn === undefined ? {} : { diedIn }) }, shard, limit, {
      ...options,
      timeoutMs,
    });
  const found = [await from(0)];
  // Fetch the current shard list, because shards may have been added since the client connected.
  const { shards } = await core.cluster.metadata();
  found.push(...await Promise.all(shards.slice(1).map(({ id }) => from(id))));
  const slow = found.find(({ isIncomplete }) => isIncomplete);
  const blocked = found.find(({ obstacle, isIncomplete }) => obstacle && !isIncomplete);
  return {
    count: found.reduce((sum, { count }) => sum + count, 0),
    ...(slow && { isIncomplete: true }),
    obstacle: blocked && slow
      ? `${blocked.obstacle}. ${slow.obstacle}`
      : (blocked ?? slow)?.obstacle,
    messages: found.flatMap(({ messages }) => messages).slice(0, limit),
  };
}

async function incomingFrom(
  core: ClientCore,
  which: { readonly queue: string; readonly diedIn?: string },
  shard: number,
  limit: number,
  options: WaitOptions,
): Promise<IncomingReport> {
  const messages: IncomingMessage[] = [];
  let page: IncomingPage | undefined;
  try {
    do {
      const what = `list messages in transit to queue ${JSON.stringify(which.queue)}`;
      const count = limit - messages.length;
      const request = { kind: "incoming", ...which, fromId: page?.nextId ?? 0, count } as const;
      page = await core.shards.request(what, request, options, shard);
      for (const { record } of page.messages) {
        const message = decodeMessage(record, 0, record.length);
        messages.push({ ...asPublished(message), body: message.body.slice() });
      }
    } while (page.nextId !== undefined && messages.length < limit);
  } catch (error) {
    if (hasCode(error, ErrorCode.requestTimeout)) {
      const obstacle = `Shard ${shard} did not respond within ${options.timeoutMs} ms, so more ` +
        "messages may be in transit";
      return { count: page?.total ?? 0, isIncomplete: true, obstacle, messages };
    }
    if (!hasCode(error, ErrorCode.unknownRequest)) throw error;
  }
  return { count: page?.total ?? 0, obstacle: page?.obstacle, messages };
}

/** Separates a message's original headers from its dead-letter metadata. */
export function asPublished(
  { key, headers, body }: Pick<IncomingMessage, "key" | "headers" | "body">,
): IncomingMessage {
  return {
    death: parseDeadLetterHeaders(headers),
    key,
    headers: withoutDeadLetterHeaders(headers),
    body,
  };
}
