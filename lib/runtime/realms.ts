/**
 * Type checks that work across JavaScript realms.
 *
 * Each realm has its own built-in classes, and `instanceof` recognizes only the current realm's.
 * Programs encounter other realms implicitly in Jest and Vitest with jsdom, in Electron, and in
 * `node:vm`.
 *
 * @module
 */

/** Whether a value is a `Uint8Array`, which includes Node's `Buffer`. */
export function isBytes(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array || isNamed(value, "Uint8Array");
}

/** Whether a parsed JSON value is an object, and not an array or `null`. */
export function isJsonObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

export function isDate(value: unknown): value is Date {
  return isNamed(value, "Date");
}

export function isError(value: unknown): value is Error {
  return value instanceof Error || isNamed(value, "Error");
}

export function isAbortSignal(value: unknown): value is AbortSignal {
  return isNamed(value, "AbortSignal");
}

/** The built-in type of a value, such as `Map` or `Undefined`. */
export function typeNameOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/**
 * Formats a rejected value for an error message, so that `"5"` is not mistaken for the number 5.
 */
export function showValue(value: unknown): string {
  if (typeof value === "string") return `the string ${JSON.stringify(value)}`;
  if (typeof value === "bigint") return `${value}n`;
  const isObject = typeof value === "object" && value !== null || typeof value === "function";
  return isObject ? `of type ${typeNameOf(value)}` : String(value);
}

function isNamed(value: unknown, name: string): boolean {
  return Object.prototype.toString.call(value) === `[object ${name}]`;
}
