/**
 * A progress line that is updated in place.
 *
 * @module
 */

import { oneLine } from "./format.ts";
import type { Output } from "./terminal.ts";

/** The minimum time between updates. */
const intervalMs = 100;

/** Shows one self-overwriting line on a terminal, and does nothing on any other output. */
export class ProgressLine implements Disposable {
  readonly #output: Output;
  readonly #now: () => number;
  #shownAt = -Infinity;
  #shown = false;

  constructor(output: Output, now: () => number = () => performance.now()) {
    this.#output = output;
    this.#now = now;
  }

  /** Updates the line. Updates are throttled, and `text` is not called for a skipped one. */
  update(text: () => string): void {
    if (!this.#output.isTerminal) return;
    const now = this.#now();
    if (now - this.#shownAt < intervalMs) return;
    this.#shownAt = now;
    this.#shown = true;
    // A line wider than the terminal would wrap, and leave remnants when it is overwritten.
    this.#output.rewrite(oneLine(text(), this.#output.columns - 1));
  }

  /** Prints a line that later updates do not overwrite. */
  print(text: string): void {
    this.clear();
    this.#output.line(text);
  }

  /** Erases the line before other output is written. */
  clear(): void {
    if (!this.#shown) return;
    this.#shown = false;
    this.#shownAt = -Infinity;
    this.#output.rewrite("");
  }

  [Symbol.dispose](): void {
    this.clear();
  }
}
