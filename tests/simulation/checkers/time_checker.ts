/**
 * Checks that log time runs no faster than real time and that a shard's cluster clock is not ahead
 * of the true time, even if some clocks are wrong. As a result, no lease, delay or backoff ends
 * early and no due date arrives early. The model checks that these follow log time and the cluster
 * clock.
 *
 * Not checked: clusters with fewer than three nodes, where a majority of clocks may be wrong.
 *
 * @module
 */

import { EntryKind, type Ready } from "../../../raft/mod.ts";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import { commandTimestampMs } from "../../../lib/wire/mod.ts";
import { EPOCH_MS, type World } from "../world/world.ts";

/**
 * The fastest allowed rate of log time relative to real time. Clocks run up to one percent fast,
 * and log time speeds up further to catch up.
 */
const PACE_MAX = 1.08;
/** Maximum drift rate of the clocks, and therefore of the cluster clock. */
const DRIFT = 0.04;
/** Nodes do not detect a smaller difference between clocks, so the check tolerates it. */
const TOLERANCE_MS = 2_500;

/** Watches all shards of a cluster. */
export class TimeChecker {
  readonly #world: World;
  readonly #isActive: boolean;
  /** The offset that a test has applied to all clocks, which redefines the true time. */
  setByMs = 0;
  /** By shard: how far its log time was ahead of the fastest allowed clock at its first entry. */
  readonly #firstMs = new Map<number, number>();

  constructor(world: World, nodeCount: number) {
    this.#world = world;
    this.#isActive = nodeCount >= 3;
  }

  /** Called before a replica writes entries. A leader has just timestamped them. */
  ready(node: number, shard: Shard, { entries }: Ready): void {
    const last = entries.at(-1);
    const isCommand = last?.kind === EntryKind.command && last.data.length > 0;
    if (!this.#isActive || !isCommand || !shard.leading || last.term !== shard.term) return;
    const { nowMs } = this.#world;
    const stampMs = commandTimestampMs(last.data) - EPOCH_MS;
    const aheadMs = stampMs - nowMs * PACE_MAX;
    // Compare with the first entry, not the last, because log time may catch up after a period
    // without a leader. A shard added while clocks disagreed may start behind and catch up too.
    const firstMs = Math.max(
      this.#firstMs.get(shard.id) ?? aheadMs,
      this.#firstMs.get(0) ?? aheadMs,
    );
    this.#firstMs.set(shard.id, firstMs);
    const allowedMs = TOLERANCE_MS + nowMs * DRIFT;
    const tooFarMs = aheadMs - firstMs;
    const earlyMs = stampMs + shard.machine.calendarAheadMs - nowMs - this.setByMs;
    const broken = tooFarMs > allowedMs
      ? `log time advanced ${tooFarMs.toFixed(0)} ms more than real time`
      : earlyMs > allowedMs
      ? `the cluster clock is ${earlyMs.toFixed(0)} ms ahead`
      : undefined;
    if (broken === undefined) return;
    throw this.#world.violated(
      "a wrong clock does not advance time",
      `node ${node}, shard ${shard.id}: ${broken}`,
    );
  }
}
