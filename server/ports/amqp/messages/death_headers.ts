/**
 * Renders a dead letter's history as RabbitMQ 4 does: `x-death`, `x-first-death-*` and
 * `x-last-death-*`. They replace any that the publisher sent, so a republished message counts anew.
 * Only a message that is moved from another broker continues its `x-death`.
 *
 * @module
 */

import type { MessageHeaders } from "../../../../client/mod.ts";
import {
  DEATH_HISTORY_BOUNDS,
  DEATH_HISTORY_HEADER,
  type DeathEntry,
  deathHistoryOf,
} from "../../../../format/transfer.ts";
import { ROUTING_KEY_HEADER, TOPIC_HEADER } from "../../../../format/topic.ts";
import { DeadLetterHeader, parseDeadLetterHeaders } from "../../../../lib/wire/mod.ts";
import { type FieldTable, type FieldValue, propertyOf, Timestamp } from "../codec/mod.ts";
import type { VirtualHost } from "../common/virtual_host.ts";

const REASONS = {
  rejected: "rejected",
  expired: "expired",
  maxDeliveries: "delivery_limit",
  overflow: "maxlen",
} as const;

const NATIVE_REASONS = new Map<unknown, string>(Object.entries(REASONS).map(([a, b]) => [b, a]));

/**
 * The AMQP headers of a dead letter; `undefined` for any other message.
 *
 * @param properties The properties as published.
 */
export function deathHeadersOf(
  headers: MessageHeaders,
  properties: Uint8Array,
  vhost: VirtualHost,
): FieldTable | undefined {
  const entries = historyOf(headers);
  // Until it is dead-lettered again, a moved message has the headers that it came with.
  if (!entries?.[0]?.count) return undefined;
  const history = entries.filter(({ count }) => count > 0);
  const first = history.find((entry) => entry.first) ?? history.at(-1)!;
  const copied = propertyOf(properties, "headers")?.get("CC");
  const tables = history.map((entry) => {
    const { count, reason, atMs, topic, ttlMs } = entry;
    const queue = vhost.fromNative(entry.queue);
    const routingKey = entry.routingKey ?? (topic === undefined ? queue : "");
    // The property is more exact than the TTL, which cannot be 0.
    const exact = entry === first && ttlMs ? propertyOf(properties, "expiration") : undefined;
    const expiration = exact ?? ttlMs?.toString();
    return new Map<string, FieldValue>([
      ...expiration === undefined ? [] : [["original-expiration", expiration] as const],
      ["count", count],
      ["reason", REASONS[reason]],
      ["queue", queue],
      ["time", new Timestamp(Math.floor(atMs / 1_000))],
      ["exchange", topic === undefined ? "" : vhost.fromNative(topic)],
      ["routing-keys", [routingKey, ...entry === first && Array.isArray(copied) ? copied : []]],
    ]);
  });
  const result = new Map<string, FieldValue>([["x-death", tables]]);
  for (const [which, table] of [["first", tables[history.indexOf(first)]!], ["last", tables[0]!]]) {
    for (const name of ["exchange", "queue", "reason"]) {
      result.set(`x-${which}-death-${name}`, (table as FieldTable).get(name)!);
    }
  }
  return result;
}

/**
 * A message in a dead-letter queue has no history, but its other headers describe its one death.
 */
function historyOf(headers: MessageHeaders): readonly DeathEntry[] | undefined {
  if (headers[DEATH_HISTORY_HEADER] !== undefined) return deathHistoryOf(headers);
  const death = parseDeadLetterHeaders(headers);
  if (death === undefined) return undefined;
  const { queue, reason, atMs, ttlMs } = death;
  const { [TOPIC_HEADER]: topic, [ROUTING_KEY_HEADER]: routingKey } = headers;
  return [{
    queue,
    reason,
    count: 1,
    atMs: atMs >= 0 ? atMs : 0,
    ...(topic === undefined ? {} : { topic }),
    ...(routingKey === undefined ? {} : { routingKey }),
    ...(ttlMs === undefined ? {} : { ttlMs }),
  }];
}

/**
 * The dead-letter headers for a moved message's `x-death`; `undefined` if that is malformed or too
 * long. Any publisher may have written it, which is safe because a redrive checks its own user's
 * permission.
 *
 * The history starts with a marker: a rejection with the count 0. Cycle detection stops there. It
 * would otherwise drop a message that a consumer has republished to the delay queue in which it had
 * expired.
 */
export function importDeaths(encoded: Uint8Array, vhost: VirtualHost): MessageHeaders | undefined {
  try {
    const table = propertyOf(encoded, "headers")!;
    const entries = (table.get("x-death") as FieldTable[]).map((one) => entryOf(one, table, vhost));
    const { first: _, ...last } = entries[0]!;
    const marker: DeathEntry = { ...last, queue: "", reason: "rejected", count: 0 };
    const history = [marker, ...entries].slice(0, DEATH_HISTORY_BOUNDS.entriesMax);
    const headers = {
      [DeadLetterHeader.queue]: last.queue,
      [DeadLetterHeader.reason]: last.reason,
      [DeadLetterHeader.at]: new Date(last.atMs).toISOString(),
      [DEATH_HISTORY_HEADER]: JSON.stringify(history),
    };
    return deathHistoryOf(headers).length > 1 ? headers : undefined;
  } catch {
    return undefined;
  }
}

/** For a malformed table, this throws or returns an entry that `deathHistoryOf()` rejects. */
function entryOf(death: FieldTable, headers: FieldTable, vhost: VirtualHost): DeathEntry {
  const [exchange, ttlMs] = [death.get("exchange"), Number(death.get("original-expiration"))];
  const isFirst = (name: string): boolean =>
    death.get(name) === headers.get(`x-first-death-${name}`);
  return {
    queue: vhost.toNative(death.get("queue")!.toString()),
    reason: NATIVE_REASONS.get(death.get("reason")) as DeathEntry["reason"],
    count: Number(death.get("count")),
    atMs: Number((death.get("time") as Timestamp).seconds) * 1_000,
    ...(exchange ? { topic: vhost.toNative(exchange.toString()) } : {}),
    routingKey: (death.get("routing-keys") as string[])[0]!,
    ...(ttlMs >= 0 && { ttlMs }),
    ...(isFirst("queue") && isFirst("reason") && { first: true }),
  };
}
