/**
 * The `--raft-trace` file. Lines are buffered and flushed a few times per second, so that tracing
 * costs a busy node little. A killed process loses the end of its trace.
 *
 * @module
 */

import { denoUnrefClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { repeat } from "../../lib/runtime/waiting.ts";

/** The buffer is flushed when it reaches this size. */
const bufferBytesMax = 64 * 1024;

const flushIntervalMs = 200;

export class TraceFile implements Disposable {
  readonly #file: Deno.FsFile;
  readonly #stop: () => void;
  readonly #encoder = new TextEncoder();
  readonly #onFailed: (error: unknown) => void;
  #hasFailed = false;
  #lines: string[] = [];
  #length = 0;

  /**
   * Opens or creates the file for appending. After a write error, such as a full disk, tracing
   * stops and `onFailed` is called. The node keeps running.
   */
  constructor(path: string, onFailed: (error: unknown) => void) {
    this.#onFailed = onFailed;
    this.#file = Deno.openSync(path, { append: true, create: true });
    this.#stop = repeat(denoUnrefClock, flushIntervalMs, () => this.flush());
  }

  /** Appends a line. `line` must not include a line ending. */
  write(line: string): void {
    if (this.#hasFailed) return;
    this.#lines.push(line);
    this.#length += line.length;
    if (this.#length >= bufferBytesMax) this.flush();
  }

  flush(): void {
    if (this.#lines.length === 0) return;
    const bytes = this.#encoder.encode(this.#lines.join("\n") + "\n");
    this.#lines = [];
    this.#length = 0;
    try {
      for (let done = 0; done < bytes.length;) done += this.#file.writeSync(bytes.subarray(done));
    } catch (error) {
      this.#hasFailed = true;
      this.#onFailed(error);
    }
  }

  [Symbol.dispose](): void {
    this.#stop();
    this.flush();
    this.#file.close();
  }
}
