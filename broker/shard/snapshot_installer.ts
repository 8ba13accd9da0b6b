/**
 * Puts the snapshot of another node, with the log that it needs, in place of what a shard has.
 *
 * `snapshot_receiver.ts` hands it over once it has arrived as a whole and is checked. Then it is for the core to say
 * whether the shard goes on from there: by now it may know that all of it is here.
 *
 * @module
 */

import type { HardState, InstallSnapshot, Raft, Snapshot } from "../../raft/mod.ts";
import type { ShardMachine } from "../../queue/mod.ts";
import type { StagedShard } from "../../storage/mod.ts";
import { DivergedLogError } from "../replication/divergence.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** Log and state of another node. */
interface Arrived {
  readonly message: InstallSnapshot;
  readonly staged: StagedShard;
  readonly machine: ShardMachine;
}

/** Takes over the snapshots that arrive for one shard. */
export class SnapshotInstaller {
  readonly #shard: RunningShard;
  readonly #raft: Raft;
  readonly #fail: (error: unknown) => void;
  /** Was given to the core, which is about to say whether it wants it. */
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

  /** Whether all that a snapshot stands for is known to be here, so that it would be of no use. */
  covers(index: number, term: number): boolean {
    return index <= this.#raft.commitIndex || this.#shard.store.term(index) === term;
  }

  /** A snapshot has arrived, with the log that it needs: asks the core. */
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

  /** The core wants it: puts its log in place, and returns its machine. `persist()` waits until the log is durable. */
  install(snapshot: Snapshot, hardState: HardState | undefined): ShardMachine {
    const arrived = this.#arrived;
    if (arrived === undefined || arrived.message.snapshot !== snapshot) {
      throw new Error("The core installs a snapshot that has not arrived");
    }
    this.#arrived = undefined;
    this.#shard.store.installSnapshot(hardState, arrived.staged).catch(this.#fail);
    return arrived.machine;
  }

  /** The core had no use for what arrived, if anything did: all of it was here. */
  discard(): void {
    const staged = this.#arrived?.staged;
    this.#arrived = undefined;
    staged?.discard().catch(this.#fail);
  }

  /** Leaves the files of what has arrived to the next start, which removes them. */
  close(): void {
    this.#arrived?.staged.abandon();
  }
}
