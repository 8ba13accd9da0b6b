/**
 * Makes each new replica request membership in its Raft group until it is admitted, and detects
 * when no node is left that could admit it.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { encodeReplicaFrame } from "../../../lib/wire/mod.ts";
import { isSettled } from "../replication/replacement.ts";
import type { Shard } from "./shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";

/** How often a new replica sends a join request. */
export const JOIN_MS = 250;

/** A node whose last join request is older than this may have been admitted since. */
const REQUEST_AGE_MS_MAX = 3_000;

/** How long all replicas must be lost before the cluster is considered unrecoverable. */
const ALL_LOST_MS_MAX = 10_000;

/** No node has the data of a shard anymore. */
export class AllReplicasLostError extends Error {
  override readonly name = "AllReplicasLostError";

  constructor(shard: number) {
    super(
      `Every node has lost its replica of shard ${shard}, so the cluster cannot continue. ` +
        `Corrupt data, if any, is kept as lost-shard-${shard} in the data directories. ` +
        "To keep what is readable, run flowmq cluster recover on each. Otherwise " +
        "stop all nodes, move their data directories aside, start them, and restore a backup",
    );
  }
}

export interface JoiningHost
  extends Pick<ShardHost, "clock" | "log" | "members" | "send" | "fail"> {
  /**
   * Called once the replica has been admitted, so that the files of the replica that it replaces
   * can be deleted.
   */
  joined(shard: Shard): void;
}

/** The replicas of one node that are waiting to be admitted. */
export class Joining {
  readonly #host: JoiningHost;
  readonly #joining = new Set<Shard>();
  /** By shard and node: the time of the last join request received. */
  readonly #joinRequests = new Map<number, Map<NodeId, number>>();
  readonly #allLostSince = new Map<Shard, number>();

  constructor(host: JoiningHost) {
    this.#host = host;
  }

  add(shard: Shard): void {
    this.#joining.add(shard);
  }

  /** Records a join request from another node. */
  recordJoinRequest(shard: number, from: NodeId): void {
    this.#joinRequests.getOrInsert(shard, new Map()).set(from, this.#host.clock.monotonic());
  }

  /** Sends join requests. Called every {@linkcode JOIN_MS}. */
  check(): void {
    const { log, members } = this.#host;
    for (const shard of this.#joining) {
      const { configuration, replica } = shard;
      if (isSettled(configuration, replica)) {
        log.info("New replica joined the shard", { shard: shard.id, replica });
        this.#joining.delete(shard);
        this.#allLostSince.delete(shard);
        this.#host.joined(shard);
        continue;
      }
      if (shard.replicaRepair?.isPromising) {
        this.#allLostSince.delete(shard);
        continue;
      }
      for (const to of members.others) {
        this.#host.send(to, [encodeReplicaFrame("join", shard.id, replica)]);
      }
      this.#failIfAllLost(shard);
    }
  }

  /** Stops the node if every node has lost its replica, because no leader can ever be elected. */
  #failIfAllLost(shard: Shard): void {
    const { clock, members } = this.#host;
    const nowMs = clock.monotonic();
    let lost = 0;
    for (const requestedMs of this.#joinRequests.get(shard.id)?.values() ?? []) {
      if (nowMs - requestedMs <= REQUEST_AGE_MS_MAX) lost++;
    }
    if (lost < members.others.length) return void this.#allLostSince.delete(shard);
    const since = this.#allLostSince.getOrInsert(shard, nowMs);
    if (nowMs - since < ALL_LOST_MS_MAX) return;
    this.#host.fail(new AllReplicasLostError(shard.id), shard);
  }
}
