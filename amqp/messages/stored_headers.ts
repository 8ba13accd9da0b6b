/**
 * Converts between AMQP properties and the encoded headers of a stored message, bytes to bytes.
 * Strings and objects in between would be the largest cost of a message with its own id.
 *
 * @module
 */

import { ROUTING_KEY_HEADER, TOPIC_HEADER } from "../../queue/format/topic.ts";
import { encodeUtf8, isUtf8 } from "../../wire/format/bytes.ts";
import { decodeTextMap } from "../../wire/format/cbor.ts";
import type { MessageHeaders } from "../../wire/mod.ts";
import {
  ByteReader,
  checkProperties,
  lossyUtf8Of,
  propertyIndexOf,
  readValue,
  seekProperty,
} from "../codec/mod.ts";
import { fromBase64, writeBase64 } from "./base64.ts";
import { TextMapReader, TextMapWriter } from "./text_map.ts";
import { headerName, headerText, PROPERTIES_HEADER, VIEWED_PROPERTIES } from "./views.ts";

/** What the headers of an AMQP message are made from. */
export interface Published {
  /** The topic of the exchange; `undefined` for the default exchange. */
  readonly topic: string | undefined;
  readonly routingKey: string;
  readonly properties: Uint8Array;
}

const VIEWS = Array.from(
  VIEWED_PROPERTIES,
  ([name, property]) => ({ name: encodeUtf8(name), index: propertyIndexOf(property) }),
);
const TABLE_INDEX = propertyIndexOf("headers");
const LONG_STRING = "S".charCodeAt(0);

const PROPERTIES_NAME = encodeUtf8(PROPERTIES_HEADER);
const TOPIC_NAME = encodeUtf8(TOPIC_HEADER);
const ROUTING_KEY_NAME = encodeUtf8(ROUTING_KEY_HEADER);

/** Up to this many names, searching a list is faster than filling a set. */
const LISTED_NAMES_MAX = 16;

const writer = new TextMapWriter();

/** The encoded headers of a message with valid properties. */
export function storedHeadersOf({ topic, routingKey, properties }: Published): Uint8Array {
  writeViews(properties);
  writer.copy(PROPERTIES_NAME);
  writeBase64(properties, writer);
  if (topic !== undefined) {
    writer.copy(TOPIC_NAME);
    writer.text(topic);
  }
  writer.copy(ROUTING_KEY_NAME);
  writer.text(routingKey);
  return writer.toMap();
}

export function decodeHeaders(headers: Uint8Array): MessageHeaders {
  return decodeTextMap(headers, 0, headers.length);
}

/** The views of valid properties. */
export function viewsOf(properties: Uint8Array): MessageHeaders {
  writeViews(properties);
  return decodeHeaders(writer.toMap());
}

/**
 * The inverse of {@linkcode storedHeadersOf}, for the headers in `bytes[start..end)`.
 *
 * @returns `undefined` if it cannot have returned them: a native client has published
 *   or edited the message, or the node has added to its headers.
 */
export function publishedOf(bytes: Uint8Array, start: number, end: number): Published | undefined {
  try {
    const entry = new TextMapReader(bytes, start, end);
    const viewsStart = entry.at;
    let viewsEnd = viewsStart;
    while (entry.next() && !entry.isNamed(PROPERTIES_NAME)) viewsEnd = entry.at;
    if (viewsEnd === end) return undefined;
    const properties = fromBase64(bytes, entry.valueStart, entry.at);
    if (properties === undefined || !entry.next()) return undefined;
    const topic = entry.isNamed(TOPIC_NAME) ? entry.value() : undefined;
    if (topic !== undefined) entry.next();
    if (!entry.isNamed(ROUTING_KEY_NAME) || entry.at < end) return undefined;
    checkProperties(new ByteReader(properties));
    writeViews(properties);
    if (!writer.hasEntries(bytes, viewsStart, viewsEnd)) return undefined;
    return { topic, routingKey: entry.value(), properties };
  } catch {
    return undefined;
  }
}

/** Begins a map with the views. */
function writeViews(properties: Uint8Array): void {
  writer.begin();
  for (const { name, index } of VIEWS) {
    const reader = seekProperty(properties, index);
    if (reader === undefined) continue;
    writer.copy(name);
    const start = reader.skip(reader.octet());
    if (isUtf8(properties, start, reader.at)) writer.copy(properties, start, reader.at);
    else writer.text(lossyUtf8Of(properties, start, reader.at));
  }
  const reader = seekProperty(properties, TABLE_INDEX);
  if (reader === undefined) return;
  const listed: string[] = [];
  let others: Set<string> | undefined;
  for (const end = reader.long() + reader.at; reader.at < end;) {
    const name = reader.lossyShortstr();
    // Of duplicate names, the first counts.
    if (listed.includes(name) || others?.has(name)) {
      readValue(reader, 1);
      continue;
    }
    if (listed.length < LISTED_NAMES_MAX) listed.push(name);
    else (others ??= new Set()).add(name);
    writer.text(headerName(name));
    writeValue(reader);
  }
}

function writeValue(reader: ByteReader): void {
  const { bytes, at } = reader;
  if (reader.octet() === LONG_STRING) {
    const start = reader.skip(reader.long());
    if (isUtf8(bytes, start, reader.at)) return writer.copy(bytes, start, reader.at);
  }
  reader.at = at;
  const value = readValue(reader, 1);
  if (typeof value === "number" && value >= 0 && value === (value | 0)) writer.digits(value);
  else writer.text(headerText(value));
}
