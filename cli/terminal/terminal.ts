/**
 * The world of a command: its streams, its environment, and Ctrl-C. Commands get it as an argument, so
 * that tests can play the terminal.
 *
 * @module
 */

import { colorMark, drawColors, safeLine, safeText } from "./safe_text.ts";
import { openScreen, type Screen, type ScreenEvents } from "./screen.ts";
import { sleep } from "./waiting.ts";

/** Colours text for a terminal, and leaves it as it is elsewhere. Only an {@linkcode Output} can write it. */
export interface Paint {
  bold(text: string): string;
  dim(text: string): string;
  red(text: string): string;
  green(text: string): string;
  yellow(text: string): string;
  cyan(text: string): string;
}

/**
 * One of the two streams a command writes to. Control characters could take a terminal over, so they are
 * shown as text. Only bytes that do not go to a terminal pass unchanged.
 */
export interface Output {
  /** Whether a person watches it. */
  readonly isTerminal: boolean;
  /** Columns of the terminal; 100 where there is none. */
  readonly columns: number;
  readonly paint: Paint;
  /** Writes one line at once; line ends and tabs in the text are shown as `\n` and `\t`. */
  line(text: string): void;
  /** Writes lines at once. */
  text(text: string): void;
  /** Replaces the line that the cursor is on: for terminals. */
  rewrite(text: string): void;
  /** Writes all of the bytes; resolves when the system has taken them. */
  write(bytes: Uint8Array): Promise<void>;
}

/** The world of a command. */
export interface Terminal {
  readonly stdin: ReadableStream<Uint8Array>;
  readonly stdinIsTerminal: boolean;
  readonly stdout: Output;
  readonly stderr: Output;
  environment(name: string): string | undefined;
  /** The names of all variables of the environment. */
  variableNames(): string[];
  /** Takes the whole terminal; absent where nobody can see it, or press keys. */
  readonly openScreen?: (events: ScreenEvents) => Promise<Screen>;
  /** Aborted by the first Ctrl-C or SIGTERM. */
  readonly interrupted: AbortSignal;
  /**
   * Calls back at each SIGHUP, by which services are told to read their files again. If a terminal has gone, that is a
   * Ctrl-C instead. Returns a function that ends this.
   */
  onReload(callback: () => void): () => void;
  /**
   * From now on Ctrl-C and SIGTERM end the process at once. For work that keeps the thread too busy to notice
   * them, and leaves nothing to tidy up.
   */
  endWhenInterrupted(): void;
}

const plain: Paint = {
  bold: (text) => text,
  dim: (text) => text,
  red: (text) => text,
  green: (text) => text,
  yellow: (text) => text,
  cyan: (text) => text,
};

/** The codes of ANSI that begin and end it. */
function between(begin: number, end: number): (text: string) => string {
  return (text) => colorMark(begin) + text + colorMark(end);
}

const colored: Paint = {
  bold: between(1, 22),
  dim: between(2, 22),
  red: between(31, 39),
  green: between(32, 39),
  yellow: between(33, 39),
  cyan: between(36, 39),
};

/** Chooses how text is marked up. */
export function paintFor(colors: boolean): Paint {
  return colors ? colored : plain;
}

/** Where a stream writes; `Deno.stdout` is one. */
export interface Sink {
  isTerminal(): boolean;
  write(bytes: Uint8Array): Promise<number>;
  writeSync(bytes: Uint8Array): number;
}

/**
 * Drops writes to a closed pipe. For stderr: a command ends with exit code 0 at a closed pipe, and a lost warning must not
 * end it before its work is done.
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

/** How soon a full pipe is tried again. */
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
      return 100; // stdin, stdout and stderr are no terminal after all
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
    const bytes = this.#encoder.encode(drawColors(text));
    for (let done = 0; done < bytes.length;) {
      try {
        done += this.#sink.writeSync(bytes.subarray(done));
      } catch (error) {
        // The pipe is full, and in non-blocking mode as another program shares it.
        if (!(error instanceof Deno.errors.WouldBlock)) throw error;
      }
    }
  }

  async write(given: Uint8Array): Promise<void> {
    const bytes = this.isTerminal
      ? this.#encoder.encode(drawColors(safeText(this.#decoder.decode(given))))
      : given;
    for (let done = 0; done < bytes.length;) {
      try {
        done += await this.#sink.write(bytes.subarray(done));
      } catch (error) {
        // As above; its reader may be slow.
        if (!(error instanceof Deno.errors.WouldBlock)) throw error;
        await sleep(fullPipeMs);
      }
    }
  }
}

/** Listens to a signal, if the system has it: on Windows, Deno refuses SIGTERM before 2.8. */
function listenTo(signal: Deno.Signal, heard: () => void): boolean {
  try {
    Deno.addSignalListener(signal, heard);
    return true;
  } catch {
    return false;
  }
}

/**
 * The terminal of this process. Takes SIGINT and SIGTERM over: the first asks the command to stop,
 * the second stops the process.
 */
export function processTerminal(exitAtOnce: () => void): Terminal {
  const controller = new AbortController();
  function interrupt(): void {
    if (controller.signal.aborted) exitAtOnce();
    controller.abort(new DOMException("Interrupted", "AbortError"));
  }
  const signals = (["SIGINT", "SIGTERM"] as const).filter((signal) => listenTo(signal, interrupt));
  const colors = !Deno.noColor;
  const countTerminals = () => {
    return [Deno.stdin, Deno.stdout, Deno.stderr].filter((one) => one.isTerminal()).length;
  };
  const terminals = countTerminals();
  return {
    onReload(callback) {
      if (Deno.build.os === "windows") return () => {};
      const hear = () => countTerminals() < terminals ? interrupt() : callback();
      Deno.addSignalListener("SIGHUP", hear);
      return () => Deno.removeSignalListener("SIGHUP", hear);
    },
    get stdin() {
      return Deno.stdin.readable;
    },
    stdinIsTerminal: Deno.stdin.isTerminal(),
    ...(Deno.stdin.isTerminal() && Deno.stdout.isTerminal() ? { openScreen } : {}),
    stdout: new StreamOutput(Deno.stdout, colors),
    stderr: new StreamOutput(ignoringClosedPipe(Deno.stderr), colors),
    environment: (name) => withoutPermission(() => Deno.env.get(name), undefined),
    variableNames: () => withoutPermission(() => Object.keys(Deno.env.toObject()), []),
    interrupted: controller.signal,
    endWhenInterrupted() {
      for (const signal of signals) Deno.removeSignalListener(signal, interrupt);
    },
  };
}

/** `deno run` may not let this program read the environment: then it is empty. */
function withoutPermission<T>(read: () => T, none: T): T {
  try {
    return read();
  } catch (error) {
    if (error instanceof Deno.errors.NotCapable) return none;
    throw error;
  }
}
