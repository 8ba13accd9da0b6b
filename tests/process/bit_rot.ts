/**
 * Flips one bit of a node's files at a time. The node must detect it, name the file, and repair the
 * damage from its peers while publishing continues.
 *
 * `deno run -A tests/process/bit_rot.ts --flips 200` tries many positions; `bit_rot_test.ts` tries
 * a few.
 *
 * The node is stopped gracefully before each flip, because after a crash, corruption in the last
 * group of records is indistinguishable from a torn tail (`docs/internals/format.md`).
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { statusOf } from "../../cli/messages/cluster_view.ts";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import type { LocalNode } from "../../cli/local_cluster/local_node.ts";
import { type Client, connect } from "../../mod.ts";
import type { History } from "./history.ts";
import { allocateAddresses } from "../loopback.ts";
import { Nemesis } from "./nemesis.ts";
import { program } from "./program.ts";
import { longSeconds } from "./shell.ts";
import { until } from "../waiting.ts";
import { Workload } from "./workload.ts";

/** The kinds of file that a node has. */
const KINDS = ["meta", "configuration", "hard state", "segment", "snapshot"] as const;
type Kind = typeof KINDS[number];

/** One damaged bit. */
export interface Flip {
  readonly node: number;
  readonly kind: Kind;
  readonly path: string;
  readonly offset: number;
  readonly bit: number;
  /** What the node logged about it. */
  readonly said: string;
  /**
   * Whether the node replaced its replica. Otherwise the file had a redundant copy, and the node
   * repaired the damaged one or continued without it.
   */
  readonly replaced: boolean;
  /** The time from startup until the node was a voter with all committed entries. */
  readonly repairMs: number;
}

/** A cluster whose files are corrupted. */
export class BitRot {
  readonly #cluster: LocalCluster;
  readonly #watcher: Client;
  readonly #nemesis: Nemesis;
  readonly #random: () => number;

  constructor(cluster: LocalCluster, watcher: Client, random: () => number) {
    this.#cluster = cluster;
    this.#watcher = watcher;
    this.#nemesis = new Nemesis(cluster, watcher);
    this.#random = random;
  }

  /**
   * Flips a bit in a node's file, and waits until the node has recovered. Uses the next kind if the
   * node has no file of this kind.
   */
  async flip(kind: Kind): Promise<Flip> {
    const node = this.#cluster.node(1 + this.#below(this.#cluster.nodes.length));
    await node.stop();
    const place = this.#damage(node, kind);
    const logBefore = Deno.statSync(node.settings.logPath).size;
    const startedAt = performance.now();
    await this.#nemesis.restart(node);
    await until(`node ${node.id} has a vote again`, async () => {
      const status = await statusOf(this.#watcher, node.clientAddress);
      return status?.shards.every(({ role }) => role !== "learner") ?? false;
    });
    await this.#nemesis.untilLevel(node);
    const repairMs = performance.now() - startedAt;
    const readLog = () =>
      new TextDecoder().decode(Deno.readFileSync(node.settings.logPath).subarray(logBefore));
    if (place.kind === "segment") {
      // Startup does not read a segment that the snapshot covers. The scrubber does.
      await until(`node ${node.id} has found and repaired ${place.path}`, () => {
        const log = readLog();
        return log.includes(place.path) &&
          (!log.includes("Found a corrupt segment") || log.includes("Repaired a corrupt segment"));
      }, longSeconds);
    }
    const log = readLog();
    const reported = log.split("\n").find((line) => line.includes(place.path));
    if (reported === undefined) {
      throw new Error(
        `Node ${node.id} did not report that ${place.path} is corrupt at ${place.offset}:\n${log}`,
      );
    }
    await until(`node ${node.id} has deleted its discarded replica`, () => {
      return [...Deno.readDirSync(node.settings.dataDirectory)]
        .every(({ name }) => !name.startsWith("lost-"));
    });
    return {
      node: node.id,
      ...place,
      said: reported,
      replaced: /Discarded|Set a corrupt replica aside/.test(reported),
      repairMs,
    };
  }

  #below(count: number): number {
    return Math.floor(this.#random() * count);
  }

  #damage(node: LocalNode, kind: Kind) {
    const files = filesOf(node.settings.dataDirectory);
    const start = KINDS.indexOf(kind);
    const found = KINDS.map((_, i) => KINDS[(start + i) % KINDS.length]!)
      .find((one) => files[one].length > 0)!;
    const path = files[found][this.#below(files[found].length)]!;
    const bytes = Deno.readFileSync(path);
    const offset = found === "hard state"
      ? newestSlot(bytes) + this.#below(SLOT_BYTES)
      : this.#below(bytes.length);
    const bit = this.#below(8);
    bytes[offset]! ^= 1 << bit;
    Deno.writeFileSync(path, bytes);
    return { kind: found, path, offset, bit };
  }
}

const SLOT_BYTES = 64;
const SLOT_DISTANCE = 4_096;

/**
 * The position of the newest of the two slots in a hard state file. Corruption of the other slot
 * has no effect.
 */
function newestSlot(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer);
  const generation = (slot: number) =>
    slot + 16 <= bytes.length ? view.getBigUint64(slot + 8, true) : 0n;
  return generation(0) > generation(SLOT_DISTANCE) ? 0 : SLOT_DISTANCE;
}

/** The files of a data directory, by kind. */
function filesOf(directory: string): Record<Kind, string[]> {
  const files: Record<Kind, string[]> = {
    "meta": [`${directory}/meta`],
    "configuration": [],
    "hard state": [],
    "segment": [],
    "snapshot": [],
  };
  const walk = (path: string): void => {
    for (const { name, isDirectory } of Deno.readDirSync(path)) {
      const inner = `${path}/${name}`;
      if (isDirectory) walk(inner);
      else if (name === "configuration") files.configuration.push(inner);
      else if (name.startsWith("hard-state-")) files["hard state"].push(inner);
      else if (name.endsWith(".seg")) files.segment.push(inner);
      else if (name.endsWith(".snap")) files.snapshot.push(inner);
    }
  };
  walk(directory);
  return files;
}

/** Repeatedly corrupts a three-node cluster while messages are published and consumed. */
export async function corruptUnderLoad(
  cluster: LocalCluster,
  flips: number,
  tell: (flip: Flip) => void = () => {},
): Promise<History> {
  const clients: Client[] = [];
  const connectOne = async (name: string) => {
    const client = await connect(cluster.servers, { name });
    clients.push(client);
    return client;
  };
  await using workload = await Workload.start(connectOne, {
    publishers: 2,
    consumers: 2,
    inFlight: 20,
    ratePerSecond: 500,
  });
  const rot = new BitRot(cluster, await connectOne("watcher"), Math.random);
  for (let i = 0; i < flips; i++) {
    tell(await rot.flip(KINDS[i % KINDS.length]!));
    await workload.progressed(50);
  }
  await workload.finish();
  await Promise.all(clients.map((client) => client.close()));
  return workload.history;
}

/** Makes every node write a snapshot, so that there is one to corrupt. */
export async function fillUntilSnapshot(cluster: LocalCluster): Promise<void> {
  await using client = await connect(cluster.servers, { name: "filler" });
  const queue = client.queue("filler");
  const body = new Uint8Array(256 << 10);
  const hasSnapshot = (node: LocalNode) => filesOf(node.settings.dataDirectory).snapshot.length > 0;
  await until("every node has a snapshot", async () => {
    await Promise.all(Array.from({ length: 16 }, () => queue.publish(body)));
    return cluster.nodes.every(hasSnapshot);
  }, longSeconds);
}

if (import.meta.main) {
  const { flips = "200" } = parseArgs(Deno.args, { string: ["flips"] });
  await using cluster = await LocalCluster.start({ nodes: 3, ...allocateAddresses(3), program });
  await fillUntilSnapshot(cluster);
  const counts = new Map<string, { flips: number; replaced: number; ms: number[] }>();
  const history = await corruptUnderLoad(cluster, Number(flips), ({ kind, replaced, repairMs }) => {
    const count = counts.get(kind) ?? { flips: 0, replaced: 0, ms: [] };
    counts.set(kind, count);
    count.flips++;
    if (replaced) count.replaced++;
    count.ms.push(repairMs);
  });
  for (const [kind, { flips, replaced, ms }] of counts) {
    ms.sort((a, b) => a - b);
    console.log(
      `${kind}: ${flips} bits, all found and named; ${replaced} replicas replaced; ` +
        `well again after ${ms[ms.length >> 1]!.toFixed(0)} ms (median), ` +
        `${ms.at(-1)!.toFixed(0)} ms (longest)`,
    );
  }
  console.log(history.summary());
  const problems = history.check();
  for (const problem of problems) console.log(`PROBLEM: ${problem}`);
  Deno.exit(problems.length > 0 ? 1 : 0);
}
