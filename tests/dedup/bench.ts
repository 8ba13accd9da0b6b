/**
 * Opens deduplication windows of a day on one node, restarts it, and checks that they still apply:
 * `deno task bench:dedup --keys 10000000 --memory-limit 1GiB`. A consumer empties the queue.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { versionOf } from "../program_version.ts";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { connect } from "../../mod.ts";
import { nodeMemory, program } from "./node_memory.ts";

const BATCH = 1_000;

const flags = parseArgs(Deno.args, {
  string: ["keys", "memory-limit"],
  default: { keys: "1000000", "memory-limit": "1GiB" },
});
const batches = Math.ceil(Number(flags.keys) / BATCH);
const serveArguments = [`--memory-limit=${flags["memory-limit"]}`];
console.log(await versionOf(program));
await using cluster = await LocalCluster.start({ nodes: 1, program, serveArguments });

function batchOf(batch: number) {
  return Array.from({ length: BATCH }, (_, n) => ({
    body: "x",
    unique: `${batch * BATCH + n}`.padStart(36, "order-"),
    uniqueForMs: 86_400_000,
  }));
}

{
  await using client = await connect(cluster.servers[0]!);
  await client.createQueue("keys");
  const queue = client.queue("keys");
  const worker = queue.work(() => {}, { concurrency: 2 * BATCH, maxJobs: batches * BATCH });
  const startMs = performance.now();
  for (let batch = 1; batch <= batches; batch++) {
    const receipts = await queue.publishBatch(batchOf(batch));
    if (receipts.some(({ duplicate }) => duplicate)) throw new Error("A new key was a duplicate");
    if (batch % Math.ceil(batches / 10) !== 0) continue;
    const rate = Math.round(batch * BATCH / (performance.now() - startMs) * 1_000);
    console.log(`${batch * BATCH} keys: ${rate}/s, ${await nodeMemory(cluster)}`);
  }
  await worker;
}

await cluster.node(1).stop();
const startMs = performance.now();
await cluster.node(1).start();
await using client = await connect(cluster.servers[0]!);
for (let batch = 1; batch <= batches; batch += Math.ceil(batches / 10)) {
  const receipts = await client.queue("keys").publishBatch(batchOf(batch));
  if (!receipts.every(({ duplicate }) => duplicate)) throw new Error("A window was lost");
}
const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
console.log(`Restarted and checked in ${seconds} s, ${await nodeMemory(cluster)}`);
