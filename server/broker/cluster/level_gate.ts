/**
 * Keeps a replica out of service until its state has the base feature level
 * (`format/feature_level.ts`), so that no code outside the state machine has to check for the
 * features up to that level.
 *
 * While the gate is closed, the replica replays, votes and replicates, but serves no client
 * request, runs no reconciler, and proposes no tick. Its leader raises the level at once,
 * without waiting for absent nodes, free memory or `--hold-upgrade`: nodes without that level are
 * not accepted as peers, and waiting would be an outage.
 *
 * If the state has data from below the base level, the replica then writes a snapshot, so that no
 * later start replays those entries. The gate stores nothing: after a crash, the replay finds the
 * same entries, and the snapshot is due again. A snapshot that fails or does not fit stays due, but
 * does not keep the gate closed, because only consumers can free the disk.
 *
 * @module
 */

import type { Command } from "../../queue/mod.ts";
import type { ShardHost } from "./shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** A follower that is up to date, but below the base level for this long, logs a warning. */
const WARN_AFTER_MS = 10_000;

type GatedShard = Pick<RunningShard, "id" | "machine" | "leader" | "status" | "proposeOwn">;

interface GateHost extends Pick<ShardHost, "baseLevel" | "clock" | "log"> {
  readonly levels: Pick<ShardHost["levels"], "common">;
  readonly upgradeGate: Pick<ShardHost["upgradeGate"], "check" | "highestLevel">;
}

/** The shard's `SnapshotManager`. */
interface GateSnapshots {
  require(index: number): void;
  readonly isRequiredPending: boolean;
}

export class LevelGate {
  readonly #shard: GatedShard;
  readonly #host: GateHost;
  readonly #snapshots: GateSnapshots;
  #isOpen = false;
  /** Whether the state had data below the base level. A new shard has none to snapshot. */
  #hasOldData = false;
  /** The index of the last raise from below the base level. */
  #raisedIndex = 0;
  /** Set while a raise has no outcome, or after the state machine has rejected it. */
  #isRaising = false;
  /** When a follower that still waits for the raise logs a warning, in monotonic time. */
  #warnAtMs: number | undefined;

  constructor(shard: GatedShard, host: GateHost, snapshots: GateSnapshots) {
    this.#shard = shard;
    this.#host = host;
    this.#snapshots = snapshots;
    this.loaded();
  }

  /** Once open, the gate stays open. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  get #isBelowLevel(): boolean {
    return this.#shard.machine.level < this.#host.baseLevel;
  }

  /** Call when the state comes from a snapshot. */
  loaded(): void {
    this.#hasOldData = this.#isBelowLevel && this.#shard.machine.appliedIndex > 0;
    this.check();
  }

  /** Call before a command is applied while the gate is closed. */
  applying({ kind }: Command, index: number): void {
    if (!this.#isBelowLevel) return;
    this.#hasOldData ||= kind !== "beginTerm" && kind !== "raiseLevel";
    if (kind === "raiseLevel") this.#raisedIndex = index;
  }

  /** Opens the gate if its conditions hold. Returns whether it is open. */
  check(): boolean {
    if (this.#isOpen || this.#isBelowLevel) return this.#isOpen;
    if (this.#hasOldData) this.#snapshots.require(this.#raisedIndex);
    return this.#isOpen = !this.#snapshots.isRequiredPending;
  }

  /** Call on a leader that has applied the entries of all earlier terms. */
  raise(): void {
    if (this.#isRaising || !this.#isBelowLevel) return;
    const { id: shard, machine } = this.#shard;
    const { log } = this.#host;
    const level = this.#firstLevel();
    if (this.#hasOldData) {
      log.info("Raising the feature level of stored data", { shard, from: machine.level, level });
    }
    this.#isRaising = true;
    this.#shard.proposeOwn({ kind: "raiseLevel", level }, (outcome) => {
      if (outcome.kind !== "applied" || outcome.reply.kind !== "refused") {
        return void (this.#isRaising = false);
      }
      log.error(
        "Cannot raise the feature level, so the shard serves no requests. Lift its quarantine " +
          "with the version that wrote its data",
        { shard, level, reason: outcome.reply.message },
      );
    });
  }

  /**
   * A new shard starts at the level of its cluster, and a new cluster at the level that all nodes
   * accept. Otherwise the first requests would get the rules and defaults of the base level.
   */
  #firstLevel(): number {
    const { baseLevel, levels, upgradeGate } = this.#host;
    if (this.#hasOldData || this.#shard.machine.level > 0) return baseLevel;
    upgradeGate.check();
    const reached = upgradeGate.highestLevel;
    return reached >= baseLevel ? reached : Math.max(baseLevel, levels.common);
  }

  /** Call periodically on a follower. A leader stays below the base level only if it is older. */
  watchLeader(): void {
    const { id: shard, leader, machine } = this.#shard;
    const { baseLevel, clock, log } = this.#host;
    const { commitIndex, appliedIndex } = this.#shard.status();
    if (!this.#isBelowLevel || leader === 0 || appliedIndex === 0 || appliedIndex < commitIndex) {
      return;
    }
    if (clock.monotonic() < (this.#warnAtMs ??= clock.monotonic() + WARN_AFTER_MS)) return;
    this.#warnAtMs = Infinity;
    log.warn(
      `This node serves a shard only from feature level ${baseLevel} on, which its leader has ` +
        "not reached. Finalize the previous upgrade with: flowmq cluster upgrade finish",
      { shard, leader, featureLevel: machine.level },
    );
  }
}
