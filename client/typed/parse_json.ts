/**
 * The JSON decoder of bodies, results, replies, progress and checkpoints. Other languages write
 * numbers that JavaScript cannot hold, such as 64-bit ids, and `JSON.parse()` would change them.
 *
 * @module
 */

import { isJsonObject } from "../../lib/runtime/realms.ts";
import { parseLossless } from "../../lib/text/lossless_json.ts";
import { argumentRangeError } from "../../lib/wire/mod.ts";
import { formatPath, type Path } from "./json.ts";

/**
 * Parses JSON. If the whole value is a number that is too large, it returns the text. A nested one
 * throws a `RangeError` when it is read, so a program that ignores that property is not affected.
 *
 * It skips a byte order mark, which editors on Windows put at the start of a file.
 */
export function parseJson(text: string): unknown {
  const json = text.startsWith("\ufeff") ? text.slice(1) : text;
  const value = JSON.parse(json);
  if (!hasUnsafeNumber(value)) return value;
  const exact = parseLossless(json);
  return isTooLarge(exact) ? text : withNumbers(exact, []);
}

/** This walk is several times faster than a search of the text. */
function hasUnsafeNumber(value: unknown): boolean {
  const pending = [value];
  while (pending.length > 0) {
    const part = pending.pop();
    if (typeof part === "number" && Math.abs(part) > Number.MAX_SAFE_INTEGER) return true;
    if (Array.isArray(part)) { for (const item of part) pending.push(item); }
    else if (isJsonObject(part)) { for (const name in part) pending.push(part[name]); }
  }
  return false;
}

/** The source text of a number that JavaScript would write differently. */
function sourceOf(part: unknown): string | undefined {
  const { isRawJSON } = JSON as { isRawJSON?(value: unknown): boolean };
  return isRawJSON?.(part) ? (part as { rawJSON: string }).rawJSON : undefined;
}

/** A fraction is never too large for having many digits, because its writer has rounded it too. */
function isTooLarge(part: unknown): boolean {
  const source = sourceOf(part);
  if (source === undefined) return false;
  if (/^-?\d{16,}$/.test(source) || !Number.isFinite(Number(source))) return true;
  const whole = /^-?\d{16,309}(?=\.0+$)/.exec(source)?.[0];
  if (whole === undefined) return false;
  // A writer of floats may pad with zeros, but its other digits are those of the float.
  const lastPlace = 10 ** /0*$/.exec(whole)![0].length;
  return Math.abs(Number(BigInt(whole) - BigInt(Number(whole)))) >= lastPlace;
}

/** Replaces the source texts in the result of `parseLossless()`. */
function withNumbers(value: unknown, path: Path): unknown {
  if (sourceOf(value) !== undefined) return Number(sourceOf(value));
  if (typeof value !== "object" || value === null) return value;
  for (const [name, part] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
    const get = (): never => {
      throw argumentRangeError(
        `Cannot read value${formatPath([...path, name])}: a JavaScript number cannot hold ` +
          `${sourceOf(part)!.slice(0, 40)}. Send it as a string, or parse a body from text()`,
      );
    };
    if (isTooLarge(part)) Object.defineProperty(value, name, { get });
    else Reflect.set(value, name, withNumbers(part, [...path, name]));
  }
  return value;
}
