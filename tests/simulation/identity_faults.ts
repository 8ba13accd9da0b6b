/**
 * Operator mistakes that confuse the identity of nodes: cloned disks, wiped initial members and
 * swapped addresses.
 *
 * @module
 */

import { type RunningNode, startNode } from "../../server/broker/mod.ts";
import type { ClusterMember, NodeConfig } from "../../server/broker/common/config.ts";
import { DuplicateNodeError } from "../../server/broker/peers/duplicates.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import type { NodeRuntime } from "../../lib/runtime/runtime.ts";
import type { SimulatedCluster, SimulatedNode } from "./cluster.ts";
import type { Nemesis } from "./faults.ts";
import { backUp, rollBack } from "./scenarios/disks.ts";
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import type { Random } from "./world/random.ts";
import { Machine, type Process } from "./world/world.ts";

/**
 * A broker that runs from a copy of a node's disk, on a new machine or on the node's own. The
 * checkers do not watch it.
 */
export class Clone {
  readonly machine: Machine;
  disk: SimulatedDisk;
  /** The error that ended its last process. */
  failure: Error | undefined;
  node: RunningNode | undefined;
  readonly #cluster: SimulatedCluster;
  readonly #id: number;
  readonly #random: Random;
  /** A process whose clock drives the disk while no broker runs, for offline commands. */
  readonly #shell: Process;
  #process: Process | undefined;

  /** @param host The address of a new machine, or an existing machine. */
  constructor(
    cluster: SimulatedCluster,
    original: SimulatedNode,
    host: string | Machine,
    random: Random,
  ) {
    this.#cluster = cluster;
    this.#id = original.id;
    this.#random = random;
    this.machine = typeof host === "string" ? new Machine(cluster.world, host) : host;
    cluster.network.add(this.machine);
    this.#shell = this.machine.spawn("shell", random.fork());
    this.disk = this.#newDisk(backUp(original));
  }

  #newDisk(files: ReadonlyMap<string, Uint8Array>): SimulatedDisk {
    const disk = new SimulatedDisk({
      clock: {
        setTimeout: (callback, ms) => (this.#process ?? this.#shell).clock.setTimeout(callback, ms),
      },
      random: this.#random.fork().next,
    });
    rollBack({ disk, replaceDisk() {} } as SimulatedNode, files);
    return disk;
  }

  get isRunning(): boolean {
    return this.node !== undefined;
  }

  get member(): ClusterMember {
    return { id: this.#id, peerAddress: { hostname: this.machine.name, port: 7402 } };
  }

  /** Starts it with this `--cluster`. */
  start(cluster: readonly ClusterMember[] = [this.member]): void {
    const { network, settings } = this.#cluster;
    const random = this.#random.fork();
    const process = this.machine.spawn(`clone of node ${this.#id}`, random.fork());
    this.#process = process;
    this.failure = undefined;
    const runtime = {
      clock: process.clock,
      dialer: network.dialer(process),
      random: random.next,
      secureRandom: (length) => Uint8Array.from({ length }, () => random.next() * 256),
      listen: (address) => network.listen(process, address),
      files: this.disk,
      processId: 1,
      memoryBytes: () => 0,
    } as NodeRuntime;
    const config: NodeConfig = {
      nodeId: this.#id,
      cluster,
      dataDirectory: "data",
      // No client uses this port.
      listen: { hostname: this.machine.name, port: 7410 },
      peerListen: this.member.peerAddress,
      insecure: true,
      storage: settings.storage,
      raft: settings.raft,
      limits: settings.limits,
      diskReserveBytes: 0,
      ...(settings.isSecured === true ? { peerSecret: "secret" } : {}),
    };
    const end = (error: Error): void => {
      if (this.#process !== process) return;
      this.failure = error;
      this.kill();
    };
    startNode(config, runtime).then((node) => {
      this.node = node;
      return node.failed;
    }).then(end, end);
  }

  /** Stops it gracefully. */
  async stop(): Promise<void> {
    await this.node?.stop();
    this.kill();
  }

  /** Cuts the power, and replaces the disk's contents with a backup. */
  restore(files: ReadonlyMap<string, Uint8Array>): void {
    this.kill();
    this.disk = this.#newDisk(files);
  }

  kill(): void {
    if (this.#process === undefined) return;
    this.#process.die("killed");
    this.#process = undefined;
    this.node = undefined;
    this.disk = this.disk.kill();
  }
}

/**
 * Whether every node that can still start has stored the member list or its own removal. Before
 * that, the cluster id depends on the addresses. Faults also restart and wipe removed nodes.
 */
export function allHaveMemberList({ nodes }: SimulatedCluster): boolean {
  return nodes.every(({ isDead, meta }) =>
    isDead || meta?.members !== undefined || meta?.standing === "removed"
  );
}

function isAtListedAddress({ id, meta, peerAddress }: SimulatedNode): boolean {
  const listed = meta?.members?.nodes.find((node) => node.id === id);
  return listed?.peerAddress === formatAddress(peerAddress);
}

/** Swaps the addresses of two nodes, which stops both. */
export function swapAddresses(cluster: SimulatedCluster, a: SimulatedNode, b: SimulatedNode): void {
  for (const node of [a, b]) if (node.alive) node.kill();
  cluster.network.swapAddresses(a.machine, b.machine);
}

/** The faults, by name. */
export const IDENTITY_FAULTS: Record<string, (nemesis: Nemesis) => void> = {
  cloneNodes(nemesis) {
    const { cluster, random } = nemesis;
    const { world } = cluster;
    if (cluster.nodes.length < 2 || !cluster.nodes.every(isAtListedAddress)) return;
    // A copy is indistinguishable from a moved node while its original is unreachable, so the
    // copies stop at the next fault.
    const faultsSoFar = (): number => world.counters.get("fault: connections reset");
    const [incarnations, faults] = [cluster.nodes.map(({ running }) => running), faultsSoFar()];
    const areOriginalsUp = (): boolean =>
      faultsSoFar() === faults && incarnations.every((incarnation, i) => {
        const { running, isStopping, isLeaving } = cluster.nodes[i]!;
        return incarnation !== undefined && running === incarnation && !isStopping && !isLeaving;
      });
    if (!areOriginalsUp()) return;
    const originals = random.chance(0.5) ? cluster.nodes : [nemesis.pickNode()];
    const subnet = `10.1.${Math.floor(world.nowMs)}`;
    const clones = originals.map((node) => {
      return new Clone(cluster, node, `${subnet}.${node.id}`, random.fork());
    });
    nemesis.note(
      `clone nodes ${originals.map(({ id }) => id)}`,
      "fault: nodes cloned",
      clones.length,
    );
    for (const clone of clones) clone.start(clones.map(({ member }) => member));
    const watch = (leftMs: number): void => {
      if (leftMs > 0 && areOriginalsUp()) {
        if (clones.some(({ isRunning }) => isRunning)) {
          world.violated("a copy of a running node never starts", `clones in ${subnet}`);
        }
        return void world.timeline.after(1, () => watch(leftMs - 1));
      }
      for (const clone of clones) {
        if (clone.failure instanceof DuplicateNodeError) {
          world.counters.add("identity: clones rejected");
        }
        clone.kill();
      }
    };
    watch(200);
  },

  wipeFounder(nemesis) {
    const node = nemesis.unreliableNode();
    if (node === undefined || node.isLeaving || !allHaveMemberList(nemesis.cluster)) return;
    nemesis.note(
      `founder ${node.id} is wiped, and keeps its first --cluster`,
      "fault: initial members wiped",
    );
    node.replaceDisk();
    node.keepsFirstCluster = true;
    nemesis.later(nemesis.outageMs(), () => node.start());
  },

  swapAddresses(nemesis) {
    const { cluster, random } = nemesis;
    const movable = cluster.nodes.filter((node) =>
      node.hasRun && !node.isLeaving && !node.isRecovered
    );
    const [a, b] = random.shuffle(movable);
    if (a === undefined || b === undefined || !allHaveMemberList(cluster)) return;
    nemesis.note(`nodes ${a.id} and ${b.id} swap addresses`, "fault: addresses swapped");
    swapAddresses(cluster, a, b);
    for (const node of [a, b]) nemesis.later(nemesis.outageMs(), () => node.start());
  },
};
