/**
 * The handler of `sub --exec`: runs a shell command for each message.
 *
 * @module
 */

import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { writeDuration } from "../../lib/text/times.ts";
import type { Terminal } from "../terminal/terminal.ts";
import type { JobHandler } from "./job_handler.ts";
import { outputTimeoutMs, runShellJob } from "./shell_job.ts";

/**
 * How long a result or reply waits for output after the shell has exited, as from a filter in
 * `exec > >(filter)`. Waiting indefinitely would hang every job that starts a daemon.
 */
const resultWaitMs = 5_000;

/** How long a timed-out job may take to stop. A blocked reader of stdout could stall it forever. */
const abandonAfterMs = 5_000;

export function shellHandler(
  command: string,
  timeoutMs: number | undefined,
  terminal: Terminal,
  waitMs: number = resultWaitMs,
): JobHandler {
  const clock = terminal.clock ?? denoClock;
  return {
    unit: "command",
    async run({ job, signal, output, print }): Promise<unknown> {
      // A daemon and a slow filter look alike until stdout closes, so every result gets the full
      // wait.
      const limitMs = output === undefined ? outputTimeoutMs : waitMs;
      const write = (bytes: Uint8Array): Promise<void> => {
        output?.add(bytes);
        return output?.isReply ? Promise.resolve() : print(bytes);
      };
      // The worker's timeout would include the wait for stdout, and fail a job that has finished.
      const timeout = new AbortController();
      const abandoned = Promise.withResolvers<never>();
      let timer = timeoutMs === undefined ? undefined : clock.setTimeout((): void => {
        timeout.abort();
        timer = clock.setTimeout(() => abandoned.reject(), abandonAfterMs);
      }, timeoutMs);
      const onExit = (): void => {
        if (timer !== undefined && !timeout.signal.aborted) clock.clearTimeout(timer);
      };
      const finish = (cause?: unknown): void => {
        if (timer !== undefined) clock.clearTimeout(timer);
        if (timeout.signal.aborted) {
          throw new Error(`The job timed out after ${timeoutMs} ms`, { cause });
        }
      };
      const stop = AbortSignal.any([signal, timeout.signal]);
      const running = runShellJob(
        command,
        job,
        stop,
        {
          stdout: { write },
          stderr: terminal.stderr,
          clock: terminal.clock,
          variableNames: () => terminal.variableNames(),
        },
        { limitMs, onExit },
      );
      const isComplete = await Promise.race([running, abandoned.promise]).catch(
        (error: unknown) => {
          finish(error);
          throw error;
        },
      );
      finish();
      if (output !== undefined && !isComplete && !signal.aborted) {
        terminal.stderr.line(
          `flowmq: the ${output.isReply ? "reply" : "result"} of ${job.id} may be incomplete: ` +
            `stdout was still open ${writeDuration(limitMs)} after the command exited. ` +
            "Wait for background processes, or redirect their output",
        );
      }
      return output?.value();
    },
  };
}
