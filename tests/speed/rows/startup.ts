/**
 * What a cluster and the test broker cost before they have any work.
 *
 * @module
 */

import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { LocalCluster } from "../../../cli/local_cluster/local_cluster.ts";
import { processUsage } from "../../../cli/local_cluster/local_processes.ts";
import { exists } from "../../../cli/terminal/paths.ts";
import { sleep } from "../../../cli/terminal/waiting.ts";
import { runProgram } from "../../../packaging/run_program.ts";
import { allocateAddresses } from "../../loopback.ts";
import type { Figures, Row } from "../row.ts";

const NODES = 3;

/** Long enough for the elections to end and the shards to quiesce. */
const SETTLE_MS = 7_000;

const START_TEST_BROKER = `
const beganMs = performance.now();
const { startTestBroker } = await import(process.argv[1]);
const broker = await startTestBroker();
console.log(performance.now() - beganMs);
await broker.close();
`;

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
}, {
  name: "test-broker",
  // Measures the npm package in the folder `npm` beside the executable, as in `dist/`.
  async measure(path): Promise<Figures> {
    const module = join(dirname(path), "npm", "testing.js");
    if (!exists(module)) return {};
    const args = ["--input-type=module", "--eval", START_TEST_BROKER, pathToFileURL(module).href];
    return { "import and first start on Node, ms": Number(await runProgram("node", args)) };
  },
}];
