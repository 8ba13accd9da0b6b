/**
 * The worker of `flowmq sub --exec` and `flowmq sub --post`.
 *
 * @module
 */

import { type Client, type Delivery, RequestTimeoutError, type WorkOptions } from "../../mod.ts";
import { coreOf } from "../../client/internal.ts";
import { writeDuration } from "../../lib/text/times.ts";
import { describeError } from "../terminal/describe_error.ts";
import { CommandError } from "../terminal/failures.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { formatMany, formatMs } from "../terminal/format.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { aborted, sleep } from "../terminal/waiting.ts";
import { OutageMonitor } from "../messages/outage_monitor.ts";
import { explainLeftovers, explainSilence } from "../messages/silence.ts";
import { type JobHandler, ReleaseError } from "./job_handler.ts";
import { JobOutput } from "./job_output.ts";
import { OutputLostError, TerminatedError } from "./shell_job.ts";

/** The flags that `--exec` and `--post` share. */
export interface QueueWorkerOptions
  extends Pick<WorkOptions, "concurrency" | "leaseMs" | "drain" | "maxJobs" | "create"> {
  readonly graceMs: number;
  readonly failEmpty: boolean;
}

/**
 * After a command dies of SIGTERM, how long to wait for this process to get one too. A service
 * manager signals both, and the command's exit is then part of a shutdown, not a failure.
 */
const signalLagMs = 250;

/** Once this many jobs have failed, the run counts as failed even if their retries succeed. */
const unfinishedMax = 100_000;

/** Runs a handler for each message of a queue, until the worker stops. */
export async function runQueueWorker(
  client: Client,
  queue: string,
  handler: JobHandler,
  { failEmpty, create, ...options }: QueueWorkerOptions,
  outageTimeoutMs: number,
  terminal: Terminal,
): Promise<ExitCode> {
  const { stderr, interrupted, clock } = terminal;
  const stop = new AbortController();
  const grace = writeDuration(options.graceMs);
  using watch = new OutageMonitor(client.cluster, stderr, outageTimeoutMs, clock);
  let started = 0;
  let running = 0;
  let terminated = 0;
  /** Releases that the handler requested, as opposed to those caused by a shutdown. */
  let released = 0;
  const isFinite = options.drain === true || options.maxJobs !== undefined;
  /** The jobs whose latest run did not succeed. They decide the exit code of a finite run. */
  const unfinished = new Set<string>();
  let writeFailure: { readonly cause: unknown } | undefined;
  const print = (bytes: Uint8Array): Promise<void> =>
    terminal.stdout.write(bytes).catch((cause) => {
      writeFailure ??= { cause };
      stop.abort();
      throw cause;
    });
  void aborted(interrupted).then(() => {
    if (running > 0) {
      stderr.line(
        `flowmq: waiting up to ${grace} for running ${handler.unit}s; a second Ctrl-C stops them`,
      );
    }
    stop.abort(interrupted.reason);
  });
  void watch.timedOut.then(() => stop.abort());
  if (create) await createIfMissing(client, queue, stop.signal);
  const silence = new AbortController();
  void explainSilence(client, queue, terminal, silence.signal);
  const { returned, lost } = await client.queue(queue).work(async (job, signal) => {
    silence.abort();
    started++;
    running++;
    watch.recordTraffic();
    try {
      const output = outputOf(client, job);
      const result = await handler.run({ job, signal, stopping: stop.signal, output, print });
      if (unfinished.size < unfinishedMax) unfinished.delete(job.id);
      return result;
    } catch (error) {
      if (isFinite && !job.isCanceled && unfinished.size < unfinishedMax) unfinished.add(job.id);
      if (signal.aborted) throw error;
      if (error instanceof ReleaseError) {
        const { message: reason, delayMs, cooldown: scope } = error;
        if (delayMs > 0) {
          const what = scope === undefined
            ? "released"
            : `released, with a cooldown of its ${scope},`;
          stderr.line(`flowmq: ${job.id} ${what} for ${writeDuration(delayMs)}: ${reason}`);
        }
        const { failure } =
          await (scope === undefined
            ? job.release({ reason, delayMs })
            : job.cooldown({ reason, forMs: delayMs, scope }));
        if (failure === undefined) {
          released++;
        }
        return undefined;
      }
      if (error instanceof TerminatedError) {
        await sleep(signalLagMs, interrupted, clock);
        if (!interrupted.aborted) throw error;
        terminated++;
      } else if (!(error instanceof OutputLostError)) throw error;
      // The message is not at fault, so this must not count as a failed attempt.
      await job.release({ reason: error });
      return undefined;
    } finally {
      running--;
      if (job.isCanceled) stderr.line(`flowmq: ${job.id} was canceled`);
    }
  }, {
    ...options,
    // The queue was created above. If it is deleted later, the worker must fail instead of
    // recreating it, because scripts rely on that exit code.
    create: false,
    signal: stop.signal,
    onFailure: (error, { id }) => stderr.line(`flowmq: ${id} failed: ${firstLine(error)}`),
  }).finally(() => silence.abort());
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
      `flowmq: ${formatMany(lost, "message")} could not be settled ` +
        "and may be redelivered, unless already acked, purged or removed",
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
  if (returned > released) {
    const why = terminated > 0
      ? "got SIGTERM during the shutdown: signal only sub to let commands finish (systemd: KillMode=mixed)"
      : `did not finish within ${grace}: --grace allows more time`;
    throw new CommandError(
      `released ${formatMany(returned - released, "message")} whose ${handler.unit} ${why}`,
      ExitCode.interrupted,
    );
  }
  if (lost > 0 && interrupted.aborted) return ExitCode.interrupted;
  if (options.drain && started !== options.maxJobs) await explainLeftovers(client, queue, terminal);
  if (unfinished.size > 0) {
    throw new CommandError(`${formatMany(unfinished.size, "job")} did not succeed`);
  }
  return failEmpty && started === 0 ? ExitCode.nothingCame : ExitCode.ok;
}

/**
 * Creates the queue if needed, waiting out an outage as the worker would. Resolves early when the
 * signal is aborted.
 */
async function createIfMissing(client: Client, queue: string, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      return void await coreOf(client).queues.findOrCreate(queue, { signal }, "consume");
    } catch (error) {
      if (!signal.aborted && !(error instanceof RequestTimeoutError)) throw error;
    }
  }
}

/** Returns the buffer for a job's reply or result, or `undefined` if it needs neither. */
function outputOf(client: Client, job: Delivery): JobOutput | undefined {
  const { isRequest, resultBytesMax } = job;
  if (isRequest) return new JobOutput(true, coreOf(client).cluster.messageBytesMax);
  return resultBytesMax === 0 ? undefined : new JobOutput(false, resultBytesMax);
}

/**
 * Returns the first line of an error. The rest is the command's stderr, which was already printed.
 */
function firstLine(error: unknown): string {
  return (error as Error).message.split("\n", 1)[0]!;
}
