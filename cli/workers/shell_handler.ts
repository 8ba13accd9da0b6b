/**
 * The handler of `sub --exec`: runs a shell command for each message.
 *
 * @module
 */

import { writeDuration } from "../../text/times.ts";
import type { Terminal } from "../terminal/terminal.ts";
import type { JobHandler } from "./job_handler.ts";
import { runShellJob } from "./shell_job.ts";

/**
 * How long a result or reply waits for output after the shell has exited, as from a filter in
 * `exec > >(filter)`. Waiting indefinitely would hang every job that starts a daemon.
 */
const resultWaitMs = 5_000;

export function shellHandler(
  command: string,
  timeoutMs: number | undefined,
  terminal: Terminal,
  waitMs: number = resultWaitMs,
): JobHandler {
  return {
    unit: "command",
    outputName: "the command's stdout",
    timeoutMs,
    async run({ job, signal, output, print }): Promise<unknown> {
      const write = (bytes: Uint8Array): Promise<void> => {
        output?.add(bytes);
        return output?.isReply ? Promise.resolve() : print(bytes);
      };
      const isComplete = await runShellJob(command, job, signal, {
        stdout: { write },
        stderr: terminal.stderr,
        clock: terminal.clock,
        variableNames: () => terminal.variableNames(),
      }, output && waitMs);
      if (output !== undefined && !isComplete && !signal.aborted) {
        terminal.stderr.line(
          `flowmq: the ${output.isReply ? "reply" : "result"} of ${job.id} may be incomplete: ` +
            `stdout was still open ${writeDuration(waitMs)} after the command exited. ` +
            "Wait for background processes, or redirect their output",
        );
      }
      return output?.value();
    },
  };
}
