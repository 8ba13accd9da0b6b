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
  type TransitBacklog,
  TYPE_HEADER,
  withoutDeadLetterHeaders,
} from "../../lib/wire/mod.ts";
import { mergeBacklogs } from "../../lib/health/transit.ts";
import type { ClientCore } from "../cluster/core.ts";
import { FlowMQError, hasCode } from "../common/errors.ts";
import { checkOptions, waitOf, type WaitOptions } from "../common/options.ts";
import { withoutTypeMark } from "../typed/type_mark.ts";
import { ignoreCodes } from "./ignore_codes.ts";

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
  /** Set if the body is a string or bytes that would otherwise be read as another type. */
  readonly typeMark?: string | undefined;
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
  /** The maximum number of messages to return. With 0, they are only counted. @default {all} */
  readonly limit?: number | undefined;
  /** Only dead letters from this source queue. @default {all messages} */
  readonly diedIn?: string | undefined;
}

/** A shard that does not respond within this time is skipped, so that the others can be listed. */
const SHARD_TIMEOUT_MS = 2_000;

/** Lists the messages in transit to a queue, from every shard that responds. */
export async function incomingMessages(
  core: ClientCore,
  queue: string,
  given: IncomingOptions,
): Promise<IncomingReport> {
  checkOptions("list incoming messages", given, ["limit", "diedIn"]);
  const { limit = Number.MAX_SAFE_INTEGER, diedIn, ...options } = given;
  const which = { queue, ...(diedIn === undefined ? {} : { diedIn }) };
  const from = (shard: number) => incomingFrom(core, which, shard, limit, briefly(core, options));
  const found = [await from(0)];
  found.push(...await Promise.all((await core.shardIds()).slice(1).map(from)));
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
    if (!hasCode(error, ErrorCode.requestTimeout)) throw error;
    const obstacle = `Shard ${shard} did not respond within ${options.timeoutMs} ms, so more ` +
      "messages may be in transit";
    return { count: page?.total ?? 0, isIncomplete: true, obstacle, messages };
  }
  return { count: page.total, obstacle: page.obstacle, messages };
}

/**
 * Removes the messages in transit to a queue, and returns their number. A shard that does not
 * respond is skipped before it gets a command, which it could otherwise apply after the purge.
 *
 * @param corrupt Removes only those that no reachable node can read.
 */
export async function purgeIncoming(
  core: ClientCore,
  queue: string,
  options: WaitOptions,
  corrupt = false,
): Promise<number> {
  const what = `purge the messages in transit to queue ${JSON.stringify(queue)}`;
  const counts = await Promise.all((await core.shardIds()).map(async (shard) => {
    const { count } = await incomingFrom(core, { queue }, shard, 0, briefly(core, options));
    if (count === 0) return 0;
    const request = { kind: "purgeIncoming", queue, ...corrupt && { corrupt } } as const;
    return (await core.shards.request(what, request, options, shard)).count;
  }));
  return counts.reduce((sum, count) => sum + count, 0);
}

/** Longer than the backoff of a blocked transfer. */
const DROP_WAIT_MS = 5_000;
const DROP_POLL_MS = 50;

/**
 * Waits until the shards have dropped the messages in transit to a deleted queue. Those address it
 * by name, so a new queue of that name would receive them. Purging them instead could remove the
 * messages of a queue that another client has just created.
 */
export async function awaitIncomingDropped(
  core: ClientCore,
  queue: string,
  options: WaitOptions,
): Promise<void> {
  try {
    for (let waitedMs = 0; waitedMs < DROP_WAIT_MS; waitedMs += DROP_POLL_MS) {
      const { count, isIncomplete } = await incomingMessages(core, queue, { ...options, limit: 0 });
      if (count === 0 || isIncomplete) return;
      await core.pause(DROP_POLL_MS, options.signal);
    }
  } catch (error) {
    // The queue is deleted, so the call has not failed.
    if (!(error instanceof FlowMQError) && !options.signal?.aborted) throw error;
  }
}

/**
 * Lists the queues for which messages in transit wait, or only those that block a `source`, or one
 * `target`. Skips shards that do not respond.
 */
export async function transitBacklogs(
  core: ClientCore,
  options: WaitOptions,
  { shards, ...filter }: { source?: string; target?: string; shards?: readonly number[] } = {},
): Promise<TransitBacklog[]> {
  const request = { kind: "transit", ...filter } as const;
  const what = "list the messages in transit";
  const { requestTimeout, shardHalted } = ErrorCode;
  const found = await Promise.all((shards ?? await core.shardIds()).map(async (shard) => {
    const reply = await core.shards.request(what, request, briefly(core, options), shard)
      .catch(ignoreCodes(requestTimeout, shardHalted));
    return reply?.queues ?? [];
  }));
  return mergeBacklogs(found.flat());
}

/** Shortens the timeout, for a request whose shard is skipped if it does not respond. */
export function briefly(core: ClientCore, options: WaitOptions): WaitOptions {
  const timeoutMs = Math.min(options.timeoutMs ?? core.settings.requestTimeoutMs, SHARD_TIMEOUT_MS);
  return { ...waitOf(options), timeoutMs };
}

/** Separates a message's original headers from its dead-letter metadata. */
export function asPublished(
  { key, headers, body, typeMark = headers[TYPE_HEADER] }: Omit<IncomingMessage, "death">,
): IncomingMessage {
  return {
    death: parseDeadLetterHeaders(headers),
    key,
    headers: withoutTypeMark(withoutDeadLetterHeaders(headers)),
    body,
    ...(typeMark === undefined ? {} : { typeMark }),
  };
}
