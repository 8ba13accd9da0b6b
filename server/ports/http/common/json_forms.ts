/**
 * Converts the client's messages, schedules and users to their JSON shapes, for the HTTP API and
 * for `--json`.
 *
 * @module
 */

import { customIdOf } from "../../../../format/job_record.ts";
import { parseLossless } from "../../../../lib/text/lossless_json.ts";
import type { MessageHeaders } from "../../../../lib/wire/mod.ts";
import { limitsOf } from "../../../../format/users.ts";
import {
  type Delivery,
  formatMessageId,
  type IncomingMessage,
  type LeasedMessage,
  type MessageHappening,
  type PeekedMessage,
  type Route,
  type ScheduleInfo,
  type TokenRecord,
  type UserRecord,
} from "../../../../client/mod.ts";
import { withTypeMark } from "../../../../client/basics.ts";
import { blockJson } from "./job_json.ts";
import type { Serializable } from "./json_schema.ts";
import type * as shapes from "./shapes.ts";
import type { Route as RouteJson } from "./topic_shapes.ts";

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Converts a delivery to JSON.
 *
 * @param bodyBytesMax Longer bodies are truncated.
 */
export function deliveryJson(
  delivery: Delivery | LeasedMessage | PeekedMessage,
  bodyBytesMax?: number,
): shapes.Delivery {
  const { queue, partition, offset, key, headers, options, deliveryCount, publishedAt } = delivery;
  const { topic, routingKey } = delivery;
  return {
    queue,
    partition,
    offset,
    key: key ?? null,
    ...(topic === undefined ? {} : { topic }),
    ...(routingKey === undefined ? {} : { routingKey }),
    headers: withTypeMark(headers ?? {}, delivery.typeMark),
    options,
    ...bodyOf(delivery.body, bodyBytesMax),
    deliveryCount,
    publishedAt: publishedAt.toISOString(),
  };
}

/**
 * Encodes a body losslessly: as `body` if it is valid UTF-8, otherwise as `bodyBase64`.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(bodyOf(new TextEncoder().encode("é")), { body: "é" });
 * assertEquals(bodyOf(Uint8Array.of(0xff, 0xfe)), { bodyBase64: "//4=" });
 * assertEquals(bodyOf(new TextEncoder().encode("née"), 2), { body: "n", bodyBytes: 4 });
 * ```
 *
 * @param bytesMax A longer body is truncated, and its full length is reported.
 */
export function bodyOf(
  body: Uint8Array,
  bytesMax = Infinity,
): shapes.Body {
  if (body.length > bytesMax) {
    let end = bytesMax;
    // Do not cut inside a UTF-8 character: it has at most four bytes, and all but the first begin
    // with the bits 10.
    while (end > 0 && end > bytesMax - 3 && (body[end]! & 0xc0) === 0x80) end--;
    return { ...bodyOf(body.subarray(0, end)), bodyBytes: body.length };
  }
  try {
    return { body: strictUtf8.decode(body) };
  } catch {
    return { bodyBase64: body.toBase64() };
  }
}

/** Converts a message to JSON, like {@linkcode deliveryJson}. */
export function messageJson(
  message: PeekedMessage,
  bodyBytesMax?: number,
): Serializable<shapes.Message> {
  const { id, state, term, index, lease, startedAtMs, progressJson, dueAtMs, block } = message;
  return {
    id,
    ...customJobIdOf(message.queue, message.headers),
    state,
    ...deliveryJson(message, bodyBytesMax),
    term,
    index,
    lease: lease && {
      client: lease.consumer.clientName,
      address: lease.consumer.address,
      since: isoOf(lease.sinceMs),
      endsAt: isoOf(lease.endsAtMs),
    },
    ...(startedAtMs === undefined ? {} : { startedAt: isoOf(startedAtMs) }),
    ...(progressJson === undefined ? {} : { progress: parseLossless(progressJson) }),
    dueAt: dueAtMs === undefined ? undefined : isoOf(dueAtMs),
    block: block && blockJson(message, block),
  };
}

function customJobIdOf(queue: string, headers: MessageHeaders = {}): { jobId?: string } {
  const customId = customIdOf(headers);
  return customId === undefined ? {} : { jobId: `${queue}/jobs/${customId}` };
}

/** Converts a history event to JSON. */
export function historyEventJson(
  id: string,
  event: MessageHappening,
): Serializable<shapes.HistoryEventJson> {
  const { what, atMs, index, sessionId, clientName, ...rest } = event;
  return { id, what, at: isoOf(atMs), index, client: clientName, sessionId, ...rest };
}

/**
 * Converts a dead letter to JSON. `place` is its location, or the reason why it is still in
 * transit.
 */
export function deadLetterJson<Place extends object>(
  letter: IncomingMessage,
  place: Place,
  bodyBytesMax?: number,
): Place & Serializable<Omit<shapes.DeadLetter, "id" | "offset">> {
  const { key, body } = letter;
  const headers = withTypeMark(letter.headers, letter.typeMark);
  return { ...place, ...deadLetterInfoJson(letter), key, headers, ...bodyOf(body, bodyBytesMax) };
}

export function deadLetterInfoJson(
  { death, headers }: Pick<IncomingMessage, "death"> & { readonly headers?: MessageHeaders },
): Serializable<shapes.DeadLetterInfoJson> {
  if (death === undefined) return {};
  return {
    // A dead letter that was moved from another broker has no original id and no delivery count.
    message: Number.isNaN(death.offset) ? undefined : formatMessageId(death),
    ...customJobIdOf(death.queue, headers),
    reason: death.reason,
    deliveries: Number.isNaN(death.deliveryCount) ? undefined : death.deliveryCount,
    // The time may be invalid, because any client that can publish to a dead-letter queue can set
    // its header.
    ...(Number.isNaN(death.atMs) ? {} : { died: isoOf(death.atMs) }),
    published: death.publishedAtMs === undefined ? undefined : isoOf(death.publishedAtMs),
    detail: death.detail,
    stack: death.stack,
  };
}

export function scheduleJson(queue: string, schedule: ScheduleInfo): shapes.Schedule {
  const { nextMs, lastMs, timing, ...rest } = schedule;
  const isoOrNull = (ms: number) => ms === 0 ? null : isoOf(ms);
  return { queue, ...rest, ...timing, nextAt: isoOrNull(nextMs), lastAt: isoOrNull(lastMs) };
}

export function routeJson({ queues, unlisted }: Route): RouteJson {
  return { queues: queues.map(({ name }) => name), unlisted };
}

/** Converts a user and its token metadata to JSON. */
export function userJson({ name, allow, tokens, ...rest }: UserRecord): shapes.User {
  return { name, allow, tokens: tokens.map(tokenJson), ...limitsOf(rest) };
}

/** Converts token metadata to JSON. */
export function tokenJson(token: TokenRecord): shapes.User["tokens"][number] {
  const { label = null, createdAtMs, endsAtMs, accessKeyId } = token;
  return {
    id: tokenId(token),
    label,
    createdAt: isoOf(createdAtMs),
    endsAt: endsAtMs === undefined ? null : isoOf(endsAtMs),
    ...(accessKeyId === undefined ? {} : { accessKeyId }),
    ...(token.passwordHash === undefined ? {} : { isPassword: true }),
  };
}

/** The hash prefix that identifies a token to users. */
export function tokenId({ hash }: TokenRecord): string {
  return hash.slice(0, 12);
}

function isoOf(ms: number): string {
  return new Date(ms).toISOString();
}
