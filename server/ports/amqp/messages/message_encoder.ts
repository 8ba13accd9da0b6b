/**
 * Converts a published AMQP message to the headers and options of a FlowMQ message.
 *
 * @module
 */

import type { MessageHeaders } from "../../../../client/mod.ts";
import { ROUTING_KEY_HEADER, TOPIC_HEADER } from "../../../../format/topic.ts";
import { EXCHANGE_DELAY_HEADER } from "../../../../format/rules/exchange_delay.ts";
import { utf8Length } from "../../../../lib/wire/mod.ts";
import {
  AmqpError,
  editProperties,
  encodedPropertyOf,
  type FieldTable,
  NO_BYTES,
  propertyOf,
  SHORT_STRING_BYTES_MAX,
  splitTable,
} from "../codec/mod.ts";
import { delayOf, X_DELAY } from "./delay_header.ts";
import { CACHED_BYTES_MAX, PROPERTIES_HEADER, viewsOf } from "./views.ts";

/** The values that publishing needs. */
export interface EncodedMessage {
  /** Do not modify them: equal messages share this object. */
  readonly headers: MessageHeaders;
  /** From `expiration`. It may be 0. */
  readonly ttlMs: number | undefined;
  /** Whether `x-delay` is a string that is no integer, which a delayed exchange rejects. */
  readonly hasInvalidDelay: boolean;
  readonly priority: number | undefined;
  readonly userId: string | undefined;
  /** From the headers `CC` and `BCC`. */
  readonly extraRoutingKeys: readonly string[];
  /** The dead-letter headers of a moved message. They are stored if the message fits with them. */
  readonly deathHeaders?: MessageHeaders | undefined;
}

/** RabbitMQ's limit: ten years of 365 days. */
const EXPIRATION_MAX = 315_360_000_000;

/** Each key costs a lookup, which for a headers exchange includes all headers. */
const EXTRA_KEYS_MAX = 1_000;

const NO_KEYS: readonly string[] = [];

/** Caches the last message, because a publisher usually repeats its properties. */
export class MessageEncoder {
  #properties = NO_BYTES;
  #replyTo: string | undefined;
  #topic: string | undefined;
  #routingKey = "";
  #last: EncodedMessage | undefined;

  /**
   * @param topic The topic of the exchange; `undefined` for the default exchange.
   * @param properties Validated by the channel. They must not change afterward.
   * @param replyTo Replaces the property `reply-to`.
   * @throws {AmqpError} `PRECONDITION_FAILED` for an invalid `expiration`, `CC` or `BCC`.
   */
  encode(
    topic: string | undefined,
    routingKey: string,
    properties: Uint8Array,
    replyTo?: string,
  ): EncodedMessage {
    let message = this.#last;
    if (
      message === undefined || replyTo !== this.#replyTo || topic !== this.#topic ||
      !areEqual(properties, this.#properties)
    ) {
      const edited = replyTo === undefined ? properties : editProperties(properties, { replyTo });
      message = encode(topic, routingKey, edited);
      if (properties.length > CACHED_BYTES_MAX) return message;
      this.#properties = properties;
      this.#replyTo = replyTo;
      this.#topic = topic;
    } else if (routingKey !== this.#routingKey) {
      message = { ...message, headers: { ...message.headers, [ROUTING_KEY_HEADER]: routingKey } };
    }
    this.#routingKey = routingKey;
    return this.#last = message;
  }
}

function areEqual(one: Uint8Array, other: Uint8Array): boolean {
  if (one.length !== other.length) return false;
  for (let i = 0; i < one.length; i++) if (one[i] !== other[i]) return false;
  return true;
}

function encode(
  topic: string | undefined,
  routingKey: string,
  properties: Uint8Array,
): EncodedMessage {
  let table = propertyOf(properties, "headers");
  const extraRoutingKeys = table !== undefined && (table.has("CC") || table.has("BCC"))
    ? [...routingKeysIn(table, "CC"), ...routingKeysIn(table, "BCC")]
    : NO_KEYS;
  if (table?.has("BCC")) {
    properties = withoutBcc(properties);
    table = propertyOf(properties, "headers");
  }
  const headers = viewsOf(properties, table);
  headers[PROPERTIES_HEADER] = properties.toBase64({ omitPadding: true });
  if (topic !== undefined) headers[TOPIC_HEADER] = topic;
  headers[ROUTING_KEY_HEADER] = routingKey;
  const delayMs = delayOf(table?.get(X_DELAY));
  if (delayMs > 0) headers[EXCHANGE_DELAY_HEADER] = String(delayMs);
  return {
    headers,
    hasInvalidDelay: Number.isNaN(delayMs),
    ttlMs: ttlOf(propertyOf(properties, "expiration")),
    priority: propertyOf(properties, "priority"),
    userId: propertyOf(properties, "userId"),
    extraRoutingKeys,
  };
}

/** Removes the header `BCC`, and keeps the encoding of the others. */
export function withoutBcc(properties: Uint8Array): Uint8Array {
  const encoded = encodedPropertyOf(properties, "headers");
  const headers = encoded && splitTable(encoded);
  return headers?.delete("BCC") ? editProperties(properties, { headers }) : properties;
}

function routingKeysIn(table: FieldTable, name: "CC" | "BCC"): readonly string[] {
  const keys = table.get(name);
  if (keys === undefined) return NO_KEYS;
  if (!Array.isArray(keys) || keys.length > EXTRA_KEYS_MAX) {
    throw new AmqpError(
      "PRECONDITION_FAILED",
      `invalid message: header ${name} must be an array of at most ${EXTRA_KEYS_MAX} routing keys`,
    );
  }
  return keys.filter((key) => typeof key === "string" && utf8Length(key) <= SHORT_STRING_BYTES_MAX);
}

function ttlOf(expiration: string | undefined): number | undefined {
  if (expiration === undefined) return undefined;
  if (/^\+?\d+$/.test(expiration) && Number(expiration) <= EXPIRATION_MAX) {
    return Number(expiration);
  }
  throw new AmqpError(
    "PRECONDITION_FAILED",
    `invalid expiration '${expiration}': it must be 0 to ${EXPIRATION_MAX} milliseconds`,
  );
}
