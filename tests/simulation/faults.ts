/**
 * The faults of a run. The seed decides which kinds occur, how often and for how long. Some seeds
 * get one kind at full intensity and some get all kinds, because a constant mix would hide bugs
 * that need one fault in isolation (swarm testing).
 *
 * Only faults that a cluster promises to survive are injected: see `mod.ts`. All nodes may stop,
 * lose power or be partitioned, because these faults are temporary. Only a minority of the disks
 * may lose synced data.
 *
 * @module
 */

import { BASE_LEVEL } from "../../format/feature_level.ts";
import type { SimulatedCluster, SimulatedNode } from "./cluster.ts";
import { IDENTITY_FAULTS } from "./identity_faults.ts";
import { NO_FRAME_FAULTS } from "./world/frame_shuffler.ts";
import { HEALTHY_NETWORK } from "./world/network.ts";
import type { Random } from "./world/random.ts";
import type { Machine } from "./world/world.ts";

/** Injects one kind of fault and schedules its repair. */
type Fault = (nemesis: Nemesis) => void;

const FAULTS: Record<string, Fault> = {
  kill(nemesis) {
    const node = nemesis.pickNode();
    if (!node.alive) return;
    nemesis.note(`kill node ${node.id}`, "fault: kills");
    node.kill();
    nemesis.later(nemesis.outageMs(), () => node.start());
  },

  killLeader(nemesis) {
    const [node] = nemesis.random.shuffle(nemesis.cluster.leaders);
    if (node === undefined) return;
    nemesis.note(`kill leader ${node.id}`, "fault: leaders killed");
    node.kill();
    nemesis.later(nemesis.outageMs(), () => node.start());
  },

  losePower(nemesis) {
    const all = nemesis.random.chance(0.15);
    const nodes = all ? nemesis.cluster.nodes : [nemesis.pickNode()];
    for (const node of nodes) {
      // An initial member that has not written its first replicas would lose its vote, as if it had
      // lost its disk.
      if (!node.alive || !node.hasRun && !nemesis.unreliable.includes(node)) continue;
      nemesis.note(`cut power of node ${node.id}`, "fault: power cuts");
      node.losePower();
      nemesis.later(nemesis.outageMs(), () => node.start());
    }
  },

  stop(nemesis) {
    const node = nemesis.pickNode();
    if (node.running === undefined) return;
    nemesis.note(`stop node ${node.id}`, "fault: graceful stops");
    node.stop();
    nemesis.later(3_000 + nemesis.outageMs(), () => {
      if (node.alive && !node.paused) node.kill();
      node.start();
    });
  },

  pause(nemesis) {
    const node = nemesis.pickNode();
    if (!node.alive || node.paused) return;
    nemesis.note(`pause node ${node.id}`, "fault: pauses");
    node.pause();
    nemesis.later(nemesis.random.magnitude(20, 6_000), () => node.resume());
  },

  jumpClock(nemesis) {
    const { random } = nemesis;
    const { machine, id } = nemesis.badClock();
    const ms = random.magnitude(5, nemesis.jumpMsMax) * (random.chance(0.5) ? 1 : -1);
    nemesis.note(`clock of node ${id} jumps by ${ms.toFixed(0)} ms`, "fault: clock jumps");
    machine.wallOffsetMs += ms;
    if (random.chance(0.5)) {
      nemesis.later(random.magnitude(10, 90_000), () => machine.wallOffsetMs -= ms);
    }
  },

  partition(nemesis) {
    const { cluster, random } = nemesis;
    const nodes = random.shuffle(cluster.nodes);
    const count = random.integer(1, Math.max(1, nodes.length - 1));
    nemesis.note(
      `cut off ${nodes.slice(0, count).map(({ id }) => id)} from the other nodes`,
      "fault: partitions",
    );
    for (const a of nodes.slice(0, count)) {
      for (const b of nodes.slice(count)) nemesis.cluster.network.cut(a.machine, b.machine);
    }
    nemesis.later(nemesis.outageMs(), () => cluster.network.healAll());
  },

  isolateLeader(nemesis) {
    const { cluster, random } = nemesis;
    const [leader] = random.shuffle(cluster.leaders);
    if (leader === undefined) return;
    nemesis.note(`cut off leader ${leader.id}`, "fault: leaders cut off");
    // Isolate it from all machines, or only from the other nodes so that it keeps serving clients.
    const others: Machine[] = random.chance(0.5)
      ? cluster.nodes.map(({ machine }) => machine)
      : nemesis.machines;
    for (const machine of others) nemesis.cluster.network.cut(leader.machine, machine);
    nemesis.later(nemesis.outageMs(), () => cluster.network.healAll());
  },

  cutOneWay(nemesis) {
    const { cluster, random } = nemesis;
    const [a, b] = random.shuffle(random.chance(0.7) ? nodeMachines(cluster) : nemesis.machines);
    if (a === undefined || b === undefined) return;
    nemesis.note(`cut ${a.name} > ${b.name}`, "fault: one-way partitions");
    cluster.network.block(a, b);
    nemesis.later(nemesis.outageMs(), () => cluster.network.unblock(a, b));
  },

  resetConnections(nemesis) {
    const { cluster, random } = nemesis;
    const share = random.next();
    const count = cluster.network.resetSome(() => random.chance(share));
    nemesis.note(`reset ${count} connections`, "fault: connections reset", count);
  },

  slowNetwork(nemesis) {
    const { cluster, random } = nemesis;
    nemesis.note("the network is bad", "fault: bad network");
    cluster.network.settings = {
      ...cluster.network.settings,
      latencyMs: random.magnitude(0.1, 30),
      jitterMs: random.magnitude(0.1, 300),
      lossChance: random.chance(0.5) ? random.magnitude(0.001, 0.2) : 0,
      bytesPerMs: random.chance(0.3) ? random.magnitude(50, 20_000) : Infinity,
    };
    nemesis.later(random.magnitude(500, 10_000), () => nemesis.calmNetwork());
  },

  slowDisk(nemesis) {
    const node = nemesis.pickNode();
    nemesis.note(`the disk of node ${node.id} is slow`, "fault: slow disks");
    node.disk.syncMsMax = nemesis.random.magnitude(5, 1_000);
    nemesis.later(nemesis.random.magnitude(500, 10_000), () => node.disk.syncMsMax = 2);
  },

  failSync(nemesis) {
    const node = nemesis.unreliableNode();
    if (node === undefined || !node.alive) return;
    nemesis.note(`the next sync of node ${node.id} fails`, "fault: failing syncs");
    node.disk.failSyncs(1);
    nemesis.later(nemesis.outageMs(), () => {
      node.disk.failSyncs(0);
      node.start();
    });
  },

  fillDisk(nemesis) {
    const { cluster, random } = nemesis;
    for (const node of random.chance(0.3) ? cluster.nodes : [nemesis.pickNode()]) {
      nemesis.note(`the disk of node ${node.id} gets full`, "fault: full disks");
      node.disk.capacityBytes = node.disk.usedBytes + random.below(20_000);
      nemesis.noteRoom();
      nemesis.later(nemesis.outageMs(), () => {
        node.disk.capacityBytes = Infinity;
        nemesis.noteRoom();
        node.start();
      });
    }
  },

  fillMemory(nemesis) {
    const { cluster, random } = nemesis;
    for (const node of random.chance(0.3) ? cluster.nodes : [nemesis.pickNode()]) {
      nemesis.note(`the memory of node ${node.id} gets full`, "fault: full memory");
      node.isMemoryFull = true;
      nemesis.noteRoom();
      nemesis.later(nemesis.outageMs(), () => {
        node.isMemoryFull = false;
        nemesis.noteRoom();
      });
    }
  },

  replaceDisk(nemesis) {
    const node = nemesis.unreliableNode();
    if (node === undefined) return;
    nemesis.note(`node ${node.id} gets an empty disk`, "fault: disks replaced");
    node.replaceDisk();
    nemesis.later(nemesis.outageMs(), () => node.start());
  },

  rotDisk(nemesis) {
    const node = nemesis.unreliableNode();
    if (node === undefined) return;
    const wasAlive = node.alive;
    const dies = wasAlive && nemesis.random.chance(0.5);
    if (dies) node.kill();
    const place = node.rot(nemesis.random);
    if (place !== undefined) {
      nemesis.note(`node ${node.id} gets ${place}`, "fault: bit rot");
    }
    if (dies) nemesis.later(nemesis.outageMs(), () => node.start());
  },

  crashClient(nemesis) {
    nemesis.crashClient();
  },

  ...IDENTITY_FAULTS,
};

/** The clients that the nemesis injects faults into. */
export interface FaultTargets {
  /** The machines that clients run on. */
  readonly machines: Machine[];
  /** Kills one client, which restarts as a new one. */
  crashOne(): void;
}

/** Chooses and injects the faults of a run. The name comes from Jepsen. */
export class Nemesis {
  readonly cluster: SimulatedCluster;
  readonly random: Random;
  readonly #victims: FaultTargets;
  readonly #startsOld: boolean;
  readonly #kinds: { readonly fault: Fault; readonly meanMs: number }[] = [];
  readonly #outageMsMax: number;
  /** The minority of nodes whose disks may lose synced data. */
  readonly unreliable: readonly SimulatedNode[];
  /** An independently drawn minority of nodes, whose clocks may be set to any time. */
  readonly badClocks: readonly SimulatedNode[];
  #active = true;

  constructor(cluster: SimulatedCluster, victims: FaultTargets, random: Random) {
    this.cluster = cluster;
    this.random = random;
    this.#victims = victims;
    this.#outageMsMax = random.magnitude(300, 20_000);
    const share = random.pick([0, 0.15, 0.3, 0.5, 1]);
    const names = Object.keys(FAULTS).filter(() => random.chance(share));
    for (const name of names) {
      this.#kinds.push({ fault: FAULTS[name]!, meanMs: random.magnitude(150, 15_000) });
    }
    cluster.world.note(`faults: ${names.join(", ") || "none"}`);
    const minority = Math.floor((cluster.nodes.length - 1) / 2);
    this.unreliable = random.shuffle(cluster.nodes).slice(0, minority);
    this.badClocks = random.shuffle(cluster.nodes).slice(0, minority);
    if (random.chance(0.3)) {
      for (const { disk } of cluster.nodes) disk.shortWriteChance = random.next() * 0.2;
    }
    this.calmNetwork();
    const { network } = cluster;
    if (random.chance(0.3)) {
      network.frameFaults = {
        duplicateChance: random.magnitude(0.001, 0.3),
        lateChance: random.magnitude(0.001, 0.1),
      };
    }
    if (random.chance(0.5)) network.lateBytesChance = random.next();
    // Sometimes the first messages are stored below the base level.
    this.#startsOld = random.chance(0.15);
    if (this.#startsOld) {
      const old = { holdsUpgrade: true, heldLevel: BASE_LEVEL - 1 };
      for (const node of cluster.nodes) Object.assign(node, old);
    }
  }

  start(): void {
    for (const kind of this.#kinds) this.#plan(kind.fault, kind.meanMs);
    if (this.#startsOld) {
      this.later(this.random.magnitude(500, 10_000), () => this.#upgrade());
    }
  }

  /** Stops all nodes, and starts them one by one with a higher base level. */
  #upgrade(): void {
    this.note("all nodes are upgraded", "fault: clusters upgraded");
    for (const node of this.cluster.nodes) {
      Object.assign(node, { holdsUpgrade: false, heldLevel: undefined });
      if (!node.alive) continue;
      node.kill();
      this.later(this.random.magnitude(10, 2_000), () => node.start());
    }
  }

  /** Stops injecting faults and repairs everything except the nodes in `broken`. */
  stop(broken: readonly SimulatedNode[] = []): void {
    this.#active = false;
    const { network, nodes } = this.cluster;
    network.healAll();
    network.settings = HEALTHY_NETWORK;
    network.frameFaults = NO_FRAME_FAULTS;
    if (nodes[0]!.heldLevel !== undefined) this.#upgrade();
    for (const node of nodes) {
      if (broken.includes(node)) {
        this.#break(node);
        continue;
      }
      node.resume();
      node.isMemoryFull = false;
      node.disk.capacityBytes = Infinity;
      node.disk.syncMsMax = 2;
      node.disk.failSyncs(0);
      node.start();
    }
    this.noteRoom();
  }

  /** Whether the seed has drawn no fault that could keep a client from a leader. */
  get isHarmless(): boolean {
    return this.#kinds.length === 0 && !this.#startsOld &&
      this.cluster.network.frameFaults === NO_FRAME_FAULTS;
  }

  /** The machines of all nodes and clients. */
  get machines(): Machine[] {
    return [...nodeMachines(this.cluster), ...this.#victims.machines];
  }

  pickNode(): SimulatedNode {
    return this.random.pick(this.cluster.nodes);
  }

  /** Picks a node whose disk may lose synced data. */
  unreliableNode(): SimulatedNode | undefined {
    return this.unreliable.length === 0 ? undefined : this.random.pick(this.unreliable);
  }

  /** Picks a node whose clock may be wrong. */
  badClock(): SimulatedNode {
    return this.badClocks.length === 0 ? this.pickNode() : this.random.pick(this.badClocks);
  }

  /**
   * The largest clock jump: three days, or 20 seconds in clusters of one or two nodes, where no
   * majority could outvote a wrong clock.
   */
  get jumpMsMax(): number {
    return this.badClocks.length === 0 ? 20_000 : 3 * 86_400_000;
  }

  outageMs(): number {
    return this.random.magnitude(10, this.#outageMsMax);
  }

  calmNetwork(): void {
    const { cluster, random } = this;
    cluster.network.settings = { ...HEALTHY_NETWORK, giveUpMs: random.magnitude(3_000, 120_000) };
  }

  crashClient(): void {
    this.#victims.crashOne();
  }

  note(text: string, counter: string, by = 1): void {
    this.cluster.world.note(`FAULT ${text}`);
    this.cluster.world.counters.add(counter, by);
  }

  /**
   * Schedules a fault or a repair. It is skipped if `stop()` was called first, which repairs
   * everything.
   */
  later(ms: number, repair: () => void): void {
    this.cluster.world.timeline.after(ms, () => {
      if (this.#active) repair();
    });
  }

  /** Updates `world.roomSinceMs`, the time since which no disk or memory has been full. */
  noteRoom(): void {
    const { world, nodes } = this.cluster;
    const hasRoom = nodes.every(({ disk, isMemoryFull }) =>
      disk.capacityBytes === Infinity && !isMemoryFull
    );
    if (!hasRoom) world.roomSinceMs = Infinity;
    else if (world.roomSinceMs === Infinity) world.roomSinceMs = world.nowMs;
  }

  /** Leaves a node broken in one of four ways. The others must recover without it. */
  #break(node: SimulatedNode): void {
    const { machine } = node;
    switch (this.random.below(4)) {
      case 0:
        if (node.alive) node.kill();
        return;
      case 1:
        if (node.alive) node.losePower();
        return;
      case 2:
        return node.pause();
      default:
        // It can send to the other nodes but cannot receive from them.
        for (const { machine: other } of this.cluster.nodes) {
          if (other !== machine) this.cluster.network.block(other, machine);
        }
    }
  }

  #plan(fault: Fault, meanMs: number): void {
    this.later(this.random.wait(meanMs), () => {
      fault(this);
      this.#plan(fault, meanMs);
    });
  }
}

function nodeMachines(cluster: SimulatedCluster): Machine[] {
  return cluster.nodes.map(({ machine }) => machine);
}
