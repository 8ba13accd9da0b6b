/**
 * The handler of `sub --exec`: runs a shell command for each message.
 *
 * @module
 */

import { writeDuration } from "../../text/times.ts";
import type { Terminal } from "../terminal/terminal.ts";
import type { JobHandler } from "./job_handler.ts";
import { outputTimeoutMs, runShellJob } from "./shell_job.ts";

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
  // A daemon and a slow filter look alike until output arrives, so earlier jobs decide: a full wait
  // in vain shortens later ones, unless any job has had late output. Jobs that have printed nothing
  // are tracked separately, because a filter may still hold their whole result.
  const waitedInVain = new Set<"printed" | "silent">();
  let hasLateOutput = false;
  return {
    unit: "command",
    outputName: "the command's stdout",
    timeoutMs,
    async run({ job, signal, output, print }): Promise<unknown> {
      let kind: "printed" | "silent" = "silent";
      let exitedAtMs: number | undefined;
      const limitMs = (): number => {
        exitedAtMs ??= performance.now();
        return waitedInVain.has(kind) && !hasLateOutput ? outputTimeoutMs : waitMs;
      };
      const write = (bytes: Uint8Array): Promise<void> => {
        const lateMs = exitedAtMs === undefined ? 0 : performance.now() - exitedAtMs;
        if (lateMs < outputTimeoutMs) kind = "printed";
        // Much later output, such as a daemon's log, would have missed the full wait too.
        else if (lateMs < 2 * waitMs) hasLateOutput = true;
        output?.add(bytes);
        return output?.isReply ? Promise.resolve() : print(bytes);
      };
      const isComplete = await runShellJob(command, job, signal, {
        stdout: { write },
        stderr: terminal.stderr,
        clock: terminal.clock,
        variableNames: () => terminal.variableNames(),
      }, output && limitMs);
      if (output !== undefined && !isComplete && !signal.aborted) {
        terminal.stderr.line(
          `flowmq: the ${output.isReply ? "reply" : "result"} of ${job.id} may be incomplete: ` +
            `stdout was still open ${writeDuration(limitMs())} after the command exited. ` +
            "Wait for background processes, or redirect their output",
        );
        waitedInVain.add(kind);
      }
      return output?.value();
    },
  };
}
