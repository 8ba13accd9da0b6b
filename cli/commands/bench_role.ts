/**
 * `flowmq bench-role`: an internal command that runs one process of the bare pipeline, the baseline
 * that `flowmq bench --limit` compares with.
 *
 * @module
 */

import { runFollower, runLeader } from "../bench/pipeline_roles.ts";
import { defineCommand } from "../flags/command.ts";
import type { ExitCode } from "../terminal/exit_codes.ts";
import { UsageError } from "../terminal/failures.ts";
import { parseInteger } from "../flags/flag_values.ts";

export const benchRole = defineCommand({
  name: "bench-role",
  summary: "Run one process of the bare pipeline",
  description: ["Started by flowmq bench --limit. Prints its port and serves until it is killed."],
  hidden: true,
  positionals: [
    { name: "ROLE", help: "leader or follower." },
    { name: "FILE", help: "The file to append to. It is truncated first." },
    { name: "PORT", help: "For the leader: the first follower's port.", optional: true },
    { name: "PORT", help: "For the leader: the second follower's port.", optional: true },
  ],
  flags: {},
  examples: {
    "flowmq bench-role follower ./follower-1": "Run a follower.",
  },

  async run({ positionals: [role, file, ...ports] }, terminal): Promise<ExitCode> {
    function printPort(port: number): void {
      terminal.stdout.line(String(port));
    }
    // End of stdin means that the parent process has exited.
    void terminal.stdin.pipeTo(new WritableStream()).then(() => Deno.exit(0));
    if (role === "follower") return await runFollower(file!, printPort);
    if (role !== "leader") throw new UsageError(`unknown role ${JSON.stringify(role)}`);
    const bounds = { minimum: 1, maximum: 65_535 };
    return await runLeader(file!, ports.map((port) => parseInteger(port, bounds)), printPort);
  },
});
