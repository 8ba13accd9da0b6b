/**
 * Runs job batches on three nodes with three shards, while leaders and worker processes are killed
 * with SIGKILL. Every completion job must be acked exactly once and never run early, and every
 * count and result must be right. `batch_members.ts` describes the jobs.
 *
 * `deno run -A tests/process/batch_kills.ts --batches 100 --batch-size 1000 --kills 20`
 *
 * Those are the defaults. `batch_kills_test.ts` runs a small version.
 *
 * @module
 */

import { assert, assertGreater } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { type Client, connect } from "../../mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { repositoryRoot } from "../paths.ts";
import { toolFlags } from "../tool_flags.ts";
import { until } from "../waiting.ts";
import { checkCompletions, checkMembers, type Produced } from "./batch_checks.ts";
import {
  COMPLETION_QUEUE,
  type CompletionRun,
  isRoot,
  LEDGER_QUEUE,
  MEMBER_QUEUES,
  membersOf,
  PATTERN_LENGTH,
  queueOf,
} from "./batch_members.ts";
import { Nemesis } from "./nemesis.ts";
import { program } from "./program.ts";
import { Shell, type ShellCommand } from "./shell.ts";

const SHARDS = 3;
const WORKERS = 3;

/** A producer pauses after every few adds, so that kills also hit adds and seals. */
const ADDS_AT_ONCE = 25;
const ADD_PAUSE_MS = 20;

/** With frequent snapshots, restarted nodes load batches and results from them. */
export const serveArguments = [`--shards=${SHARDS}`, "--snapshot-bytes=1MiB"];

export interface BatchKillsSize {
  readonly batches: number;
  /** The members of each batch, including those that acks add. */
  readonly batchSize: number;
  /** How many leaders are killed, and as many workers. */
  readonly kills: number;
}

/** The last `load` line of a worker. */
function loadOf({ stdout }: ShellCommand): Record<"started" | "running" | "completing", number> {
  const lines = [...stdout.slice(-2_000).matchAll(/^load (\d+) (\d+) (\d+)\n/gm)];
  const [, started = 0, running = 0, completing = 0] = lines.at(-1)?.map(Number) ?? [];
  return { started, running, completing };
}

/** The worker processes. A killed worker is replaced at once. */
class Workers implements AsyncDisposable {
  readonly #start: () => ShellCommand;
  readonly #live: ShellCommand[];
  readonly #killed: ShellCommand[] = [];

  constructor(shell: Shell, servers: readonly string[]) {
    const script = `${repositoryRoot}tests/process/batch_worker.ts`;
    const line = `exec '${Deno.execPath()}' run --quiet -A '${script}' ${servers.join(",")}`;
    this.#start = () => shell.start(line);
    this.#live = Array.from({ length: WORKERS }, this.#start);
  }

  /** The number of members whose first delivery has reached a handler. */
  get started(): number {
    return this.#all.reduce((sum, worker) => sum + loadOf(worker).started, 0);
  }

  /** The worker with the most running completion jobs, and then members, if any runs a member. */
  get busiest(): ShellCommand | undefined {
    return this.#live.map((worker) => ({ worker, ...loadOf(worker) }))
      .filter(({ running }) => running > 0)
      .sort((a, b) => b.completing - a.completing || b.running - a.running)[0]?.worker;
  }

  get completionRuns(): CompletionRun[] {
    return this.#all.flatMap(({ stdout }) => [...stdout.matchAll(/^completion (.*)\n/gm)])
      .map(([, json]) => JSON.parse(json!) as CompletionRun);
  }

  /** The number of handlers that were running in the killed workers. */
  get interrupted(): number {
    return this.#killed.map(loadOf).reduce((sum, load) => sum + load.running + load.completing, 0);
  }

  kill(worker: ShellCommand): void {
    worker.signal("SIGKILL");
    this.#killed.push(worker);
    this.#live[this.#live.indexOf(worker)] = this.#start();
  }

  /** Kills the remaining workers, and fails if one had already exited. */
  async stop(): Promise<void> {
    for (const worker of this.#live) {
      await worker[Symbol.asyncDispose]();
      const { code, stderr } = await worker.result();
      assert(code === 137, `A worker exited with code ${code}: ${stderr}`);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#all.map((worker) => worker[Symbol.asyncDispose]()));
  }

  get #all(): ShellCommand[] {
    return [...this.#killed, ...this.#live];
  }
}

async function createQueues(client: Client): Promise<void> {
  // A killed worker's jobs count a failure, so they need several attempts.
  const retries = { maxDeliveries: 10, backoffMaxMs: 100 };
  const settings = { partitions: SHARDS, resultTtlMs: 3_600_000, ...retries };
  for (const name of [...MEMBER_QUEUES, COMPLETION_QUEUE]) await client.createQueue(name, settings);
  await client.createQueue(LEDGER_QUEUE);
}

async function produce(client: Client, number: number, produced: Produced): Promise<void> {
  const batch = await client.batches.create({
    completion: { queue: COMPLETION_QUEUE, body: number },
    onFailure: "continue",
  });
  produced.batchIds[number] = batch.id;
  const roots = membersOf(number, produced.batchSize).filter(isRoot);
  for (let from = 0; from < roots.length; from += ADDS_AT_ONCE) {
    await Promise.all(
      roots.slice(from, from + ADDS_AT_ONCE).map(async (member) => {
        produced.roots.set((await batch.add(queueOf(member), member)).id, member);
      }),
    );
    await sleep(ADD_PAUSE_MS);
  }
  await batch.seal();
}

/** Runs the workload and the checks on a cluster with {@linkcode serveArguments}. */
export async function runBatchKills(
  cluster: LocalCluster,
  shell: Shell,
  { batches, batchSize, kills }: BatchKillsSize,
): Promise<string> {
  await using client = await connect(cluster.servers, { requestTimeoutMs: 60_000 });
  await using watcher = await connect(cluster.servers, { name: "nemesis" });
  const nemesis = new Nemesis(cluster, watcher);
  await createQueues(client);
  await using workers = new Workers(shell, cluster.servers);
  const produced: Produced = { batchSize, batchIds: [], roots: new Map() };
  const producers: Promise<void>[] = [];
  const killsAtMs: number[] = [];
  const startedMs = performance.now();

  // Each round starts its share of the batches, and kills a leader and a worker at a random point
  // in that work. The batches of earlier rounds finish meanwhile.
  for (let round = 1; round <= kills; round++) {
    const shard = round % SHARDS;
    let leader = await nemesis.leader(undefined, shard);
    const [startedBefore, batchesBefore] = [workers.started, producers.length];
    while (producers.length < Math.round(batches * round / kills)) {
      producers.push(produce(client, producers.length, produced));
      // The error is thrown below, after the last round.
      producers.at(-1)!.catch(() => {});
    }
    const jobs = (producers.length - batchesBefore) * batchSize;
    const goal = startedBefore + jobs * (0.05 + 0.5 * Math.random());
    let victim: ShellCommand | undefined;
    await until(`the workers are busy in round ${round}`, async () => {
      if (workers.started < goal) return false;
      victim = workers.busiest;
      if (victim !== undefined) leader = await nemesis.leader(undefined, shard);
      return victim !== undefined;
    });
    workers.kill(victim!);
    killsAtMs.push(Date.now());
    await nemesis.killAndRestart(cluster.node(leader.nodeId), async () => {
      await nemesis.leader(undefined, shard);
    });
  }
  await Promise.all(producers);
  await until("every completion job has published to the ledger", async () => {
    await sleep(100);
    return (await client.queue(LEDGER_QUEUE).info()).published >= batches;
  });
  const seconds = (performance.now() - startedMs) / 1_000;

  // The workers still run, so that a second completion job would reach the ledger.
  const members = await checkMembers(client, produced);
  await workers.stop();
  const { completionRuns, interrupted } = workers;
  const statuses = await checkCompletions(client, produced, members, completionRuns);
  await shell.output("flowmq verify");
  const unfinished = killsAtMs.map((atMs) => {
    return members.filter(({ batch, finishedAtMs }) => {
      return statuses[batch]!.createdAtMs < atMs && atMs < finishedAtMs;
    }).length;
  });
  assertGreater(Math.min(...unfinished), 0, `A kill hit an idle cluster: ${unfinished}`);
  return `${members.length} jobs in ${batches} batches, ${kills} leaders and ${kills} workers ` +
    `killed in ${seconds.toFixed(0)} s. At each kill, ${Math.min(...unfinished)} to ` +
    `${Math.max(...unfinished)} members were unfinished. The killed workers were running ` +
    `${interrupted} jobs. ${batches} completion jobs were acked once each, in ` +
    `${completionRuns.length} attempts.`;
}

function readFlags(args: readonly string[]): BatchKillsSize {
  const flags = parseArgs(args, {
    string: ["batches", "batch-size", "kills"],
    default: { "batches": "100", "batch-size": "1000", "kills": "20" },
    unknown(name: string) {
      throw new TypeError(
        `Unknown flag ${name}. The flags are --batches, --batch-size and --kills`,
      );
    },
  });
  function count(name: "batches" | "batch-size" | "kills", min: number, step = 1): number {
    const value = Number(flags[name]);
    if (value >= min && value % step === 0) return value;
    const kind = step === 1 ? "an integer" : `a multiple of ${step}`;
    throw new RangeError(
      `--${name} must be ${kind}, at least ${min}: current value is "${flags[name]}"`,
    );
  }
  const kills = count("kills", 1);
  const batchSize = count("batch-size", PATTERN_LENGTH, PATTERN_LENGTH);
  return { batches: count("batches", kills), batchSize, kills };
}

if (import.meta.main) {
  const size = toolFlags(readFlags);
  await using cluster = await LocalCluster.start({
    ...allocateAddresses(3),
    serveArguments,
    program,
  });
  try {
    const shell = await Shell.open(cluster.directory, program, cluster.servers);
    console.log(await runBatchKills(cluster, shell, size));
  } catch (error) {
    console.error(`The logs and data are in ${cluster.keep()}`);
    throw error;
  }
}
