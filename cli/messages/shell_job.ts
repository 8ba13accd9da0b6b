/**
 * Has the shell run a command for a message: the body is its stdin, all else is in variables of its environment. So
 * nothing that somebody has published is ever read as a part of the command.
 *
 * @module
 */

import type { Delivery } from "../../mod.ts";
import { reasonBytesMax } from "../../wire/format/limits.ts";
import type { Output, Terminal } from "../terminal/terminal.ts";
import { sleep } from "../terminal/waiting.ts";

/** How long a command has from SIGTERM to SIGKILL. */
const killAfterMs = 3_000;

/** How long to wait for more output when a command has ended: it may have left others behind that keep the pipe. */
const outputPatienceMs = 500;

/** So much of the end of stderr goes into the reason of a failure: room is left for what stands before it. */
const reasonTailBytes = reasonBytesMax - 64;

/** Values over this size would keep the system from starting the command. */
const variableLengthMax = 32_768;

/** What a command is told of its message. */
export type ShellMessage = Pick<
  Delivery,
  "id" | "queue" | "key" | "headers" | "deliveryCount" | "publishedAt" | "body"
>;

const isWindows = Deno.build.os === "windows";

/** Commands that run. If this process ends at once, they do as well. */
const running = new Set<Deno.ChildProcess>();

function endAll(): void {
  for (const child of running) send(child, "SIGTERM");
}

/**
 * Runs a command for a message.
 *
 * @param signal Stops the command and its child processes: with SIGTERM, and a little later with SIGKILL.
 * @throws When its exit code is not 0, with the end of its stderr.
 */
export async function runShellJob(
  command: string,
  job: ShellMessage,
  signal: AbortSignal,
  terminal: Pick<Terminal, "stderr" | "variableNames"> & { readonly stdout: Pick<Output, "write"> },
): Promise<void> {
  const child = new Deno.Command(isWindows ? "cmd.exe" : "/bin/sh", {
    args: isWindows ? ["/d", "/s", "/c", `"${command}"`] : ["-c", command],
    windowsRawArguments: true,
    env: variablesOf(job, terminal.variableNames()),
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
    // A group of its own: Ctrl-C is for this program, which lets the command finish.
    detached: !isWindows,
  }).spawn();
  if (running.size === 0) globalThis.addEventListener("unload", endAll);
  running.add(child);
  const ended = new AbortController();
  let killed: Promise<void> | undefined;
  const end = () => {
    send(child, "SIGTERM");
    killed = sleep(killAfterMs, ended.signal).then(() => {
      if (!ended.signal.aborted) send(child, "SIGKILL");
    });
  };
  if (signal.aborted) end();
  else signal.addEventListener("abort", end, { once: true });
  try {
    const tail = new Tail(reasonTailBytes);
    const output = Promise.all([
      pass(child.stdout, (bytes) => terminal.stdout.write(bytes)),
      pass(child.stderr, (bytes) => {
        tail.add(bytes);
        return terminal.stderr.write(bytes);
      }),
    ]);
    // A command need not read its stdin.
    const input = ReadableStream.from([job.body]).pipeTo(child.stdin).catch(() => {});
    const status = await child.status;
    // The shell may exit before its children, which must not go on working when the message is redelivered.
    if (killed !== undefined) await Promise.race([output, killed]);
    ended.abort();
    await Promise.race([Promise.all([input, output]), sleep(outputPatienceMs)]);
    if (status.success) return;
    const how = status.signal === null ? `exit code ${status.code}` : `ended by ${status.signal}`;
    const last = tail.text.trim();
    throw new Error(last === "" ? how : `${how}: ${last}`);
  } finally {
    ended.abort();
    signal.removeEventListener("abort", end);
    running.delete(child);
    if (running.size === 0) globalThis.removeEventListener("unload", endAll);
  }
}

/** Sends a signal to a command and all that it has started. */
function send(child: Deno.ChildProcess, signal: Deno.Signal): void {
  try {
    if (isWindows) child.kill(signal);
    else Deno.kill(-child.pid, signal);
  } catch {
    // It has just ended.
  }
}

/** What a command is told about its message. Headers are there in one variable, and each in one of its own. */
function variablesOf(job: ShellMessage, names: readonly string[]): Record<string, string> {
  const { id, queue, key = "", headers, deliveryCount, publishedAt } = job;
  const prefix = "MESSAGE_HEADER_";
  const variables = Object.entries({
    // Of the message that has started this program, if there is one.
    ...Object.fromEntries(
      names.filter((name) => name.startsWith(prefix)).map((name) => [name, ""]),
    ),
    ...Object.fromEntries(
      Object.entries(headers).map(([name, value]) => [
        prefix + name.toUpperCase().replaceAll(/[^A-Z0-9]/g, "_"),
        value,
      ]),
    ),
    MESSAGE_QUEUE: queue,
    MESSAGE_ID: id,
    MESSAGE_KEY: key,
    MESSAGE_HEADERS: JSON.stringify(headers),
    MESSAGE_DELIVERY_COUNT: `${deliveryCount}`,
    MESSAGE_PUBLISHED_AT: publishedAt.toISOString(),
  });
  // No system takes these. The command gets an empty text.
  const fits = (value: string) => value.length <= variableLengthMax && !value.includes("\0");
  return Object.fromEntries(variables.map(([name, value]) => [name, fits(value) ? value : ""]));
}

/** Passes output on. If nobody reads it any more, the rest is dropped, so that the command can finish. */
async function pass(
  output: ReadableStream<Uint8Array>,
  write: (bytes: Uint8Array) => Promise<void>,
): Promise<void> {
  let isBroken = false;
  for await (const bytes of output) {
    if (!isBroken) await write(bytes).catch(() => isBroken = true);
  }
}

/** Keeps the end of a stream. */
class Tail {
  #bytes = new Uint8Array();
  readonly #size: number;

  constructor(size: number) {
    this.#size = size;
  }

  add(bytes: Uint8Array): void {
    const all = new Uint8Array(this.#bytes.length + bytes.length);
    all.set(this.#bytes);
    all.set(bytes, this.#bytes.length);
    this.#bytes = all.slice(-this.#size);
  }

  get text(): string {
    // The first character may be cut in two.
    return new TextDecoder().decode(this.#bytes).replace(/^\ufffd+/, "");
  }
}
