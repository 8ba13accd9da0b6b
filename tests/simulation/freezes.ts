/**
 * Freezes consuming clients for random times, while the cluster keeps sending them deliveries.
 *
 * @module
 */

import type { Application, Workload } from "./applications/workload.ts";
import type { Random } from "./world/random.ts";

/** Begins one kind of freeze, and returns the function that ends it. */
type Freeze = (application: Application, random: Random) => () => void;

const FREEZES = {
  /** SIGSTOP, a paused container or a long garbage collection: both clocks keep running. */
  stopped({ process }) {
    process!.pause();
    return () => process!.resume();
  },

  /** A machine that sleeps: only the wall clock shows that time has passed. */
  suspended({ process }) {
    process!.suspend();
    return () => process!.resume();
  },

  /** The client runs, but receives nothing. Its own packets may still arrive. */
  "cut off"({ machine, workload: { cluster: { network, nodes } } }, random) {
    const isBothWays = random.chance(0.7);
    const others = nodes.map((node) => node.machine);
    for (const other of others) {
      network.block(other, machine);
      if (isBothWays) network.block(machine, other);
    }
    return () => {
      for (const other of others) {
        network.unblock(other, machine);
        network.unblock(machine, other);
      }
    };
  },
} satisfies Record<string, Freeze>;

const KINDS = Object.keys(FREEZES) as (keyof typeof FREEZES)[];

/** Most freezes outlast the short leases of `applications/long_jobs.ts`. */
const FREEZE_MS_MIN = 200;
const FREEZE_MS_MAX = 8_000;

/** The mean time for which a client runs between two freezes. */
const RUNNING_MS = 2_000;

/** Freezes each consumer and worker of a run, independently of the other faults. */
export class Freezer {
  readonly #workload: Workload;
  readonly #random: Random;
  /** The functions that end the current freezes. */
  readonly #thaws = new Set<() => void>();
  #isActive = true;

  constructor(workload: Workload, random: Random) {
    this.#workload = workload;
    this.#random = random;
  }

  start(): void {
    for (const application of this.#workload.consumers) this.#plan(application);
  }

  /** Ends all freezes. */
  stop(): void {
    this.#isActive = false;
    for (const thaw of this.#thaws) thaw();
  }

  #plan(application: Application): void {
    application.world.timeline.after(this.#random.wait(RUNNING_MS), () => {
      if (!this.#isActive) return;
      if (application.alive) this.#freeze(application);
      else this.#plan(application);
    });
  }

  #freeze(application: Application): void {
    const { world, machine, name } = application;
    const { leases } = this.#workload.cluster.queueChecker;
    const kind = this.#random.pick(KINDS);
    world.note(`FAULT ${name} on ${machine.name} is ${kind}`);
    world.counters.add(`fault: clients frozen: ${kind}`);
    const end = FREEZES[kind](application, this.#random);
    leases.frozen(machine);
    const thaw = () => {
      if (!this.#thaws.delete(thaw)) return;
      world.note(`${name} is no longer ${kind}`);
      end();
      leases.thawed(machine, kind === "cut off");
      this.#plan(application);
    };
    this.#thaws.add(thaw);
    world.timeline.after(this.#random.magnitude(FREEZE_MS_MIN, FREEZE_MS_MAX), thaw);
  }
}
