/**
 * Handles the fatal errors of a node. The first one is reported, once the data directory records
 * what the next start must know about it.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { DataDirectory } from "../../../storage/mod.ts";
import type { BootstrapGuard } from "../cluster/bootstrap_guard.ts";
import type { Members } from "../cluster/members.ts";
import type { NodeConfig } from "../common/config.ts";
import type { Logger } from "../common/logger.ts";
import type { ReplicaId, ReplicaName } from "../common/replica_id.ts";
import { DuplicateNodeError } from "../peers/duplicates.ts";
import { DivergedLogError, DivergedNodeError } from "../replication/divergence.ts";
import { StaleReplicaError } from "../replication/replacement.ts";
import { remedyFor } from "../replication/damage.ts";
import { ReplicaRepairedError } from "../snapshots/replica_repair.ts";
import { formerEntry } from "./copy_check.ts";

/** The node must be stopped gracefully and started again, to repair or rebuild a replica. */
export class RestartError extends Error {
  override readonly name: string = "RestartError";
}

/**
 * This node's replica of a shard was corrupt or rolled back, and has been discarded. The next start
 * rebuilds it from the other nodes.
 */
export class ReplicaLostError extends RestartError {
  override readonly name = "ReplicaLostError";

  constructor(shard: number, cause: Error) {
    super(`The replica of shard ${shard} on this node is lost: ${cause.message}`, { cause });
  }
}

export interface FailureHost {
  readonly config: NodeConfig;
  readonly directory: DataDirectory;
  readonly members: Members;
  readonly guard: BootstrapGuard;
  readonly log: Logger;
  discard(shard: ReplicaName): Promise<void>;
}

export class NodeFailure {
  /** Resolves with the first fatal error. */
  readonly reported: Promise<Error>;
  readonly #host: FailureHost;
  #report!: (error: Error) => void;
  #hasFailed = false;

  constructor(host: FailureHost) {
    this.#host = host;
    this.reported = new Promise((resolve) => this.#report = resolve);
  }

  /** Set at once, whereas `reported` may wait for the disk. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Stops the node for a reason that needs no cleanup, such as its removal from the cluster. */
  end(reason: Error): void {
    this.#hasFailed = true;
    this.#report(reason);
  }

  /** Stops the node after a fatal error. Discards a lost replica if other nodes have copies. */
  fail(error: Error, shard?: ReplicaName): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    // Matched by name, because the error may come from another thread.
    if (error.name === ReplicaRepairedError.NAME) {
      return this.#report(new RestartError(error.message, { cause: error }));
    }
    this.#host.log.error("Fatal error; the node is stopping", {
      shard: shard?.id,
      error: error.message,
    });
    if (shard !== undefined && error.name === DivergedLogError.NAME) {
      const failure = new DivergedNodeError(this.#host.directory.path, shard.id);
      const report = () => this.#report(failure);
      return void this.#host.directory.setOrigin({ divergedShard: shard.id }).then(report, report);
    }
    const remedy = remedyFor(error);
    if (shard === undefined || !this.#host.members.hasCopies || remedy === undefined) {
      return this.#report(error);
    }
    if (remedy === "restart") {
      return this.#report(new RestartError(error.message, { cause: error }));
    }
    this.#host.discard(shard).then(
      () => this.#report(new ReplicaLostError(shard.id, error)),
      (failure) => this.#report(failure),
    );
  }

  /**
   * Stops the node and discards a replica that peers report as replaced, which means that the disk
   * was rolled back.
   */
  replaced(shard: ReplicaName, later: ReplicaId): void {
    if (this.#hasFailed) return;
    this.#host.directory.setNewestReplica(later).then(
      () => this.fail(new StaleReplicaError(shard.replica, later), shard),
      (error) => this.fail(error),
    );
  }

  /** Stops this node, because its peers are connected to another process with the same identity. */
  async duplicated(reason: string): Promise<void> {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    if (formerEntry(this.#host.config, this.#host.directory.meta) !== undefined) {
      await this.#host.directory.setOrigin({ isCopy: true }).catch(() => {});
    }
    this.#report(new DuplicateNodeError(reason));
  }

  /**
   * Stops a node that has just bootstrapped a cluster at the address of another cluster's member.
   */
  calledByOtherCluster(peer: NodeId, peerAddress: string): void {
    const { guard } = this.#host;
    if (this.#hasFailed || !guard.isArmed) return;
    this.#hasFailed = true;
    void guard.trip(peer, peerAddress).then(this.#report);
  }
}
