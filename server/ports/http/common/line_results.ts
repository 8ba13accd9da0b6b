/**
 * The results of a bulk publish that the sender has not read yet.
 *
 * Many HTTP clients read the response only after they have sent the whole request, so backpressure
 * would deadlock them. Results are similar to each other and are kept compressed. Past a limit they
 * are only counted.
 *
 * @module
 */

import { deflateRawSync, inflateRawSync } from "node:zlib";
import { annotate, fieldsOf, named, partial, type TypeOf, uint } from "./json_schema.ts";
import * as shapes from "./shapes.ts";

/** The members that the error of a bulk publish adds to a problem. */
export const lineOutcome = {
  "line?": annotate(uint, "The first rejected line, counted from 1. All earlier lines are stored."),
  "storedLines?": annotate([uint], "The later lines that are stored."),
  "maybeStoredLines?": annotate([uint], "The lines that may or may not be stored."),
};

export type LineProblem = TypeOf<typeof lineProblem>;
const lineProblem = { ...fieldsOf(shapes.problem), ...lineOutcome };

export const lineResult = named("LineResult", {
  ...partial(shapes.receipt),
  "error?": lineProblem,
  "omitted?": annotate(
    { lines: uint, stored: uint },
    "Replaces the receipts of this many lines, because too many receipts were unread.",
  ),
}, "The result of one line: the fields of a receipt, or omitted. An error ends the response.");

/** The limit for buffered results after compression. A receipt compresses to about six bytes. */
const RESULTS_BYTES_MAX = 4 * 1024 * 1024;

/** How many characters are compressed together, and later sent as one chunk. */
const BLOCK_LENGTH = 64 * 1024;

const encoder = new TextEncoder();

/** A bounded FIFO of result lines. */
export class LineResults {
  readonly #bytesMax: number;
  readonly #blocks: Uint8Array[] = [];
  #bytes = 0;
  #tail = "";
  #omitted = 0;

  constructor(bytesMax: number = RESULTS_BYTES_MAX) {
    this.#bytesMax = bytesMax;
  }

  /** The memory that the results hold. */
  get bytes(): number {
    return this.#bytes + this.#tail.length;
  }

  /** True at 75% of the limit, so that the response can start before any results are omitted. */
  get isNearlyFull(): boolean {
    return this.#bytes >= this.#bytesMax * 0.75;
  }

  add(receipt: object): void {
    if (this.#bytes >= this.#bytesMax) return void this.#omitted++;
    this.#endOmission();
    this.#tail += `${JSON.stringify(receipt)}\n`;
    if (this.#tail.length < BLOCK_LENGTH) return;
    // The copy releases zlib's larger output buffer.
    const block = new Uint8Array(deflateRawSync(this.#tail));
    this.#blocks.push(block);
    this.#bytes += block.length;
    this.#tail = "";
  }

  /** Adds the last line, which is never omitted. */
  end(result: object): void {
    this.#endOmission();
    this.#tail += `${JSON.stringify(result)}\n`;
  }

  /** Removes and returns the oldest block of lines; `undefined` if there are none. */
  take(): Uint8Array | undefined {
    const block = this.#blocks.shift();
    if (block !== undefined) {
      this.#bytes -= block.length;
      return inflateRawSync(block);
    }
    this.#endOmission();
    const tail = this.#tail;
    this.#tail = "";
    return tail === "" ? undefined : encoder.encode(tail);
  }

  #endOmission(): void {
    if (this.#omitted === 0) return;
    const omitted = { lines: this.#omitted, stored: this.#omitted };
    this.#tail += `${JSON.stringify({ omitted })}\n`;
    this.#omitted = 0;
  }
}
