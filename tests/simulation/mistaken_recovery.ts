/**
 * An operator runs `flowmq cluster recover` on one node although the others are not lost, and later
 * repairs the split as docs/operations/recovery.md describes. Few seeds have this fault, and other
 * faults continue meanwhile.
 *
 * The checkers follow the original cluster, which must lose nothing. The recovered node begins
 * another history, so it runs as a {@linkcode Clone} at the node's peer address. Clients cannot
 * reach it.
 *
 * @module
 */

import { recoverNode } from "../../server/broker/recovery/recover_node.ts";
import { planRecovery } from "../../server/broker/recovery/recovery_plan.ts";
import { inspectSurvivor, RecoveryError } from "../../server/broker/recovery/survivor.ts";
import { CorruptFileError, CorruptRecordError } from "../../storage/mod.ts";
import type { SimulatedNode } from "./cluster.ts";
import type { Nemesis } from "./faults.ts";
import { allHaveMemberList, Clone } from "./identity_faults.ts";
import type { Random } from "./world/random.ts";

/** Splits the cluster from time to time, one recovery at a time. */
export class MistakenRecovery {
  readonly #nemesis: Nemesis;
  readonly #random: Random;
  #split: { readonly node: SimulatedNode; readonly recovered: Clone } | undefined;

  constructor(nemesis: Nemesis, random: Random) {
    this.#nemesis = nemesis;
    this.#random = random;
  }

  /** Schedules the next recovery. */
  start(): void {
    this.#nemesis.later(this.#random.wait(2_000), () => {
      if (!this.#recover()) return this.start();
      this.#nemesis.later(this.#random.magnitude(200, 15_000), () => {
        this.repair();
        this.start();
      });
    });
  }

  /**
   * Ends the split: stops the recovered copy, and restarts the node with an empty disk so that it
   * rejoins.
   */
  repair(): void {
    if (this.#split === undefined) return;
    const { node, recovered } = this.#split;
    this.#split = undefined;
    const { world } = this.#nemesis.cluster;
    world.note(`recovered node ${node.id} is wiped`);
    if (recovered.failure !== undefined) {
      world.violated("a recovered node runs", `node ${node.id}: ${recovered.failure.stack}`);
    }
    recovered.kill();
    node.isRecovered = false;
    node.start();
  }

  /** Runs the recovery on one node. Returns false if no node is eligible right now. */
  #recover(): boolean {
    const nemesis = this.#nemesis;
    const { cluster } = nemesis;
    // The original cluster loses this node's disk, so pick from the minority that may lose data.
    const [node] = this.#random.shuffle(nemesis.unreliable);
    if (node?.running === undefined || node.isLeaving || !allHaveMemberList(cluster)) return false;
    const recovered = new Clone(cluster, node, node.machine, this.#random.fork());
    let survivor, plan;
    try {
      survivor = inspectSurvivor(recovered.disk, "data");
      plan = planRecovery([survivor]);
    } catch (error) {
      const rejections = [RecoveryError, CorruptFileError, CorruptRecordError];
      if (rejections.some((type) => error instanceof type)) return false;
      throw error;
    }
    if (plan.leftOut.length === 0) return false;
    nemesis.note(`node ${node.id} is recovered by mistake`, "fault: mistaken recoveries");
    node.replaceDisk();
    node.isRecovered = true;
    node.machine.poweredOn = true;
    cluster.network.poweredOn();
    cluster.wasSplit = true;
    this.#split = { node, recovered };
    const clock = { now: () => node.machine.wallMs };
    const runtime = { files: recovered.disk, clock, random: this.#random.next, processId: 1 };
    void recoverNode(runtime, "data", survivor, plan).then(() => {
      if (this.#split?.recovered === recovered) recovered.start();
    });
    return true;
  }
}
