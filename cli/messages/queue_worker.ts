/**
 * `flowmq sub --exec`: a worker whose handler runs a shell command.
 *
 * @module
 */

import {
  type Client,
  type Delivery,
  RequestTimeoutError,
  UnrecoverableError,
  type WorkOptions,
} from "../../mod.ts";
import { coreOf } from "../../client/client.ts";
import { bodyOf } from "../../http/common/json_forms.ts";
import { writeDuration } from "../../text/times.ts";
import { describeError } from "../terminal/describe_error.ts";
import { CommandError } from "../terminal/failures.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { formatCount, formatMany, formatMs } from "../terminal/format.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { aborted, sleep } from "../terminal/waiting.ts";
import { OutageMonitor } from "./outage_monitor.ts";
import { OutputLostError, runShellJob, TerminatedError } from "./shell_job.ts";

/** The flags of `sub --exec`. */
export interface QueueWorkerOptions
  extends Pick<WorkOptions, "concurrency" | "leaseMs" | "drain" | "maxJobs" | "create"> {
  readonly command: string;
  readonly graceMs: number;
  /** Whether the stdout of a command is the reply to a request. */
  readonly reply: boolean;
  readonly failEmpty: boolean;
}

/**
 * After a command dies of SIGTERM, how long to wait for this process to get one too. A service
 * manager signals both, and the command's exit is then part of a shutdown, not a failure.
 */
const signalLagMs = 250;

/** Runs a command for each message of a queue, until the worker stops. */
export async function runShellWorker(
  client: Client,
  queue: string,
  { command, reply, failEmpty, create, ...options }: QueueWorkerOptions,
  outageTimeoutMs: number,
  terminal: Terminal,
): Promise<ExitCode> {
  const { stderr, interrupted } = terminal;
  const stop = new AbortController();
  const grace = writeDuration(options.graceMs);
  using watch = new OutageMonitor(client, stderr, outageTimeoutMs);
  let started = 0;
  let running = 0;
  let terminated = 0;
  let isReplyHintDue = !reply;
  let writeFailure: { readonly cause: unknown } | undefined;
  const write = (bytes: Uint8Array): Promise<void> =>
    terminal.stdout.write(bytes).catch((cause) => {
      writeFailure ??= { cause };
      stop.abort();
      throw cause;
    });
  const shell = { stdout: { write }, stderr, variableNames: () => terminal.variableNames() };
  void aborted(interrupted).then(() => {
    if (running > 0) {
      stderr.line(
        `flowmq: waiting up to ${grace} for running commands; a second Ctrl-C stops them`,
      );
    }
    stop.abort(interrupted.reason);
  });
  void watch.timedOut.then(() => stop.abort());
  if (create) await createIfMissing(client, queue, stop.signal);
  const { returned, lost } = await client.queue(queue).work(async (job, signal) => {
    started++;
    running++;
    watch.recordTraffic();
    try {
      if (reply && job.isRequest) return await runForReply(client, command, job, signal, terminal);
      if (isReplyHintDue && job.isRequest) {
        isReplyHintDue = false;
        stderr.line(
          "flowmq: requests get an empty reply; add --reply to send the command's stdout",
        );
      }
      return await runShellJob(command, job, signal, shell);
    } catch (error) {
      if (signal.aborted) throw error;
      if (error instanceof TerminatedError) {
        await sleep(signalLagMs, interrupted);
        if (!interrupted.aborted) throw error;
        terminated++;
      } else if (!(error instanceof OutputLostError)) throw error;
      // The message is not at fault, so this must not count as a failed attempt.
      await job.release({ reason: error });
    } finally {
      running--;
    }
  }, {
    ...options,
    // The queue was created above. If it is deleted later, the worker must fail instead of
    // recreating it, because scripts rely on that exit code.
    create: false,
    signal: stop.signal,
    onFailure: (error, { id }) => stderr.line(`flowmq: ${id} failed: ${firstLine(error)}`),
  });
  if (watch.hasTimedOut) {
    // The cluster is not responding, so do not wait for a graceful close.
    await client.close({ timeoutMs: 1 });
    throw new CommandError(
      `${watch.problem} for ${formatMs(outageTimeoutMs)}: omit --timeout to wait indefinitely`,
      ExitCode.unreachable,
    );
  }
  if (lost > 0) {
    stderr.line(
      `flowmq: ${formatMany(lost, "message")} could not be settled and may be redelivered`,
    );
  }
  if (writeFailure !== undefined) {
    throw new CommandError(
      `cannot write to stdout: ${describeError(writeFailure.cause).line}. ` +
        "Messages whose output was lost are not acked, and will be redelivered",
      ExitCode.failed,
      writeFailure,
    );
  }
  if (returned > 0) {
    const why = terminated > 0
      ? "got SIGTERM during the shutdown: signal only sub to let commands finish (systemd: KillMode=mixed)"
      : `did not finish within ${grace}: --grace allows more time`;
    throw new CommandError(
      `released ${formatMany(returned, "message")} whose command ${why}`,
      ExitCode.interrupted,
    );
  }
  if (lost > 0 && interrupted.aborted) return ExitCode.interrupted;
  return failEmpty && started === 0 ? ExitCode.nothingCame : ExitCode.ok;
}

/**
 * Creates the queue if needed, waiting out an outage as the worker would. Resolves early when the
 * signal is aborted.
 */
async function createIfMissing(client: Client, queue: string, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      return void await coreOf(client).queues.findOrCreate(queue, { signal });
    } catch (error) {
      if (!signal.aborted && !(error instanceof RequestTimeoutError)) throw error;
    }
  }
}

/** Runs a command and returns its stdout: a string if it is valid UTF-8, otherwise bytes. */
async function runForReply(
  client: Client,
  command: string,
  job: Delivery,
  signal: AbortSignal,
  terminal: Terminal,
): Promise<string | Uint8Array> {
  const bytesMax = coreOf(client).cluster.messageBytesMax;
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  let size = 0;
  const write = (bytes: Uint8Array): Promise<void> => {
    size += bytes.length;
    if (size <= bytesMax) chunks.push(bytes.slice());
    return Promise.resolve();
  };
  await runShellJob(command, job, signal, {
    stdout: { write },
    stderr: terminal.stderr,
    variableNames: () => terminal.variableNames(),
  });
  if (size > bytesMax) {
    throw new UnrecoverableError(
      `the reply has ${formatCount(size)} bytes, and the limit for a message is ${
        formatCount(bytesMax)
      }`,
    );
  }
  const bytes = await new Blob(chunks).bytes();
  const json = bodyOf(bytes);
  return "body" in json ? json.body : bytes;
}

/**
 * Returns the first line of an error. The rest is the command's stderr, which was already printed.
 */
function firstLine(error: unknown): string {
  return (error as Error).message.split("\n", 1)[0]!;
}
