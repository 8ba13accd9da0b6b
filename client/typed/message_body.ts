/**
 * Message bodies: strings, bytes and JSON values.
 *
 * @module
 */

import { isBytes } from "../../lib/runtime/realms.ts";
import { BODY, serializationError, toJson, type ValueSource } from "./json.ts";

/**
 * A message body: a string, a `Uint8Array`, or plain JSON data. Publishing throws a `TypeError` for
 * a value that would not arrive as it is, such as one with a `Date`, a `Map` or a class instance.
 */
export type MessageBody =
  | string
  | Uint8Array
  | number
  | boolean
  | null
  // Only `any` accepts objects whose type is an interface.
  // deno-lint-ignore no-explicit-any
  | { readonly [name: string]: any; readonly then?: never };

/** A body that is already serialized. It gets no type mark, so readers parse it if it is JSON. */
export class SerializedBody<Data extends string | Uint8Array = string | Uint8Array> {
  constructor(readonly data: Data) {}
}

/**
 * Encodes a body, a result or a reply as a string or bytes.
 *
 * @throws {TypeError} when it would not arrive as it is.
 */
export function encodeBody(body: unknown, source: ValueSource = BODY): string | Uint8Array {
  if (typeof body === "string") {
    if (body.isWellFormed()) return body;
    throw serializationError(
      source,
      "has a lone surrogate, which UTF-8 cannot represent. Replace it with toWellFormed()",
    );
  }
  if (body instanceof SerializedBody) return body.data;
  return isBytes(body) ? body : toJson(body, source);
}
