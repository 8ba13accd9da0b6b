/**
 * Takes the steps of a manual page as a reader would: in an empty folder, with `deno` and `flowmq`
 * on the path, and with a node that runs with the default settings.
 *
 * Only addresses are changed. The ports 7400 to 7499 and 8000 to 8099 move to a free range, and
 * back in the output. Hosts under `example.com` become the page's module in `services/`.
 *
 * @module
 */

import { isPortFree } from "../../cli/local_cluster/ports.ts";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { exists } from "../../cli/terminal/paths.ts";
import { shellWord } from "../../lib/text/shell.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { repositoryRoot } from "../paths.ts";
import { until, within } from "../waiting.ts";
import { type Command, INTERRUPT, matchOutput, type SaveFile, type Step } from "./steps.ts";

const PORTS = 200;

/** A command's process group, and the lines of its stdout and stderr that no step has matched. */
class Terminal implements AsyncDisposable {
  readonly lines: string[] = [];
  readonly exitCode: Promise<number>;
  hasExited = false;
  readonly #child: Deno.ChildProcess;

  constructor(input: string, cwd: string, env: Record<string, string>, basePort: number) {
    // The trap makes the shell outlive an interrupt, and so report the command's own exit code.
    const args = ["-o", "pipefail", "-c", `exec 2>&1; trap : INT\n${input}\nexit`];
    const stdio = { stdin: "null", stdout: "piped", stderr: "null" } as const;
    this.#child = new Deno.Command("bash", { args, cwd, env, ...stdio, detached: true }).spawn();
    this.exitCode = this.#read(basePort);
  }

  async #read(basePort: number): Promise<number> {
    let rest = "";
    for await (const text of this.#child.stdout.pipeThrough(new TextDecoderStream())) {
      const lines = `${rest}${text}`.split("\n");
      rest = lines.pop()!;
      for (const line of lines) this.#add(line, basePort);
    }
    this.#add(rest, basePort);
    const { code } = await this.#child.status;
    this.hasExited = true;
    return code;
  }

  #add(line: string, basePort: number): void {
    if (/^\s*$|^Download http/.test(line)) return;
    this.lines.push(line.replaceAll(/(?<=:)\d{5}\b/g, (port) => {
      const offset = Number(port) - basePort;
      if (offset < 0 || offset >= PORTS) return port;
      return String(offset < 100 ? 7400 + offset : 7900 + offset);
    }));
  }

  signal(signal: Deno.Signal): void {
    try {
      if (!this.hasExited) Deno.kill(-this.#child.pid, signal);
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.signal("SIGKILL");
    await within("a killed command has closed its output", this.exitCode);
  }
}

/** Finds a free range below the ephemeral ports. The listener on its last port reserves it. */
function reservePorts(): { basePort: number; reservation: Deno.Listener } {
  for (;;) {
    const basePort = 10_000 + PORTS * Math.floor(Math.random() * 100);
    if (!Array.from({ length: PORTS }, (_, at) => basePort + at).every(isPortFree)) continue;
    const reservation = Deno.listen({ hostname: "127.0.0.1", port: basePort + PORTS - 1 });
    return { basePort, reservation };
  }
}

async function serviceOf(page: string): Promise<Deno.ServeHandler> {
  const path = `${repositoryRoot}tests/guide/services/${page.match(/([\w-]+)\.md$/)![1]}.ts`;
  if (exists(path)) return (await import(`file://${path}`)).default;
  return () => new Response(`The examples need ${path}`, { status: 404 });
}

class Reader implements AsyncDisposable {
  readonly #page: string;
  readonly #cleanup = new AsyncDisposableStack();
  readonly #root = Deno.makeTempDirSync({ prefix: "flowmq-guide-" });
  readonly #folder = `${this.#root}/app`;
  readonly #basePort: number;
  readonly #serviceUrl: string;
  readonly #terminals = new Map<string, Terminal>();
  /** The TypeScript files that were saved since the last type check. */
  readonly #unchecked = new Set<string>();

  constructor(page: string, service: Deno.ServeHandler) {
    this.#page = page;
    this.#cleanup.defer(() => Deno.remove(this.#root, { recursive: true }));
    const { basePort, reservation } = reservePorts();
    this.#cleanup.use(reservation);
    this.#basePort = basePort;
    const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, service);
    this.#serviceUrl = `http://127.0.0.1:${this.#cleanup.use(server).addr.port}`;
  }

  async install({ path, args }: SelfCommand): Promise<void> {
    for (const name of ["app", "bin", "cache"]) await Deno.mkdir(`${this.#root}/${name}`);
    await Deno.symlink(Deno.execPath(), `${this.#root}/bin/deno`);
    const { denoDir, npmCache } = JSON.parse(await runProgram(Deno.execPath(), ["info", "--json"]));
    // An earlier run may have cached another client under the same URL, so only npm's is shared.
    await Deno.symlink(npmCache, `${this.#root}/cache/npm`);
    const script = this.#relocate(`#!/bin/sh
case $1 in
  serve) export FLOWMQ_LISTEN=127.0.0.1:7400 FLOWMQ_HTTP=127.0.0.1:7401
    export FLOWMQ_PEER=127.0.0.1:7402 ;;
  dev) export FLOWMQ_BASE_PORT=7400 ;;
  *) export FLOWMQ_SERVER="\${FLOWMQ_SERVER:-127.0.0.1:7400}" ;;
esac
`) + `DENO_DIR=${shellWord(denoDir)} exec ${[path, ...args].map(shellWord).join(" ")} "$@"\n`;
    await Deno.writeTextFile(`${this.#root}/bin/flowmq`, script, { mode: 0o755 });
  }

  async startNode(): Promise<void> {
    const node = this.#start("flowmq serve");
    const isReady = (): boolean => node.lines.some((line) => line.includes("/client"));
    await until("the node is ready", () => isReady() || node.hasExited);
    if (!isReady()) throw new Error(`The node did not start:\n${node.lines.join("\n")}`);
  }

  async save({ name, text }: SaveFile): Promise<void> {
    if (this.#unchecked.has(name)) await this.checkTypes();
    await Deno.writeTextFile(`${this.#folder}/${name}`, this.#relocate(text));
    if (name.endsWith(".ts")) this.#unchecked.add(name);
  }

  async checkTypes(): Promise<void> {
    if (this.#unchecked.size === 0) return;
    const check = this.#start(
      `deno check --quiet --allow-import ${[...this.#unchecked].join(" ")}`,
    );
    this.#unchecked.clear();
    if (await within("the types are checked", check.exitCode, 180) === 0) return;
    throw new Error(`${this.#page}: the examples have type errors:\n${check.lines.join("\n")}`);
  }

  async run(command: Command): Promise<void> {
    const { input, terminal: name } = command;
    const isNew = input !== undefined && input !== INTERRUPT;
    let terminal = this.#terminals.get(name ?? "");
    if (isNew && terminal?.hasExited === false) {
      throw this.#failure(command, terminal, `The terminal "${name}" is busy`);
    }
    if (isNew) terminal = this.#start(input);
    if (terminal === undefined) {
      throw new Error(`${this.#page}:${command.line}: this output has no command`);
    }
    if (name !== undefined) this.#terminals.set(name, terminal);
    if (input === INTERRUPT) terminal.signal("SIGINT");
    const runsToEnd = name === undefined || input === INTERRUPT;
    const match = (): number | undefined => matchOutput(command, terminal.lines, runsToEnd);
    const isDone = (): boolean => terminal.hasExited || !runsToEnd && match() !== undefined;
    await until("the command has printed its output", isDone).catch((error: Error) => {
      throw this.#failure(command, terminal, error.message);
    });
    const matched = match();
    if (matched === undefined) throw this.#failure(command, terminal, "The output differs");
    if (runsToEnd && await terminal.exitCode !== command.exitCode) {
      throw this.#failure(command, terminal, `The exit code is ${await terminal.exitCode}`);
    }
    terminal.lines.splice(0, matched);
  }

  #failure({ line, input = "", output }: Command, { lines }: Terminal, problem: string): Error {
    return new Error(
      `${this.#page}:${line}: ${problem}\n$ ${input}\n` +
        `--- The page shows:\n${output.join("\n")}\n--- Printed:\n${lines.join("\n")}`,
    );
  }

  #relocate(text: string): string {
    return text
      .replaceAll(/(?<=:|[Pp][Oo][Rr][Tt]\W{1,3})(74|80)(\d\d)\b/g, (_, hundreds, rest) => {
        return String(this.#basePort + Number(rest) + (hundreds === "80" ? 100 : 0));
      })
      .replaceAll(/https?:\/\/([\w-]+\.)*example\.com/g, this.#serviceUrl);
  }

  #start(input: string): Terminal {
    const env = {
      PATH: `${this.#root}/bin:${Deno.env.get("PATH")}`,
      DENO_DIR: `${this.#root}/cache`,
      DENO_NO_UPDATE_CHECK: "1",
      NO_COLOR: "1",
      TMPDIR: this.#root,
      TZ: "UTC",
    };
    const terminal = new Terminal(this.#relocate(input), this.#folder, env, this.#basePort);
    return this.#cleanup.use(terminal);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#cleanup.disposeAsync();
  }
}

/** Throws at the first step whose outcome differs from the page. */
export async function followPage(
  page: string,
  steps: readonly Step[],
  program: SelfCommand,
): Promise<void> {
  await using reader = new Reader(page, await serviceOf(page));
  await reader.install(program);
  const startsNode = steps.some((step) =>
    step.kind === "command" && /^flowmq (serve|dev)\b/.test(step.input ?? "")
  );
  if (!startsNode) await reader.startNode();
  for (const step of steps) await (step.kind === "save" ? reader.save(step) : reader.run(step));
  await reader.checkTypes();
}
