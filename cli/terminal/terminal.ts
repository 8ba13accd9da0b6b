/**
 * A command's I/O: its streams, environment and signals. Commands receive it as an argument, so
 * that tests can substitute it.
 *
 * @module
 */

import type { Clock } from "../../lib/runtime/runtime.ts";
import { colorMark, renderColors, safeLine, safeText } from "./safe_text.ts";
import { openScreen, type Screen, type ScreenEvents } from "./screen.ts";
import { sleep } from "./waiting.ts";

/**
 * Colors text for a terminal, and leaves it unchanged otherwise. The result must be written through
 * an {@linkcode Output}.
 */
export interface Paint {
  bold(text: string): string;
  dim(text: string): string;
  red(text: string): string;
  green(text: string): string;
  yellow(text: string): string;
  cyan(text: string): string;
}

/**
 * stdout or stderr. Control characters are escaped, because they could take over a terminal. Only
 * raw bytes written to a non-terminal pass unchanged.
 */
export interface Output {
  readonly isTerminal: boolean;
  /** The terminal's width, or 100 if the output is not a terminal. */
  readonly columns: number;
  readonly paint: Paint;
  /** Writes one line synchronously. Newlines and tabs in the text are shown as `\n` and `\t`. */
  line(text: string): void;
  /** Writes multi-line text synchronously. */
  text(text: string): void;
  /** Overwrites the current line. For terminals only. */
  rewrite(text: string): void;
  /** Writes all of the bytes, and resolves when the OS has accepted them. */
  write(bytes: Uint8Array): Promise<void>;
}

export interface Terminal {
  readonly stdin: ReadableStream<Uint8Array>;
  readonly stdinIsTerminal: boolean;
  readonly stdout: Output;
  /** Whether stdout is a pipe or a socket, whose buffer accepts bytes that may never be read. */
  readonly stdoutIsPipe: boolean;
  readonly stderr: Output;
  environment(name: string): string | undefined;
  /** The names of all environment variables. */
  variableNames(): string[];
  /** Enters full-screen mode. Absent unless both stdin and stdout are terminals. */
  readonly openScreen?: (events: ScreenEvents) => Promise<Screen>;
  /** Aborted by the first Ctrl-C or SIGTERM. */
  readonly interrupted: AbortSignal;
  /** Replaces the system clock for the timeouts and polls of a command and its client. */
  readonly clock?: Clock | undefined;
  /**
   * Calls back on each SIGHUP, the conventional reload signal. A SIGHUP caused by a lost terminal
   * counts as Ctrl-C instead. Returns a function that removes the listener.
   */
  onReload(callback: () => void): () => void;
  /**
   * Makes Ctrl-C and SIGTERM kill the process immediately. For work that blocks the event loop and
   * needs no cleanup.
   */
  exitOnInterrupt(): void;
}

export function paintFor(colors: boolean): Paint {
  /** Wraps text in two ANSI codes. */
  const style = (begin: number, end: number) => (text: string): string =>
    colors ? colorMark(begin) + text + colorMark(end) : text;
  return {
    bold: style(1, 22),
    dim: style(2, 22),
    red: style(31, 39),
    green: style(32, 39),
    yellow: style(33, 39),
    cyan: style(36, 39),
  };
}

/** A write target, such as `Deno.stdout`. */
export interface Sink {
  isTerminal(): boolean;
  write(bytes: Uint8Array): Promise<number>;
  writeSync(bytes: Uint8Array): number;
}

/**
 * Wraps a sink so that writes to a closed pipe are dropped. Used for stderr: a closed pipe
 * otherwise ends a command with exit code 0, and an unwritable warning must not cut its work short.
 */
export function ignoringClosedPipe(sink: Sink): Sink {
  const drop = (error: unknown, bytes: Uint8Array): number => {
    if (error instanceof Deno.errors.BrokenPipe) return bytes.length;
    throw error;
  };
  return {
    isTerminal: () => sink.isTerminal(),
    write: (bytes) => sink.write(bytes).catch((error) => drop(error, bytes)),
    writeSync(bytes) {
      try {
        return sink.writeSync(bytes);
      } catch (error) {
        return drop(error, bytes);
      }
    },
  };
}

/** The retry delay for a full pipe. */
const fullPipeMs = 5;

/** {@linkcode Output} on a stream of the process. */
export class StreamOutput implements Output {
  readonly #sink: Sink;
  readonly #encoder = new TextEncoder();
  readonly #decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  readonly isTerminal: boolean;
  readonly paint: Paint;

  constructor(sink: Sink, colors: boolean) {
    this.#sink = sink;
    this.isTerminal = sink.isTerminal();
    this.paint = paintFor(this.isTerminal && colors);
  }

  get columns(): number {
    if (!this.isTerminal) return 100;
    try {
      return Deno.consoleSize().columns || 100;
    } catch {
      return 100; // no standard stream is a terminal after all
    }
  }

  line(text: string): void {
    this.#put(safeLine(text) + "\n");
  }

  text(text: string): void {
    this.#put(safeText(text));
  }

  rewrite(text: string): void {
    this.#put(`\r${safeLine(text)}\x1b[K`);
  }

  #put(text: string): void {
    const bytes = this.#encoder.encode(renderColors(text));
    for (let done = 0; done < bytes.length;) {
      try {
        done += this.#sink.writeSync(bytes.subarray(done));
      } catch (error) {
        // Retry if the pipe is full and another program that shares it has made it non-blocking.
        if (!(error instanceof Deno.errors.WouldBlock)) throw error;
      }
    }
  }

  async write(given: Uint8Array): Promise<void> {
    const bytes = this.isTerminal
      ? this.#encoder.encode(renderColors(safeText(this.#decoder.decode(given))))
      : given;
    for (let done = 0; done < bytes.length;) {
      try {
        done += await this.#sink.write(bytes.subarray(done));
      } catch (error) {
        // Retry a full non-blocking pipe as `#put()` does, but sleep first, because the reader may
        // be slow.
        if (!(error instanceof Deno.errors.WouldBlock)) throw error;
        await sleep(fullPipeMs);
      }
    }
  }
}

/**
 * Returns this process's terminal. The first SIGINT or SIGTERM interrupts the command, and the
 * second exits the process.
 */
export function processTerminal(exitImmediately: () => void): Terminal {
  const controller = new AbortController();
  function interrupt(): void {
    if (controller.signal.aborted) exitImmediately();
    controller.abort(new DOMException("Interrupted", "AbortError"));
  }
  const signals = ["SIGINT", "SIGTERM"] as const;
  for (const signal of signals) Deno.addSignalListener(signal, interrupt);
  const colors = !Deno.noColor;
  const countTerminals = () => {
    return [Deno.stdin, Deno.stdout, Deno.stderr].filter((one) => one.isTerminal()).length;
  };
  const terminals = countTerminals();
  return {
    onReload(callback) {
      if (Deno.build.os === "windows") return () => {};
      const onHangup = () => countTerminals() < terminals ? interrupt() : callback();
      Deno.addSignalListener("SIGHUP", onHangup);
      return () => Deno.removeSignalListener("SIGHUP", onHangup);
    },
    get stdin() {
      return Deno.stdin.readable;
    },
    stdinIsTerminal: Deno.stdin.isTerminal(),
    ...(Deno.stdin.isTerminal() && Deno.stdout.isTerminal() ? { openScreen } : {}),
    stdout: new StreamOutput(Deno.stdout, colors),
    get stdoutIsPipe() {
      // Loaded on demand, because the module slows the start of every command.
      const stats = process.getBuiltinModule("node:fs").fstatSync(1);
      return !stats.isFile() && !stats.isCharacterDevice();
    },
    stderr: new StreamOutput(ignoringClosedPipe(Deno.stderr), colors),
    environment: (name) => withoutPermission(() => Deno.env.get(name), undefined),
    variableNames: () => withoutPermission(() => Object.keys(Deno.env.toObject()), []),
    interrupted: controller.signal,
    exitOnInterrupt() {
      for (const signal of signals) Deno.removeSignalListener(signal, interrupt);
    },
  };
}

/** Treats the environment as empty if `deno run` has not granted access to it. */
function withoutPermission<T>(read: () => T, none: T): T {
  try {
    return read();
  } catch (error) {
    if (error instanceof Deno.errors.NotCapable) return none;
    throw error;
  }
}
