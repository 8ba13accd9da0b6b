/**
 * Encodes and decodes the results, progress and checkpoints of jobs.
 *
 * @module
 */

import {
  argumentRangeError,
  argumentTypeError,
  COMMAND_BOUNDS,
  concatBytes,
  decodeUtf8,
  encodeUtf8,
  ErrorCode,
  ResultType,
  utf8Length,
} from "../../lib/wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";
import { encodeBody, toJson } from "./message_body.ts";
import type { MessageSchema } from "./message_schema.ts";

const NO_VALUE = Uint8Array.of(ResultType.none);
const BYTES_PREFIX = Uint8Array.of(ResultType.bytes);
const TEXT_PREFIX = String.fromCharCode(ResultType.text);
const JSON_PREFIX = String.fromCharCode(ResultType.json);

/**
 * Encodes a result like a reply: strings and bytes unchanged, anything else as JSON.
 *
 * @param job Its id is for errors.
 * @throws {TypeError} when the value is not JSON-serializable.
 */
export function encodeResult(job: { readonly id: string }, value: unknown): Uint8Array {
  if (value === undefined) return NO_VALUE;
  let body: string | Uint8Array;
  try {
    body = encodeBody(value, "result");
  } catch (error) {
    throw notSerializable(`the result of job ${job.id}`, error);
  }
  if (typeof body !== "string") return concatBytes([BYTES_PREFIX, body]);
  return encodeUtf8((body === value ? TEXT_PREFIX : JSON_PREFIX) + body);
}

/** Decodes a result into the value that was passed to {@linkcode encodeResult}. */
export function decodeResult(
  result: Uint8Array,
  parse: (json: string) => unknown = JSON.parse,
): unknown {
  const [type] = result;
  if (type === ResultType.none) return undefined;
  try {
    // Decoding the type too preserves a leading byte order mark.
    if (type === ResultType.text) return decodeUtf8(result).slice(1);
    if (type === ResultType.json) return parse(decodeUtf8(result.subarray(1)));
  } catch {
    // The broker does not validate results, and another client may have encoded this one.
  }
  return new Uint8Array(result.subarray(1));
}

/** Throws an error with the code `messageTooLarge` if an encoded result exceeds `bytesMax`. */
export function checkResultSize(
  job: { readonly id: string },
  { length }: Uint8Array,
  bytesMax: number,
): void {
  if (length - 1 <= bytesMax) return;
  throw new FlowMQError(
    `Cannot store the result of job ${job.id}: it has ${length - 1} bytes, but the queue's ` +
      `resultBytesMax is ${bytesMax}. Raise it, or return a reference to the data`,
    { code: ErrorCode.messageTooLarge },
  );
}

/**
 * Validates a result as its readers will see it, and returns the schema's output.
 *
 * @throws {MessageInvalidError} when validation fails.
 */
export function validateResult<Result>(
  job: { readonly id: string },
  result: Uint8Array,
  schema: MessageSchema<Result>,
): Result | Promise<Result> {
  return schema.check(
    decodeResult(result),
    `The result of job ${job.id} does not match the schema`,
  );
}

/**
 * Encodes progress or a checkpoint as JSON.
 *
 * @throws {TypeError} when the value is not JSON-serializable.
 * @throws {RangeError} when it is too large.
 */
export function encodeJobValue(
  job: { readonly id: string },
  role: "progress" | "checkpoint",
  value: unknown,
): string {
  if (ArrayBuffer.isView(value)) {
    throw argumentTypeError(
      `Cannot store the ${role} of job ${job.id}: it is not JSON. Encode binary data as Base64`,
    );
  }
  let text: string;
  try {
    text = toJson(value, role);
  } catch (error) {
    throw notSerializable(`the ${role} of job ${job.id}`, error);
  }
  const bytesMax = COMMAND_BOUNDS[`${role}BytesMax`];
  if (utf8Length(text) <= bytesMax) return text;
  throw argumentRangeError(
    `Cannot store the ${role} of job ${job.id}: its JSON has ${utf8Length(text)} bytes, ` +
      `but the limit is ${bytesMax}`,
  );
}

function notSerializable(what: string, error: unknown): TypeError {
  // This replaces the error instead of wrapping it, because a failure reason includes all causes.
  const { message, cause } = error as Error;
  const problem = message.replace("Cannot publish a body that", "it");
  return argumentTypeError(
    `Cannot store ${what}: ${problem}`,
    cause === undefined ? {} : { cause },
  );
}
