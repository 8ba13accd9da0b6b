/**
 * Puts into the log of a shard what the nodes have agreed on: their feature level, what the calendar says, and who the
 * first admin is.
 *
 * @module
 */

import { FEATURE_LEVEL, hasFeature } from "../../queue/mod.ts";
import { CLOCK_TOLERANCE_MS } from "../cluster/calendar_clock.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";

/** What the log of one shard says of agreements, and should say. Only the node that leads the shard writes. */
export class Agreements {
  readonly #shard: RunningShard;
  readonly #host: ShardHost;

  constructor(shard: RunningShard, host: ShardHost) {
    this.#shard = shard;
    this.#host = host;
  }

  /** Writes down what has changed. */
  note(): void {
    this.raiseLevel();
    this.#makeAdmin();
    this.#setCalendar();
  }

  /** Lets the shard follow the rules that all nodes understand by now. */
  raiseLevel(): void {
    const { common: level } = this.#host.levels;
    if (!this.#shard.hasBegunTerm || this.#shard.machine.level >= level) return;
    this.#shard.proposeOwn({ kind: "raiseLevel", level });
  }

  /** Whether all nodes take a level. Then the shard follows it, or is about to. */
  includes(level: number): boolean {
    return this.#host.levels.common >= level;
  }

  /** Whether all nodes understand the newest level, and one of them holds it off. */
  get isUpgradeHeld(): boolean {
    return this.upgradeObstacle === undefined && !this.includes(FEATURE_LEVEL);
  }

  /** Why the newest level cannot be switched on, even if no node holds it off; `undefined` if it can. */
  get upgradeObstacle(): string | undefined {
    return this.#host.levels.obstacle;
  }

  /** The same, if the operator has given up some unreachable nodes. */
  upgradeObstacleWithout(lost: readonly number[]): string | undefined {
    return this.#host.levels.obstacleWithout(lost);
  }

  /** Whether the first admin, whose token the cluster was set up with, is still to be made. */
  get lacksAdmin(): boolean {
    const { id, machine } = this.#shard;
    return this.#host.adminTokenHash !== undefined && id === 0 && machine.access.isOpen;
  }

  #makeAdmin(): void {
    const { adminTokenHash: hash } = this.#host;
    if (hash === undefined || !this.lacksAdmin || !this.#canWrite) return;
    const addToken = { hash, label: "secure init", createdAtMs: 0 };
    const admin = { name: "admin", create: true, allow: ["admin"], addToken };
    this.#shard.proposeOwn({ kind: "setUser", ...admin });
  }

  #setCalendar(): void {
    const { calendar } = this.#host;
    if (!this.#canWrite || !calendar.isSure) return;
    const aheadMs = Math.round(calendar.now() - this.#shard.nowMs);
    if (Math.abs(aheadMs - this.#shard.machine.calendarAheadMs) <= CLOCK_TOLERANCE_MS) return;
    this.#shard.proposeOwn({ kind: "setCalendar", aheadMs });
  }

  /** Whether this node leads, and all nodes understand commands about users and the calendar. */
  get #canWrite(): boolean {
    return this.#shard.hasBegunTerm && hasFeature(this.#shard.machine.level, "users");
  }
}
