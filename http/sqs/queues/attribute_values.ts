/**
 * Checks the values that attributes of queues can have.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { isJsonObject } from "../../../runtime/realms.ts";
import { SqsError } from "../protocol/errors.ts";

/** The error for a value that an attribute cannot have. */
export function badAttribute(name: string, reason?: string): SqsError {
  const why = reason === undefined ? "" : ` Reason: ${reason}`;
  return new SqsError("InvalidAttributeValue", `Invalid value for the parameter ${name}.${why}`);
}

/** A whole number. */
export function checkNumber(min: number, max: number) {
  return (text: string, name: string): string => {
    const number = /^\d{1,9}$/.test(text) ? Number(text) : NaN;
    if (number >= min && number <= max) return String(number);
    throw badAttribute(name);
  };
}

/** One of a few words. */
export function checkWord(...words: readonly string[]) {
  return (text: string, name: string): string => {
    if (words.includes(text)) return text;
    throw badAttribute(name);
  };
}

/** A boolean in any case: Python and .NET write `True`. */
export function checkBoolean(text: string, name: string): string {
  return checkWord("false", "true")(text.toLowerCase(), name);
}

/** Whether two JSON objects differ only in white space and the order of their members. */
export function isSameObject(one: string, other: string): boolean {
  return isDeepStrictEqual(readObject(one), readObject(other));
}

/** An object in JSON, or nothing. It stays as it was written. */
export function checkObject(text: string, name: string): string {
  if (text === "" || readObject(text) !== undefined) return text;
  throw badAttribute(name);
}

/** Reads an object from JSON; `undefined` if it is none. */
export function readObject(text: string): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return isJsonObject(value) ? value : undefined;
  } catch {
    return undefined;
  }
}
