/**
 * Runs a workload once: starts a temporary cluster unless servers are given, warms up and measures.
 * With `--limit`, it then sends the same load through the bare pipeline, a baseline that replicates
 * and syncs data without any queue logic.
 *
 * @module
 */

import { untilAborted } from "../../lib/runtime/waiting.ts";
import type { ClientAccess } from "../messages/cluster_client.ts";
import { waitForLeader } from "../messages/cluster_view.ts";
import { CommandError } from "../terminal/failures.ts";
import { LocalCluster } from "../local_cluster/local_cluster.ts";
import { processesListeningOn } from "../local_cluster/local_processes.ts";
import { BenchContext } from "./bench_context.ts";
import { Checker, type CheckVerdict } from "./checker.ts";
import type { FaultKind } from "./faults.ts";
import { type BenchLoad, warmUpLoad } from "./load.ts";
import type { NodesUsage } from "./node_meter.ts";
import { Pipeline, type PipelineResult } from "./pipeline.ts";
import type { Measurement, Workload } from "./workload.ts";

/** Settings shared by all runs. */
export interface RunSettings {
  /** The cluster to measure, or `undefined` for a temporary one. */
  readonly servers: readonly string[] | undefined;
  /** Client credentials and TLS settings for an existing cluster. */
  readonly access: ClientAccess;
  /** Whether the temporary cluster uses TLS and requires authentication. */
  readonly secure: boolean;
  /** Size of the temporary cluster. */
  readonly nodes: number;
  readonly shards: number;
  /** Threads per node of the temporary cluster. */
  readonly threads: number;
  readonly check: boolean;
  /** Faults to inject during the measurement. Empty means none. */
  readonly faultKinds: readonly FaultKind[];
  /** Timeout for connecting and for each request. */
  readonly timeoutMs: number;
  /** Whether to measure the bare pipeline too. */
  readonly limit: boolean;
  /**
   * Called at the start of each stage. `done` returns how many messages the stage has completed.
   */
  onStage(stage: string, done: () => number): void;
  readonly signal: AbortSignal;
}

export interface RunResult {
  readonly measurement: Measurement;
  /** Resource usage of the nodes, if available. */
  readonly usage: NodesUsage | undefined;
  /** Number of injected faults, by kind. */
  readonly faults: Partial<Record<FaultKind, number>>;
  readonly check: CheckVerdict | undefined;
  /** The result of the bare pipeline. */
  readonly limit: PipelineResult | undefined;
}

/** Measures a workload once. */
export async function runOnce(
  workload: Workload,
  load: BenchLoad,
  settings: RunSettings,
): Promise<RunResult> {
  const { warmUpMessages, ...result } = await measureCluster(workload, load, settings);
  const { messages } = result.measurement;
  if (messages === 0) {
    throw new CommandError(
      `nothing could be measured: no message of workload ${load.workload} was confirmed in time`,
    );
  }
  const compared = settings.limit && workload.noBaselineReason === undefined;
  if (!compared) return { ...result, limit: undefined };
  return { ...result, limit: await measureBaseline(load, { warmUpMessages, messages }, settings) };
}

async function measureCluster(
  workload: Workload,
  load: BenchLoad,
  settings: RunSettings,
): Promise<Omit<RunResult, "limit"> & { warmUpMessages: number }> {
  const { servers, nodes, shards, threads, secure, signal, check, timeoutMs } = settings;
  const serveArguments = [`--shards=${shards}`, `--threads=${threads}`];
  // A workload that injects faults kills the leader, unless --chaos selects other faults.
  const isFaulty = workload.injectsFaults === true;
  const faultKinds = isFaulty && settings.faultKinds.length === 0
    ? ["kill-leader"] as const
    : settings.faultKinds;
  settings.onStage("starting", () => 0);
  await using stack = new AsyncDisposableStack();
  const cluster = servers === undefined
    ? stack.use(await LocalCluster.start({ nodes, secure, serveArguments }))
    : undefined;
  const access = cluster === undefined ? settings.access : { secureDir: cluster.secureDir };
  const baseOptions = { servers: servers ?? cluster!.servers, access, cluster, timeoutMs, signal };
  const setupContext = new BenchContext({ ...baseOptions, pids: () => [], faultKinds: [] });
  const pids =
    await (cluster === undefined
      ? findNodes(setupContext)
      : electAll(setupContext, cluster, shards));
  const at = { ...baseOptions, pids };
  let warmUpMessages = 0;
  // A short warm-up keeps one-time costs out of the measurement.
  if (!isFaulty) {
    await using context = new BenchContext({ ...at, faultKinds: [] });
    settings.onStage("warming up", () => context.done);
    warmUpMessages = (await workload.run(context, warmUpLoad(load))).messages;
  }
  const checker = check ? new Checker(load.clients) : undefined;
  await using context = new BenchContext({ ...at, checker, faultKinds });
  settings.onStage("measuring", () => context.done);
  const measurement = await workload.run(context, load);
  const wanted = faultKinds.length > 0 && !isFaulty;
  if (wanted && Object.keys(context.faults).length === 0) {
    throw new CommandError(
      "no fault was injected because the run finished too early: raise " +
        "--messages or --duration",
    );
  }
  const { usage, faults } = context;
  return { warmUpMessages, measurement, usage, faults, check: checker?.verdict() };
}

/**
 * Waits until every shard has a leader, to keep elections out of the measurement. Returns a
 * function that lists the nodes' process IDs.
 */
async function electAll(
  context: BenchContext,
  cluster: LocalCluster,
  shards: number,
): Promise<() => (number | undefined)[]> {
  await using _ = context;
  const watcher = await context.connect("watcher");
  for (let shard = 0; shard < shards; shard++) {
    await waitForLeader(watcher, context.servers, shard, context.signal);
  }
  return () => cluster.nodes.map((node) => node.pid);
}

/** Finds the processes of an existing cluster, provided that all its nodes run on this machine. */
async function findNodes(context: BenchContext): Promise<() => number[]> {
  await using _ = context;
  const { nodes } = await (await context.connect("watcher")).cluster.metadata();
  const addresses = nodes.flatMap(({ address }) => address ?? []);
  // Usage figures for only some nodes would be mistaken for the total.
  const pids = addresses.length < nodes.length ? [] : processesListeningOn(addresses) ?? [];
  return () => pids;
}

/** Measures the bare pipeline in new processes, with the same number of messages. */
async function measureBaseline(
  load: BenchLoad,
  { warmUpMessages, messages }: { warmUpMessages: number; messages: number },
  settings: RunSettings,
): Promise<PipelineResult> {
  await using pipeline = await Pipeline.start();
  settings.onStage("bare pipeline", () => 0);
  await untilAborted(pipeline.measure({ ...load, messages: warmUpMessages }), settings.signal);
  return await untilAborted(pipeline.measure({ ...load, messages }), settings.signal);
}
