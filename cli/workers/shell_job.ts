/**
 * Runs a shell command for a message. The body is passed on stdin and the metadata in environment
 * variables, so published data is never interpreted as part of the command.
 *
 * @module
 */

import { ROUTING_KEY_HEADER, TOPIC_HEADER } from "../../format/topic.ts";
import type { Delivery } from "../../mod.ts";
import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { withTimeout } from "../../lib/runtime/waiting.ts";
import { reasonBytesMax } from "../../lib/wire/format/limits.ts";
import { traceVariables } from "../messages/trace_variables.ts";
import { formatCount } from "../terminal/format.ts";
import { concat } from "../terminal/std.ts";
import type { Output, Terminal } from "../terminal/terminal.ts";
import { sleep } from "../terminal/waiting.ts";

/** The grace period between SIGTERM and SIGKILL. */
const killAfterMs = 3_000;

/**
 * How long to wait for more output after the command exits. Its background processes may keep the
 * pipe open.
 */
export const outputTimeoutMs = 500;
const flushStepMs = 10;

/**
 * How many bytes from the end of stderr go into the failure reason, leaving space for the exit
 * code.
 */
const reasonTailBytes = reasonBytesMax - 64;

/**
 * The longest value of an environment variable. A longer one could keep the command from starting.
 */
const variableLengthMax = 32_768;

/** The message fields that are passed to the command. */
export type ShellMessage = Pick<
  Delivery,
  | "id"
  | "jobId"
  | "batchId"
  | "isLastAttempt"
  | "queue"
  | "key"
  | "headers"
  | "deliveryCount"
  | "publishedAt"
  | "body"
>;

/** Controls and observes the wait between the shell's exit and the end of its stdout. */
interface StdoutWait {
  /** The longest wait after a success. */
  readonly limitMs: number;
  onExit?(): void;
}

/** The command succeeded, but its stdout could not be written. */
export class OutputLostError extends Error {}

/** The command was terminated by SIGTERM. */
export class TerminatedError extends Error {}

/** The exit code of a shell whose child was terminated by SIGTERM. */
const terminatedCode = 128 + 15;

const isWindows = Deno.build.os === "windows";

/** The running commands, which are terminated if this process exits abruptly. */
const running = new Set<Deno.ChildProcess>();

function terminateAll(): void {
  for (const child of running) signalGroup(child, "SIGTERM");
}

/**
 * Runs a command for a message.
 *
 * @param signal Stops the command and its child processes with SIGTERM, and later SIGKILL.
 * @returns Whether stdout has ended. If not, a background process may still write to it.
 * @throws If the exit code is not 0. The message includes the end of stderr.
 * @throws {OutputLostError} If the command's stdout could not be written.
 */
export async function runShellJob(
  command: string,
  job: ShellMessage,
  signal: AbortSignal,
  terminal: Pick<Terminal, "stderr" | "variableNames" | "clock"> & {
    readonly stdout: Pick<Output, "write">;
  },
  wait: StdoutWait = { limitMs: outputTimeoutMs },
): Promise<boolean> {
  const child = new Deno.Command(isWindows ? "cmd.exe" : "/bin/sh", {
    args: isWindows ? ["/d", "/s", "/c", `"${command}"`] : ["-c", command],
    windowsRawArguments: true,
    env: variablesOf(job, terminal),
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
    // Use a separate process group, so that Ctrl-C reaches only this process, which lets the
    // command finish.
    detached: !isWindows,
  }).spawn();
  if (running.size === 0) globalThis.addEventListener("unload", terminateAll);
  running.add(child);
  const ended = new AbortController();
  let killed: Promise<void> | undefined;
  const end = () => {
    signalGroup(child, "SIGTERM");
    killed = sleep(killAfterMs, ended.signal, terminal.clock).then(() => {
      if (!ended.signal.aborted) signalGroup(child, "SIGKILL");
    });
  };
  if (signal.aborted) end();
  else signal.addEventListener("abort", end, { once: true });
  try {
    let stderrTail = new Uint8Array();
    const stdout = new Relay(child.stdout, (bytes) => terminal.stdout.write(bytes));
    const stderr = new Relay(child.stderr, (bytes) => {
      stderrTail = concat([stderrTail, bytes]).slice(-reasonTailBytes);
      return terminal.stderr.write(bytes);
    });
    const output = Promise.all([stdout.ended, stderr.ended]);
    // A command need not read its stdin.
    const input = ReadableStream.from([job.body]).pipeTo(child.stdin).catch(() => {});
    const status = await child.status;
    wait.onExit?.();
    // After an abort, the shell may exit before its children. Wait until they exit or are killed,
    // so that none still runs when the message is redelivered.
    if (killed !== undefined) {
      await Promise.race([output.then(() => groupExit(child, ended.signal)), killed]);
    }
    ended.abort();
    await Promise.all([
      stdout.flush(() => status.success && !signal.aborted ? wait.limitMs : outputTimeoutMs),
      withTimeout(
        Promise.all([input, stderr.ended]),
        terminal.clock ?? denoClock,
        outputTimeoutMs,
        undefined,
      ),
    ]);
    if (status.success) {
      if (stdout.failure === undefined) return stdout.isEnded;
      throw new OutputLostError("its output could not be written", stdout.failure);
    }
    const how = status.signal === null ? `exit code ${status.code}` : `killed by ${status.signal}`;
    // The cut may have split the first character, so skip its continuation bytes.
    const start = stderrTail.findIndex((byte) => (byte & 0xc0) !== 0x80);
    const last = new TextDecoder().decode(stderrTail.subarray(start)).trim();
    const reason = last === "" ? how : `${how}: ${last}`;
    throw status.code === terminatedCode ? new TerminatedError(reason) : new Error(reason);
  } finally {
    ended.abort();
    signal.removeEventListener("abort", end);
    running.delete(child);
    if (running.size === 0) globalThis.removeEventListener("unload", terminateAll);
  }
}

/** Waits until a command's process group is empty. Its members may have closed their output. */
async function groupExit(child: Deno.ChildProcess, signal: AbortSignal): Promise<void> {
  // SIGCONT is the probe, because it is harmless and lets a stopped process handle its SIGTERM.
  while (!isWindows && !signal.aborted && signalGroup(child, "SIGCONT")) await sleep(20, signal);
}

/** Sends a signal to a command's process group. Returns false if the group is empty. */
function signalGroup(child: Deno.ChildProcess, signal: Deno.Signal): boolean {
  try {
    if (isWindows) child.kill(signal);
    else Deno.kill(-child.pid, signal);
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns the command's environment variables. Headers are passed both together as JSON and
 * individually.
 */
function variablesOf(
  job: ShellMessage,
  terminal: Pick<Terminal, "stderr" | "variableNames">,
): Record<string, string> {
  const { id, queue, key = "", headers, deliveryCount, publishedAt } = job;
  const prefix = "MESSAGE_HEADER_";
  const variables = Object.entries({
    // Clear inherited header variables, in case this process was itself started by `sub --exec`.
    ...Object.fromEntries(
      terminal.variableNames().filter((name) => name.startsWith(prefix)).map((name) => [name, ""]),
    ),
    ...Object.fromEntries(
      Object.entries(headers).map(([name, value]) => [
        prefix + name.toUpperCase().replaceAll(/[^A-Z0-9]/g, "_"),
        value,
      ]),
    ),
    ...traceVariables(headers),
    MESSAGE_QUEUE: queue,
    MESSAGE_ID: id,
    MESSAGE_JOB_ID: job.jobId,
    MESSAGE_BATCH_ID: job.batchId ?? "",
    MESSAGE_KEY: key,
    MESSAGE_TOPIC: headers[TOPIC_HEADER] ?? "",
    MESSAGE_ROUTING_KEY: headers[ROUTING_KEY_HEADER] ?? "",
    MESSAGE_HEADERS: JSON.stringify(headers),
    MESSAGE_DELIVERY_COUNT: `${deliveryCount}`,
    MESSAGE_LAST_ATTEMPT: `${job.isLastAttempt}`,
    MESSAGE_PUBLISHED_AT: publishedAt.toISOString(),
  });
  // A value that is too long or contains NUL cannot be passed, so the command gets an empty string.
  const fits = (value: string) => value.length <= variableLengthMax && !value.includes("\0");
  const emptied = variables.filter(([, value]) => !fits(value)).map(([name]) => name);
  if (emptied.length > 0) {
    terminal.stderr.line(
      `flowmq: ${id}: left ${emptied.join(", ")} empty: a variable cannot contain NUL, ` +
        `or more than ${formatCount(variableLengthMax)} characters`,
    );
  }
  return Object.fromEntries(variables.map(([name, value]) => [name, fits(value) ? value : ""]));
}

/**
 * Copies one output stream of a command. After a write error it drops the rest, so that the command
 * can finish.
 */
class Relay {
  /** Resolves when the stream has ended and all writes are done. */
  readonly ended: Promise<void>;
  failure: { readonly cause: unknown } | undefined;
  isEnded = false;
  #writing: Promise<unknown> | undefined;

  constructor(output: ReadableStream<Uint8Array>, write: (bytes: Uint8Array) => Promise<void>) {
    this.ended = (async () => {
      for await (const bytes of output) {
        if (this.failure !== undefined) continue;
        await (this.#writing = write(bytes).catch((cause) => this.failure = { cause }));
      }
      this.isEnded = true;
    })();
  }

  /**
   * Waits up to `limitMs()` for the remaining output of a command that has exited. Time spent
   * waiting for a slow reader does not count toward that limit.
   */
  async flush(limitMs: () => number): Promise<void> {
    for (let ms = 0; ms < limitMs() && !this.isEnded; ms += flushStepMs) {
      await withTimeout(this.ended, denoClock, flushStepMs, undefined);
      await this.#writing;
    }
  }
}
