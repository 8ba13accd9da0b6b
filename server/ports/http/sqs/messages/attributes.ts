/**
 * Maps SQS message attributes to message headers and back.
 *
 * Attribute names cannot begin with `aws.`, so headers with that prefix store the extra data: the
 * types of non-string attributes, and the trace header.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { unescape } from "node:querystring";
import type { MessageHeaders } from "../../../../../client/mod.ts";
import { CHECKPOINT_HEADER } from "../../../../../format/job_record.ts";
import { DeadLetterHeader, TYPE_HEADER } from "../../../../../lib/wire/mod.ts";
import { badValue } from "../protocol/errors.ts";
import type { MessageAttribute } from "../protocol/shapes.ts";
import { isSqsText } from "./sqs_text.ts";

/**
 * The header that lists attribute types other than String, as in `size=Number photo=Binary.png`. As
 * in RFC 8187, a `*` marks a percent-encoded type: `to*=String.postal%20address`.
 */
const TYPES = "aws.attribute-types";

/** The header with the only system attribute that senders can set: the trace of AWS X-Ray. */
export const TRACE = "aws.trace-header";

/** The headers that a receive never returns. */
const HIDDEN: readonly string[] = [TYPE_HEADER, CHECKPOINT_HEADER, DeadLetterHeader.checkpoint];

const ATTRIBUTES_MAX = 10;

const NAME = /^(?!\.|(?:aws|amazon)\.)(?!.*\.(?:\.|$))[\w.-]{1,256}$/i;

const TYPE = /^(String|Number|Binary)(\..+)?$/s;
const TYPE_MAX = 256;

const NUMBER = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d{1,3})?$/i;

/** An attribute in the form that the digest needs. */
interface Value {
  readonly type: string;
  readonly value: string | Uint8Array;
}

/** Attributes by name, as in requests and responses. */
export type MessageAttributes = Readonly<Record<string, MessageAttribute>>;

/** The result of validating message attributes. */
export interface CheckedAttributes {
  readonly headers: MessageHeaders;
  readonly digest: string;
  /** Their contribution to the message size: names, types and values. */
  readonly bytes: number;
}

/**
 * Validates message attributes and converts them to headers.
 *
 * @throws {SqsError} If an attribute is invalid.
 */
export function checkAttributes(attributes: MessageAttributes): CheckedAttributes | undefined {
  const names = Object.keys(attributes);
  if (names.length === 0) return undefined;
  if (names.length > ATTRIBUTES_MAX) {
    throw badValue(
      `Number of message attributes [${names.length}] exceeds the allowed maximum [${ATTRIBUTES_MAX}].`,
    );
  }
  const headers: [string, string][] = [];
  const values = new Map<string, Value>();
  const types: string[] = [];
  let bytes = 0;
  for (const name of names) {
    const checked = checkAttribute(name, attributes[name]!);
    const { type, value } = checked;
    values.set(name, checked);
    headers.push([name, typeof value === "string" ? value : value.toBase64()]);
    if (type !== "String") types.push(writeType(name, type));
    bytes += name.length + bytesOf(type).length + bytesOf(value).length;
  }
  if (types.length > 0) headers.push([TYPES, types.join(" ")]);
  return { headers: Object.fromEntries(headers), digest: digestOf(values), bytes };
}

function checkAttribute(name: string, attribute: MessageAttribute): Value {
  if (!NAME.test(name)) {
    throw badValue(
      `Message (user) attribute name '${name}' is invalid. It can contain up to 256 letters, ` +
        'digits, "_", "-" and single inner periods, and must not begin with AWS. or Amazon.',
    );
  }
  if (HIDDEN.includes(name)) {
    throw badValue(`Message (user) attribute name '${name}' is reserved. Use another name.`);
  }
  const { DataType: type = "", StringValue: text, BinaryValue: binary } = attribute;
  if (!TYPE.test(type)) {
    throw badValue(
      `The message attribute '${name}' has an invalid message attribute type, the set of supported type prefixes is ` +
        "Binary, Number, and String.",
    );
  }
  if (type.length > TYPE_MAX || !isSqsText(type)) {
    throw badValue(
      `The type of message attribute '${name}' is invalid. It can have up to ${TYPE_MAX} of the characters that a ` +
        "message body can have.",
    );
  }
  const isBinary = type.startsWith("Binary");
  const value = isBinary ? binary : text;
  if (value === undefined || value === "") {
    throw badValue(
      `Message (user) attribute '${name}' must contain a non-empty value of type '${type}'.`,
    );
  }
  if (isBinary) {
    const bytes = bytesOfBase64(value);
    if (bytes !== undefined) return { type, value: bytes };
    throw badValue(`Message (user) attribute '${name}' is not valid Base64.`);
  }
  if (!isSqsText(value)) {
    throw badValue(`Message (user) attribute '${name}' has invalid characters.`);
  }
  if (type.startsWith("Number") && !NUMBER.test(value)) {
    throw badValue(`Can't cast the value of message (user) attribute '${name}' to a number.`);
  }
  return { type, value };
}

/** Builds a filter for the requested attributes; `undefined` if none are requested. */
export function attributeFilter(
  names: readonly string[] = [],
): ((name: string) => boolean) | undefined {
  if (names.length === 0) return undefined;
  const whole = new Set(names);
  if (whole.has("All") || whole.has("*")) return () => true;
  // `.*` yields the empty prefix, which matches every name.
  const prefixes = new Set(
    names.filter((name) => name.endsWith(".*")).map((name) => name.slice(0, -2)),
  );
  return (name) => whole.has(name) || prefixes.size > 0 && hasPrefix(name, prefixes);
}

/**
 * Looks up each prefix of the name instead of scanning `prefixes`, because names are short and a
 * request can list many prefixes.
 */
function hasPrefix(name: string, prefixes: ReadonlySet<string>): boolean {
  for (let end = 0; end <= name.length; end++) if (prefixes.has(name.slice(0, end))) return true;
  return false;
}

/** The attributes of a response, with their digest. */
export interface ResponseAttributes {
  readonly MessageAttributes: MessageAttributes;
  readonly MD5OfMessageAttributes: string;
}

/**
 * Converts the headers whose names are valid attribute names to attributes.
 *
 * @param isWanted Selects the attributes.
 * @returns `undefined` if none are selected.
 */
export function toResponseAttributes(
  headers: MessageHeaders,
  isWanted: (name: string) => boolean,
): ResponseAttributes | undefined {
  const shown: [string, MessageAttribute][] = [];
  const values = new Map<string, Value>();
  let types: ReadonlyMap<string, string> | undefined;
  for (const [name, text] of Object.entries(headers)) {
    if (!NAME.test(name) || !isWanted(name)) continue;
    types ??= readTypes(headers[TYPES]);
    const one = valueOf(text, types.get(name) ?? "String");
    values.set(name, one);
    shown.push([
      name,
      typeof one.value === "string"
        ? { StringValue: one.value, DataType: one.type }
        : { BinaryValue: one.value.toBase64(), DataType: one.type },
    ]);
  }
  if (values.size === 0) return undefined;
  return { MessageAttributes: Object.fromEntries(shown), MD5OfMessageAttributes: digestOf(values) };
}

function valueOf(text: string, type: string): Value {
  if (type.startsWith("Binary")) {
    const value = bytesOfBase64(text);
    if (value !== undefined) return { type, value };
  } else if (isSqsText(text)) return { type, value: text };
  return { type: "Binary", value: bytesOf(text) };
}

function writeType(name: string, type: string): string {
  return /^[!-~]+$/.test(type) ? `${name}=${type}` : `${name}*=${encodeURIComponent(type)}`;
}

/**
 * Parses the `TYPES` header. Invalid entries are skipped, because a publisher that does not use SQS
 * can set it to anything.
 */
function readTypes(text = ""): ReadonlyMap<string, string> {
  const types = new Map<string, string>();
  for (const one of text.split(" ")) {
    const [, name, isEncoded, written = ""] = /^([^*=]+)(\*)?=(.+)$/.exec(one) ?? [];
    const type = isEncoded ? unescape(written) : written;
    if (TYPE.test(type) && isSqsText(type)) types.set(name!, type);
  }
  return types;
}

/** The digest that SDKs check: over name, type and value of each attribute, with their lengths. */
function digestOf(attributes: ReadonlyMap<string, Value>): string {
  const hash = createHash("md5");
  const add = (part: string | Uint8Array) => {
    const bytes = bytesOf(part);
    const length = new Uint8Array(4);
    new DataView(length.buffer).setUint32(0, bytes.length);
    hash.update(length).update(bytes);
  };
  for (const name of [...attributes.keys()].sort()) {
    const { type, value } = attributes.get(name)!;
    add(name);
    add(type);
    hash.update(Uint8Array.of(typeof value === "string" ? 1 : 2));
    add(value);
  }
  return hash.digest("hex");
}

/** The digest of the system attributes that a message is sent with. */
export function digestOfTrace(trace: string): string {
  return digestOf(new Map([["AWSTraceHeader", { type: "String", value: trace }]]));
}

const encoder = new TextEncoder();

function bytesOf(value: string | Uint8Array): Uint8Array {
  return typeof value === "string" ? encoder.encode(value) : value;
}

function bytesOfBase64(text: string): Uint8Array | undefined {
  try {
    return Uint8Array.fromBase64(text);
  } catch {
    return undefined;
  }
}
