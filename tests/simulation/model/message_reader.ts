/**
 * Decodes the messages in log commands.
 *
 * @module
 */

import type { PublishDetails, QueueSettings } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import {
  decodeCommand,
  decodeMessage,
  messageEnd,
  messageStart,
  publishedWith,
} from "../../../lib/wire/mod.ts";
import { JobBatchHeader } from "../../../format/job_batch.ts";
import { scopedKey } from "../../../server/queue/messages/member_keys.ts";
import { nameOfMessage } from "./message_name.ts";
import type { NewMessage } from "./message_model.ts";

/** The context in which a message is published. */
export interface ReadingHost {
  /** Log time. */
  readonly nowMs: number;
  readonly level: number;
  readonly calendarAheadMs: number;
}

const decoder = new TextDecoder();

/** Reads the messages of a command that stores them. */
export function readMessages(
  { index, term, data }: Entry,
  settings: QueueSettings,
  { nowMs, level, calendarAheadMs }: ReadingHost,
  count: number,
): NewMessage[] {
  const { details, batchMembers } = decodeCommand(data) as {
    readonly details?: PublishDetails;
    readonly batchMembers?: unknown;
  };
  const share = Math.ceil((messageEnd(data, count - 1) - messageStart(data, 0)) / count);
  return Array.from({ length: count }, (_, i) => {
    const [start, end] = [messageStart(data, i), messageEnd(data, i)];
    const { options, key, ...rest } = decodeMessage(data, start, end);
    const { delayMs = settings.delayMs, atMs, ttlMs = 0 } = options;
    const scoped = options.unique !== undefined && batchMembers !== undefined && level >= 4
      ? scopedKey(options.unique, rest.headers[JobBatchHeader.member])
      : undefined;
    const unique = scoped ?? options.unique;
    const unscopedUnique = scoped === undefined ? undefined : options.unique;
    const priority = Math.min(options.priority ?? 0, settings.maxPriority);
    const livesMs = Math.min(ttlMs || Infinity, settings.ttlMs || Infinity);
    const times = {
      dueMs: atMs === undefined ? nowMs + delayMs : atMs - calendarAheadMs,
      isDated: atMs !== undefined && level > 0,
      expiresAtMs: nowMs + livesMs,
      isPinned: ttlMs > 0 && settings.retroactiveTtl,
    };
    const id = nameIn(rest);
    const { uniqueForMs, uniqueUntil, debounceMs, debounceMaxMs } = details?.at(i) ?? {};
    const all = { id, key, index, term, priority, ...times, unique, uniqueForMs, uniqueUntil };
    return {
      ...all,
      unscopedUnique,
      headers: rest.headers,
      debounceMs,
      debounceMaxMs,
      bytes: end - start,
      share,
    };
  });
}

/** Returns the names of the messages published with an ack. */
export function namesPublishedWith({ data }: Entry, count: number): string[] {
  const messages = publishedWith(data);
  return Array.from({ length: count }, (_, i) => {
    return nameIn(decodeMessage(messages, messageStart(messages, i), messageEnd(messages, i)));
  });
}

function nameIn(
  { body, headers }: Pick<ReturnType<typeof decodeMessage>, "body" | "headers">,
): string {
  return nameOfMessage(decoder.decode(body), headers);
}
