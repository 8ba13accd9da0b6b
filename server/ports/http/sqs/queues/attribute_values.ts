/**
 * Validators for queue attribute values.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { isJsonObject } from "../../../../../lib/runtime/realms.ts";
import { parseJsonPart } from "../../common/body.ts";
import { httpLimits } from "../../common/limits.ts";
import { SqsError } from "../protocol/errors.ts";

/** The error for an invalid attribute value. */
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

/** One of a fixed set of strings. */
export function checkEnum(...words: readonly string[]) {
  return (text: string, name: string): string => {
    if (words.includes(text)) return text;
    throw badAttribute(name);
  };
}

/** A boolean in any case: Python and .NET write `True`. */
export function checkBoolean(text: string, name: string): string {
  return checkEnum("false", "true")(text.toLowerCase(), name);
}

/** Whether two JSON objects differ only in white space and the order of their members. */
export function isSameObject(one: string, other: string): boolean {
  return isDeepStrictEqual(readObject(one), readObject(other));
}

/** A JSON object or an empty string, preserved verbatim. */
export function checkObject(text: string, name: string): string {
  if (text === "" || readGivenObject(text, name) !== undefined) return text;
  throw badAttribute(name);
}

/**
 * Parses a JSON object in a request parameter; `undefined` if the text is not one.
 *
 * @throws {RequestError} If it has too many values.
 */
export function readGivenObject(text: string, name: string): Record<string, unknown> | undefined {
  return readObject(text, name, httpLimits.policyValuesMax);
}

/** Like {@linkcode readGivenObject}, for a stored attribute, which is too short for the limit. */
export function readObject(
  text: string,
  name = "The attribute",
  valuesMax?: number,
): Record<string, unknown> | undefined {
  try {
    const value = parseJsonPart(text, name, valuesMax);
    return isJsonObject(value) ? value : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
