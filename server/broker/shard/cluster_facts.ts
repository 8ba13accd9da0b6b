/**
 * Records cluster-wide facts in a shard's log: the feature level, the cluster clock, and the first
 * admin.
 *
 * @module
 */

import { FEATURE_LEVEL } from "../../queue/mod.ts";
import { formatNodeIds } from "../../../lib/text/counts.ts";
import { CLOCK_TOLERANCE_MS } from "../cluster/cluster_clock.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { isServed } from "./readiness.ts";

/** Keeps those facts current in one shard. Only the leader proposes. */
export class ClusterFacts {
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  /** The last index of the log when the replica was opened; 0 for a new one. */
  readonly #openedIndex: number;

  constructor(shard: RunningShard, host: ShardHost) {
    this.#shard = shard;
    this.#host = host;
    this.#openedIndex = shard.store.lastIndex();
  }

  /** Whether the replica has replayed its log and caught up, or has halted. */
  get isLoaded(): boolean {
    const shard = this.#shard;
    return shard.isClosed || isServed(shard) &&
        shard.status().appliedIndex >= Math.min(this.#openedIndex, shard.store.lastIndex());
  }

  /** Proposes a command for each fact that is out of date in this shard. */
  proposeChanges(): void {
    this.raiseLevel();
    this.#createAdmin();
    this.#syncClusterClock();
  }

  /** Raises the shard to the feature level that all nodes accept. */
  raiseLevel(): void {
    if (!this.#shard.hasBegunTerm || this.#shard.machine.level >= FEATURE_LEVEL) return;
    this.#host.upgradeGate.check();
    this.#proposeLevel();
  }

  readonly #proposeLevel = (): void => {
    const { levels, upgradeGate } = this.#host;
    const level = levels.commonAfter(upgradeGate.highestLevel);
    const { hasBegunTerm, machine } = this.#shard;
    if (!hasBegunTerm || machine.level >= level) return;
    if (upgradeGate.delays(level, this.#proposeLevel)) return;
    this.#shard.proposeOwn({ kind: "raiseLevel", level });
  };

  /** Whether all nodes support the newest level, but one of them defers finalization. */
  get isUpgradeDeferred(): boolean {
    return this.upgradeBlocker() === undefined && this.#host.levels.common < FEATURE_LEVEL;
  }

  /**
   * The reason why the newest level cannot be used, other than deferred finalization; `undefined`
   * if there is none.
   *
   * @param lost Unreachable nodes that the operator has declared lost.
   */
  upgradeBlocker(lost?: readonly number[]): string | undefined {
    return this.#host.levels.blocker(lost);
  }

  /** Why the first user cannot be created; `undefined` if it can, or already exists. */
  get firstUserProblem(): string | undefined {
    const open = this.#shard.machine.access.isOpen ? this.#host.openPeerPorts?.() ?? [] : [];
    if (open.length === 0) return undefined;
    return `Cannot create the first user while the peer port of ${formatNodeIds(open)} is open, ` +
      "because anyone could read all data there. Restart each node with the same " +
      "--peer-secret-file, or with its folder from flowmq secure init";
  }

  /** Whether the first admin is about to be created from the configured token. */
  get lacksAdmin(): boolean {
    const { id, machine } = this.#shard;
    return this.#host.adminTokenHash !== undefined && id === 0 && machine.access.isOpen &&
      this.firstUserProblem === undefined;
  }

  #createAdmin(): void {
    const { adminTokenHash: hash } = this.#host;
    if (hash === undefined || !this.lacksAdmin || !this.#shard.hasBegunTerm) return;
    const addToken = { hash, label: "secure init", createdAtMs: 0 };
    const admin = { name: "admin", create: true, allow: ["admin"], addToken };
    this.#shard.proposeOwn({ kind: "setUser", ...admin });
  }

  #syncClusterClock(): void {
    const { clusterClock } = this.#host;
    if (!this.#shard.hasBegunTerm || !clusterClock.isSynced) return;
    const aheadMs = Math.round(clusterClock.now() - this.#shard.nowMs);
    if (Math.abs(aheadMs - this.#shard.machine.calendarAheadMs) <= CLOCK_TOLERANCE_MS) return;
    this.#shard.proposeOwn({ kind: "setCalendar", aheadMs });
  }
}
