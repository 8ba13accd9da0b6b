/**
 * The native protocol. Each executable runs its own `flowmq bench`, so its client is measured too.
 *
 * @module
 */

import { runProgram } from "../../../packaging/run_program.ts";
import type { Row } from "../row.ts";

/** The fields of `flowmq bench --json` that the rows use. */
interface BenchResult {
  readonly messagesPerSecond: number;
  readonly nodes: { readonly cpuSecondsPerMillion: number };
  readonly limitRatio: number;
}

async function bench(program: string, flags: string): Promise<BenchResult> {
  const output = await runProgram(program, ["bench", "--json", ...flags.split(" ")]);
  return JSON.parse(output.trim().split("\n").at(-1)!);
}

export const rows: readonly Row[] = [{
  name: "publish-consume",
  async measure(program) {
    const result = await bench(program, "--workload publish-consume --messages 1000000 --limit");
    return {
      "messages per second": result.messagesPerSecond,
      "node CPU per message, µs": result.nodes.cpuSecondsPerMillion,
      "rate relative to the bare pipeline": result.limitRatio,
    };
  },
}];
