/**
 * One simulation run. The seed determines the cluster, the workload and the faults. After the
 * faults end, the cluster must recover within a deadline.
 *
 * @module
 */

import type { WriteLine } from "../../server/broker/mod.ts";
import { type ClusterSettings, SHARDS_MAX, SimulatedCluster } from "./cluster.ts";
import type { Counters } from "./world/counters.ts";
import { Nemesis } from "./faults.ts";
import { Freezer } from "./freezes.ts";
import { MistakenRecovery } from "./mistaken_recovery.ts";
import { Operator } from "./operator.ts";
import { Random } from "./world/random.ts";
import { World } from "./world/world.ts";
import { withQueueOptions } from "./applications/queue_options.ts";
import { Workload } from "./applications/workload.ts";
import {
  drawWorkload,
  withBlockedKeys,
  type WorkloadSettings,
} from "./applications/workload_settings.ts";
import { muteWarnings } from "../../client/common/warnings.ts";

/** The inputs of a run other than its seed. */
export interface RunOptions {
  /** Duration of the fault phase, in virtual milliseconds. */
  readonly faultsMs?: number;
  /** Receives the trace, line by line. */
  readonly trace?: (line: string) => void;
  /** Receives every Raft step on every node, as JSON. */
  readonly raftTrace?: WriteLine;
  /** Whether an operator changes the membership during the run. @default {the seed decides} */
  readonly hasOperator?: boolean;
  /** Whether nodes are recovered by mistake. @default {the seed decides} */
  readonly hasMistakenRecovery?: boolean;
  /** Whether applications use topics. @default {the seed decides} */
  readonly usesTopics?: boolean;
  /** Whether backups are taken and restored. @default {the seed decides} */
  readonly takesBackups?: boolean;
  /** Whether clients are frozen. @default {the seed decides} */
  readonly freezesClients?: boolean;
  /** Whether many keys are blocked and redriven. @default {the seed decides} */
  readonly blocksKeys?: boolean;
}

/** The result of a run. */
export interface RunResult {
  readonly seed: number;
  /** Digest of everything that happened. */
  readonly hash: string;
  readonly virtualMs: number;
  readonly events: number;
  readonly counters: Counters;
  /** The violated invariant, or `undefined`. */
  readonly violation: Error | undefined;
}

/** How long each step of the recovery may take, in virtual milliseconds. */
const RECOVERY_MS = {
  /** In-flight requests complete or time out. */
  publishing: 60_000,
  /** All messages are acked, including those leased by dead clients. */
  draining: 150_000,
  /**
   * Waiters and lease holders are notified. It is shorter than a long poll, which must be woken.
   */
  notifying: 20_000,
  /** A backup completes or fails, which may take the timeout of a read. */
  backingUp: 90_000,
  /** Clients are closed. */
  closing: 30_000,
  /** Leaders are spread evenly: two attempts with their backoff included. */
  balancing: 120_000,
  /** All nodes are at the same index. */
  converging: 20_000,
};

/** Selects the random number stream of the operator. */
const OPERATOR = 2;
/**
 * The PRNG stream for the fault in which an operator runs `cluster recover` although no node is
 * lost.
 */
const MISTAKEN_RECOVERY = 3;
/** Selects the random number stream for tiny log caches. */
const TINY_CACHES = 5;
/** Selects the random number stream for a tiny quota of dead letters. */
const TINY_QUOTA = 6;
/** Selects the random number stream that decides whether a run uses topics. */
const TOPICS = 7;
/** Selects the random number stream for routed dead letters and other queue options. */
const QUEUE_OPTIONS = 8;
/** Selects the random number stream that decides whether a run takes backups. */
const BACKUPS = 9;
/** Selects the random number streams for whether a run freezes clients, and for its freezes. */
const HAS_FREEZES = 10;
const FREEZES = 11;
/** Selects the random number stream that decides whether a run blocks many keys. */
const BLOCKS_KEYS = 21;

/** Runs one seed. Never rejects: violations are part of the result. */
export async function runSeed(seed: number, options: RunOptions = {}): Promise<RunResult> {
  const world = new World(seed, options.trace);
  world.raftTrace = options.raftTrace;
  const onRejection = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    const { reason } = event;
    const text = reason instanceof Error ? reason.stack ?? reason.message : String(reason);
    world.violated("no unhandled rejection", text);
  };
  globalThis.addEventListener("unhandledrejection", onRejection);
  const { prepareStackTrace } = Error;
  Error.prepareStackTrace = stackWithFixedFrame;
  let violation: Error | undefined;
  try {
    await play(world, options);
  } catch (error) {
    violation = error instanceof Error ? error : new Error(String(error));
  } finally {
    globalThis.removeEventListener("unhandledrejection", onRejection);
    Error.prepareStackTrace = prepareStackTrace;
  }
  return {
    seed,
    hash: world.hash.digest(),
    virtualMs: world.nowMs,
    events: world.timeline.planned,
    counters: world.counters,
    violation,
  };
}

/**
 * Clients send the "at" lines of a stack trace with a failed job. Real ones contain paths and line
 * numbers, which would make a run depend on the checkout, so they get another prefix.
 */
function stackWithFixedFrame(error: Error, frames: readonly object[]): string {
  const lines = frames.map((frame) => `    in ${frame}`);
  return [error, ...lines, "    at simulation (file:///simulation.ts:1:1)"].join("\n");
}

/** A seed's result, in a form that can be posted between threads. */
export interface SeedReport extends Omit<RunResult, "counters" | "violation"> {
  readonly counts: readonly (readonly [string, number])[];
  /** The violation, if any. */
  readonly violation?: { readonly name: string; readonly message: string; readonly stack: string };
}

/**
 * Runs one seed like {@linkcode runSeed}, and returns a report for another thread or for display.
 */
export async function reportSeed(seed: number, options?: RunOptions): Promise<SeedReport> {
  muteWarnings();
  const { violation, counters, ...result } = await runSeed(seed, options);
  const { name = "", message = "", stack = "" } = violation ?? {};
  return {
    ...result,
    counts: counters.entries(),
    ...(violation && { violation: { name, message, stack } }),
  };
}

/** The settings that a seed draws before its run starts. */
export interface RunPlan {
  readonly cluster: ClusterSettings;
  readonly workload: WorkloadSettings;
}

/** Returns the settings of a seed without running it. */
export function planOf(seed: number, options: RunOptions = {}): RunPlan {
  const { cluster, plan } = drawRun(new World(seed), options);
  return { cluster: cluster.settings, workload: plan };
}

interface DrawnRun {
  readonly cluster: SimulatedCluster;
  readonly plan: WorkloadSettings;
  readonly faultsMs: number;
  readonly mistakes: Random | undefined;
}

function drawRun(world: World, options: RunOptions): DrawnRun {
  const { random } = world;
  const mistakes = drawMistakenRecovery(world, options);
  const drawn = drawTinyCaches(world, drawCluster(random.fork()));
  // A recovery replays the log with the default limits.
  const settings = mistakes === undefined ? drawTinyQuota(world, drawn) : drawn;
  const cluster = new SimulatedCluster(world, settings, random.fork());
  const faultsMs = options.faultsMs ??
    random.magnitude(5_000, random.chance(0.1) ? 40_000 : 20_000);
  const usesTopics = options.usesTopics ?? new Random(world.seed, TOPICS).chance(0.15);
  const takesBackups = options.takesBackups ?? new Random(world.seed, BACKUPS).chance(0.5);
  const freezesClients = options.freezesClients ?? new Random(world.seed, HAS_FREEZES).chance(0.4);
  const blocksKeys = options.blocksKeys ?? new Random(world.seed, BLOCKS_KEYS).chance(0.1);
  const workload = drawWorkload(random.fork(), faultsMs);
  const basics = {
    ...(blocksKeys ? withBlockedKeys(workload) : workload),
    ...(usesTopics && { usesTopics }),
    ...(takesBackups && { takesBackups }),
    ...(freezesClients && { freezesClients }),
  };
  return { cluster, plan: drawQueueOptions(world, basics), faultsMs, mistakes };
}

async function play(world: World, options: RunOptions): Promise<void> {
  const { random, timeline } = world;
  const { cluster, plan, faultsMs, mistakes } = drawRun(world, options);
  const workload = new Workload(cluster, plan, random.fork());
  const nemesis = new Nemesis(cluster, workload, random.fork());
  const operator = drawOperator(cluster, nemesis, options);
  const mistake = mistakes && new MistakenRecovery(nemesis, mistakes);
  const freezer = plan.freezesClients
    ? new Freezer(workload, new Random(world.seed, FREEZES))
    : undefined;
  const { queueChecker } = cluster;
  queueChecker.leases.isClusterCalm = nemesis.isHarmless && !operator && !mistake && !plan.moves;
  const { nodes, shards, threads, raft, isSecured } = cluster.settings;
  world.note(`${nodes} nodes, ${shards} shards, ${threads} threads, ${JSON.stringify(raft)}`);
  if (isSecured) world.note("clients and nodes have to say who they are");
  world.note(JSON.stringify(workload.settings));

  for (const node of cluster.nodes) node.start();
  workload.start();
  // In most runs, the cluster is up before the faults begin.
  if (random.chance(0.8)) await timeline.pass(2_000);
  nemesis.start();
  operator?.start();
  mistake?.start();
  freezer?.start();
  // Random bit rot almost never hits a page that is read again.
  const hasPages = "pageBytes" in cluster.settings.storage;
  for (const node of nemesis.unreliable) node.rotsNextPage = hasPages;
  await timeline.pass(faultsMs);
  for (const node of nemesis.unreliable) node.rotsNextPage = false;
  operator?.stop();
  mistake?.repair();
  freezer?.stop();

  // A majority must recover on its own, so a minority may stay broken. If any disk has lost data,
  // only nodes with unreliable disks may stay broken. A cluster that has not bootstrapped needs all
  // of its nodes.
  const minority = Math.floor((nodes - 1) / 2);
  const isWhole = cluster.nodes.every(({ isForgetful }) => !isForgetful);
  const breakable = isWhole ? cluster.nodes : nemesis.unreliable;
  const hasBegun = cluster.nodes.every(({ hasRun }) => hasRun);
  // If a disk loses data before the first leader is elected, the cluster may be unable to start. No
  // message is lost, but an operator must bootstrap it again, so the run ends here.
  if (!isWhole && !cluster.raftChecker.hasBegun) {
    return world.counters.add("cluster: never bootstrapped");
  }
  const areSome = hasBegun && random.chance(0.3);
  // With an operator, no node stays broken: membership changes complete only when all nodes are up.
  const broken = areSome && operator === undefined
    ? random.shuffle(breakable).slice(0, minority)
    : [];
  nemesis.stop(broken);
  world.note(`the faults end, but for nodes ${broken.map(({ id }) => id)}`);
  workload.windDown();
  const restarts = () => {
    for (const node of cluster.nodes) if (!broken.includes(node) && !node.hasLeft) node.start();
    for (const node of cluster.nodes) node.introduce();
    for (const application of workload.applications) application.start();
    operator?.insist();
  };
  if (operator !== undefined) {
    const untilDone = (what: string): Promise<void> =>
      within(
        world,
        RECOVERY_MS.converging,
        what,
        restarts,
        () => operator.isDone,
        () => operator.describe(),
      );
    await untilDone("all membership changes are complete");
    operator.removeFailedJoins();
    await untilDone("failed joins are removed");
    for (const application of workload.applications) {
      if (application.isOutdated) application.crash();
    }
  }
  await within(world, RECOVERY_MS.publishing, "publishes end", restarts, () => {
    return workload.published;
  }, () => `${queueChecker.inFlight()} are in flight`);
  await sayLastWords(world, cluster, workload, restarts);
  await within(world, RECOVERY_MS.draining, "queues become empty", restarts, () => {
    return queueChecker.waiting() === 0;
  }, () => `${queueChecker.waiting()} messages wait: ${queueChecker.describeWaiting()}`);
  const unnotified = () => [...workload.waits, ...queueChecker.batches.canceledWithLiveMembers()];
  if (plan.jobs.areUsed || plan.freezesClients) {
    const what = "waits end, and canceled batches end their members";
    await within(world, RECOVERY_MS.notifying, what, restarts, () => {
      return unnotified().length === 0;
    }, () => unnotified().join("; "));
  }
  await within(world, RECOVERY_MS.backingUp, "backups end", restarts, () => !workload.isBackingUp);
  workload.close();
  await within(world, RECOVERY_MS.closing, "clients close", () => {}, () => workload.closed);
  broken.length = 0;
  nemesis.stop();
  if (operator !== undefined) {
    await within(world, RECOVERY_MS.balancing, "leaders are balanced", restarts, () => {
      return operator.isBalanced;
    }, () => operator.describe());
  }
  await within(world, RECOVERY_MS.converging, "replicas converge", restarts, () => {
    return cluster.converged;
  });
  await within(world, RECOVERY_MS.converging, "snapshots keep up with the log", restarts, () => {
    return cluster.converged && cluster.logsAreShort;
  });
  cluster.raftChecker.compareFinalStates();
  queueChecker.checkEnd();
  // Let a violation from the final checks end the run.
  await timeline.pass(1);
  cluster.countDisks();
}

/** Publishes final messages while breaking all connections. These messages must be stored. */
async function sayLastWords(
  world: World,
  cluster: SimulatedCluster,
  workload: Workload,
  restarts: () => void,
): Promise<void> {
  const records = workload.lastWords();
  await world.timeline.pass(world.random.between(0, 6));
  cluster.network.resetSome(() => true);
  await within(world, RECOVERY_MS.publishing, "final publishes are confirmed", restarts, () => {
    return records.every(({ state }) => state !== "underWay");
  });
  for (const { id, state } of records) {
    if (state === "confirmed") continue;
    throw world.violated(
      "a message published to a healthy cluster is delivered",
      `${id} is ${state}`,
    );
  }
}

/** Advances time until a condition holds, and fails at the deadline. */
async function within(
  world: World,
  ms: number,
  what: string,
  keepUp: () => void,
  holds: () => boolean,
  details: () => string = () => "it did not",
): Promise<void> {
  const deadlineMs = world.nowMs + ms;
  while (!holds()) {
    if (world.nowMs >= deadlineMs) {
      throw world.violated(
        "liveness",
        `${what} within ${ms} ms after all faults ended: ${details()}`,
      );
    }
    keepUp();
    await world.timeline.pass(100);
  }
  world.note(`liveness: ${what}`);
}

/**
 * Gives some runs an operator. It uses its own random stream, so that other runs are unaffected.
 */
function drawOperator(
  cluster: SimulatedCluster,
  nemesis: Nemesis,
  { hasOperator }: RunOptions,
): Operator | undefined {
  const random = new Random(cluster.world.seed, OPERATOR);
  if (!(hasOperator ?? random.chance(0.25))) return undefined;
  cluster.world.note("an operator changes the nodes");
  return new Operator(cluster, nemesis, random);
}

/** Returns the random number stream of the fault, if the run has it. */
function drawMistakenRecovery(
  { seed }: World,
  { hasMistakenRecovery }: RunOptions,
): Random | undefined {
  const random = new Random(seed, MISTAKEN_RECOVERY);
  // Drawn in any case, so that the option does not change a seed that has the fault anyway.
  const isDrawn = random.chance(0.05);
  return hasMistakenRecovery ?? isDrawn ? random : undefined;
}

function drawQueueOptions(
  { seed }: World,
  settings: WorkloadSettings,
): WorkloadSettings {
  const random = new Random(seed, QUEUE_OPTIONS);
  return random.chance(0.2) ? withQueueOptions(settings, random) : settings;
}

function drawCluster(random: Random): ClusterSettings {
  const small = random.chance(0.7);
  // With a log this short, a node that is briefly down needs a snapshot to catch up.
  const shortLog = small && random.chance(0.6);
  const tickMs = random.pick([10, 20, 20, 50]);
  const settings = {
    nodes: random.pick([1, 3, 3, 3, 3, 3, 5]),
    shards: random.integer(1, 3),
    storage: small
      ? {
        segmentBytesMax: Math.round(random.magnitude(1 << 10, shortLog ? 4 << 10 : 256 << 10)),
        recentBytesMax: Math.round(random.magnitude(1 << 10, 256 << 10)),
        loadedBytesMax: Math.round(random.magnitude(16 << 10, 256 << 10)),
        readAheadBytes: Math.round(random.magnitude(4 << 10, 64 << 10)),
        reserveBytes: random.pick([0, 1 << 10, 16 << 10]),
      }
      : {},
    raft: { tickMs, heartbeatTicks: random.integer(2, 5), electionTicks: random.integer(10, 25) },
    limits: {
      ...drawLimits(random),
      compareMs: 3_000,
      snapshotBytes: Math.round(random.magnitude(1 << 9, shortLog ? 4 << 10 : 256 << 10)),
      stopSnapshotSteps: 4,
      snapshotChunkBytes: Math.round(random.magnitude(32, 16 << 10)),
      scrubIntervalMs: 200 * tickMs,
    },
    isSecured: random.chance(0.3),
  };
  const restTicks = random.pick([0, 10, 100]);
  const shardsLater = random.chance(0.4) ? random.integer(settings.shards, SHARDS_MAX) : 0;
  const shards = Math.max(settings.shards, shardsLater);
  const threads = random.chance(0.4) ? random.integer(1, shards) : 1;
  return { ...settings, raft: { ...settings.raft, quiesceTicks: restTicks }, threads, shardsLater };
}

/**
 * Gives some runs caches of only one or two blocks, and small pages, so that most messages are read
 * in pages (`storage/segments/page_checksums.ts`).
 */
function drawTinyCaches({ seed }: World, settings: ClusterSettings): ClusterSettings {
  const random = new Random(seed, TINY_CACHES);
  if (settings.storage.segmentBytesMax === undefined || random.chance(0.5)) return settings;
  const storage = {
    ...settings.storage,
    recentBytesMax: random.pick([0, 0, 1 << 10]),
    loadedBytesMax: Math.round(random.magnitude(4 << 10, 24 << 10)),
    readAheadBytes: 4 << 10,
    pageBytes: Math.round(random.magnitude(64, 2 << 10)),
  };
  return { ...settings, storage, probesLogs: random.chance(0.7) };
}

/** Gives some runs outbox capacity for only a few dead letters, so that the others are parked. */
function drawTinyQuota({ seed }: World, settings: ClusterSettings): ClusterSettings {
  const random = new Random(seed, TINY_QUOTA);
  if (random.chance(0.7)) return settings;
  const machine = { outboxDeadLetters: random.pick([1, 1, 1, 2]) };
  return { ...settings, limits: { ...settings.limits, machine } };
}

function drawLimits(random: Random): ClusterSettings["limits"] {
  return random.chance(0.5) ? {} : {
    appendBytesMax: Math.round(random.magnitude(1, 64 << 10)),
    inflightMessagesMax: random.integer(1, 16),
    inflightBytesMax: Math.round(random.magnitude(1 << 10, 1 << 20)),
    uncommittedBytesMax: Math.round(random.magnitude(4 << 10, 1 << 20)),
  };
}
