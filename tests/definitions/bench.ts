/**
 * Applies a definitions file to three local nodes, and prints the time and peak memory of each
 * command: `deno task bench definitions --queues 10000 --executable dist/flowmq`. Every queue has a
 * subscription. Needs Linux.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { versionOf } from "../program_version.ts";
import { writeText } from "../../cli/definitions/document.ts";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { connect } from "../../mod.ts";
import { nodeMemory, program as fromSources } from "../dedup/node_memory.ts";

const TOPICS = 10;

const flags = parseArgs(Deno.args, {
  string: ["queues", "executable"],
  default: { queues: "10000" },
});
const program = flags.executable ? { path: flags.executable, args: [] } : fromSources;
const count = Number(flags.queues);
console.log(await versionOf(program));
await using cluster = await LocalCluster.start({ nodes: 3, program });
{
  // Waits until the cluster has its leaders and its feature level.
  await using client = await connect(cluster.servers);
  await client.policies.list({ timeoutMs: 60_000 });
}

const file = `${cluster.directory}/definitions.yaml`;
const names = Array.from({ length: count }, (_, at) => `shop.queue-${at}`);
await Deno.writeTextFile(
  file,
  writeText({
    queues: names.map((name) => ({ name, leaseMs: "1m", maxMessages: 100_000 })),
    topics: Array.from({ length: TOPICS }, (_, at) => ({ name: `events-${at}` })),
    subscriptions: names.map((target, at) => (
      { topic: `events-${at % TOPICS}`, target, pattern: `order.${at}.*` }
    )),
  }, "yaml"),
);

await measure("apply", file);
await measure("apply", file);
await measure("export", `${cluster.directory}/exported.yaml`);
console.log(`node 1: ${await nodeMemory(cluster)}`);

async function measure(command: string, path: string): Promise<void> {
  const startMs = performance.now();
  const child = new Deno.Command(program.path, {
    args: [...program.args, "definitions", command, path, "--server", cluster.servers.join(",")],
    stdout: "piped",
  }).spawn();
  let peakKib = 0;
  const sampler = setInterval(async () => {
    const status = await Deno.readTextFile(`/proc/${child.pid}/status`).catch(() => "");
    peakKib = Math.max(peakKib, Number(/VmHWM:\s*(\d+)/.exec(status)?.[1] ?? 0));
  }, 50);
  const { success, stdout } = await child.output();
  clearInterval(sampler);
  if (!success) throw new Error(`flowmq definitions ${command} failed`);
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  const result = new TextDecoder().decode(stdout).trimEnd().split("\n").at(-1);
  console.log(`${command}: ${seconds} s, peak ${Math.round(peakKib / 1_024)} MiB (${result})`);
}
