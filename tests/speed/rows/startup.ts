/**
 * What a cluster costs before it has any work.
 *
 * @module
 */

import { LocalCluster } from "../../../cli/local_cluster/local_cluster.ts";
import { processUsage } from "../../../cli/local_cluster/local_processes.ts";
import { sleep } from "../../../cli/terminal/waiting.ts";
import { allocateAddresses } from "../../loopback.ts";
import type { Row } from "../row.ts";

const NODES = 3;

/** Long enough for the elections to end and the shards to quiesce. */
const SETTLE_MS = 7_000;

export const rows: readonly Row[] = [{
  name: "idle",
  async measure(path) {
    await using cluster = await LocalCluster.start({
      nodes: NODES,
      ...allocateAddresses(NODES),
      program: { path, args: [] },
    });
    await sleep(SETTLE_MS);
    const { memoryBytes, cpuSeconds } = processUsage(cluster.nodes.map(({ pid }) => pid!))!;
    return {
      "resident memory of three nodes, MB": memoryBytes / 2 ** 20,
      "CPU time to start a node, ms": 1_000 * cpuSeconds / NODES,
    };
  },
}];
