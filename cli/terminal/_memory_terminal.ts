/**
 * An in-memory terminal for tests, with preset input and captured output.
 *
 * @module
 */

import type { Clock } from "../../lib/runtime/runtime.ts";
import { concatBytes } from "../../lib/wire/mod.ts";
import { type Sink, StreamOutput, type Terminal } from "./terminal.ts";

export class MemoryOutput extends StreamOutput {
  readonly #sink: MemorySink;

  constructor(isTerminal = false) {
    const sink = new MemorySink(isTerminal);
    super(sink, true);
    this.#sink = sink;
  }

  override get columns(): number {
    return 100;
  }

  /** Simulates a reader that has closed the pipe, as `head` does. */
  set isClosed(isClosed: boolean) {
    this.#sink.isClosed = isClosed;
  }

  get bytes(): Uint8Array {
    return concatBytes(this.#sink.chunks);
  }

  /** All output as text. */
  get all(): string {
    return this.#sink.chunks.map((chunk) => new TextDecoder().decode(chunk)).join("");
  }

  get lines(): string[] {
    const lines = this.all.split("\n");
    if (lines.at(-1) === "") lines.pop();
    return lines;
  }
}

class MemorySink implements Sink {
  readonly #isTerminal: boolean;
  readonly chunks: Uint8Array[] = [];
  isClosed = false;

  constructor(isTerminal: boolean) {
    this.#isTerminal = isTerminal;
  }

  isTerminal(): boolean {
    return this.#isTerminal;
  }

  write(bytes: Uint8Array): Promise<number> {
    return Promise.try(() => this.writeSync(bytes));
  }

  writeSync(bytes: Uint8Array): number {
    if (this.isClosed) throw new Deno.errors.BrokenPipe("Broken pipe");
    this.chunks.push(bytes.slice());
    return bytes.length;
  }
}

/** {@linkcode Terminal} for tests. */
export class MemoryTerminal implements Terminal {
  readonly stdin: ReadableStream<Uint8Array>;
  readonly stdinIsTerminal: boolean;
  readonly stdout: MemoryOutput;
  stdoutIsPipe = false;
  readonly stderr = new MemoryOutput();
  clock: Clock | undefined;
  readonly #controller = new AbortController();
  readonly #variables: Record<string, string>;

  constructor(
    options: {
      stdin?: string | Uint8Array | ReadableStream<Uint8Array>;
      variables?: Readonly<Record<string, string>>;
      isTerminal?: boolean;
      clock?: Clock;
    } = {},
  ) {
    const { stdin } = options;
    this.stdinIsTerminal = stdin === undefined;
    this.stdin = stdin instanceof ReadableStream ? stdin : ReadableStream.from(
      stdin === undefined
        ? []
        : [typeof stdin === "string" ? new TextEncoder().encode(stdin) : stdin],
    );
    this.stdout = new MemoryOutput(options.isTerminal);
    this.clock = options.clock;
    this.#variables = { ...options.variables };
  }

  environment(name: string): string | undefined {
    return this.#variables[name];
  }

  setVariable(name: string, value: string): void {
    this.#variables[name] = value;
  }

  variableNames(): string[] {
    return Object.keys(this.#variables);
  }

  get interrupted(): AbortSignal {
    return this.#controller.signal;
  }

  exitOnInterrupt(): void {}

  onReload(): () => void {
    return () => {};
  }

  /** Simulates Ctrl-C. */
  interrupt(): void {
    this.#controller.abort(new DOMException("Interrupted", "AbortError"));
  }
}
