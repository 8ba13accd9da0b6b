/**
 * One run of a workload: a fresh cluster where none was named, a warm-up, the measurement, and the
 * bare pipeline with the same load.
 *
 * @module
 */

import type { ClientAccess } from "../messages/cluster_client.ts";
import { waitForLeader } from "../messages/cluster_view.ts";
import { CommandError } from "../terminal/failures.ts";
import { LocalCluster } from "../local_cluster/local_cluster.ts";
import { processesListeningOn } from "../local_cluster/local_processes.ts";
import { Arena } from "./arena.ts";
import { Checker, type CheckVerdict } from "./checker.ts";
import type { FaultKind } from "./faults.ts";
import { type BenchLoad, warmUpLoad } from "./load.ts";
import type { NodesUsage } from "./node_meter.ts";
import { Pipeline, type PipelineResult } from "./pipeline.ts";
import type { Measurement, Workload } from "./workload.ts";

/** What is wanted of every run. */
export interface RunSettings {
  /** The cluster that is measured; `undefined` stands for a temporary one. */
  readonly servers: readonly string[] | undefined;
  /** How clients log in, and encrypt, where the cluster is not a temporary one. */
  readonly access: ClientAccess;
  /** Whether the temporary cluster encrypts all connections, and has its clients log in. */
  readonly secure: boolean;
  /** Of the temporary cluster. */
  readonly nodes: number;
  readonly shards: number;
  /** Of each node that the bench starts. */
  readonly threads: number;
  readonly check: boolean;
  /** Faults in the middle of the measurement; empty where there shall be none. */
  readonly faultKinds: readonly FaultKind[];
  /** How long a client tries to connect, and how long a request may take. */
  readonly timeoutMs: number;
  /** Whether the bare pipeline is measured as well. */
  readonly limit: boolean;
  /** Called when a part of the work begins. `done` counts its messages. */
  onStage(stage: string, done: () => number): void;
  /** Stops everything. */
  readonly signal: AbortSignal;
}

/** What one run brought. */
export interface RunResult {
  readonly measurement: Measurement;
  /** What the nodes used, where they can be seen. */
  readonly usage: NodesUsage | undefined;
  /** Faults in the middle of it. */
  readonly faults: Partial<Record<FaultKind, number>>;
  readonly check: CheckVerdict | undefined;
  /** The bare pipeline's part. */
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
  const compared = settings.limit && workload.noLimit === undefined;
  if (!compared) return { ...result, limit: undefined };
  return { ...result, limit: await measureLimit(load, { warmUpMessages, messages }, settings) };
}

async function measureCluster(
  workload: Workload,
  load: BenchLoad,
  settings: RunSettings,
): Promise<Omit<RunResult, "limit"> & { warmUpMessages: number }> {
  const { servers, nodes, shards, threads, secure, signal, check, timeoutMs } = settings;
  const serveArguments = [`--shards=${shards}`, `--threads=${threads}`];
  // The workload that does harm kills the leader, unless --chaos says otherwise.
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
  const unseen = { servers: servers ?? cluster!.servers, access, cluster, timeoutMs, signal };
  const survey = new Arena({ ...unseen, pids: () => [], faultKinds: [] });
  const pids =
    await (cluster === undefined ? findNodes(survey) : electAll(survey, cluster, shards));
  const at = { ...unseen, pids };
  let warmUpMessages = 0;
  // A smaller run comes first, so that nothing is measured that happens only once.
  if (!isFaulty) {
    await using arena = new Arena({ ...at, faultKinds: [] });
    settings.onStage("warming up", () => arena.done);
    warmUpMessages = (await workload.run(arena, warmUpLoad(load))).messages;
  }
  const checker = check ? new Checker(load.clients) : undefined;
  await using arena = new Arena({ ...at, checker, faultKinds });
  settings.onStage("measuring", () => arena.done);
  const measurement = await workload.run(arena, load);
  const wanted = faultKinds.length > 0 && !isFaulty;
  if (wanted && Object.keys(arena.faults).length === 0) {
    throw new CommandError(
      "no fault could be done: the messages were all through before the first one; ask for more " +
        "with --messages or --duration",
    );
  }
  const { usage, faults } = arena;
  return { warmUpMessages, measurement, usage, faults, check: checker?.verdict() };
}

/**
 * Waits for a leader of each shard: elections are no part of a measurement. Returns what tells the
 * processes.
 */
async function electAll(
  arena: Arena,
  cluster: LocalCluster,
  shards: number,
): Promise<() => (number | undefined)[]> {
  await using _ = arena;
  const watcher = await arena.connect("watcher");
  for (let shard = 0; shard < shards; shard++) {
    await waitForLeader(watcher, arena.servers, shard, arena.signal);
  }
  return () => cluster.nodes.map((node) => node.pid);
}

/** Finds the processes of a cluster that is not ours, if all of its nodes run on this machine. */
async function findNodes(arena: Arena): Promise<() => number[]> {
  await using _ = arena;
  const { nodes } = await (await arena.connect("watcher")).metadata();
  const addresses = nodes.flatMap(({ address }) => address ?? []);
  // Figures of some nodes would look like those of all.
  const pids = addresses.length < nodes.length ? [] : processesListeningOn(addresses) ?? [];
  return () => pids;
}

/** Measures the bare pipeline with as many messages, in new processes. */
async function measureLimit(
  load: BenchLoad,
  { warmUpMessages, messages }: { warmUpMessages: number; messages: number },
  settings: RunSettings,
): Promise<PipelineResult> {
  await using pipeline = await Pipeline.start();
  settings.onStage("bare pipeline", () => 0);
  const { promise: interrupted, reject } = Promise.withResolvers<never>();
  const onAbort = (): void => reject(settings.signal.reason);
  settings.signal.addEventListener("abort", onAbort, { once: true });
  try {
    await Promise.race([pipeline.measure({ ...load, messages: warmUpMessages }), interrupted]);
    return await Promise.race([pipeline.measure({ ...load, messages }), interrupted]);
  } finally {
    settings.signal.removeEventListener("abort", onAbort);
  }
}
