/**
 * Reduces the output of the test processes to their progress, failures and skipped tests.
 *
 * @module
 */

import { stripVTControlCharacters } from "node:util";

/** The line that ends a test. That of a step is indented. */
const RESULT = /^(\s*)(\S.*) \.\.\. (ok|ignored|FAILED|cancelled)\b/;

/** The number of progress lines in a run. */
const PROGRESS_LINES = 20;

export class QuietOutput {
  readonly #files: ReadonlySet<string>;
  readonly #print: (line: string) => void;
  readonly #reached = new Set<string>();
  /** By process: the steps and the output of the running test, which matter only if it fails. */
  readonly #held: string[][] = [];
  #tests = 0;
  #progressLines = 0;

  constructor(files: readonly string[], print: (line: string) => void) {
    this.#files = new Set(files);
    this.#print = print;
  }

  /** Returns the receiver for the lines of one process. */
  forProcess(): (line: string) => void {
    const held: string[] = [];
    this.#held.push(held);
    return (line) => {
      const plain = stripVTControlCharacters(line);
      const [, indent, name = "", outcome] = RESULT.exec(plain) ?? [];
      const isNotice = outcome === "ignored" || / has been running for over /.test(plain);
      if (isNotice) this.#print(line);
      else held.push(line);
      if (indent !== "") return;
      if (outcome === "FAILED" || outcome === "cancelled") this.#print(held.join("\n"));
      held.length = 0;
      this.#count(name.split(":")[0]!);
    };
  }

  /** Prints the output of the tests that an interruption or a crash has ended. */
  printUnfinished(): void {
    for (const held of this.#held) if (held.length > 0) this.#print(held.join("\n"));
  }

  #count(file: string): void {
    this.#tests++;
    if (this.#files.has(file)) this.#reached.add(file);
    const [reached, total] = [this.#reached.size, this.#files.size];
    const due = Math.floor(PROGRESS_LINES * reached / total);
    // A run of a few files is over before progress matters.
    if (total < PROGRESS_LINES || due <= this.#progressLines) return;
    this.#progressLines = due;
    const seconds = Math.round(performance.now() / 1_000);
    this.#print(`file ${reached} of ${total}, ${this.#tests} tests (${seconds}s)`);
  }
}
