/**
 * Encodes and decodes methods by their fields in `METHODS`. The methods that are sent for each
 * message have their own code, which is several times faster.
 *
 * @module
 */

import { AmqpError } from "./amqp_error.ts";
import type { ByteReader, ByteWriter } from "./bytes.ts";
import { type FieldTable, readTable, writeTable } from "./field_table.ts";
import { type MethodKind, METHODS } from "./methods.ts";

/** The value of each field type of the specification. */
export interface FieldValues {
  readonly bit: boolean;
  readonly octet: number;
  readonly short: number;
  readonly long: number;
  readonly longlong: number;
  readonly timestamp: number;
  readonly shortstr: string;
  readonly longstr: Uint8Array;
  readonly table: FieldTable;
}

type Fields = Readonly<Record<string, Exclude<keyof FieldValues, "timestamp">>>;

type Arguments<F extends Fields> = {
  readonly [Name in Exclude<keyof F, `reserved${number}`>]: FieldValues[F[Name]];
};

/** A method with its arguments, except the reserved ones. */
export type Method = {
  [Kind in MethodKind]: { readonly kind: Kind } & Arguments<typeof METHODS[Kind]["fields"]>;
}[MethodKind];

export type MethodOf<Kind extends MethodKind> = Extract<Method, { readonly kind: Kind }>;

const KINDS = new Map<number, MethodKind>(
  Object.entries(METHODS).map(([kind, { id }]) => [id, kind as MethodKind]),
);

/**
 * Reads the payload of a method frame. The result shares no memory with the reader.
 *
 * @throws {AmqpError} If the method is malformed or unknown.
 */
export function readMethod(reader: ByteReader): Method {
  const id = reader.long();
  switch (id) {
    case METHODS["basic.publish"].id: {
      reader.short();
      const exchange = reader.shortstr();
      const routingKey = reader.shortstr();
      const bits = reader.octet();
      const mandatory = (bits & 1) !== 0;
      const immediate = (bits & 2) !== 0;
      return { kind: "basic.publish", exchange, routingKey, mandatory, immediate };
    }
    case METHODS["basic.ack"].id: {
      const deliveryTag = reader.longlong();
      return { kind: "basic.ack", deliveryTag, multiple: (reader.octet() & 1) !== 0 };
    }
    case METHODS["basic.deliver"].id: {
      const consumerTag = reader.shortstr();
      const deliveryTag = reader.longlong();
      const redelivered = (reader.octet() & 1) !== 0;
      const exchange = reader.shortstr();
      const routingKey = reader.shortstr();
      return { kind: "basic.deliver", consumerTag, deliveryTag, redelivered, exchange, routingKey };
    }
    case METHODS["basic.nack"].id: {
      const deliveryTag = reader.longlong();
      const bits = reader.octet();
      const multiple = (bits & 1) !== 0;
      const requeue = (bits & 2) !== 0;
      return { kind: "basic.nack", deliveryTag, multiple, requeue };
    }
    case METHODS["basic.reject"].id: {
      const deliveryTag = reader.longlong();
      return { kind: "basic.reject", deliveryTag, requeue: (reader.octet() & 1) !== 0 };
    }
    case METHODS["basic.get"].id: {
      reader.short();
      const queue = reader.shortstr();
      return { kind: "basic.get", queue, noAck: (reader.octet() & 1) !== 0 };
    }
  }
  const kind = KINDS.get(id);
  if (kind !== undefined) return readFields(reader, kind);
  throw new AmqpError("NOT_IMPLEMENTED", `unknown method ${id & 0xffff} of class ${id >>> 16}`);
}

/** Writes the payload of a method frame. */
export function writeMethod(writer: ByteWriter, method: Method): void {
  switch (method.kind) {
    case "basic.deliver":
      writer.long(METHODS["basic.deliver"].id);
      writer.shortstr(method.consumerTag);
      writer.longlong(method.deliveryTag);
      writer.octet(method.redelivered ? 1 : 0);
      writer.shortstr(method.exchange);
      writer.shortstr(method.routingKey);
      return;
    case "basic.ack":
      writer.long(METHODS["basic.ack"].id);
      writer.longlong(method.deliveryTag);
      writer.octet(method.multiple ? 1 : 0);
      return;
    case "basic.publish":
      writer.long(METHODS["basic.publish"].id);
      writer.short(0);
      writer.shortstr(method.exchange);
      writer.shortstr(method.routingKey);
      writer.octet((method.mandatory ? 1 : 0) | (method.immediate ? 2 : 0));
      return;
    case "basic.nack":
      writer.long(METHODS["basic.nack"].id);
      writer.longlong(method.deliveryTag);
      writer.octet((method.multiple ? 1 : 0) | (method.requeue ? 2 : 0));
      return;
    case "basic.return":
      writer.long(METHODS["basic.return"].id);
      writer.short(method.replyCode);
      writer.shortstr(method.replyText);
      writer.shortstr(method.exchange);
      writer.shortstr(method.routingKey);
      return;
    case "basic.get-ok":
      writer.long(METHODS["basic.get-ok"].id);
      writer.longlong(method.deliveryTag);
      writer.octet(method.redelivered ? 1 : 0);
      writer.shortstr(method.exchange);
      writer.shortstr(method.routingKey);
      writer.long(method.messageCount);
      return;
    default:
      writer.long(METHODS[method.kind].id);
      writeFields(writer, method);
  }
}

/** Reads the fields of any method. Consecutive bits share an octet, lowest bit first. */
export function readFields(reader: ByteReader, kind: MethodKind): Method {
  const fields: Fields = METHODS[kind].fields;
  const method: Record<string, unknown> = { kind };
  let bits = 0;
  let bit = 0;
  for (const name in fields) {
    const type = fields[name]!;
    let value: unknown;
    if (type === "bit") {
      if (bit === 0) bits = reader.octet();
      value = (bits & 1 << bit) !== 0;
    } else if (type === "table") value = readTable(reader);
    // A peer may truncate a reply text within a character.
    else value = name === "replyText" ? reader.lossyShortstr() : reader[type]();
    bit = type === "bit" ? bit + 1 : 0;
    if (!name.startsWith("reserved")) method[name] = value;
  }
  return method as Method;
}

/** Writes the fields of any method. Reserved fields are 0 or empty. */
export function writeFields(writer: ByteWriter, method: Method): void {
  const fields: Fields = METHODS[method.kind].fields;
  let bit = 0;
  for (const name in fields) {
    const type = fields[name]!;
    const value = (method as Readonly<Record<string, unknown>>)[name];
    if (type === "bit") {
      if (bit === 0) writer.octet(0);
      if (value) writer.bytes[writer.length - 1]! |= 1 << bit;
    } else if (type === "table") writeTable(writer, value as FieldTable);
    else if (type === "shortstr") writer.shortstr((value ?? "") as string);
    else if (type === "longstr") writer.longstr((value ?? "") as Uint8Array | string);
    else writer[type]((value ?? 0) as number);
    bit = type === "bit" ? bit + 1 : 0;
  }
}
