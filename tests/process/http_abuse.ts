/**
 * Measures a cluster of three while all of its HTTP ports are abused (`http_abuser.ts`). Each node
 * has 1,024 file descriptors, and is killed if its resident memory exceeds 512 MiB. Exits with 1 if
 * a node exits, an election happens, or a well-behaved request fails.
 *
 * `deno run -A tests/process/http_abuse.ts --seconds 300` (Linux; needs `prlimit`)
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { Histogram } from "../../cli/bench/histogram.ts";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { processUsage } from "../../cli/local_cluster/local_processes.ts";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { connect } from "../../mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { repositoryRoot } from "../paths.ts";
import { httpUrlOf } from "./wrk.ts";

const MEMORY_MIB_MAX = 512;

/**
 * The duration of the measurement without abuse. It exceeds the time that leaders take to rebalance
 * after the start.
 */
const BASELINE_SECONDS = 40;

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

function peakMib(pid: number | undefined): number {
  if (pid === undefined) return NaN;
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Math.round(Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) / 1024);
}

/** The outcomes of a well-behaved request. */
export interface Probe {
  readonly latency: Histogram;
  readonly failures: readonly string[];
}

/** Repeats a request, one at a time. */
async function probe(
  seconds: number,
  pauseMs: number,
  request: () => Promise<unknown>,
): Promise<Probe> {
  const latency = new Histogram();
  const failures: string[] = [];
  for (const endMs = performance.now() + seconds * 1_000; performance.now() < endMs;) {
    const startMs = performance.now();
    await request().then(
      () => latency.record(performance.now() - startMs),
      (error) => failures.push(`${error}`),
    );
    await sleep(pauseMs);
  }
  return { latency, failures };
}

function report(what: string, { latency, failures }: Probe): void {
  const [p50, p99] = [0.5, 0.99].map((share) => latency.percentileMs(share).toFixed(1));
  console.log(
    `${what}: ${latency.count} ok, ${failures.length} failed; p50 ${p50} ms, p99 ${p99} ms, ` +
      `max ${latency.maxMs.toFixed(0)} ms ${failures[0] ?? ""}`,
  );
}

async function expectOk(url: string, init: RequestInit = {}): Promise<void> {
  // Open a new connection each time, as a health probe does.
  using client = Deno.createHttpClient({});
  const response = await fetch(url, { ...init, client, signal: AbortSignal.timeout(10_000) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${response.status} ${text}`);
}

/** The result of a run. All probes but `baseline` run under abuse. */
export interface AbuseRun {
  readonly baseline: Probe;
  readonly native: Probe;
  readonly livez: Probe;
  readonly upload: Probe;
  readonly nodeCpuSeconds: number;
  readonly loadCpuSeconds: number;
  /** The abuser's connections, by kind. */
  readonly connections: string;
  readonly peaksMib: readonly number[];
  readonly termsBefore: string;
  readonly termsAfter: string;
}

/** Starts three nodes with the descriptor limit of the test. */
export function startCluster(program: SelfCommand): Promise<LocalCluster> {
  return LocalCluster.start({
    ...allocateAddresses(3),
    program: { path: "prlimit", args: ["--nofile=1024", program.path, ...program.args] },
  });
}

/** Measures a new cluster without abuse, and then for `seconds` under abuse. */
export async function abuse(
  cluster: LocalCluster,
  baselineSeconds: number,
  seconds: number,
): Promise<AbuseRun> {
  const urls = cluster.servers.map(httpUrlOf);
  await using client = await connect(cluster.servers);
  const { token } = await client.users.add("admin", ["admin"]);
  const abuser = await client.users.add("abuser", ["publish=abuse", "consume=big"]);
  await client.createQueue("abuse");
  for (let i = 0; i < 20; i++) await client.queue("big").publish("x".repeat(1e6));
  const publish = () => client.queue("native").publish("x".repeat(256));
  const terms = async () =>
    (await client.cluster.nodeStatus()).shards.map(({ term }) => term).join(" ");

  const baseline = await probe(baselineSeconds, 10, publish);
  const termsBefore = await terms();
  const pids = cluster.nodes.map(({ pid }) => pid!);
  const cpuSecondsBefore = cpuSecondsOf(pids);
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
    stdout: "piped",
  }).spawn();
  let loadCpuSeconds = 0;
  const watchdog = setInterval(() => {
    loadCpuSeconds = cpuSecondsOf([load.pid]) || loadCpuSeconds;
    for (const { pid } of cluster.nodes) {
      if (peakMib(pid) > MEMORY_MIB_MAX) Deno.kill(pid!, "SIGKILL");
    }
  }, 100);
  let next = 0;
  const anyUrl = () => urls[next++ % urls.length];
  const post = {
    method: "POST",
    headers: { authorization: `Bearer ${token}` },
    body: "x".repeat(100_000),
  };
  const [native, livez, upload, { stdout }] = await Promise.all([
    probe(seconds, 10, publish),
    probe(seconds, 200, () => expectOk(`${anyUrl()}/livez`)),
    probe(seconds, 500, () => expectOk(`${anyUrl()}/v1/queues/http/messages`, post)),
    load.output(),
  ]);
  clearInterval(watchdog);
  return {
    baseline,
    native,
    livez,
    upload,
    nodeCpuSeconds: cpuSecondsOf(pids) - cpuSecondsBefore,
    loadCpuSeconds,
    connections: new TextDecoder().decode(stdout).trim(),
    peaksMib: cluster.nodes.map(({ pid }) => peakMib(pid)),
    termsBefore,
    termsAfter: await terms(),
  };
}

function cpuSecondsOf(pids: readonly number[]): number {
  return processUsage(pids)?.cpuSeconds ?? NaN;
}

if (import.meta.main) {
  const { program } = await import("./program.ts");
  const { seconds } = parseArgs(Deno.args, { default: { seconds: 300 } });
  await using cluster = await startCluster(program);
  const run = await abuse(cluster, BASELINE_SECONDS, seconds);
  report("native publish, no abuse", run.baseline);
  report("native publish, under abuse", run.native);
  report("/livez, under abuse", run.livez);
  report("another user's HTTP publish, under abuse", run.upload);
  console.log(`abusive connections: ${run.connections}`);
  const [nodeCpu, loadCpu] = [run.nodeCpuSeconds, run.loadCpuSeconds].map(Math.round);
  console.log(`CPU time: ${nodeCpu} s for the nodes, ${loadCpu} s for the abuser`);
  const running = cluster.nodes.filter((node) => node.running).length;
  console.log(`nodes running: ${running}; peak memory in MiB: ${run.peaksMib.join(" ")}`);
  console.log(`terms of the shards: ${run.termsBefore} before, ${run.termsAfter} after`);
  const hasPassed = running === 3 && run.termsAfter === run.termsBefore &&
    [run.native, run.livez, run.upload].every(({ failures }) => failures.length === 0);
  if (!hasPassed) console.log(`data and logs: ${cluster.keep()}`);
  Deno.exitCode = hasPassed ? 0 : 1;
}
