/**
 * The text headers that show a message's AMQP properties and application headers to other clients.
 *
 * @module
 */

import { PROPERTIES_HEADER } from "../../../../format/feeds.ts";
import {
  BinaryString,
  Decimal,
  encodedPropertyOf,
  EncodedValue,
  type FieldTable,
  type FieldValue,
  isTable,
  propertyOf,
  SHORT_STRING_BYTES_MAX,
  Timestamp,
  utf8Of,
} from "../codec/mod.ts";

export { PROPERTIES_HEADER };

/**
 * Larger headers are not cached: an idle channel would keep them, outside the port's memory limit.
 */
export const CACHED_BYTES_MAX = 4_096;

/** The properties that have a view, by header name. HTTP uses the same names for the first two. */
const VIEWS = [
  ["content-type", "contentType"],
  ["content-encoding", "contentEncoding"],
  ["amqp.message-id", "messageId"],
  ["amqp.correlation-id", "correlationId"],
  ["amqp.reply-to", "replyTo"],
  ["amqp.type", "type"],
] as const;

export const VIEWED_PROPERTIES: ReadonlyMap<string, typeof VIEWS[number][1]> = new Map(VIEWS);

const ESCAPE = "amqp.header.";

/** Whether FlowMQ itself uses a header, which AMQP clients can then neither set nor see. */
export function isInternal(name: string): boolean {
  return name.startsWith("flowmq-");
}

/** The view's name for an application header. A reserved name gets a prefix. */
export function headerName(name: string): string {
  const isReserved = isInternal(name) || name.startsWith("amqp.") || name === "__proto__" ||
    VIEWED_PROPERTIES.has(name);
  return isReserved ? ESCAPE + name : name;
}

/** The inverse of {@linkcode headerName}. */
export function amqpHeaderName(name: string): string {
  return name.startsWith(ESCAPE) ? name.slice(ESCAPE.length) : name;
}

/** The view of a value. Tables and arrays become JSON, bytes Base64, and void the empty string. */
export function headerText(value: FieldValue): string {
  if (typeof value === "string") return value;
  const plain = plainOf(value);
  if (plain === null) return "";
  return typeof plain === "object" ? JSON.stringify(plain) : String(plain);
}

function plainOf(value: FieldValue): unknown {
  if (typeof value === "bigint") return String(value);
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Uint8Array) return value.toBase64();
  if (value instanceof BinaryString) return value.bytes.toBase64();
  if (value instanceof Timestamp) return plainOf(value.seconds);
  if (value instanceof Decimal) return Number(`${value.digits}e-${value.scale}`);
  if (value instanceof EncodedValue) return plainOf(value.decode());
  return isTable(value)
    ? Object.fromEntries(Array.from(value, ([name, item]) => [name, plainOf(item)]))
    : (value as readonly FieldValue[]).map(plainOf);
}

/** The views of valid properties, whose application headers are `table`. */
export function viewsOf(
  properties: Uint8Array,
  table: FieldTable | undefined,
): Record<string, string> {
  const views: Record<string, string> = {};
  for (const [name, property] of VIEWED_PROPERTIES) {
    const value = propertyOf(properties, property);
    if (value !== undefined) views[name] = value;
  }
  if (table !== undefined) {
    for (const [name, value] of table) views[headerName(name)] = headerText(value);
  }
  return views;
}

/**
 * The value of a view as an ordering or deduplication key. The view of a property shows all invalid
 * UTF-8 as U+FFFD, so the key of such a property is its bytes in hex. The padding makes that key
 * longer than any property, so it cannot equal the key of a valid one.
 */
export function keyOfView(headers: Readonly<Record<string, string>>, name: string): string {
  const property = VIEWED_PROPERTIES.get(name);
  if (property === undefined || !headers[name]!.includes("\ufffd")) return headers[name]!;
  const properties = Uint8Array.fromBase64(headers[PROPERTIES_HEADER]!);
  const bytes = encodedPropertyOf(properties, property)!.subarray(1);
  return utf8Of(bytes) ?? bytes.toHex().padEnd(SHORT_STRING_BYTES_MAX + 1, ".");
}
