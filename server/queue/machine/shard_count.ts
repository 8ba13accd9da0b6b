/**
 * The cluster's shard count, stored in shard 0, and the protocol for adding shards.
 *
 * 1. `addShards` sets the target count.
 * 2. Each node requests to bootstrap the new shards (`foundShards`), creates its replicas, and
 *    reports that.
 * 3. `shardsAdded` records that the shards are running and have a copy of the users. They can then
 *    host partitions and serve clients.
 *
 * An initial member is a voter from the start, while other replicas are promoted later
 * (`server/broker/replication/replacement.ts`). A node must therefore never bootstrap a shard
 * twice: if its disk was replaced in between, it has lost its votes and log. This table records
 * each initial member with the incarnation of its data directory. Once the new shards are running,
 * no node may bootstrap them.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import { invariant } from "../structures/invariant.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import type { ShardCountSnapshot, ShardInitialMember } from "../../../format/machine_snapshot.ts";
import { OK, refused, type Reply } from "../../../format/replies.ts";
import type { ShardTables } from "./shard_tables.ts";

export function changeShards(
  { shard, shardNumbers, members }: ShardTables,
  command: CommandOf<"addShards" | "foundShards" | "shardsAdded">,
): Reply {
  if (shardNumbers === undefined) {
    return refused("invalidArgument", `Wrong shard ${shard}: the shard count is in shard 0`);
  }
  if (command.kind === "addShards") {
    // The nodes that bootstrap new shards must agree on the membership.
    const node = members?.list?.nodes.find(({ change }) => change !== undefined);
    if (node === undefined) return shardNumbers.add(command);
    const { id, change } = node;
    return refused(
      "overloaded",
      `Node ${id} is ${change}: add shards when that completes`,
    );
  }
  if (command.kind === "foundShards") return shardNumbers.bootstrap(command);
  shardNumbers.added(command.count);
  return OK;
}

/** The current and target shard counts, in shard 0. */
export class ShardCount {
  #count = 0;
  #target = 0;
  /** The nodes that requested to bootstrap the new shards, by id. */
  readonly #initialMembers = new Map<number, ShardInitialMember>();

  /** The number of running shards; 0 if none was ever added. */
  get count(): number {
    return this.#count;
  }

  /** The target count while shards are being added; otherwise 0. */
  get coming(): number {
    return this.#target;
  }

  /** Whether a node has replicas of the new shards. */
  hasReplicasOn(node: number): boolean {
    return this.#initialMembers.get(node)?.hasReplicas ?? false;
  }

  /** Raises a command's `shardCount` to the current count, because the sender's may be outdated. */
  withCurrentCount<C extends { readonly shardCount?: number }>(command: C): C {
    const isCurrent = (command.shardCount ?? 0) >= this.#count;
    return isCurrent ? command : { ...command, shardCount: this.#count };
  }

  /** Starts adding shards. Idempotent. */
  add({ from, to }: CommandOf<"addShards">): Reply {
    const { shardCountMax } = COMMAND_BOUNDS;
    const count = this.#count || from;
    if (!isIntegerIn(to, 1, shardCountMax) || !isIntegerIn(count, 1, shardCountMax)) {
      return refused("invalidArgument", `Invalid shard count: ${to}`);
    }
    if (to === count) return OK;
    const prefix = `The cluster has ${count} shard${count === 1 ? "" : "s"}`;
    if (to < count) {
      return refused("invalidArgument", `${prefix}, which cannot be reduced to ${to}`);
    }
    if (this.#target !== 0 && this.#target !== to) {
      return refused("overloaded", `${prefix}, and is already growing to ${this.#target}`);
    }
    this.#count = count;
    this.#target = to;
    return OK;
  }

  /**
   * Lets a node bootstrap the new shards, unless it did so with an earlier disk, or they are
   * already running.
   */
  bootstrap({ count, node, incarnation, hasReplicas = false }: CommandOf<"foundShards">): Reply {
    if (this.#target === 0 || count !== this.#target) return { kind: "founding", isFounder: false };
    const member = this.#initialMembers.get(node) ?? { node, incarnation, hasReplicas };
    this.#initialMembers.set(node, hasReplicas ? { ...member, hasReplicas } : member);
    return { kind: "founding", isFounder: member.incarnation === incarnation };
  }

  /** Records that the new shards are running. Ignores stale reports. */
  added(count: number): void {
    if (this.#target === 0 || count !== this.#target) return;
    this.#count = count;
    this.#target = 0;
    this.#initialMembers.clear();
  }

  /** Returns `undefined` if no shard was ever added. */
  capture(): ShardCountSnapshot | undefined {
    if (this.#count === 0) return undefined;
    if (this.#target === 0) return { count: this.#count };
    return {
      count: this.#count,
      coming: this.#target,
      founders: [...this.#initialMembers.values()],
    };
  }

  restore({ count, coming = 0, founders = [] }: ShardCountSnapshot): void {
    this.#count = count;
    this.#target = coming;
    for (const member of founders) this.#initialMembers.set(member.node, member);
  }

  checkInvariants(): void {
    invariant(
      this.#target === 0 || this.#target > this.#count,
      "The target shard count is above the current one",
    );
    invariant(
      this.#target !== 0 || this.#initialMembers.size === 0,
      "Initial members are recorded only while shards are being added",
    );
  }
}
