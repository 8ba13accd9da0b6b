/**
 * The flags of `flowmq bench`, and their translation into loads.
 *
 * @module
 */

import { DEFAULT_SHARDS, SHARDS_MAX, THREADS_MAX } from "../../server/broker/common/config.ts";
import { prefetchMax } from "../../lib/wire/format/limits.ts";
import { clusterFlags } from "../flags/common_arguments.ts";
import { UsageError } from "../terminal/failures.ts";
import {
  choiceFlag,
  choicesFlag,
  durationFlag,
  type FlagValues,
  integerFlag,
  sizeFlag,
  switchFlag,
} from "../flags/flags.ts";
import { checkedPartitionsMax } from "../bench/checker.ts";
import { faultKinds, faults } from "../bench/faults.ts";
import { type BenchLoad, commonLoad, type LoadKey } from "../bench/load.ts";
import { nameBytes, timeBytes } from "../bench/bodies.ts";
import { suite, workloadNamed, workloads } from "../bench/workloads/mod.ts";

const positive = { minimum: 1, maximum: 1_000_000_000 };
/** The most connections that a flag accepts, because all clients run in this one process. */
const connectionsMax = 1_000;
/** The largest batch that the client sends in one request. */
const batchBytesMax = 8 * 1024 * 1024;
const queuesMax = 100_000;
/** Default duration of a workload with `--chaos`. */
const chaosMs = 10_000;
/** The smallest cluster that keeps a quorum with one node down. */
const chaosNodesMin = 3;

export const benchFlags = {
  workload: choiceFlag(["all", ...workloads.map(({ name }) => name)], {
    help: "The workload to run, from the list above.",
    default: "all",
    valueName: "NAME",
  }),
  nodes: integerFlag({
    help: "Number of nodes in the temporary cluster, which is used without --server.",
    minimum: 1,
    maximum: 9,
    default: 3,
  }),
  shards: integerFlag({
    help: "Number of shards (Raft groups) in the temporary cluster.",
    minimum: 1,
    maximum: SHARDS_MAX,
    default: DEFAULT_SHARDS,
  }),
  threads: integerFlag({
    help: "Threads per node of the temporary cluster.",
    minimum: 1,
    maximum: THREADS_MAX,
    default: 1,
  }),
  size: sizeFlag({ help: "Message size.", default: "256", minimum: 0, maximum: 1 << 20 }),
  clients: integerFlag({
    help: "Number of publishing connections.",
    ...positive,
    maximum: connectionsMax,
  }),
  consumers: integerFlag({
    help: "Number of consuming connections.",
    ...positive,
    maximum: connectionsMax,
  }),
  batch: integerFlag({
    help: "Messages per publishBatch(), and the most that a consumer receives and acks at " +
      "once. 1 disables batching.",
    ...positive,
    maximum: 65_536,
  }),
  window: integerFlag({ help: "Maximum unconfirmed messages per connection.", ...positive }),
  rate: integerFlag({
    help: "Messages per second, across all connections.",
    ...positive,
    maximum: 1_000_000,
  }),
  messages: integerFlag({ help: "Number of messages to measure, after a warm-up.", ...positive }),
  duration: durationFlag({
    help: "How long to publish. With --messages, the run ends at whichever limit comes first.",
    minimumMs: 1,
    maximumMs: 86_400_000,
  }),
  queues: integerFlag({
    help: "Number of queues to spread the messages over.",
    ...positive,
    maximum: queuesMax,
  }),
  partitions: integerFlag({ help: "Partitions per queue.", ...positive, maximum: 65_536 }),
  prefetch: integerFlag({
    help: "Maximum unacked messages per consumer and queue.",
    ...positive,
    maximum: prefetchMax,
  }),
  faults: integerFlag({
    help: "Number of faults that the failover workload injects into the leader.",
    ...positive,
    maximum: 10_000,
  }),
  check: switchFlag({
    help: "Verify that no message is lost, duplicated, corrupted or out of publish order. " +
      "Exits with 1 if the check fails.",
  }),
  chaos: choicesFlag(faultKinds, {
    help: "Inject these faults into the temporary cluster in turn: " +
      faultKinds.map((kind) => `${kind} (${faults[kind].summary})`).join(", ") +
      ". In the failover workload, they replace kill-leader.",
  }),
  limit: switchFlag({
    help: "After each run, also measure the bare pipeline and show the ratio. The bare pipeline " +
      "writes, syncs and sends the same data without any queue logic.",
  }),
  runs: integerFlag({
    help: "Number of runs, each on a fresh cluster. The median of each figure is reported.",
    minimum: 1,
    maximum: 100,
    default: 1,
  }),
  ...clusterFlags,
  tls: {
    ...clusterFlags.tls,
    help: "Encrypt all connections. Without --server, alternate between a cluster with TLS " +
      "and authentication and one without.",
  },
};

export type BenchFlagValues = FlagValues<typeof benchFlags>;
export type GivenFlags = ReadonlyMap<keyof typeof benchFlags, unknown>;

/** Each load parameter, with the flag that sets it. `--size` applies to every workload. */
const loadFlags = (Object.keys(commonLoad) as LoadKey[]).filter((key) => key !== "size")
  .map((key) => [key === "durationMs" ? "duration" : key, key] as const);

/** Returns the loads to measure, in order. Rejects incompatible flags. */
export function loadsOf(values: BenchFlagValues, given: GivenFlags): BenchLoad[] {
  const isTemporary = !given.has("server");
  if (values.chaos.length > 0) checkFaultTarget("--chaos", values, isTemporary);
  const loads = values.workload === "all"
    ? suiteOf(values, given, isTemporary)
    : [namedLoad(values, given, isTemporary)];
  return loads.map((load) => {
    const timed = values.chaos.length === 0 ? load : withChaosDuration(load, given);
    return checkedLoad({ ...timed, size: values.size }, values);
  });
}

function suiteOf(values: BenchFlagValues, given: GivenFlags, isTemporary: boolean): BenchLoad[] {
  const loadFlag = loadFlags.find(([flag]) => given.has(flag));
  if (loadFlag !== undefined) {
    const names = workloads.filter(({ takes }) => takes.includes(loadFlag[1])).map((one) =>
      one.name
    );
    throw new UsageError(`--${loadFlag[0]} needs a workload: --workload ${names.join(", ")}`);
  }
  // Skip fault-injecting workloads on an existing cluster, or on one too small to lose a node.
  const skipFaults = !isTemporary || values.nodes < chaosNodesMin;
  return suite.filter(({ workload }) => !skipFaults || !workloadNamed(workload).injectsFaults);
}

function namedLoad(values: BenchFlagValues, given: GivenFlags, isTemporary: boolean): BenchLoad {
  const workload = workloadNamed(values.workload);
  if (workload.injectsFaults) checkFaultTarget(`--workload ${workload.name}`, values, isTemporary);
  if (values.limit && workload.noBaselineReason !== undefined) {
    throw new UsageError(
      `--limit cannot be used with --workload ${workload.name}: the bare pipeline is not comparable, as ` +
        workload.noBaselineReason,
    );
  }
  const load: Record<LoadKey, number> & { workload: string } = { ...workload.defaults };
  // If only one of `--messages` and `--duration` is given, the default of the other no longer
  // applies.
  if (given.has("messages") !== given.has("duration")) load.messages = load.durationMs = 0;
  for (const [flag, key] of loadFlags) {
    const value = values[flag];
    if (typeof value !== "number" || !given.has(flag)) continue;
    if (!workload.takes.includes(key)) {
      throw new UsageError(`--${flag} does not apply to --workload ${workload.name}`);
    }
    load[key] = value;
  }
  return load;
}

/** Makes a load time-limited by default, so that it lasts long enough for faults to occur. */
function withChaosDuration(load: BenchLoad, given: GivenFlags): BenchLoad {
  const hasExplicitLimit = given.has("messages") || given.has("duration");
  if (hasExplicitLimit || !workloadNamed(load.workload).takes.includes("durationMs")) return load;
  return { ...load, messages: 0, durationMs: chaosMs };
}

/** Fault injection requires a temporary cluster that can lose a node. */
function checkFaultTarget(what: string, values: BenchFlagValues, isTemporary: boolean): void {
  if (!isTemporary) {
    throw new UsageError(
      `${what} kills nodes, so it works only on the temporary cluster: omit --server (and ` +
        "FLOWMQ_SERVER)",
    );
  }
  if (values.nodes < chaosNodesMin) {
    throw new UsageError(
      `${what} needs --nodes ${chaosNodesMin} or more to keep a quorum: ` +
        `current value is ${values.nodes}`,
    );
  }
}

function checkedLoad(load: BenchLoad, values: BenchFlagValues): BenchLoad {
  if (load.size * load.batch > batchBytesMax) {
    throw new UsageError(
      `--batch ${load.batch} of --size ${load.size} exceeds ${batchBytesMax} bytes: reduce one of them`,
    );
  }
  if (values.check && load.size < nameBytes) {
    throw new UsageError(
      `--check needs --size ${nameBytes} or more, because each message carries an id: ` +
        `current value is ${load.size}`,
    );
  }
  if (load.rate > 0 && load.size < timeBytes) {
    throw new UsageError(
      `--workload ${load.workload} needs --size ${timeBytes} or more, because each message ` +
        `carries its due time: current value is ${load.size}`,
    );
  }
  if (load.queues * load.partitions > checkedPartitionsMax) {
    throw new UsageError(
      `--queues ${load.queues} with --partitions ${load.partitions} exceeds ` +
        `${checkedPartitionsMax} partitions: reduce one of them`,
    );
  }
  return load;
}
