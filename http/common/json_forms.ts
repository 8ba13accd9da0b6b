/**
 * What is told of messages, schedules and users in JSON: by commands with `--json`, and over HTTP. Times are ISO 8601,
 * in UTC.
 *
 * @module
 */

import {
  type Delivery,
  formatMessageId,
  type IncomingMessage,
  type KeyBlockReport,
  type LeasedMessage,
  type MessageHappening,
  type MessageOptions,
  type PeekedMessage,
  type ScheduleInfo,
  type TokenRecord,
  type UserRecord,
} from "../../client/mod.ts";

/** What `flowmq sub --json` prints of a message. */
export interface DeliveryJson {
  readonly queue: string;
  readonly partition: number;
  readonly offset: number;
  readonly key: string | null;
  readonly headers: Readonly<Record<string, string>>;
  readonly options: MessageOptions;
  /** The body, where it is UTF-8. */
  readonly body?: string;
  /** The body in base 64, where it is not. */
  readonly bodyBase64?: string;
  /** How long the body is, where only its beginning was asked for. */
  readonly bodyBytes?: number;
  readonly deliveryCount: number;
  readonly publishedAt: string;
}

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Describes a delivery for programs.
 *
 * @param bodyBytesMax With more than this, only the beginning of the body is told.
 */
export function deliveryJson(
  delivery: Delivery | LeasedMessage | PeekedMessage,
  bodyBytesMax?: number,
): DeliveryJson {
  const { queue, partition, offset, key, headers, options, deliveryCount, publishedAt } = delivery;
  return {
    queue,
    partition,
    offset,
    key: key ?? null,
    headers: headers ?? {},
    options,
    ...bodyOf(delivery.body, bodyBytesMax),
    deliveryCount,
    publishedAt: publishedAt.toISOString(),
  };
}

/**
 * A body in JSON, with no bit lost: `body` where it is UTF-8, else `bodyBase64`.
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
 * @param bytesMax With more than this, only the beginning of the body is told, and how long it is.
 */
export function bodyOf(
  body: Uint8Array,
  bytesMax = Infinity,
): Pick<DeliveryJson, "body" | "bodyBase64" | "bodyBytes"> {
  if (body.length > bytesMax) {
    let end = bytesMax;
    // A character has four bytes at most, and all but the first begin with the bits 10.
    while (end > 0 && end > bytesMax - 3 && (body[end]! & 0xc0) === 0x80) end--;
    return { ...bodyOf(body.subarray(0, end)), bodyBytes: body.length };
  }
  try {
    return { body: strictUtf8.decode(body) };
  } catch {
    return { bodyBase64: body.toBase64() };
  }
}

/** What is told of a message in its queue. */
export interface MessageJson extends DeliveryJson {
  readonly id: string;
  readonly state: PeekedMessage["state"];
  readonly term: number;
  readonly index: number;
  /** Of a leased message; its consumer. */
  readonly lease?: {
    readonly client: string;
    readonly address: string | null;
    readonly since: string;
    readonly endsAt: string;
  } | undefined;
  /** Of a delayed message. */
  readonly dueAt?: string | undefined;
  /** Why a ready message has to wait: for others of its key, or for the rate of its key or its queue. */
  readonly block?: {
    readonly by: KeyBlockReport["by"] | "queueRate";
    /** The message that it waits for. */
    readonly id?: string;
    /** Until when the rate, or the back-off of another message, holds it. */
    readonly until?: string;
  } | undefined;
}

/** Describes a message for programs, as {@linkcode deliveryJson} does. */
export function messageJson(message: PeekedMessage, bodyBytesMax?: number): MessageJson {
  const { id, state, term, index, lease, dueAtMs, block } = message;
  return {
    id,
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
    dueAt: dueAtMs === undefined ? undefined : isoOf(dueAtMs),
    block: block && blockJson(message, block),
  };
}

function blockJson(
  { queue, partition }: PeekedMessage,
  block: KeyBlockReport,
): NonNullable<MessageJson["block"]> {
  return {
    by: block.by === "rate" && block.ofQueue ? "queueRate" : block.by,
    ...("offset" in block
      ? { id: formatMessageId({ queue, partition, offset: block.offset }) }
      : {}),
    ...("untilMs" in block ? { until: isoOf(block.untilMs) } : {}),
  };
}

/** Something that happened to a message. */
export function happeningJson(id: string, happening: MessageHappening): Record<string, unknown> {
  const { what, atMs, index, sessionId, clientName, ...rest } = happening;
  return { id, what, at: isoOf(atMs), index, client: clientName, sessionId, ...rest };
}

/** How a message died. */
export interface DeathJson {
  readonly message?: string;
  readonly reason?: string;
  readonly deliveries?: number;
  readonly died?: string;
  readonly published?: string | undefined;
  readonly detail?: string | undefined;
  readonly stack?: string | undefined;
}

/** A dead letter. `place` says where it is, or what keeps it from arriving. */
export function deadLetterJson(
  letter: IncomingMessage,
  place: object,
  bodyBytesMax?: number,
): Record<string, unknown> {
  const { key, headers, body } = letter;
  return { ...place, ...deathJson(letter), key, headers, ...bodyOf(body, bodyBytesMax) };
}

export function deathJson({ death }: Pick<IncomingMessage, "death">): DeathJson {
  if (death === undefined) return {};
  return {
    message: formatMessageId(death),
    reason: death.reason,
    deliveries: death.deliveryCount,
    // Whoever can publish to a dead-letter queue can write any text there.
    ...(Number.isNaN(death.atMs) ? {} : { died: isoOf(death.atMs) }),
    published: death.publishedAtMs === undefined ? undefined : isoOf(death.publishedAtMs),
    detail: death.detail,
    stack: death.stack,
  };
}

/** A schedule of a queue. */
export function scheduleJson(queue: string, schedule: ScheduleInfo): Record<string, unknown> {
  const { nextMs, lastMs, timing, ...rest } = schedule;
  const isoOrNull = (ms: number) => ms === 0 ? null : isoOf(ms);
  return { queue, ...rest, ...timing, nextAt: isoOrNull(nextMs), lastAt: isoOrNull(lastMs) };
}

/** A user, with what there is to know of the tokens. */
export function userJson({ name, allow, tokens }: UserRecord) {
  return { name, allow, tokens: tokens.map(tokenJson) };
}

/** What there is to know of a token. */
export function tokenJson(token: TokenRecord) {
  const { label = null, createdAtMs, endsAtMs, accessKeyId } = token;
  return {
    id: tokenId(token),
    label,
    createdAt: isoOf(createdAtMs),
    endsAt: endsAtMs === undefined ? null : isoOf(endsAtMs),
    ...(accessKeyId === undefined ? {} : { accessKeyId }),
  };
}

/** The digits by which people name a token. */
export function tokenId({ hash }: TokenRecord): string {
  return hash.slice(0, 12);
}

function isoOf(ms: number): string {
  return new Date(ms).toISOString();
}

/** A moment in a report of the client; other names in milliseconds are time spans. */
const MOMENT = /^(now|since|until|heldSince|\w*[aA]t)Ms$/;

/** Writes the moments in a report as ISO 8601: `oldestAtMs` becomes `oldestAt`. None is `null`. */
export function withMoments(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withMoments);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => {
      if (!MOMENT.test(name) || typeof one !== "number") return [name, withMoments(one)];
      return [name.slice(0, -2), one === 0 ? null : isoOf(one)];
    }),
  );
}
