/**
 * Defers the finalization of an upgrade while the state is above its memory budget. The previous
 * version may have had no budget, or lower estimates, so the operator keeps the option to roll
 * back.
 *
 * The size of the state is known only once all shards have replayed their logs, so leaders wait for
 * that. A level that any shard has reached is final, which is how `finishUpgrade` overrides the
 * gate.
 *
 * @module
 */

import { FEATURE_LEVEL } from "../../queue/mod.ts";
import type { Logger } from "../common/logger.ts";

/** Each method covers the shards of all threads. */
export interface UpgradeGateHost {
  highestLevel(): number;
  /** Whether all shards have replayed their logs. */
  isLoaded(): boolean;
  stateBytes(): number;
  stateBytesMax(): number;
  readonly log: Logger;
}

export class UpgradeGate {
  readonly #host: UpgradeGateHost;
  readonly #waiting = new Set<() => void>();
  #levelMax: number = FEATURE_LEVEL;
  #highestLevel = 0;
  #isKnown = false;
  #hasWarned = false;

  constructor(host: UpgradeGateHost) {
    this.#host = host;
  }

  /** The highest level that leaders may propose, as of the last check. */
  get levelMax(): number {
    return this.#levelMax;
  }

  /** The highest level that a shard of this node has reached, as of the last check. */
  get highestLevel(): number {
    return this.#highestLevel;
  }

  /** Whether a raise must wait until the size of the state is known. `retry` is called then. */
  delays(level: number, retry: () => void): boolean {
    if (this.#isKnown || level <= this.#highestLevel) return false;
    this.#waiting.add(retry);
    return true;
  }

  check(): void {
    const host = this.#host;
    const level = this.#highestLevel = host.highestLevel();
    const stateBytesMax = level >= FEATURE_LEVEL ? Infinity : host.stateBytesMax();
    this.#isKnown = stateBytesMax === Infinity || host.isLoaded();
    const stateBytes = stateBytesMax === Infinity ? 0 : host.stateBytes();
    const isDeferred = stateBytes > stateBytesMax;
    this.#levelMax = isDeferred ? level : FEATURE_LEVEL;
    if (!this.#isKnown) return;
    if (isDeferred && !this.#hasWarned) {
      this.#hasWarned = true;
      host.log.warn(
        "The upgrade is not finalized while queues exceed their memory budget. Drain them, raise " +
          "--memory-limit, roll back, or run: flowmq cluster upgrade finish",
        { stateBytes, stateBytesMax, featureLevel: level },
      );
    }
    for (const retry of this.#waiting) {
      this.#waiting.delete(retry);
      retry();
    }
  }
}
