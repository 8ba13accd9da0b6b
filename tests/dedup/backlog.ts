/**
 * Publishes jobs with UUIDs as deduplication keys to one partition without consumers. Fails unless
 * all are stored or the publisher is made to wait, and the node still serves another queue:
 * `deno run -A tests/dedup/backlog.ts --jobs 20000000 --memory-limit 16GiB --minutes 40`.
 *
 * @module
 */

import { assert } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { versionOf } from "../program_version.ts";
import { nodeMemory, program } from "./node_memory.ts";

const BATCH = 2_000;
const IN_FLIGHT = 4;

const flags = parseArgs(Deno.args, {
  string: ["jobs", "memory-limit", "minutes"],
  default: { jobs: "1000000", "memory-limit": "1GiB", minutes: "10" },
});
const batches = Math.ceil(Number(flags.jobs) / BATCH);
const serveArguments = [`--memory-limit=${flags["memory-limit"]}`];
console.log(await versionOf(program));
await using cluster = await LocalCluster.start({ nodes: 1, program, serveArguments });
await using client = await connect(cluster.servers[0]!);
const queue = client.queue("jobs");
const startMs = performance.now();
const seconds = (): number => Math.round((performance.now() - startMs) / 1_000);

async function report(): Promise<void> {
  const { ready } = await queue.info();
  const { stateBytes, stateBytesMax } = await client.cluster.nodeStatus();
  const charge = [stateBytes!, stateBytesMax!].map((bytes) => Math.round(bytes / 2 ** 20));
  const memory = `charged ${charge.join(" of ")} MiB, ${await nodeMemory(cluster)}`;
  console.log(`${ready} jobs after ${seconds()} s: ${memory}`);
}

const samples: { body: string; unique: string }[] = [];
let started = 0;

async function publish(): Promise<void> {
  while (started < batches) {
    const batch = ++started;
    assert(seconds() < 60 * Number(flags.minutes), `Timed out at batch ${batch}: raise --minutes`);
    const jobs = Array.from({ length: BATCH }, () => ({ body: "x", unique: crypto.randomUUID() }));
    const receipts = await queue.publishBatch(jobs, { timeoutMs: 120_000 });
    assert(!receipts.some(({ duplicate }) => duplicate), "A new key was a duplicate");
    samples.push(jobs[0]!);
    if (batch % Math.ceil(batches / 10) === 0) await report();
  }
}

try {
  await Promise.all(Array.from({ length: IN_FLIGHT }, publish));
  assert((await queue.publishBatch(samples)).every(({ duplicate }) => duplicate), "A key was lost");
} catch (error) {
  if (!(error instanceof FlowMQError) || error.code !== ErrorCode.diskFull) throw error;
  console.log(`The publisher waits: ${error.message}`);
}
await client.queue("other").publish("hello");
await report();
