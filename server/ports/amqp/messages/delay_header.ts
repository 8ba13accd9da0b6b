/**
 * Reads and writes the header `x-delay`, as RabbitMQ's delayed-message plug-in does.
 *
 * @module
 */

import { BinaryString, EncodedValue, type FieldValue } from "../codec/mod.ts";

export const X_DELAY = "x-delay";

/**
 * The value in whole milliseconds. It is `NaN` for a string that is no integer, and 0 for other
 * types.
 */
export function delayOf(value: FieldValue | undefined): number {
  if (typeof value === "number") return Math.trunc(value) || 0;
  if (value instanceof BinaryString) return NaN;
  const text = value instanceof Uint8Array ? new TextDecoder().decode(value) : value;
  if (typeof text !== "string") return 0;
  return /^[+-]?\d+$/.test(text) ? Number(text) : NaN;
}

/**
 * The value that consumers see. It has 32 bits if they suffice: older versions of Spring AMQP read
 * no other width, and pika and py-amqp have read negative 64-bit values as unsigned.
 */
export function negatedDelay(delayMs: number): FieldValue {
  if (delayMs > 2 ** 31) return -delayMs;
  const bytes = Uint8Array.of("I".charCodeAt(0), 0, 0, 0, 0);
  new DataView(bytes.buffer).setInt32(1, -delayMs);
  return new EncodedValue(bytes);
}
