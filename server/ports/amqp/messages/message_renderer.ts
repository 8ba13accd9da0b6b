/**
 * Converts a FlowMQ message to the exchange, routing key and properties of an AMQP delivery.
 *
 * Any publisher can set any header, so nothing here trusts the stored properties. If the views
 * differ from them, a native client has republished the message with edits, and the views win.
 *
 * @module
 */

import type { MessageHeaders } from "../../../../client/mod.ts";
import { ROUTING_KEY_HEADER, TOPIC_HEADER } from "../../../../format/topic.ts";
import { appliedDelayMs } from "../../../../format/rules/exchange_delay.ts";
import { type MessageOptions, newBytes, utf8Length } from "../../../../lib/wire/mod.ts";
import {
  type BasicProperties,
  ByteReader,
  checkProperties,
  editProperties,
  encodedPropertyOf,
  encodeProperties,
  encodeTable,
  type FieldValue,
  propertyOf,
  SHORT_STRING_BYTES_MAX,
  splitTable,
} from "../codec/mod.ts";
import type { VirtualHost } from "../common/virtual_host.ts";
import { deathHeadersOf } from "./death_headers.ts";
import { negatedDelay, X_DELAY } from "./delay_header.ts";
import {
  amqpHeaderName,
  isInternal,
  PROPERTIES_HEADER,
  VIEWED_PROPERTIES,
  viewsOf,
} from "./views.ts";

/** The parts of a received message that determine its AMQP form. */
export interface StoredMessage {
  readonly queue: string;
  readonly headers: MessageHeaders;
  readonly options: MessageOptions;
}

export interface RenderedMessage {
  readonly exchange: string;
  readonly routingKey: string;
  /** Flags and values. Do not modify them: equal messages share them. */
  readonly properties: Uint8Array;
}

/** Properties, and the views that they had when they were published. */
interface Original {
  readonly properties: Uint8Array;
  readonly views: Readonly<Record<string, string>>;
}

type Changes = { -readonly [Name in keyof BasicProperties]?: BasicProperties[Name] | null };

/** The number of headers that did not fit in the consumer's frame size. */
const OMITTED_HEADER = "x-flowmq-omitted-headers";

/** The bytes of a content header frame apart from its properties. */
const FRAMING_BYTES = 20;

const PERSISTENT = 2;

const NATIVE: Original = { properties: encodeProperties({ deliveryMode: PERSISTENT }), views: {} };

/** Caches the last message, because consecutive messages usually have equal headers. */
export class MessageRenderer {
  readonly #vhost: VirtualHost;
  readonly #bytesMax: number;
  #stored: string | undefined;
  #original = NATIVE;
  #queue = "";
  #headers: MessageHeaders = {};
  #headerCount = 0;
  #options: MessageOptions = {};
  #deliveryCount: number | undefined;
  #last: RenderedMessage | undefined;

  /** @param frameMax The connection's frame size, into which the properties must fit. */
  constructor(vhost: VirtualHost, frameMax: number) {
    this.#vhost = vhost;
    this.#bytesMax = frameMax - FRAMING_BYTES;
  }

  /** @param deliveryCount The value of the header `x-delivery-count`, if the message gets one. */
  render({ queue, headers, options }: StoredMessage, deliveryCount?: number): RenderedMessage {
    if (
      this.#last !== undefined && queue === this.#queue && deliveryCount === this.#deliveryCount &&
      options.priority === this.#options.priority && options.ttlMs === this.#options.ttlMs &&
      this.#areLastHeaders(headers)
    ) return this.#last;
    const topic = headers[TOPIC_HEADER];
    const rendered = {
      exchange: topic === undefined ? "" : this.#vhost.fromNative(topic),
      routingKey: headers[ROUTING_KEY_HEADER] ??
        (topic === undefined ? this.#vhost.fromNative(queue) : ""),
      properties: this.#propertiesOf(headers, options, deliveryCount),
    };
    this.#queue = queue;
    this.#headers = headers;
    this.#headerCount = Object.keys(headers).length;
    this.#options = options;
    this.#deliveryCount = deliveryCount;
    return this.#last = rendered;
  }

  #areLastHeaders(headers: MessageHeaders): boolean {
    if (headers === this.#headers) return true;
    let count = 0;
    for (const name in headers) {
      if (headers[name] !== this.#headers[name]) return false;
      count++;
    }
    return count === this.#headerCount;
  }

  #propertiesOf(
    headers: MessageHeaders,
    { priority, ttlMs }: MessageOptions,
    deliveryCount: number | undefined,
  ): Uint8Array {
    const stored = headers[PROPERTIES_HEADER];
    if (stored !== this.#stored) {
      this.#original = originalOf(stored);
      this.#stored = stored;
    }
    const { properties, views } = this.#original;
    const edits = new Edits(properties);
    for (const name in views) if (!Object.hasOwn(headers, name)) edits.setView(name, undefined);
    for (const name in headers) {
      if (headers[name] !== views[name] && !isInternal(name)) edits.setView(name, headers[name]);
    }
    if (this.#original === NATIVE) {
      if (priority !== undefined) edits.changes.priority = priority;
      if (ttlMs !== undefined) edits.changes.expiration = String(ttlMs);
    }
    const delayMs = appliedDelayMs(headers);
    if (delayMs !== undefined) edits.table.set(X_DELAY, negatedDelay(delayMs));
    const deaths = deathHeadersOf(headers, properties, this.#vhost);
    if (deaths !== undefined) {
      for (const [name, value] of deaths) edits.table.set(name, value);
      if (ttlMs === undefined) edits.changes.expiration = null;
    }
    if (deliveryCount !== undefined) edits.table.set("x-delivery-count", deliveryCount);
    return edits.encode(this.#bytesMax);
  }
}

function originalOf(stored: string | undefined): Original {
  if (stored === undefined) return NATIVE;
  try {
    const buffer = newBytes(Math.floor(stored.length * 3 / 4));
    const properties = buffer.subarray(0, buffer.setFromBase64(stored).written);
    checkProperties(new ByteReader(properties));
    return { properties, views: viewsOf(properties, propertyOf(properties, "headers")) };
  } catch {
    return NATIVE;
  }
}

/** Changes to encoded properties. Without any, the bytes stay as they are. */
class Edits {
  readonly #properties: Uint8Array;
  #changes: Changes | undefined;
  #table: Map<string, FieldValue> | undefined;

  constructor(properties: Uint8Array) {
    this.#properties = properties;
  }

  get changes(): Changes {
    return this.#changes ??= {};
  }

  /** The application headers, to be modified in place. */
  get table(): Map<string, FieldValue> {
    if (this.#table === undefined) {
      const encoded = encodedPropertyOf(this.#properties, "headers");
      this.#table = encoded === undefined ? new Map() : splitTable(encoded);
      this.changes.headers = this.#table;
    }
    return this.#table;
  }

  /**
   * Sets or removes the value that a view shows. A string too long for a property becomes a header.
   */
  setView(name: string, value: string | undefined): void {
    const property = VIEWED_PROPERTIES.get(name);
    if (property !== undefined) {
      const fits = value === undefined || utf8Length(value) <= SHORT_STRING_BYTES_MAX;
      this.changes[property] = fits ? value ?? null : null;
      if (fits) return;
    }
    if (value === undefined) this.table.delete(amqpHeaderName(name));
    else this.table.set(amqpHeaderName(name), value);
  }

  /** Omits headers with overlong names, and then the largest ones until the rest fit. */
  encode(bytesMax: number): Uint8Array {
    if (this.#changes === undefined && this.#properties.length <= bytesMax) return this.#properties;
    let omitted = 0;
    for (const name of this.#table?.keys() ?? []) {
      if (utf8Length(name) > SHORT_STRING_BYTES_MAX && this.table.delete(name)) omitted++;
    }
    const whole = editProperties(this.#properties, this.changes);
    if (omitted === 0 && whole.length <= bytesMax) return whole;
    const { table } = this;
    // Measure again, because the table has now lost any duplicate names, and has the marker.
    table.set(OMITTED_HEADER, 0);
    let excess = editProperties(this.#properties, this.changes).length - bytesMax;
    table.delete(OMITTED_HEADER);
    const bySize = Array.from(table, (entry) => {
      return { name: entry[0], bytes: encodeTable(new Map([entry])).length - 4 };
    }).sort((a, b) => b.bytes - a.bytes);
    for (const { name, bytes } of bySize) {
      if (excess <= 0) break;
      table.delete(name);
      excess -= bytes;
      omitted++;
    }
    table.set(OMITTED_HEADER, omitted);
    return editProperties(this.#properties, this.changes);
  }
}
