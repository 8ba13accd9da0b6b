/**
 * Runs command lines such as `seq 100 | flowmq pub numbers` in bash, with the program under test as
 * `flowmq`. `shell.log` in the shell's directory records every command line and its output.
 *
 * @module
 */

import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { until, waitSeconds } from "../waiting.ts";

/** Output is truncated to this length in messages and the log. */
const shownMax = 2_000;

/**
 * The timeout for commands whose duration depends on the CPU or the network, such as builds,
 * installations and simulations. It only detects a hang.
 */
export const longSeconds = 900;

/** The pause before a command line is repeated, because each start costs CPU time. */
const repeatMs = 300;

/** The result of a command line. */
export interface ShellResult {
  /** The exit code that bash reports. */
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** A running command line. */
export class ShellCommand implements AsyncDisposable {
  /** The output so far. */
  stdout = "";
  stderr = "";
  readonly #line: string;
  readonly #child: Deno.ChildProcess;
  readonly #result: Promise<ShellResult>;
  #ended = false;

  /** Created by {@linkcode Shell.start}. */
  constructor(line: string, child: Deno.ChildProcess, logPath: string) {
    this.#line = line;
    this.#child = child;
    const read = Promise.all([
      collect(child.stdout, (text) => this.stdout += text),
      collect(child.stderr, (text) => this.stderr += text),
    ]);
    this.#result = child.status.then(async ({ code, signal }) => {
      await read;
      this.#ended = true;
      const how = signal ?? `exit code ${code}`;
      Deno.writeTextFileSync(
        logPath,
        `$ ${line}\n${this.stdout.slice(-shownMax)}${this.stderr.slice(-shownMax)}[${how}]\n\n`,
        { append: true },
      );
      return { code, stdout: this.stdout, stderr: this.stderr };
    });
  }

  /** The PID of bash, or of the program itself after `exec flowmq …`. */
  get pid(): number {
    return this.#child.pid;
  }

  get hasEnded(): boolean {
    return this.#ended;
  }

  /** Waits until stdout matches a pattern. */
  async printed(pattern: RegExp, seconds: number = waitSeconds): Promise<RegExpExecArray> {
    let match: RegExpExecArray | null = null;
    await until(`\`${this.#line}\` prints ${pattern}`, () => {
      match = pattern.exec(this.stdout);
      if (match === null && this.#ended) {
        throw new Error(`\`${this.#line}\` ended without printing ${pattern}: ${this.#output()}`);
      }
      return match !== null;
    }, seconds);
    return match!;
  }

  /** Signals the process but not its children. */
  signal(signal: Deno.Signal): void {
    this.#child.kill(signal);
  }

  /** Waits for the process to exit. After the timeout, kills it and fails. */
  async result(seconds: number = waitSeconds): Promise<ShellResult> {
    const timer = setTimeout(() => this.#killAll(), seconds * 1_000);
    const started = performance.now();
    const result = await this.#result;
    clearTimeout(timer);
    if (performance.now() - started >= seconds * 1_000) {
      throw new Error(`\`${this.#line}\` did not end within ${seconds} s: ${this.#output()}`);
    }
    return result;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#killAll();
    await this.#result;
  }

  /** Kills the process and all its descendants. */
  #killAll(): void {
    try {
      Deno.kill(-this.#child.pid, "SIGKILL");
    } catch {
      // All have already exited.
    }
  }

  #output(): string {
    return `stdout ${JSON.stringify(this.stdout.slice(-shownMax))}, ` +
      `stderr ${JSON.stringify(this.stderr.slice(-shownMax))}`;
  }
}

/** Runs command lines in one directory and environment. */
export class Shell {
  readonly #directory: string;
  readonly #environment: Record<string, string>;

  private constructor(directory: string, environment: Record<string, string>) {
    this.#directory = directory;
    const inherited = Object.entries(Deno.env.toObject())
      .filter(([name]) => !name.startsWith("FLOWMQ_"));
    this.#environment = { ...Object.fromEntries(inherited), NO_COLOR: "1", ...environment };
  }

  /**
   * Opens a shell.
   *
   * @param directory The working directory. The program's wrapper is written there.
   */
  static async open(
    directory: string,
    program: SelfCommand,
    servers: readonly string[],
  ): Promise<Shell> {
    const bin = `${directory}/bin`;
    await Deno.mkdir(bin, { recursive: true });
    const words = [program.path, ...program.args].map(quote).join(" ");
    await writeScript(`${bin}/flowmq`, `#!/bin/sh\nexec ${words} "$@"\n`);
    return new Shell(directory, {
      PATH: `${bin}:${Deno.env.get("PATH") ?? ""}`,
      ...(servers.length === 0 ? {} : { FLOWMQ_SERVER: servers.join(",") }),
    });
  }

  /** Opens a shell without `flowmq`, in another environment. */
  static withoutProgram(directory: string, environment: Record<string, string>): Shell {
    return new Shell(directory, environment);
  }

  /** Starts a command line. */
  start(line: string): ShellCommand {
    const child = new Deno.Command("bash", {
      args: ["-c", line],
      cwd: this.#directory,
      env: this.#environment,
      clearEnv: true,
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
      detached: true,
    }).spawn();
    return new ShellCommand(line, child, `${this.#directory}/shell.log`);
  }

  /** Runs a command line to completion. */
  async run(line: string, seconds: number = waitSeconds): Promise<ShellResult> {
    return await this.start(line).result(seconds);
  }

  /** Runs a command line that must succeed. @returns Its output. */
  async output(line: string, seconds: number = waitSeconds): Promise<string> {
    const { code, stdout, stderr } = await this.run(line, seconds);
    if (code !== 0) {
      throw new Error(`\`${line}\` ended with exit code ${code}: ${stderr || stdout}`);
    }
    return stdout;
  }

  /** Repeats a command line until its result is the expected one, by default until it succeeds. */
  async until(
    what: string,
    line: string,
    isExpected = (result: ShellResult): boolean => result.code === 0,
  ): Promise<void> {
    await until(what, async () => {
      if (isExpected(await this.run(line))) return true;
      await sleep(repeatMs);
      return false;
    });
  }
}

/**
 * Writes from a child process. If this process opened the file, a process that another test file
 * forks could inherit the descriptor, and running the script would fail with ETXTBSY.
 */
async function writeScript(path: string, text: string): Promise<void> {
  const args = ["-c", 'printf %s "$1" > "$0" && chmod 755 "$0"', path, text];
  const { success } = await new Deno.Command("sh", { args, stderr: "inherit" }).output();
  if (!success) throw new Error(`Cannot write ${path}`);
}

function quote(word: string): string {
  return `'${word.replaceAll("'", `'\\''`)}'`;
}

async function collect(
  stream: ReadableStream<Uint8Array>,
  add: (text: string) => void,
): Promise<void> {
  const decoder = new TextDecoder();
  for await (const chunk of stream) add(decoder.decode(chunk, { stream: true }));
}
