/**
 * The handler of `sub --exec`: runs a shell command for each message.
 *
 * @module
 */

import type { Terminal } from "../terminal/terminal.ts";
import type { JobHandler } from "./job_handler.ts";
import { runShellJob } from "./shell_job.ts";

export function shellHandler(
  command: string,
  timeoutMs: number | undefined,
  terminal: Terminal,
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
      await runShellJob(command, job, signal, {
        stdout: { write },
        stderr: terminal.stderr,
        clock: terminal.clock,
        variableNames: () => terminal.variableNames(),
      });
      return output?.value();
    },
  };
}
