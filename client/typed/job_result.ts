/**
 * Encodes and decodes the results, progress and checkpoints of jobs.
 *
 * @module
 */

import {
  argumentRangeError,
  COMMAND_BOUNDS,
  concatBytes,
  decodeUtf8,
  encodeUtf8,
  ResultType,
  utf8Length,
} from "../../lib/wire/mod.ts";
import { isBytes } from "../../lib/runtime/realms.ts";
import { andThen } from "../common/thenable.ts";
import { toJson } from "./json.ts";
import { encodeBody } from "./message_body.ts";
import type { MessageSchema } from "./message_schema.ts";
import { parseJson } from "./parse_json.ts";

/** The result of a handler that returns nothing. */
export const NO_VALUE: Uint8Array = Uint8Array.of(ResultType.none);

const NONE_PREFIX = String.fromCharCode(ResultType.none);
const BYTES_PREFIX = Uint8Array.of(ResultType.bytes);
const TEXT_PREFIX = String.fromCharCode(ResultType.text);
const JSON_PREFIX = String.fromCharCode(ResultType.json);

/** Returned in place of a result that a handler could not keep. The record gets its message. */
export class LostResultError extends TypeError {}

/**
 * Encodes a result like a reply: strings and bytes unchanged, anything else as JSON.
 *
 * @param job Its id is for errors.
 * @returns A promise if the schema is asynchronous.
 * @throws {TypeError} when the value would not arrive as it is.
 * @throws {MessageInvalidError} when validation fails.
 */
export function encodeResult(
  job: { readonly id: string },
  value: unknown,
  schema?: MessageSchema<unknown>,
): Uint8Array | Promise<Uint8Array> {
  if (value instanceof LostResultError) throw value;
  const source = { role: "result", job } as const;
  if (value !== undefined && typeof value !== "string" && !isBytes(value)) {
    const json = schema?.serialize(value, source, mismatchOf(job)) ?? toJson(value, source);
    return andThen(json, (text) => encodeUtf8(JSON_PREFIX + text));
  }
  let result: Uint8Array = NO_VALUE;
  if (typeof value === "string") result = encodeUtf8(TEXT_PREFIX + encodeBody(value, source));
  else if (value !== undefined) result = concatBytes([BYTES_PREFIX, value]);
  return andThen(schema && validateResult(job, result, schema), () => result);
}

/** Encodes the reason why a result cannot be stored, which the record then has in its place. */
export function encodeResultError({ message }: Error): Uint8Array {
  return encodeUtf8(NONE_PREFIX + message);
}

/** The reason that {@linkcode encodeResultError} has encoded, which may be truncated. */
export function resultErrorOf(result: Uint8Array | undefined): string | undefined {
  const isError = result?.[0] === ResultType.none && result.length > 1;
  return isError ? new TextDecoder().decode(result.subarray(1)) : undefined;
}

/** Decodes a result into the value that was passed to {@linkcode encodeResult}. */
export function decodeResult(
  result: Uint8Array,
  parse: (json: string) => unknown = parseJson,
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
  return schema.check(decodeResult(result), mismatchOf(job));
}

function mismatchOf(job: { readonly id: string }): string {
  return `The result of job ${job.id} does not match the schema`;
}

/**
 * Encodes progress or a checkpoint as JSON.
 *
 * @throws {TypeError} when the value would not arrive as it is.
 * @throws {RangeError} when it is too large.
 */
export function encodeJobValue(
  job: { readonly id: string },
  role: "progress" | "checkpoint",
  value: unknown,
): string {
  const text = toJson(value, { role, job });
  const bytesMax = COMMAND_BOUNDS[`${role}BytesMax`];
  if (utf8Length(text) <= bytesMax) return text;
  throw argumentRangeError(
    `Cannot store the ${role} of job ${job.id}: its JSON has ${utf8Length(text)} bytes, ` +
      `but the limit is ${bytesMax}`,
  );
}
