/**
 * The format of the relay's query results. Drivers and ORMs rename columns and convert types, and a
 * misread column would publish a wrong message. So the SQL packs each row into one ASCII string:
 *
 * ```text
 * flowmq,61,6d61696c73,-,end
 * ```
 *
 * Each field is hex, or `-` for NULL. The first is the letter `a`, which shows the text encoding.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";
import { type ColumnText, decodeColumn } from "./column_text.ts";

const START = "flowmq,";
const END = ",end";

/** SQLite can store text as UTF-16. */
const encodings = new Map([["61", "utf-8"], ["6100", "utf-16le"], ["0061", "utf-16be"]]);

/** The value of each ASCII character as a hex digit, or -1. */
const digits = Int8Array.from({ length: 128 }, (_, code) => {
  const digit = parseInt(String.fromCharCode(code), 16);
  return Number.isNaN(digit) ? -1 : digit;
});

/**
 * Returns the SQL for the only column of a result.
 *
 * @param letterA The SQL for the hex of the text `a`.
 * @param fields The SQL for the hex of each field, or for NULL.
 */
export function packedColumn(letterA: string, fields: readonly string[]): string {
  const parts = [letterA, ...fields.map((field) => `coalesce(${field}, '-')`)];
  return `'${START}' || ${parts.join(" || ',' || ")} || '${END}' AS flowmq`;
}

/** Reads the fields of a row in order. Throws a `TypeError` if the driver has altered the row. */
export class PackedRow {
  readonly #fields: readonly string[];
  readonly #encoding: string;
  #next = 1;

  /** `row` is an object or an array, with the packed column under any name. */
  constructor(row: unknown, fieldCount: number) {
    const values = typeof row === "object" && row !== null ? Object.values(row) : [row];
    const packed = values.find((value) => typeof value === "string" && value.startsWith(START));
    if (packed === undefined) throw unusable("a row lacks the text column flowmq");
    this.#fields = packed.slice(START.length, -END.length).split(",");
    const encoding = encodings.get(this.#fields[0]!);
    const isComplete = packed.endsWith(END) && this.#fields.length === fieldCount + 1;
    if (!isComplete || encoding === undefined) throw altered();
    this.#encoding = encoding;
  }

  bytes(): Uint8Array | null {
    const hex = this.#fields[this.#next++]!;
    if (hex === "-") return null;
    if (hex.length % 2 !== 0) throw altered();
    const bytes = new Uint8Array(hex.length / 2);
    for (let i = 0; i < bytes.length; i++) {
      const high = digits[hex.charCodeAt(2 * i)] ?? -1;
      const low = digits[hex.charCodeAt(2 * i + 1)] ?? -1;
      if (high < 0 || low < 0) throw altered();
      bytes[i] = high << 4 | low;
    }
    return bytes;
  }

  text(): ColumnText | null {
    const bytes = this.bytes();
    if (bytes === null || this.#encoding === "utf-8") return bytes;
    return new TextDecoder(this.#encoding, { ignoreBOM: true }).decode(bytes);
  }

  /** Reads a column that the table defines as `NOT NULL`. */
  required(column: string): ColumnText {
    const text = this.text();
    if (text !== null) return text;
    throw argumentTypeError(`Cannot read the outbox table: a row's ${column} is NULL. Set it`);
  }

  token(): string {
    return decodeColumn(this.required("token"));
  }

  /** Returns `NaN` for text that is not a number, which makes only this row invalid. */
  number(): number | null {
    const value = this.text();
    if (value === null) return null;
    const text = decodeColumn(value);
    return text.trim() === "" ? NaN : Number(text);
  }
}

/** Returns the rows in the result of a query function. */
export function rowsOf(result: unknown): unknown[] {
  const rows = Array.isArray(result) ? result : (result as { rows?: unknown } | undefined)?.rows;
  if (Array.isArray(rows)) return rows;
  throw unusable("it has no rows");
}

function altered(): TypeError {
  return unusable("the column flowmq is truncated or altered");
}

function unusable(problem: string): TypeError {
  return argumentTypeError(
    `Cannot use the result of the relay's query function: ${problem}. ` +
      "The function must return the rows, in an array or as { rows }, with their strings unchanged",
  );
}
