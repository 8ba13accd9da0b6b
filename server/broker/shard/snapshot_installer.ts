/**
 * Replaces a shard's state with another node's snapshot and the log records that it references.
 *
 * `snapshot_receiver.ts` passes the snapshot here once it is complete and verified. The Raft core
 * then decides whether to install it, since the replica may have caught up meanwhile.
 *
 * @module
 */

import type { HardState, InstallSnapshot, Raft, Snapshot } from "../../../raft/mod.ts";
import type { ShardMachine } from "../../queue/mod.ts";
import type { StagedShard } from "../../../storage/mod.ts";
import { DivergedLogError } from "../replication/divergence.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** A received snapshot with its log. */
interface Arrived {
  readonly message: InstallSnapshot;
  readonly staged: StagedShard;
  readonly machine: ShardMachine;
}

export class SnapshotInstaller {
  readonly #shard: RunningShard;
  readonly #raft: Raft;
  readonly #fail: (error: unknown) => void;
  /** The snapshot that was offered to the Raft core, until the core accepts or declines it. */
  #arrived: Arrived | undefined;

  constructor(
    shard: RunningShard,
    raft: Raft,
    fail: (error: unknown) => void,
  ) {
    this.#shard = shard;
    this.#raft = raft;
    this.#fail = fail;
  }

  /** Whether this replica already has everything that a snapshot covers. */
  covers(index: number, term: number): boolean {
    return index <= this.#raft.commitIndex || this.#shard.store.term(index) === term;
  }

  /** Offers a received snapshot to the core. */
  offer(message: InstallSnapshot, staged: StagedShard, machine: ShardMachine): void {
    if (this.#shard.isClosed) return staged.abandon();
    const own = this.#shard.machine;
    if (own.terms.isMissingFrom(machine.terms)) {
      staged.abandon();
      return this.#fail(new DivergedLogError(this.#shard.id, own.appliedIndex));
    }
    this.discard();
    this.#arrived = { message, staged, machine };
    this.#shard.step(message);
  }

  /**
   * Installs the log of an accepted snapshot, and returns its state machine. `persist()` waits
   * until the log is durable.
   */
  install(snapshot: Snapshot, hardState: HardState | undefined): ShardMachine {
    const arrived = this.#arrived;
    if (arrived === undefined || arrived.message.snapshot !== snapshot) {
      throw new Error("Raft is installing a snapshot that was not received");
    }
    this.#arrived = undefined;
    this.#shard.store.installSnapshot(hardState, arrived.staged).catch(this.#fail);
    return arrived.machine;
  }

  /** Deletes the offered snapshot, if any, because the core did not need it. */
  discard(): void {
    const staged = this.#arrived?.staged;
    this.#arrived = undefined;
    staged?.discard().catch(this.#fail);
  }

  /** Leaves the received files for the next start to remove. */
  close(): void {
    this.#arrived?.staged.abandon();
  }
}
