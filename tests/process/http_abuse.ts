/**
 * Measures a cluster of three while all of its HTTP ports are abused (`http_abuser.ts`). Each node has 1,024 file
 * descriptors, and is killed if its resident memory exceeds 512 MiB. Exits with 1 if a node exits, an election happens,
 * or a well-behaved request fails.
 *
 * `deno run -A tests/process/http_abuse.ts --seconds 300` (Linux; needs `prlimit`)
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { Histogram } from "../../cli/bench/histogram.ts";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { connect } from "../../mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { repositoryRoot } from "../paths.ts";
import { program } from "./program.ts";

const MEMORY_MIB_MAX = 512;

/**
 * The duration of the measurement without abuse. It exceeds the time that leaders take to rebalance
 * after the start.
 */
const BASELINE_SECONDS = 40;

const { seconds } = parseArgs(Deno.args, { default: { seconds: 300 } });
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

function peakMib(pid: number | undefined): number {
  if (pid === undefined) return NaN;
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Math.round(Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) / 1024);
}

/** Repeats a request, one at a time, and reports its latency. @returns How many failed. */
async function probe(
  what: string,
  forSeconds: number,
  pauseMs: number,
  request: () => Promise<unknown>,
): Promise<number> {
  const latency = new Histogram();
  const failures: string[] = [];
  for (const endMs = performance.now() + forSeconds * 1_000; performance.now() < endMs;) {
    const startMs = performance.now();
    await request().then(
      () => latency.record(performance.now() - startMs),
      (error) => failures.push(`${error}`),
    );
    await sleep(pauseMs);
  }
  const [p50, p99] = [0.5, 0.99].map((share) => latency.percentileMs(share).toFixed(1));
  console.log(
    `${what}: ${latency.count} ok, ${failures.length} failed; p50 ${p50} ms, p99 ${p99} ms, ` +
      `max ${latency.maxMs.toFixed(0)} ms ${failures[0] ?? ""}`,
  );
  return failures.length;
}

async function expectOk(url: string, init: RequestInit = {}): Promise<void> {
  // Open a new connection each time, as a health probe does.
  using client = Deno.createHttpClient({});
  const response = await fetch(url, { ...init, client, signal: AbortSignal.timeout(10_000) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${response.status} ${text}`);
}

await using cluster = await LocalCluster.start({
  ...allocateAddresses(3),
  program: { path: "prlimit", args: ["--nofile=1024", program.path, ...program.args] },
});
const urls = cluster.servers.map((server) => `http://${server.replace(/\d+$/, "7401")}`);
await using client = await connect(cluster.servers);
const { token } = await client.users.add("admin", ["admin"]);
const abuser = await client.users.add("abuser", ["publish=abuse", "consume=big"]);
await client.createQueue("abuse");
for (let i = 0; i < 20; i++) await client.queue("big").publish("x".repeat(1e6));
const publish = () => client.queue("native").publish("x".repeat(256));
const terms = async () =>
  (await client.cluster.nodeStatus()).shards.map(({ term }) => term).join(" ");

await probe("native publish, no abuse", BASELINE_SECONDS, 10, publish);
const termsBefore = await terms();
const watchdog = setInterval(() => {
  for (const { pid } of cluster.nodes) {
    if (peakMib(pid) > MEMORY_MIB_MAX) Deno.kill(pid!, "SIGKILL");
  }
}, 100);
const script = `${repositoryRoot}tests/process/http_abuser.ts`;
const load = new Deno.Command("prlimit", {
  args: [
    "--nofile=8192",
    Deno.execPath(),
    "run",
    "-A",
    script,
    `${seconds}`,
    abuser.token,
    ...urls,
  ],
}).spawn();
let next = 0;
const anyUrl = () => urls[next++ % urls.length];
const upload = {
  method: "POST",
  headers: { authorization: `Bearer ${token}` },
  body: "x".repeat(100_000),
};
const failures = await Promise.all([
  probe("native publish, under abuse", seconds, 10, publish),
  probe("/livez, under abuse", seconds, 200, () => expectOk(`${anyUrl()}/livez`)),
  probe(
    "another user's HTTP publish, under abuse",
    seconds,
    500,
    () => expectOk(`${anyUrl()}/v1/queues/http/messages`, upload),
  ),
]);
await load.status;
clearInterval(watchdog);
const running = cluster.nodes.filter((node) => node.running).length;
console.log(
  `nodes running: ${running}; peak memory in MiB: ${
    cluster.nodes.map(({ pid }) => peakMib(pid)).join(" ")
  }`,
);
const termsAfter = await terms();
console.log(`terms of the shards: ${termsBefore} before, ${termsAfter} after`);
const hasPassed = running === 3 && termsAfter === termsBefore &&
  failures.every((count) => count === 0);
if (!hasPassed) console.log(`data and logs: ${cluster.keep()}`);
Deno.exitCode = hasPassed ? 0 : 1;
