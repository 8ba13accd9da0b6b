/**
 * The properties of a message. They travel as the bytes of the content header after the body size:
 * two bytes of flags, then the values that are set. Single values are decoded on demand.
 *
 * @module
 */

import { ByteReader, ByteWriter, NO_BYTES, syntaxError } from "./bytes.ts";
import { type FieldTable, readTable, skipTable, writeTable } from "./field_table.ts";
import type { FieldValues } from "./method_codec.ts";
import { PROPERTY_FIELDS } from "./methods.ts";

export type BasicProperties = {
  readonly [Field in typeof PROPERTY_FIELDS[number] as Field[0]]?:
    | FieldValues[Field[1]]
    | undefined;
};

export type PropertyName = keyof BasicProperties;

type PropertyType = typeof PROPERTY_FIELDS[number][1];

/** The encoding of a message without properties. */
export const NO_PROPERTIES: Uint8Array = new Uint8Array(2);

const TYPES: readonly PropertyType[] = PROPERTY_FIELDS.map(([, type]) => type);
const INDEXES = new Map<PropertyName, number>(PROPERTY_FIELDS.map(([name], i) => [name, i]));

/** Reused by `seek()`, which runs several times for each message. */
const cursor = new ByteReader(NO_BYTES);

function flagOf(index: number): number {
  return 0x8000 >> index;
}

/**
 * Validates properties, including the headers, without allocating. The channel does this for every
 * published message.
 *
 * @throws {AmqpError} `SYNTAX_ERROR`, as do the other functions for malformed bytes.
 */
export function checkProperties(reader: ByteReader): void {
  const flags = reader.short();
  if ((flags & 3) !== 0) throw syntaxError(`unknown property flags in 0x${flags.toString(16)}`);
  for (let i = 0; i < TYPES.length; i++) {
    if ((flags & flagOf(i)) === 0) continue;
    if (TYPES[i] === "table") skipTable(reader);
    else skip(reader, TYPES[i]!);
  }
  if (reader.at < reader.end) {
    throw syntaxError(`${reader.end - reader.at} extra bytes follow the message properties`);
  }
}

/** Decodes one property. Invalid UTF-8 in a string becomes U+FFFD. */
export function propertyOf<Name extends PropertyName>(
  properties: Uint8Array,
  name: Name,
): BasicProperties[Name] | undefined {
  const index = INDEXES.get(name)!;
  return seek(properties, index) ? read(cursor, TYPES[index]!) as BasicProperties[Name] : undefined;
}

/** A view of one encoded property, including its length prefix. See `splitTable()` for headers. */
export function encodedPropertyOf(
  properties: Uint8Array,
  name: PropertyName,
): Uint8Array | undefined {
  const index = INDEXES.get(name)!;
  if (!seek(properties, index)) return undefined;
  const start = cursor.at;
  skip(cursor, TYPES[index]!);
  return properties.subarray(start, cursor.at);
}

export function encodeProperties(properties: BasicProperties): Uint8Array {
  return editProperties(NO_PROPERTIES, properties);
}

/** Returns a copy in which `changes` are set, or removed if `null`. The others keep their bytes. */
export function editProperties(
  properties: Uint8Array,
  changes: { readonly [Name in PropertyName]?: BasicProperties[Name] | null },
): Uint8Array {
  const reader = new ByteReader(properties);
  const writer = new ByteWriter();
  const oldFlags = reader.short();
  let flags = 0;
  writer.reserve(2);
  for (let i = 0; i < TYPES.length; i++) {
    const [name, type] = PROPERTY_FIELDS[i]!;
    const change = changes[name];
    const start = reader.at;
    const wasSet = (oldFlags & flagOf(i)) !== 0;
    if (wasSet) skip(reader, type);
    if (change === null || (change === undefined && !wasSet)) continue;
    flags |= flagOf(i);
    if (change === undefined) writer.raw(properties.subarray(start, reader.at));
    else if (typeof change === "string") writer.shortstr(change);
    else if (typeof change === "object") writeTable(writer, change);
    else if (type === "octet") writer.octet(change);
    else writer.longlong(change);
  }
  writer.bytes[0] = flags >> 8;
  writer.bytes[1] = flags;
  return writer.written();
}

/** Moves `cursor` to a property, and returns whether it is set. */
function seek(properties: Uint8Array, index: number): boolean {
  const flags = properties[0]! << 8 | properties[1]!;
  if ((flags & flagOf(index)) === 0) return false;
  cursor.bytes = properties;
  cursor.at = 2;
  cursor.end = properties.length;
  for (let i = 0; i < index; i++) if ((flags & flagOf(i)) !== 0) skip(cursor, TYPES[i]!);
  return true;
}

function skip(reader: ByteReader, type: PropertyType): void {
  if (type === "shortstr") reader.skip(reader.octet());
  else if (type === "table") reader.skip(reader.long());
  else reader.skip(type === "octet" ? 1 : 8);
}

function read(reader: ByteReader, type: PropertyType): string | number | FieldTable {
  if (type === "shortstr") return reader.lossyShortstr();
  if (type === "table") return readTable(reader);
  return type === "octet" ? reader.octet() : reader.longlong();
}
