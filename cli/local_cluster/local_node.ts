/**
 * One node of a local cluster, run as a child process with its own ports, data directory and log
 * file. The node keeps its identity when the process is killed, paused or restarted.
 *
 * @module
 */

import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { TextLineStream } from "../terminal/std.ts";
import { CommandError } from "../terminal/failures.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { parseReadyLine } from "../node/ready_line.ts";
import type { SelfCommand } from "./self_command.ts";

export interface LocalNodeSettings {
  readonly id: number;
  readonly clientAddress: string;
  readonly peerAddress: string;
  readonly dataDirectory: string;
  /** The file that receives the process's stderr. */
  readonly logPath: string;
  /** All arguments, starting with `serve`. */
  readonly serveArguments: readonly string[];
  readonly program: SelfCommand;
  /** Extra environment variables. */
  readonly environment?: Readonly<Record<string, string>>;
}

function describeExit(status: Deno.CommandStatus): string {
  return status.signal === null ? `exit code ${status.code}` : status.signal;
}

export class LocalNode {
  readonly settings: LocalNodeSettings;
  #child: Deno.ChildProcess | undefined;
  /** Resolves when the process has exited and its output has been read. */
  #ended: Promise<Deno.CommandStatus> | undefined;
  #running = false;
  #lastLogLine = "";

  constructor(settings: LocalNodeSettings) {
    this.settings = settings;
  }

  get id(): number {
    return this.settings.id;
  }

  get clientAddress(): string {
    return this.settings.clientAddress;
  }

  /** True while the process is alive, even if it is paused. */
  get running(): boolean {
    return this.#running;
  }

  get pid(): number | undefined {
    return this.#running ? this.#child?.pid : undefined;
  }

  /**
   * Starts the process and waits for its ready line. If it exits first, the error includes its last
   * log line.
   */
  async start(): Promise<void> {
    if (this.#running) {
      throw new TypeError(`Cannot start node ${this.id}: it is already running`);
    }
    const { program, serveArguments, logPath, environment } = this.settings;
    const child = new Deno.Command(program.path, {
      args: [...program.args, ...serveArguments],
      env: { ...inheritedEnvironment(), ...environment },
      clearEnv: true,
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
      // Use a separate process group, so that Ctrl-C reaches only the parent and not the node.
      detached: true,
    }).spawn();
    this.#child = child;
    this.#running = true;
    const logged = this.#captureLog(child.stderr, logPath);
    const ready = Promise.withResolvers<boolean>();
    const read = readLinesOf(child.stdout, (line) => {
      if (parseReadyLine(line) !== undefined) ready.resolve(true);
    });
    this.#ended = child.status.then(async (status) => {
      this.#running = false;
      ready.resolve(false);
      await Promise.all([logged, read]);
      await child.stdin.close().catch(() => {});
      return status;
    });
    if (await ready.promise) return;
    const status = await this.#ended;
    throw new CommandError(
      `node ${this.id} did not start (${describeExit(status)}): ` +
        (this.#lastLogLine.replace(/^flowmq: /, "") || `see ${logPath}`),
      status.code === ExitCode.addressInUse || status.code === ExitCode.dataDirectory
        ? status.code
        : ExitCode.failed,
    );
  }

  /** Kills the process with SIGKILL. */
  kill(): Promise<void> {
    return this.#end("SIGKILL");
  }

  /** Sends SIGTERM, then SIGKILL after five seconds. */
  async stop(): Promise<void> {
    const timer = denoClock.setTimeout(() => this.#signal("SIGKILL"), 5_000);
    try {
      await this.#end("SIGTERM");
    } finally {
      denoClock.clearTimeout(timer);
    }
  }

  /** Suspends the process. Its connections stay open, but it does not respond. */
  pause(): void {
    this.#signal("SIGSTOP");
  }

  resume(): void {
    this.#signal("SIGCONT");
  }

  /** Waits for the process to exit, and returns a description of its exit status. */
  async ended(): Promise<string> {
    return this.#ended === undefined ? "not started" : describeExit(await this.#ended);
  }

  async #end(signal: Deno.Signal): Promise<void> {
    this.#signal(signal);
    if (signal !== "SIGKILL") this.#signal("SIGCONT"); // a paused process must resume to handle the signal
    await this.#ended;
  }

  #signal(signal: Deno.Signal): void {
    if (!this.#running) return;
    try {
      this.#child?.kill(signal);
    } catch (error) {
      // The process has just exited.
      if (!(error instanceof TypeError) && !(error instanceof Deno.errors.NotFound)) throw error;
    }
  }

  async #captureLog(stream: ReadableStream<Uint8Array>, path: string): Promise<void> {
    using file = await Deno.open(path, { create: true, append: true });
    const encoder = new TextEncoder();
    await readLinesOf(stream, (line) => {
      if (line.trim() !== "") this.#lastLogLine = line;
      try {
        file.writeSync(encoder.encode(line + "\n"));
      } catch {
        // The disk is full. Keep reading the log, or the node would block on its next line.
      }
    });
  }
}

async function readLinesOf(
  stream: ReadableStream<Uint8Array>,
  onLine: (line: string) => void,
): Promise<void> {
  const lines = (stream as ReadableStream<Uint8Array<ArrayBuffer>>)
    .pipeThrough(new TextDecoderStream())
    .pipeThrough(new TextLineStream());
  for await (const line of lines) onLine(line);
}

/**
 * Returns the environment without `FLOWMQ_` variables, so that only its arguments configure a node.
 */
export function inheritedEnvironment(): Record<string, string> {
  return Object.fromEntries(
    Object.entries(Deno.env.toObject()).filter(([name]) => !name.startsWith("FLOWMQ_")),
  );
}
