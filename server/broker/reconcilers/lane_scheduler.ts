/**
 * Chooses the outbox lanes that the reconciler works on next.
 *
 * Tenants take turns, and so do the queues of each. No lane is visited while it is running or
 * waiting for a retry, so the cost per transfer does not depend on the number of lanes. Each group
 * of lanes has its own concurrency limit: the requests to a shard without a leader hang, and must
 * not take the slots of the others.
 *
 * @module
 */

import { laneKey, type TransferTarget } from "../../queue/mod.ts";
import { Turns } from "../common/turns.ts";

/** The most concurrent transfers of one group. */
const RUNNING_MAX = 32;

interface Group {
  readonly turns: Turns<TransferTarget>;
  running: number;
}

export class LaneScheduler {
  readonly #groupOf: (target: TransferTarget) => number;
  readonly #groups = new Map<number, Group>();
  /** The group of each lane that is ready, running or waiting for a retry. */
  readonly #lanes = new Map<string, Group>();

  constructor(groupOf: (target: TransferTarget) => number) {
    this.#groupOf = groupOf;
  }

  /** Schedules a lane, unless it is scheduled already. */
  add(target: TransferTarget, tenant?: number): void {
    const key = laneKey(target);
    if (this.#lanes.has(key)) return;
    const id = this.#groupOf(target);
    const group = this.#groups.getOrInsertComputed(id, () => ({ turns: new Turns(), running: 0 }));
    group.turns.add(tenant, target.queue, target);
    this.#lanes.set(key, group);
  }

  /** Yields the lanes whose turn it is. The caller must `run` each one, and then `remove` it. */
  *take(): Generator<TransferTarget> {
    if (this.#lanes.size === 0) return;
    for (const group of this.#groups.values()) {
      while (group.running < RUNNING_MAX && !group.turns.isEmpty) yield group.turns.shift();
    }
  }

  /** Occupies a slot of the lane's group while `work` runs. */
  async run(target: TransferTarget, work: () => Promise<void>): Promise<void> {
    const group = this.#lanes.get(laneKey(target))!;
    group.running++;
    try {
      await work();
    } finally {
      group.running--;
    }
  }

  /** Ends a lane's turn, including its retry delay. */
  remove(target: TransferTarget): void {
    this.#lanes.delete(laneKey(target));
  }
}
