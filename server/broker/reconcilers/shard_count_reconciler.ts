/**
 * Adds shards to the cluster, up to the count recorded in shard 0
 * (`server/queue/machine/shard_count.ts`).
 *
 * Every node creates its missing replicas. For new shards, it first requests permission from shard
 * 0 to be an initial member, which is a voter from the start. A node that was down or had its disk
 * replaced joins as a learner, as it would after losing a replica.
 *
 * The leader of shard 0 marks the new shards as active once they have leaders and a copy of the
 * users. Until then they get no partitions, and nodes admit no clients to them
 * (`request_handler.ts`).
 *
 * @module
 */

import { members, type NodeId } from "../../../raft/mod.ts";
import { nodeOf } from "../common/replica_id.ts";
import type { LogFields } from "../common/logger.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { Reconciler, type Waiter } from "./reconciler.ts";
import type { AccessReconciler } from "./access_reconciler.ts";

type UserCopies = Pick<AccessReconciler, "whenCopied">;

/** A step toward `count` shards. */
interface ShardsTask {
  /**
   * `join` creates this node's replicas of existing shards, and `found` those of new shards. `tell`
   * reports the replicas to shard 0, and `finish` activates the new shards.
   */
  readonly step: "join" | "found" | "tell" | "finish";
  readonly count: number;
}

/** Runs with shard 0 on every node. */
export class ShardCountReconciler extends Reconciler<ShardsTask> {
  protected override readonly failureMessage = "Failed to add shards; retrying";
  readonly #userCopies: UserCopies;
  /** The replica count that this node has reported to shard 0; 0 while no shards are added. */
  #reportedCount = 0;

  /** @param shard Shard 0. */
  constructor(shard: RunningShard, host: ShardHost, userCopies: UserCopies) {
    super(shard, host);
    this.#userCopies = userCopies;
  }

  /** Calls back when `count` shards are active. */
  whenAdded(count: number, resolve: Waiter): void {
    this.when(() => count <= this.host.shardCount(), resolve);
  }

  /** Active on followers too, because every node must create its own replicas. */
  protected override get isActive(): boolean {
    return !this.shard.isClosed;
  }

  protected override *tasks(): Generator<ShardsTask> {
    const { count: has, firstCount } = this.host.ownShards!;
    const numbers = this.shard.machine.shardNumbers!;
    const { count, coming } = numbers;
    // Active shards are never bootstrapped again.
    const old = Math.max(count, firstCount);
    if (has < old) yield { step: "join", count: old };
    else if (has < coming) yield { step: "found", count: coming };
    else if (coming > this.#reportedCount) yield { step: "tell", count: coming };
    if (this.leading && coming > 0 && this.#nodes.every((node) => numbers.hasReplicasOn(node))) {
      yield { step: "finish", count: coming };
    }
  }

  protected override keyOf({ step }: ShardsTask): string {
    return step === "finish" ? "of all" : "of this node";
  }

  protected override execute({ step, count }: ShardsTask): Promise<void> {
    if (step === "finish") return this.#finish(count);
    return step === "tell"
      ? this.#reportReplicas(count)
      : this.#createReplicas(count, step === "found");
  }

  protected override fieldsOf({ step, count }: ShardsTask): LogFields {
    return { step, shards: count };
  }

  /**
   * The nodes that need replicas of the new shards before activation: all but those that are
   * leaving. A node without a replica has no vote, so the loss of one more disk could destroy the
   * shard.
   */
  get #nodes(): readonly NodeId[] {
    const { machine, configuration } = this.shard;
    if (machine.members === undefined) return members(configuration).map(nodeOf);
    return machine.members.nodes.filter(({ change }) => change !== "leaving").map(({ id }) => id);
  }

  /** Creates this node's missing replicas, up to `count`. */
  async #createReplicas(count: number, areNew: boolean): Promise<void> {
    const { client, log, nodeId: node } = this.host;
    const ownShards = this.host.ownShards!;
    const { incarnation } = ownShards;
    const isInitialMember = areNew && await client.bootstrapShards({ count, node, incarnation });
    await ownShards.add(count, isInitialMember);
    if (ownShards.count < count) throw new Error("This node is shutting down");
    log.info(isInitialMember ? "Bootstrapping new shards" : "Joining added shards", {
      shards: count,
    });
  }

  /** Reports to shard 0 that this node has its replicas of the new shards. */
  async #reportReplicas(count: number): Promise<void> {
    const { client, nodeId: node } = this.host;
    const { incarnation } = this.host.ownShards!;
    await client.bootstrapShards({ count, node, incarnation, hasReplicas: true });
    this.#reportedCount = count;
  }

  /** Waits until the new shards are ready, and marks them as active. */
  async #finish(coming: number): Promise<void> {
    const { client } = this.host;
    const shardCount = this.host.shardCount();
    const { level } = this.shard.machine;
    // Raise the new shards to the level of shard 0. All nodes support that level, even those that
    // are down.
    const added = Array.from({ length: coming - shardCount }, (_, i) => shardCount + i);
    await Promise.all(added.map((id) => client.submit(id, { kind: "raiseLevel", level })));
    const isCopied = await new Promise<boolean>((resolve) => this.#userCopies.whenCopied(resolve));
    if (isCopied) await client.submit(0, { kind: "shardsAdded", count: coming });
  }
}
