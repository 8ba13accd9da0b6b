/**
 * Prints a table of any length in constant memory.
 *
 * @module
 */

import { type Column, formatTable } from "./format.ts";
import type { Output } from "./terminal.ts";

/** The rows that are aligned with each other. */
const BLOCK_ROWS = 1_000;

export class TableWriter {
  readonly #output: Output;
  readonly #paintTitle: (text: string) => string;
  readonly #placeholder: string;
  #rows: (readonly string[])[] = [];
  #hasTitles = false;

  /** @param placeholder Stands for an empty cell. */
  constructor(
    readonly titles: readonly (string | Column)[],
    output: Output,
    paintTitle: (text: string) => string,
    placeholder = "",
  ) {
    this.#output = output;
    this.#paintTitle = paintTitle;
    this.#placeholder = placeholder;
  }

  add(row: readonly string[]): void {
    if (this.#rows.length === BLOCK_ROWS) this.#write(() => true);
    this.#rows.push(row);
  }

  /** Prints the remaining rows. A table of one block omits the columns that are always empty. */
  end(): void {
    if (this.#rows.length === 0) return;
    this.#write((column) => this.#hasTitles || this.#rows.some((row) => row[column]));
  }

  #write(isShown: (column: number) => boolean): void {
    const shown = [...this.titles.keys()].filter(isShown);
    const cells = this.#rows.map((row) => shown.map((at) => row[at] || this.#placeholder));
    const lines = formatTable(shown.map((at) => this.titles[at]!), cells, this.#paintTitle);
    this.#output.text(lines.slice(this.#hasTitles ? 1 : 0).join("\n") + "\n");
    this.#hasTitles = true;
    this.#rows = [];
  }
}
