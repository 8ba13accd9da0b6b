/**
 * Copies the arguments of a call that uses them only after a wait. The caller may reuse its buffers
 * and objects as soon as the call returns.
 *
 * @module
 */

import { isBytes, isDate } from "../../lib/runtime/realms.ts";
import { isPlainObject } from "./json.ts";
import { encodeBody, type MessageBody, SerializedBody } from "./message_body.ts";

/**
 * Returns a body that is published in the same way, and shares no memory with the caller.
 *
 * @throws {TypeError} when it would not arrive as it is.
 */
export function captureBody(body: unknown): MessageBody {
  if (typeof body === "string") return body;
  // The `slice()` of a Node.js `Buffer` does not copy.
  if (isBytes(body)) return new Uint8Array(body);
  const data = encodeBody(body);
  return new SerializedBody(typeof data === "string" ? data : new Uint8Array(data));
}

/**
 * Copies a message, or the options of a publish. Anything but a plain object is returned as it is:
 * it is a received message, or validation rejects it later.
 */
export function captureMessage<Message>(message: Message): Message {
  if (!isPlainObject(message)) return message;
  const { body, headers, at } = message;
  const copy: Record<string, unknown> = { ...message };
  if (body !== undefined) copy["body"] = captureBody(body);
  if (isPlainObject(headers)) copy["headers"] = { ...headers };
  if (isDate(at)) copy["at"] = at.getTime();
  return copy as Message;
}
