/**
 * Buffered output for commands that print many lines.
 *
 * @module
 */

import { safeLine } from "./safe_text.ts";
import type { Output } from "./terminal.ts";

const BUFFER_LENGTH = 64 * 1024;

export class LineWriter {
  /** The number of bytes written so far. */
  bytes = 0;
  readonly #output: Output;
  #text = "";

  constructor(output: Output) {
    this.#output = output;
  }

  async line(text: string): Promise<void> {
    this.#text += safeLine(text) + "\n";
    if (this.#text.length >= BUFFER_LENGTH) await this.flush();
  }

  async flush(): Promise<void> {
    const chunk = new TextEncoder().encode(this.#text);
    await this.#output.write(chunk);
    this.#text = "";
    this.bytes += chunk.length;
  }
}
