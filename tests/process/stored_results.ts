/**
 * Measures the memory and disk space of a node that keeps many job results, and checks that it
 * stays within its memory limit, also after a restart:
 *
 * `deno run -A tests/process/stored_results.ts --count 5000000 --bytes 1024 --memory-mib 1024`
 *
 * It runs the node from the sources, and exits with 1 if the node exceeds the limit.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { processUsage } from "../../cli/local_cluster/local_processes.ts";
import { selfCommand } from "../../cli/local_cluster/self_command.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { type Client, connect } from "../../mod.ts";
import { diskBytes } from "../disk_usage.ts";
import { allocateAddresses } from "../loopback.ts";

const QUEUE = "jobs";
const BATCH = 1_000;
const BACKLOG_MAX = 50_000;
const SAMPLES = 1_000;

const flags = parseArgs(Deno.args, {
  string: ["count", "bytes", "memory-mib"],
  default: { count: "500000", bytes: "1024", "memory-mib": "1024" },
});
const [count, bytes, limitMiB] = [+flags.count, +flags.bytes, +flags["memory-mib"]];

function resultOf(offset: number): string {
  return `${offset}:`.padEnd(bytes, "x");
}

async function completeJobs(client: Client): Promise<void> {
  await client.createQueue(QUEUE, { resultTtlMs: 86_400_000 });
  const queue = client.queue(QUEUE);
  let done = 0;
  const publish = async (): Promise<void> => {
    for (let published = 0; published < count; published += BATCH) {
      while (published - done > BACKLOG_MAX) await sleep(10);
      const length = Math.min(BATCH, count - published);
      await queue.publishBatch(Array.from({ length }, () => ({ body: "job" })));
    }
  };
  const work = queue.work(({ offset }) => (done++, resultOf(offset)), {
    concurrency: BATCH,
    maxJobs: count,
  });
  await Promise.all([publish(), work]);
}

/** Checks results from all over the log, and returns the mean time of a read in milliseconds. */
async function readSamples(client: Client): Promise<number> {
  const startMs = performance.now();
  for (let sample = 0; sample < SAMPLES; sample++) {
    const offset = Math.floor((count - 1) * (sample * 617 % SAMPLES) / (SAMPLES - 1));
    assertEquals((await client.job(`${QUEUE}/0/${offset}`)).result, resultOf(offset));
  }
  return (performance.now() - startMs) / SAMPLES;
}

if (import.meta.main) {
  console.log(`Deno ${Deno.version.deno}`);
  const source = selfCommand(false);
  await using cluster = await LocalCluster.start({
    nodes: 1,
    ...allocateAddresses(1),
    program: { ...source, args: source.args.with(-1, `${import.meta.dirname}/../../main.ts`) },
    serveArguments: ["--memory-limit", `${limitMiB}MiB`],
  });
  const node = cluster.node(1);
  const measure = async (name: string, prepare: (client: Client) => unknown): Promise<void> => {
    await using client = await connect(cluster.servers);
    const startMs = performance.now();
    await prepare(client);
    const seconds = (performance.now() - startMs) / 1_000;
    const readMs = await readSamples(client);
    const { shards } = await client.cluster.nodeStatus();
    const charged = shards.reduce((sum, one) => sum + (one.jobMemory?.completed.bytes ?? 0), 0);
    const peakMiB = processUsage([node.pid!])!.memoryPeakBytes / 2 ** 20;
    console.log(
      `${name}: ${seconds.toFixed(1)} s, peak ${peakMiB.toFixed(0)} of ${limitMiB} MiB, ` +
        `${(charged / count).toFixed(1)} bytes charged per job, ${readMs.toFixed(2)} ms per read`,
    );
    if (peakMiB > limitMiB) Deno.exitCode = 1;
  };
  await measure(`${count} jobs`, completeJobs);
  await node.stop();
  console.log(`disk: ${(diskBytes(cluster.directory) / count).toFixed(0)} bytes per job`);
  await node.start();
  await measure("first read after a restart", (client) => client.job(`${QUEUE}/0/0`));
}
