/**
 * Measures the client's CPU time per job (publish, handler, ack) with and without tracing:
 * `deno run -A --no-lock tests/runtimes/tracing_cost.ts`. Each run has a process of its own, and the
 * node runs in this one.
 *
 * @module
 */

import { cpuUsage } from "node:process";
import { connect } from "../../mod.ts";
import { TestCluster } from "../cluster/test_cluster.ts";
import { tracingPackages } from "./tracing.ts";

const MODES = ["off", "unsampled", "sampled"];
const BURST = 500;
const JOBS = 50_000;
const RUNS = 3;

/** Not a static import, so that only this script downloads the SDK. */
function load(name: string): ReturnType<typeof JSON.parse> {
  return import(`npm:${name}@${tracingPackages[name]}`);
}

/** Registers the SDK with an exporter that discards the spans, and returns the API. */
async function startSdk(isSampled: boolean): Promise<ReturnType<typeof JSON.parse>> {
  const api = await load("@opentelemetry/api");
  const sdk = await load("@opentelemetry/sdk-trace-node");
  const exporter = {
    export: (_spans: unknown, done: (result: object) => void) => done({ code: 0 }),
  };
  new sdk.NodeTracerProvider({
    sampler: isSampled ? new sdk.AlwaysOnSampler() : new sdk.AlwaysOffSampler(),
    spanProcessors: [new sdk.BatchSpanProcessor(exporter)],
  }).register();
  return api;
}

async function microsecondsPerJob(server: string, mode: string): Promise<number> {
  const telemetry = mode === "off" ? undefined : await startSdk(mode === "sampled");
  await using client = await connect(server, { telemetry });
  const queue = client.queue("jobs");
  const body = "x".repeat(256);
  const run = async (maxJobs: number) => {
    for (let sent = 0; sent < maxJobs; sent += BURST) {
      await Promise.all(Array.from({ length: BURST }, () => queue.publish(body)));
    }
    await queue.work(async () => {}, { concurrency: BURST, maxJobs });
  };
  await run(JOBS / 5);
  const before = cpuUsage();
  await run(JOBS);
  const { user, system } = cpuUsage(before);
  return (user + system) / JOBS;
}

if (Deno.args.length > 0) {
  console.log((await microsecondsPerJob(Deno.args[0]!, Deno.args[1]!)).toFixed(1));
  Deno.exit();
}
await using cluster = await TestCluster.start(1);
for (const mode of MODES) {
  const results: string[] = [];
  for (let run = 0; run < RUNS; run++) {
    const args = ["run", "-A", "--no-lock", import.meta.filename!, cluster.server(), mode];
    const { stdout } = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" })
      .output();
    results.push(new TextDecoder().decode(stdout).trim());
  }
  console.log(`${mode}: ${results.join(", ")} µs of CPU time per job`);
}
