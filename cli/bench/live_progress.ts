/**
 * The progress line of a running benchmark.
 *
 * @module
 */

import { formatCount } from "../terminal/format.ts";
import { ProgressLine } from "../terminal/progress.ts";
import type { Output } from "../terminal/terminal.ts";

/** The refresh interval, which is also the window over which the rate is computed. */
const intervalMs = 500;

/** Shows the current stage and its progress. */
export class LiveProgress implements Disposable {
  readonly #line: ProgressLine;
  readonly #timer: number | undefined;
  #what = "";
  #done: () => number = () => 0;
  #before = 0;

  constructor(output: Output) {
    this.#line = new ProgressLine(output);
    // `setInterval()` returns a number in some versions of Deno and an object in others.
    if (output.isTerminal) this.#timer = Number(setInterval(() => this.#show(), intervalMs));
  }

  /** Starts a new stage. */
  stage(what: string, done: () => number): void {
    this.#what = what;
    this.#done = done;
    this.#before = 0;
    this.#line.update(() => what);
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#line.clear();
  }

  #show(): void {
    const done = this.#done();
    const rate = Math.max(0, done - this.#before) / (intervalMs / 1_000);
    this.#before = done;
    this.#line.update(() =>
      done === 0
        ? this.#what
        : `${this.#what}: ${formatCount(done)} messages, ${formatCount(rate)} /s`
    );
  }
}
