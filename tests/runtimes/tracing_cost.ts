/**
 * Prints the CPU time per job (publish, handler, ack) in µs, for the row `tracing` of
 * `deno task bench compare`.
 *
 * `deno run -A --no-lock tests/runtimes/tracing_cost.ts off|unsampled|sampled [SERVER [CLIENT_URL]]`
 *
 * Without a server, it measures the SDK alone: the three spans of a job, and their propagation.
 *
 * @module
 */

import { cpuUsage } from "node:process";
import { tracingPackages } from "./tracing.ts";

const BURST = 500;
const JOBS = 25_000;
const WARM_UP_JOBS = 15_000;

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

async function microsecondsPerJob(run: (jobs: number) => Promise<void>): Promise<number> {
  await run(WARM_UP_JOBS);
  const before = cpuUsage();
  await run(JOBS);
  const { user, system } = cpuUsage(before);
  return (user + system) / JOBS;
}

async function withClient(server: string, module: string): Promise<number> {
  const { connect }: typeof import("../../mod.ts") = await import(module);
  await using client = await connect(server, { telemetry });
  const queue = client.queue("jobs");
  const body = "x".repeat(256);
  return await microsecondsPerJob(async (maxJobs) => {
    for (let sent = 0; sent < maxJobs; sent += BURST) {
      await Promise.all(Array.from({ length: BURST }, () => queue.publish(body)));
    }
    await queue.work(async () => {}, { concurrency: BURST, maxJobs });
  });
}

function withSdkAlone(): Promise<number> {
  const { context, propagation, trace, SpanKind } = telemetry;
  const tracer = trace.getTracer("reference");
  const attributesOf = (name: string, type: string): Record<string, string | number> => ({
    "messaging.system": "flowmq",
    "messaging.client.id": "reference",
    "server.address": "127.0.0.1",
    "server.port": 7400,
    "messaging.operation.name": name,
    "messaging.operation.type": type,
    "messaging.destination.name": "jobs",
  });
  const stored = { "messaging.message.id": "jobs/0/1", "messaging.destination.partition.id": "0" };
  const delivered = { ...stored, "messaging.flowmq.message.delivery_count": 1 };
  const publishing = { kind: SpanKind.PRODUCER, attributes: attributesOf("publish", "send") };
  const acking = {
    kind: SpanKind.CLIENT,
    attributes: Object.assign(attributesOf("ack", "settle"), delivered),
  };
  const attributes = Object.assign(attributesOf("process", "process"), delivered);

  async function job(): Promise<void> {
    const headers = {};
    const publish = tracer.startSpan("publish jobs", publishing);
    propagation.inject(trace.setSpan(context.active(), publish), headers);
    await undefined;
    publish.setAttributes(stored).end();
    const parent = propagation.extract(context.active(), headers);
    const links = [{ context: trace.getSpanContext(parent) }];
    const options = { kind: SpanKind.CONSUMER, attributes, links };
    const process = tracer.startSpan("process jobs", options, parent);
    await context.with(trace.setSpan(parent, process), async () => {
      const ack = tracer.startSpan("ack jobs", acking);
      await undefined;
      ack.end();
    });
    process.setAttributes({ "messaging.flowmq.job.outcome": "acked" }).end();
  }

  return microsecondsPerJob(async (jobs) => {
    for (let done = 0; done < jobs; done += BURST) {
      await Promise.all(Array.from({ length: BURST }, job));
    }
  });
}

const [mode, server, module = import.meta.resolve("../../mod.ts")] = Deno.args;
const telemetry = mode === "off" ? undefined : await startSdk(mode === "sampled");
console.log(
  (await (server === undefined ? withSdkAlone() : withClient(server, module))).toFixed(1),
);
Deno.exit();
