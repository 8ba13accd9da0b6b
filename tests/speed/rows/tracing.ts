/**
 * The client's CPU time per job with tracing, beside the cost of the same spans in the bare SDK.
 *
 * @module
 */

import { LocalCluster } from "../../../cli/local_cluster/local_cluster.ts";
import { runProgram } from "../../../packaging/run_program.ts";
import { allocateAddresses } from "../../loopback.ts";
import type { Figures, Row } from "../row.ts";
import { saveServedClient } from "../served_client.ts";

const UNSAMPLED = "added when not sampled, µs";
const SAMPLED = "added when sampled, µs";

async function cost(...args: string[]): Promise<number> {
  const script = "tests/runtimes/tracing_cost.ts";
  return Number(await runProgram(Deno.execPath(), ["run", "-qA", "--no-lock", script, ...args]));
}

export const rows: readonly Row[] = [{
  name: "tracing",
  async measure(path): Promise<Figures> {
    const program = { path, args: [] };
    await using cluster = await LocalCluster.start({ nodes: 1, program, ...allocateAddresses(1) });
    const module = await saveServedClient(cluster);
    const off = await cost("off", cluster.servers[0]!, module);
    const unsampled = await cost("unsampled", cluster.servers[0]!, module);
    const sampled = await cost("sampled", cluster.servers[0]!, module);
    return {
      "CPU per job without tracing, µs": off,
      "not sampled, relative to that": unsampled / off,
      [UNSAMPLED]: unsampled - off,
      [SAMPLED]: sampled - off,
    };
  },
  reference: {
    name: "SDK alone",
    measure: async () => ({
      [UNSAMPLED]: await cost("unsampled"),
      [SAMPLED]: await cost("sampled"),
    }),
  },
}];
