/**
 * Repeatedly partitions the leader from the network under publish load, and measures the pause in
 * confirmations.
 *
 * `deno run -A tests/process/leader_partitions.ts --cuts 20` runs many partitions;
 * `leader_partitions_test.ts` runs a few.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { statusOf } from "../../cli/messages/cluster_view.ts";
import { GapMeter } from "../../cli/bench/gap_meter.ts";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { type Client, connect, type ConnectOptions } from "../../mod.ts";
import { IsolatedNetworks } from "./isolated_networks.ts";
import { Nemesis } from "./nemesis.ts";
import { program } from "./program.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { until } from "../waiting.ts";

/** The limit on unconfirmed messages per publisher. */
const IN_FLIGHT = 200;

/** The pause after each confirmation, which limits the load. */
const PAUSE_MS = 50;

/** The result of a run. */
export interface LeaderPartitionReport {
  /** The longest gap between confirmations around each partition. */
  readonly gapsMs: readonly number[];
  readonly confirmed: number;
  /** Messages that were not confirmed, and why. */
  readonly failures: readonly string[];
}

/**
 * Repeatedly partitions the leader of a three-node cluster, each time until publishing resumes.
 *
 * @param options For the publishing client.
 */
export async function partitionLeaders(
  cuts: number,
  options: ConnectOptions = {},
): Promise<LeaderPartitionReport> {
  await using networks = await IsolatedNetworks.make(3);
  const { hosts, ports, adapt } = networks;
  await using cluster = await LocalCluster.start({ nodes: 3, hosts, ports, adapt, program });
  await using watcher = await connect(cluster.servers, { name: "watcher" });
  await using client = await connect(cluster.servers, { name: "publisher", ...options });
  const meter = new GapMeter();
  const failures: string[] = [];
  let confirmed = 0;
  let isOver = false;
  const queue = client.queue("cut");
  const publishing = Promise.all(Array.from({ length: IN_FLIGHT }, async () => {
    while (!isOver) {
      await queue.publish("x".repeat(256)).then(() => {
        confirmed++;
        meter.event(performance.now());
      }, (error) => void failures.push(String(error)));
      await sleep(PAUSE_MS);
    }
  }));
  /** Waits for more confirmations than the messages in flight can account for. */
  const progressed = (what: string) => {
    const goal = confirmed + 2 * IN_FLIGHT;
    return until(what, () => confirmed >= goal);
  };
  const nemesis = new Nemesis(cluster, watcher);
  const gapsMs: number[] = [];
  try {
    for (let i = 0; i < cuts; i++) {
      await until("all nodes keep up", () => isHealthy(watcher, cluster.servers));
      await progressed("messages are confirmed");
      const leader = await nemesis.leadingNode();
      meter.restart();
      await networks.cut(leader.id);
      await progressed(`messages are confirmed without node ${leader.id}`);
      gapsMs.push(meter.longestMs(performance.now()));
      await networks.repair(leader.id);
      await nemesis.untilLevel(leader);
    }
  } finally {
    isOver = true;
  }
  await publishing;
  return { gapsMs, confirmed, failures };
}

/** Whether every node responds and knows the leader. */
async function isHealthy(watcher: Client, servers: readonly string[]): Promise<boolean> {
  const statuses = await Promise.all(servers.map((server) => statusOf(watcher, server)));
  return statuses.every((status) => status?.shards.every(({ leader }) => leader !== 0) ?? false);
}

if (import.meta.main) {
  const { cuts } = parseArgs(Deno.args, { string: ["cuts"], default: { cuts: "20" } });
  const { gapsMs, confirmed, failures } = await partitionLeaders(Number(cuts));
  const sorted = gapsMs.toSorted((a, b) => a - b).map(Math.round);
  console.log(`${gapsMs.length} cuts, ${confirmed} confirmed, ${failures.length} not`);
  console.log(
    `longest time without a confirmation: median ${sorted[sorted.length >> 1]} ms, ` +
      `max ${sorted.at(-1)} ms; all: ${sorted.join(" ")}`,
  );
  for (const failure of new Set(failures)) console.log(`  ${failure}`);
}
