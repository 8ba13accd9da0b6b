/**
 * The progress line of a running benchmark.
 *
 * @module
 */

import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { repeat } from "../../lib/runtime/waiting.ts";
import { formatCount } from "../terminal/format.ts";
import { ProgressLine } from "../terminal/progress.ts";
import type { Output } from "../terminal/terminal.ts";

/** The refresh interval, which is also the window over which the rate is computed. */
const intervalMs = 500;

/** Shows the current stage and its progress. */
export class LiveProgress implements Disposable {
  readonly #line: ProgressLine;
  readonly #stop: (() => void) | undefined;
  #what = "";
  #done: () => number = () => 0;
  #before = 0;

  constructor(output: Output) {
    this.#line = new ProgressLine(output);
    if (output.isTerminal) this.#stop = repeat(denoClock, intervalMs, () => this.#show());
  }

  /** Starts a new stage. */
  stage(what: string, done: () => number): void {
    this.#what = what;
    this.#done = done;
    this.#before = 0;
    this.#line.update(() => what);
  }

  [Symbol.dispose](): void {
    this.#stop?.();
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
