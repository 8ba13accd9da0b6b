/**
 * Reads a stream of text line by line.
 *
 * @module
 */

import { decodeTextStream, InvalidTextError } from "../../lib/text/decode_text.ts";

/** A line exceeds the maximum message size. */
export class LineTooLongError extends Error {
  override readonly name = "LineTooLongError";
  /** Starts at 1. */
  readonly lineNumber: number;

  constructor(lineNumber: number, lengthMax: number) {
    super(`Cannot read line ${lineNumber}: it is longer than ${lengthMax} characters`);
    this.lineNumber = lineNumber;
  }
}

/**
 * Splits a stream at `\n` or `\r\n`. The last line needs no terminator. A line longer than
 * `lengthMax` throws a {@linkcode LineTooLongError} after the preceding lines are yielded.
 *
 * @param source Names the stream in errors.
 * @param lengthOf Measures a part of a line.
 * @throws {InvalidTextError} If the stream is not text, or its lines end in `\r` alone.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const stream = new Blob(["one\r\n", "\ntw", "o"]).stream();
 * assertEquals(await Array.fromAsync(readLines(stream, "stdin", 100)), ["one", "", "two"]);
 * ```
 */
export async function* readLines(
  stream: AsyncIterable<Uint8Array>,
  source: string,
  lengthMax: number,
  lengthOf: (text: string) => number = (text) => text.length,
): AsyncGenerator<string> {
  let number = 1;
  let line = "";
  let length = 0;
  for await (const text of decodeTextStream(stream, source)) {
    const pieces = text.split("\n");
    for (const [index, piece] of pieces.entries()) {
      line += piece;
      length += lengthOf(piece);
      if (length > lengthMax) throw new LineTooLongError(number, lengthMax);
      if (index === pieces.length - 1) break;
      yield contentOf(line);
      line = "";
      length = 0;
      number++;
    }
  }
  if (number === 1 && contentOf(line).includes("\r")) {
    throw new InvalidTextError(source, "has lines that end in CR", "end them in LF or CRLF");
  }
  if (line !== "") yield contentOf(line);
}

/** After `cat` has joined files, any line can start with a byte order mark. */
function contentOf(line: string): string {
  return line.replace(/^\ufeff|\r$/g, "");
}
