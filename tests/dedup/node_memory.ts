/**
 * Runs a node from the sources as `deno task start` does, and reports its memory, for benchmarks.
 *
 * @module
 */

import type { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { v8Flags } from "../../lib/runtime/platforms/v8_flags.ts";
import { repositoryRoot } from "../paths.ts";

export const program = {
  path: Deno.execPath(),
  args: ["run", "-A", v8Flags, `${repositoryRoot}main.ts`],
};

/** The current and the peak resident size of the first node. Needs Linux. */
export async function nodeMemory(cluster: LocalCluster): Promise<string> {
  const status = await Deno.readTextFile(`/proc/${cluster.node(1).pid}/status`);
  const mib = (field: string) =>
    Math.round(Number(status.match(`${field}:\\s*(\\d+)`)![1]) / 1_024);
  return `resident ${mib("VmRSS")} MiB, peak ${mib("VmHWM")} MiB`;
}
