/**
 * What the steady-state test measures. Each figure is that of the node with the highest value.
 *
 * @module
 */

import { cpSync } from "node:fs";
import type { LocalNode } from "../../cli/local_cluster/local_node.ts";
import { denoFileSystem } from "../../lib/runtime/platforms/deno_file_system.ts";
import { connect } from "../../mod.ts";
import { encodeMachine, openMachine } from "../../server/broker/snapshots/machine_codec.ts";
import { readShardSnapshot } from "../../storage/mod.ts";
import { diskBytes } from "../disk_usage.ts";
import { until } from "../waiting.ts";
import { SEGMENT_BYTES, SHARDS, type Stage } from "./stage.ts";

const KIB = 1 << 10;
const MIB = 1 << 20;

const UNITS = { "": 1, "ms": 1, "KiB": KIB, "MiB": MIB } as const;

interface Figure {
  readonly unit: keyof typeof UNITS;
  /** A figure may grow by a tenth, or by this much if that is more. */
  readonly noise?: number;
}

const FIGURES = {
  "resident memory": { unit: "MiB" },
  "heap": { unit: "MiB" },
  "native memory": { unit: "MiB" },
  // No quota sees native memory, so it must not grow with the schedules or records that exist
  // either.
  "native memory before the drain": { unit: "MiB" },
  "state": { unit: "KiB" },
  // A shard's newest segments, and the files that it keeps for reuse, are filled to a random point.
  "disk": { unit: "MiB", noise: 2 * SHARDS.length * SEGMENT_BYTES },
  "snapshots without tombstones": { unit: "KiB" },
  // Which connections are open depends on where the leaders are, and on the pools of HTTP clients.
  "open files": { unit: "", noise: 6 },
  "metric series": { unit: "" },
  "log output per N operations": { unit: "KiB" },
  // An idle node writes almost nothing, and one election adds several lines.
  "log output per idle week": { unit: "KiB", noise: 4 * KIB },
  // Processes on the other cores slow a start down through the shared caches.
  "CPU time of a restart": { unit: "ms", noise: 100 },
  "heap of the long-lived client": { unit: "MiB" },
} as const satisfies Record<string, Figure>;

export type Figures = Record<keyof typeof FIGURES, number>;

/** Prints the table, and returns a sentence for each figure that has grown. */
export function compare(first: Figures, last: Figures): string[] {
  const print = (name: string, ...cells: string[]): void =>
    console.log(name.padEnd(40) + cells.map((cell) => cell.padStart(10)).join(""));
  print("", "N", "10 N", "change");
  return (Object.entries(FIGURES) as [keyof Figures, Figure][]).flatMap(([name, figure]) => {
    const { unit, noise = 0 } = figure;
    const [before, after] = [first[name], last[name]];
    const [from, to] = [before, after]
      .map((value) => (value / UNITS[unit]).toFixed(UNITS[unit] > 1 ? 1 : 0));
    const change = before > 0 ? `${(100 * (after / before - 1)).toFixed(1)}%` : "";
    print(unit === "" ? name : `${name}, ${unit}`, from!, to!, change);
    const isFlat = after - before <= Math.max(before / 10, noise);
    return isFlat ? [] : [`The figure "${name}" grew from ${from} to ${to} ${unit}`.trimEnd()];
  });
}

export async function highest(
  stage: Stage,
  measure: (node: LocalNode) => number | Promise<number>,
): Promise<number> {
  return Math.max(...await Promise.all(stage.nodes.map(measure)));
}

/** The size of all nodes' logs, because the leaders write most lines. */
export function logBytes({ nodes }: Stage): number {
  return nodes.reduce((sum, { settings }) => sum + diskBytes(settings.logPath), 0);
}

function shardFolder({ settings }: LocalNode, shard: number): string {
  return `${settings.dataDirectory}/shard-${shard}`;
}

function newestSnapshot(node: LocalNode, shard: number): string | undefined {
  return Array.from(Deno.readDirSync(shardFolder(node, shard)), ({ name }) => name)
    .filter((name) => name.endsWith(".snap")).sort().at(-1);
}

/** Compaction follows a snapshot, so this many more messages are written after it. */
const MESSAGES_AFTER_SNAPSHOT = 8;

/**
 * Writes messages that are dropped at once, until every shard has a snapshot of the drained state.
 * Disk use rises until each snapshot, so this returns its low point.
 */
export async function takeSnapshots({ cluster, nodes }: Stage): Promise<number> {
  await using client = await connect(cluster.local.servers, { token: cluster.adminToken });
  const lowBytes = nodes.map(() => SHARDS.map(() => Infinity));
  for (const shard of SHARDS) {
    const queue = client.queue(`filler-${shard}`);
    await client.ensureQueue(queue.name, {
      maxMessages: 1,
      overflow: "dropOldest",
      acceptLoss: true,
    });
    await queue.move({ shards: [shard] });
    const before = nodes.map((node) => newestSnapshot(node, shard));
    let left = MESSAGES_AFTER_SNAPSHOT;
    await until(`shard ${shard} has a new snapshot`, async () => {
      await queue.publish(new Uint8Array(SEGMENT_BYTES / 4));
      for (const [i, low] of lowBytes.entries()) {
        low[shard] = Math.min(low[shard]!, diskBytes(shardFolder(nodes[i]!, shard)));
      }
      return nodes.every((node, i) => newestSnapshot(node, shard) !== before[i]) && --left === 0;
    });
    await queue.purge();
  }
  return Math.max(...nodes.map((node, i) =>
    SHARDS.reduce(
      (sum, shard) => sum - diskBytes(shardFolder(node, shard)) + lowBytes[i]![shard]!,
      diskBytes(node.settings.dataDirectory),
    )
  ));
}

/**
 * Leaves out the tombstones of deleted and moved partitions, and the last offsets of deleted
 * queues. They grow to fixed bounds (`tests/memory/bounds_test.ts`), which the test does not reach.
 * So do the tombstones of revoked tokens (`server/queue/machine/revocations_test.ts`).
 */
function snapshotBytes(node: LocalNode, shard: number): number {
  const { state } = readShardSnapshot(denoFileSystem(), shardFolder(node, shard))!;
  const parts = Array.from(openMachine(shard, state).capture().parts(), (part) => {
    if (part.kind === "users") return { kind: part.kind, users: part.users };
    if (part.kind !== "shard") return part;
    const { tombstoneOffsets: _, catalog, ...rest } = part;
    const { offsetFloors: _floors, ...counters } = catalog ?? {};
    return {
      ...rest,
      tombstones: new Uint32Array(),
      ...(catalog && { catalog: counters }),
    } as typeof part;
  }).filter(({ kind }) => kind !== "moved");
  return encodeMachine(parts).reduce((sum, { length }) => sum + length, 0);
}

async function metricsOf({ cluster, tenant }: Stage, { id }: LocalNode): Promise<string[]> {
  const headers = { authorization: `Bearer ${cluster.adminToken}`, connection: "close" };
  const response = await fetch(`${tenant.httpUrls[id - 1]}/metrics`, { headers });
  if (!response.ok) throw new Error(`/metrics returned ${response.status}`);
  return (await response.text()).split("\n").filter((line) => line.startsWith("flowmq_"));
}

export async function measureDrained(stage: Stage) {
  const each = await Promise.all(stage.nodes.map(async (node) => {
    const metrics = await metricsOf(stage, node);
    const { resident, heap, native } = await stage.probeOf(node).call("memory");
    const state = metrics.find((line) => /^flowmq_state_bytes\b/.test(line))!;
    return {
      "resident memory": resident,
      "heap": heap,
      "native memory": native,
      "state": Number(state.split(" ").at(-1)),
      "snapshots without tombstones": SHARDS.reduce((sum, id) => sum + snapshotBytes(node, id), 0),
      "open files": Array.from(Deno.readDirSync(`/proc/${node.pid}/fd`)).length,
      "metric series": metrics.length,
    };
  }));
  const [worst] = each as [typeof each[number]];
  for (const name of Object.keys(worst) as (keyof typeof worst)[]) {
    worst[name] = Math.max(...each.map((figures) => figures[name]));
  }
  const { heap } = await stage.clientProbe.call("memory");
  return { ...worst, "heap of the long-lived client": heap };
}

/** A copy of all data directories. A restart during the test would free whatever has leaked. */
export class SavedData {
  readonly #stage: Stage;
  readonly #folder: string;
  readonly #aheadMs: number;

  constructor(stage: Stage) {
    this.#stage = stage;
    this.#folder = Deno.makeTempDirSync({ dir: stage.folder });
    this.#aheadMs = stage.aheadMs;
    for (const node of stage.nodes) node.pause();
    for (const { id, settings } of stage.nodes) {
      cpSync(settings.dataDirectory, `${this.#folder}/${id}`, { recursive: true });
    }
    for (const node of stage.nodes) node.resume();
  }

  /** Replaces the cluster's data, and returns the CPU time until all shards serve requests. */
  async restartMs(): Promise<number> {
    const stage = this.#stage;
    await Promise.all(stage.nodes.map((node) => node.kill()));
    for (const { id, settings: { dataDirectory } } of stage.nodes) {
      Deno.removeSync(dataDirectory, { recursive: true });
      cpSync(`${this.#folder}/${id}`, dataDirectory, { recursive: true });
    }
    Deno.env.set("STEADY_STATE_AHEAD_MS", String(this.#aheadMs));
    await Promise.all(stage.nodes.map((node) => node.start()));
    const { local: { servers }, adminToken: token } = stage.cluster;
    await using client = await connect(servers, { token });
    for (const shard of SHARDS) await client.queue(`filler-${shard}`).info();
    return await highest(stage, (node) => stage.probeOf(node).call("cpuMs"));
  }
}
