/**
 * What a cluster and the test broker cost before they have any work, the time of a restart, and
 * the CPU time of short commands.
 *
 * @module
 */

import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { LocalCluster } from "../../../cli/local_cluster/local_cluster.ts";
import { processUsage } from "../../../cli/local_cluster/local_processes.ts";
import { exists } from "../../../cli/terminal/paths.ts";
import { sleep } from "../../../cli/terminal/waiting.ts";
import { connect } from "../../../mod.ts";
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

const BATCH = 1_000;

function withKeys(batch: number) {
  return Array.from({ length: BATCH }, (_, at) => ({
    body: "x",
    unique: `${batch * BATCH + at}`.padStart(36, "order-"),
    uniqueForMs: 86_400_000,
  }));
}

/** Opens deduplication windows in a queue that drops its messages, and restarts the node. */
async function restartWithKeys(
  path: string,
  batches: number,
  end: "kill" | "stop",
): Promise<Figures> {
  const options = { program: { path, args: [] }, serveArguments: ["--memory-limit=1GiB"] };
  await using cluster = await LocalCluster.start({ nodes: 1, ...allocateAddresses(1), ...options });
  const node = cluster.node(1);
  const fillStartMs = performance.now();
  let next = 0;
  await Promise.all([0, 1].map(async () => {
    await using client = await connect(cluster.servers);
    await client.createQueue("keys", { maxMessages: BATCH, overflow: "dropOldest" });
    while (next < batches) await client.queue("keys").publishBatch(withKeys(next++));
  }));
  const { memoryPeakBytes } = processUsage([node.pid!])!;
  const endMs = performance.now();
  await node[end]();
  const startMs = performance.now();
  await node.start();
  await using client = await connect(cluster.servers, { requestTimeoutMs: 300_000 });
  for (const batch of [0, batches / 2, batches - 1]) {
    const receipts = await client.queue("keys").publishBatch(withKeys(batch));
    if (!receipts.every(({ duplicate }) => duplicate)) throw new Error("A window was lost");
  }
  return {
    "restart until a publish is confirmed, s": (performance.now() - startMs) / 1_000,
    ...(end === "stop" && { "stop, s": (startMs - endMs) / 1_000 }),
    "new keys per second": 1_000 * batches * BATCH / (endMs - fillStartMs),
    "peak memory before the restart, MB": memoryPeakBytes / 1e6,
  };
}

const COMMAND_RUNS = 10;

/** The mean CPU time of a command, whose environment has only the server's address. */
async function commandCpuMs(server: string, ...command: string[]): Promise<number> {
  const script = `TIMEFORMAT="%U %S"
{ time for _ in {1..${COMMAND_RUNS}}; do "$@" &>/dev/null || exit; done; } 2>&1`;
  const args = ["-i", `FLOWMQ_SERVER=${server}`, "bash", "-c", script, "bash", ...command];
  const [user, system] = (await runProgram("env", args)).split(" ").map(Number);
  return 1_000 * (user! + system!) / COMMAND_RUNS;
}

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
}, {
  name: "restart-keys",
  measure: (path) => restartWithKeys(path, 10_000, "kill"),
}, {
  name: "restart-clean",
  measure: (path) => restartWithKeys(path, 700, "stop"),
}, {
  name: "commands",
  async measure(path) {
    await using cluster = await LocalCluster.start({
      nodes: 1,
      ...allocateAddresses(1),
      program: { path, args: [] },
    });
    const [server] = cluster.servers as [string];
    return {
      "CPU time of version, ms": await commandCpuMs(server, path, "version"),
      "CPU time of pub with one message, ms": await commandCpuMs(server, path, "pub", "jobs", "x"),
    };
  },
}];
