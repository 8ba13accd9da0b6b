/**
 * Renders a dead letter's history as RabbitMQ 4 does: `x-death`, `x-first-death-*` and
 * `x-last-death-*`. They replace any that the publisher sent, so a republished message counts anew.
 *
 * @module
 */

import type { MessageHeaders } from "../../../../client/mod.ts";
import {
  DEATH_HISTORY_HEADER,
  type DeathEntry,
  deathHistoryOf,
} from "../../../../format/transfer.ts";
import { ROUTING_KEY_HEADER, TOPIC_HEADER } from "../../../../format/topic.ts";
import { parseDeadLetterHeaders } from "../../../../lib/wire/mod.ts";
import { type FieldTable, type FieldValue, propertyOf, Timestamp } from "../codec/mod.ts";
import type { VirtualHost } from "../common/virtual_host.ts";

const REASONS = {
  rejected: "rejected",
  expired: "expired",
  maxDeliveries: "delivery_limit",
  overflow: "maxlen",
} as const;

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
  const history = historyOf(headers);
  if (history === undefined || history.length === 0) return undefined;
  const first = history.find((entry) => entry.first) ?? history.at(-1)!;
  const copied = propertyOf(properties, "headers")?.get("CC");
  const tables = history.map((entry) => {
    const { count, reason, atMs, topic, ttlMs } = entry;
    const queue = vhost.fromNative(entry.queue);
    const routingKey = entry.routingKey ?? (topic === undefined ? queue : "");
    // The property is more exact than the TTL, which cannot be 0.
    const expiration = (entry === first ? propertyOf(properties, "expiration") : undefined) ??
      ttlMs?.toString();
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

/** A message in a dead-letter queue has no history, but its other headers describe its one death. */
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
