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

/** Compare the CPU time of these rows with each other: more queues mean smaller batches. */
function manyQueues(count: number): Row {
  return {
    name: `queues-${count}`,
    async measure(program) {
      const flags = `--workload many-queues --messages 200000 --queues ${count}`;
      const result = await bench(program, flags);
      return {
        "messages per second": result.messagesPerSecond,
        "node CPU per message, µs": result.nodes.cpuSecondsPerMillion,
      };
    },
  };
}

const publishConsume: Row = {
  name: "publish-consume",
  async measure(program) {
    const result = await bench(program, "--workload publish-consume --messages 1000000 --limit");
    return {
      "messages per second": result.messagesPerSecond,
      "node CPU per message, µs": result.nodes.cpuSecondsPerMillion,
      "rate relative to the bare pipeline": result.limitRatio,
    };
  },
};

export const rows: readonly Row[] = [publishConsume, ...[10, 1_000, 10_000].map(manyQueues)];
