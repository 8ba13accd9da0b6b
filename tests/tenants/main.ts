/**
 * One tenant floods three nodes in several ways, while another measures its latency. The run fails
 * if a node exceeds its memory limit, if the calm tenant sees an error, if a flood causes a
 * failover, or if the cluster does not restart and empty afterward.
 *
 * ```text
 * --memory-limit N   per node, in MiB; 512 by default
 * --seconds N        per flood, after its setup; 30 by default
 * --policy           limits the noisy tenant with a policy
 * --only NAME        this flood of floods.ts; can be repeated
 * --allow-failovers  only reports them, for a shared machine that may stall a node by itself
 * ```
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { TextLineStream } from "@std/streams/text-line-stream";
import { sleep } from "../../cli/terminal/waiting.ts";
import type { Client, NodeStatus } from "../../mod.ts";
import { until } from "../waiting.ts";
import { CalmTenant } from "./calm_tenant.ts";
import { FLOODS, STARTED } from "./floods.ts";
import { SharedCluster, type Tenant } from "./shared_cluster.ts";

/** One flood first publishes 800 MB. */
const SETUP_SECONDS_MAX = 300;

const flags = parseArgs(Deno.args, {
  string: ["memory-limit", "seconds", "only"],
  boolean: ["policy", "allow-failovers"],
  collect: ["only"],
  default: { "memory-limit": "512", seconds: "30" },
});
const limitMiB = Number(flags["memory-limit"]);
const floodMs = Number(flags.seconds) * 1_000;
const failures: string[] = [];
let lastTerm: number | undefined;

/** Runs a flood in its own process, and returns the kinds of errors that it got. */
async function flood(name: string, tenant: Tenant): Promise<string[]> {
  const script = new URL("./floods.ts", import.meta.url).pathname;
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", script, name, JSON.stringify(tenant)],
    stdout: "piped",
  }).spawn();
  const lines: string[] = [];
  const output = child.stdout.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream())
    .pipeTo(new WritableStream<string>({ write: (line) => void lines.push(line) }));
  let hasEnded = false;
  const ended = child.status.then(() => hasEnded = true);
  try {
    await until(
      `${name} has started`,
      () => hasEnded || lines.includes(STARTED),
      SETUP_SECONDS_MAX,
    );
    if (await Promise.race([ended, sleep(floodMs)])) {
      failures.push(`${name}: the flood ended early`);
    }
  } finally {
    if (!hasEnded) child.kill("SIGKILL");
  }
  await output;
  return lines.filter((line) => line !== STARTED);
}

/** A status request is not retried, and a failover can close its connection. */
function nodeStatus({ cluster }: Client): Promise<NodeStatus> {
  return cluster.nodeStatus().catch(() => cluster.nodeStatus());
}

async function report(name: string, cluster: SharedCluster, calm: CalmTenant): Promise<void> {
  const { p99Ms, errors } = calm.report();
  const peaks = cluster.memoryMiB("VmHWM");
  const { stateBytes = 0, stateBytesMax = 0, shards } = await nodeStatus(cluster.admin);
  const { term } = shards[0]!;
  const elections = term - (lastTerm ?? term);
  lastTerm = term;
  console.log(
    `${name}: peak ${peaks.join(", ")} MiB; state ${
      Math.round(100 * stateBytes / stateBytesMax)
    }%; ${elections} elections; ` +
      `p99 publish ${p99Ms.publish} ms, topic ${p99Ms.topic} ms, redrive ${p99Ms.redrive} ms`,
  );
  if (Math.max(...peaks) > limitMiB) failures.push(`${name}: a node exceeded its memory limit`);
  if (elections > 0 && !flags["allow-failovers"]) failures.push(`${name}: the leader failed over`);
  failures.push(...errors.map((error) => `${name}: ${error}`));
  cluster.resetPeaks();
}

async function deleteNoisy(admin: Client): Promise<void> {
  const isNoisy = ({ name }: { name: string }): boolean => name.startsWith("noisy");
  for (const { name } of (await admin.topics.list()).filter(isNoisy)) {
    await admin.topics.delete(name, { force: true });
  }
  const names = (await admin.queues()).filter(isNoisy).map(({ name }) => name);
  await Promise.all(Array.from({ length: 64 }, async () => {
    while (names.length > 0) await admin.deleteQueue(names.pop()!);
  }));
}

async function run(): Promise<void> {
  await using cluster = await SharedCluster.start(`${limitMiB}MiB`);
  const { admin, local } = cluster;
  const noisy = await cluster.addTenant("noisy");
  if (flags.policy) {
    const limits = { maxMessages: 100_000, maxBytes: 256 << 20, partitions: 4 };
    await admin.policies.set("noisy", { pattern: "noisy*", maxQueues: 100, limits });
  }
  const calmTenant = await cluster.addTenant("calm");
  const calm = await CalmTenant.start(calmTenant);
  await sleep(2_000);
  calm.report();
  await sleep(Math.min(floodMs, 10_000));
  await report("no flood", cluster, calm);
  for (const name of flags.only.length > 0 ? flags.only : Object.keys(FLOODS)) {
    const errors = await flood(name, noisy);
    await report(name, cluster, calm);
    for (const error of errors) console.log(`    ${error}`);
    await deleteNoisy(admin);
  }
  // The cluster must also start, and empty, with full memory.
  await flood("keyed", noisy);
  await report("keyed again", cluster, calm);
  await calm.stop();
  const { ready } = await admin.queue("noisy.keyed").info();
  await Promise.all(local.nodes.map((node) => node.kill()));
  await Promise.all(local.nodes.map((node) => node.start()));
  const { acked } = await admin.queue("noisy.keyed").work(() => {}, {
    concurrency: 1_000,
    drain: true,
  });
  const peaks = cluster.memoryMiB("VmHWM");
  console.log(
    `after a restart: ${acked} of ${ready} messages consumed; peak ${peaks.join(", ")} MiB`,
  );
  if (acked < ready || Math.max(...peaks) > limitMiB) failures.push("the restart failed");
}

await run();
for (const failure of new Set(failures)) console.log(`FAILED ${failure}`);
Deno.exit(failures.length === 0 ? 0 : 1);
