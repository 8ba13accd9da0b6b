/**
 * Decodes the text columns of the outbox table. SQLite's text can contain any bytes.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";

/** The value of a text column: a string, or its bytes in UTF-8. */
export type ColumnText = string | Uint8Array;

/** Decodes a value, and replaces invalid bytes. */
export function decodeColumn(value: ColumnText): string {
  return typeof value === "string" ? value : lenient.decode(value);
}

/** @throws {TypeError} when the value is not valid UTF-8. */
export function checkedColumn(column: string, value: ColumnText): string {
  try {
    return typeof value === "string" ? value : strict.decode(value);
  } catch {
    throw argumentTypeError(`Cannot publish a row: its ${column} column is not valid UTF-8`);
  }
}

const lenient = new TextDecoder("utf-8", { ignoreBOM: true });
const strict = new TextDecoder("utf-8", { ignoreBOM: true, fatal: true });
