/**
 * Field tables, with the type letters of RabbitMQ's errata rather than those of the specification.
 *
 * Decoding drops the width of numbers: all of them become `number`, or `bigint` beyond 2^53.
 * Encoding writes integers as `l` and other numbers as `d`. To edit a table and keep its other
 * values exactly as sent, decode it with `splitTable()`.
 *
 * @module
 */

import { ByteReader, ByteWriter, syntaxError, utf8Of } from "./bytes.ts";

/** How deeply tables and arrays may nest. */
export const TABLE_DEPTH_MAX = 32;

/** A `Uint8Array` is a byte array (`x`), and `null` is void (`V`). */
export type FieldValue =
  | null
  | boolean
  | number
  | bigint
  | string
  | Uint8Array
  | BinaryString
  | Timestamp
  | Decimal
  | EncodedValue
  | readonly FieldValue[]
  | FieldTable;

/** Of duplicate names, the first counts, as in RabbitMQ. */
export type FieldTable = ReadonlyMap<string, FieldValue>;

export const EMPTY_TABLE: FieldTable = new Map();

/** A long string (`S`) that is not valid UTF-8. */
export class BinaryString {
  /** Distinguishes the type from `EncodedValue`. */
  declare readonly isString: true;

  constructor(readonly bytes: Uint8Array) {}
}

/** A timestamp (`T`). Nominally in seconds, but clients send any unit. */
export class Timestamp {
  constructor(readonly seconds: number | bigint) {}
}

/** A decimal (`D`): `digits / 10 ** scale`. */
export class Decimal {
  constructor(readonly scale: number, readonly digits: number) {}
}

/** A value in its wire form, starting with the type letter. Only `splitTable()` returns these. */
export class EncodedValue {
  constructor(readonly bytes: Uint8Array) {}

  decode(): FieldValue {
    return readValue(new ByteReader(this.bytes), 1);
  }
}

export function isTable(value: FieldValue | undefined): value is FieldTable {
  return value instanceof Map;
}

/** Decodes a table, including its length prefix. */
export function decodeTable(bytes: Uint8Array): FieldTable {
  return readTable(new ByteReader(bytes));
}

/** Encodes a table, including its length prefix. */
export function encodeTable(table: FieldTable): Uint8Array {
  const writer = new ByteWriter();
  writeTable(writer, table);
  return writer.written();
}

/** Decodes only the names of a table. The values are views of `bytes`. */
export function splitTable(bytes: Uint8Array): Map<string, EncodedValue> {
  const reader = new ByteReader(bytes);
  const table = new Map<string, EncodedValue>();
  enter(reader, 0);
  while (reader.at < reader.end) {
    const name = reader.lossyShortstr();
    const start = reader.at;
    skipValue(reader, 1);
    if (!table.has(name)) table.set(name, new EncodedValue(bytes.subarray(start, reader.at)));
  }
  return table;
}

/** Reads a table. The result shares no memory with the reader. */
export function readTable(reader: ByteReader, depth = 0): FieldTable {
  const outerEnd = enter(reader, depth);
  const table = new Map<string, FieldValue>();
  while (reader.at < reader.end) {
    const name = reader.lossyShortstr();
    const value = readValue(reader, depth + 1);
    if (!table.has(name)) table.set(name, value);
  }
  reader.end = outerEnd;
  return table;
}

/** Validates a table without allocating. `readTable()` accepts exactly the same tables. */
export function skipTable(reader: ByteReader, depth = 0): void {
  const outerEnd = enter(reader, depth);
  while (reader.at < reader.end) {
    reader.skip(reader.octet());
    skipValue(reader, depth + 1);
  }
  reader.end = outerEnd;
}

export function writeTable(writer: ByteWriter, table: FieldTable): void {
  const at = writer.reserve(4);
  for (const [name, value] of table) {
    writer.shortstr(name);
    writeValue(writer, value);
  }
  writer.endSized(at);
}

/** Limits the reader to a table or an array, and returns its previous end. */
function enter(reader: ByteReader, depth: number): number {
  if (depth >= TABLE_DEPTH_MAX) {
    throw syntaxError(`tables and arrays are nested more than ${TABLE_DEPTH_MAX} levels deep`);
  }
  const { end } = reader;
  const start = reader.skip(reader.long());
  reader.end = reader.at;
  reader.at = start;
  return end;
}

/** For conversions that need a `DataView`. */
const scratch = new DataView(new ArrayBuffer(8));

function readScratch(reader: ByteReader, length: 4 | 8): DataView {
  scratch.setUint32(0, reader.long());
  if (length === 8) scratch.setUint32(4, reader.long());
  return scratch;
}

function writeScratch(writer: ByteWriter): void {
  writer.long(scratch.getUint32(0));
  writer.long(scratch.getUint32(4));
}

function narrow(value: bigint): number | bigint {
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

function readValue(reader: ByteReader, depth: number): FieldValue {
  const type = String.fromCharCode(reader.octet());
  switch (type) {
    case "S": {
      const start = reader.skip(reader.long());
      return utf8Of(reader.bytes, start, reader.at) ?? new BinaryString(reader.copy(start));
    }
    case "t":
      return reader.octet() !== 0;
    case "b":
      return reader.octet() << 24 >> 24;
    case "B":
      return reader.octet();
    case "s":
    case "U":
      return reader.short() << 16 >> 16;
    case "u":
      return reader.short();
    case "I":
      return reader.long() | 0;
    case "i":
      return reader.long();
    case "l":
    case "L":
      return narrow(readScratch(reader, 8).getBigInt64(0));
    case "f":
      return readScratch(reader, 4).getFloat32(0);
    case "d":
      return readScratch(reader, 8).getFloat64(0);
    case "D":
      return new Decimal(reader.octet(), reader.long() | 0);
    case "T":
      return new Timestamp(narrow(readScratch(reader, 8).getBigUint64(0)));
    case "x":
      return reader.longstr();
    case "V":
      return null;
    case "F":
      return readTable(reader, depth);
    case "A": {
      const outerEnd = enter(reader, depth);
      const values: FieldValue[] = [];
      while (reader.at < reader.end) values.push(readValue(reader, depth + 1));
      reader.end = outerEnd;
      return values;
    }
    default:
      throw unknownType(type);
  }
}

/** The size of each fixed-size type, by its letter's code; otherwise -1. */
const SIZES = new Int8Array(256).fill(-1);
for (const [letters, size] of Object.entries({ V: 0, tbB: 1, sUu: 2, Iif: 4, D: 5, lLdT: 8 })) {
  for (const letter of letters) SIZES[letter.charCodeAt(0)] = size;
}

function skipValue(reader: ByteReader, depth: number): void {
  const code = reader.octet();
  if (SIZES[code] !== -1) return void reader.skip(SIZES[code]!);
  const type = String.fromCharCode(code);
  if (type === "S" || type === "x") return void reader.skip(reader.long());
  if (type === "F") return skipTable(reader, depth);
  if (type !== "A") throw unknownType(type);
  const outerEnd = enter(reader, depth);
  while (reader.at < reader.end) skipValue(reader, depth + 1);
  reader.end = outerEnd;
}

function unknownType(type: string): Error {
  return syntaxError(`a field table has the unknown value type ${JSON.stringify(type)}`);
}

function writeType(writer: ByteWriter, type: string): void {
  writer.octet(type.charCodeAt(0));
}

function writeValue(writer: ByteWriter, value: FieldValue): void {
  if (typeof value === "string" || value instanceof BinaryString) {
    writeType(writer, "S");
    writer.longstr(typeof value === "string" ? value : value.bytes);
  } else if (value === null) {
    writeType(writer, "V");
  } else if (typeof value === "boolean") {
    writeType(writer, "t");
    writer.octet(Number(value));
  } else if (typeof value === "number" && !Number.isSafeInteger(value)) {
    writeType(writer, "d");
    scratch.setFloat64(0, value);
    writeScratch(writer);
  } else if (typeof value !== "object" || value instanceof Timestamp) {
    writeType(writer, typeof value === "object" ? "T" : "l");
    scratch.setBigInt64(0, BigInt(typeof value === "object" ? value.seconds : value));
    writeScratch(writer);
  } else if (value instanceof Uint8Array) {
    writeType(writer, "x");
    writer.longstr(value);
  } else if (value instanceof Decimal) {
    writeType(writer, "D");
    writer.octet(value.scale);
    writer.long(value.digits);
  } else if (value instanceof EncodedValue) {
    writer.raw(value.bytes);
  } else if (isTable(value)) {
    writeType(writer, "F");
    writeTable(writer, value);
  } else {
    writeType(writer, "A");
    const at = writer.reserve(4);
    for (const item of value as readonly FieldValue[]) writeValue(writer, item);
    writer.endSized(at);
  }
}
