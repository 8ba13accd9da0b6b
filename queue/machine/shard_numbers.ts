/**
 * How many shards the cluster has, and which it is getting. Shard 0 knows.
 *
 * 1. `addShards` says how many there are to be.
 * 2. Each node asks whether it may found the new ones (`foundShards`), makes its replicas of them, and says so.
 * 3. `shardsAdded` says that they work, and have the users. From then on partitions go there, and clients.
 *
 * A founder has a vote from the beginning, and other replicas get one later (`broker/replication/replacement.ts`). So no node may
 * found a shard twice: if its disk was replaced in between, it has forgotten what it promised. Here it is written down
 * which nodes have founded, each with the incarnation of its directory. Once the new shards work, nobody founds them
 * any more.
 *
 * @module
 */

import type { CommandOf } from "../format/commands.ts";
import { invariant } from "../structures/invariant.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../format/limits.ts";
import type { ShardFounder, ShardNumbersSnapshot } from "../format/machine_snapshot.ts";
import { OK, refused, type Reply } from "../format/replies.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../format/feature_level.ts";

/** Carries out a command about the number of shards. */
export function changeShards(
  { shard, shardNumbers, members, level }: ShardTables,
  command: CommandOf<"addShards" | "foundShards" | "shardsAdded">,
): Reply {
  if (shardNumbers === undefined) {
    return refused("invalidArgument", `Shard 0 knows how many shards there are, and not ${shard}`);
  }
  if (!hasFeature(level, "addedShards")) {
    return refused(
      "overloaded",
      "There can be more shards when all nodes of the cluster are there and have FlowMQ 0.2.0 or later",
    );
  }
  if (command.kind === "addShards") {
    // The nodes that found new shards have to agree on who takes part.
    const node = members?.list?.nodes.find(({ change }) => change !== undefined);
    if (node === undefined) return shardNumbers.add(command);
    const { id, change } = node;
    return refused(
      "overloaded",
      `Node ${id} is just ${change}: there can be more shards after that`,
    );
  }
  if (command.kind === "foundShards") return shardNumbers.found(command);
  shardNumbers.added(command.count);
  return OK;
}

/** The numbers of shards, in shard 0. */
export class ShardNumbers {
  /** How many there are; 0 as long as there are as many as the cluster began with. */
  #count = 0;
  /** How many there are to be; 0 while none are added. */
  #coming = 0;
  /** By node: who has asked to found the new ones. */
  readonly #founders = new Map<number, ShardFounder>();

  /** How many shards work; 0 as long as there are as many as the cluster began with. */
  get count(): number {
    return this.#count;
  }

  /** How many there are to be, while some are being added; otherwise 0. */
  get coming(): number {
    return this.#coming;
  }

  /** Whether a node has replicas of the new ones. */
  areOn(node: number): boolean {
    return this.#founders.get(node)?.hasReplicas ?? false;
  }

  /** Has a command spread partitions over all shards. Who sent it may not know yet that there are more. */
  widen<C extends { readonly shardCount?: number }>(command: C): C {
    const isWide = (command.shardCount ?? 0) >= this.#count;
    return isWide ? command : { ...command, shardCount: this.#count };
  }

  /** Begins to add shards. It is fine to say so again. */
  add({ from, to }: CommandOf<"addShards">): Reply {
    const { shardCountMax } = COMMAND_BOUNDS;
    const count = this.#count || from;
    if (!isIntegerIn(to, 1, shardCountMax) || !isIntegerIn(count, 1, shardCountMax)) {
      return refused("invalidArgument", `A cluster cannot have ${to} shards`);
    }
    if (to === count) return OK;
    const there = `The cluster has ${count} shard${count === 1 ? "" : "s"}`;
    if (to < count) return refused("invalidArgument", `${there}, and cannot have fewer: not ${to}`);
    if (this.#coming !== 0 && this.#coming !== to) {
      return refused("overloaded", `${there}, and is just getting ${this.#coming}`);
    }
    this.#count = count;
    this.#coming = to;
    return OK;
  }

  /** Lets a node found the new shards, unless it did so before its disk was replaced, or they work already. */
  found({ count, node, incarnation, hasReplicas = false }: CommandOf<"foundShards">): Reply {
    if (this.#coming === 0 || count !== this.#coming) return { kind: "founding", isFounder: false };
    const founder = this.#founders.get(node) ?? { node, incarnation, hasReplicas };
    this.#founders.set(node, hasReplicas ? { ...founder, hasReplicas } : founder);
    return { kind: "founding", isFounder: founder.incarnation === incarnation };
  }

  /** Notes that the new shards work. It may be old news. */
  added(count: number): void {
    if (this.#coming === 0 || count !== this.#coming) return;
    this.#count = count;
    this.#coming = 0;
    this.#founders.clear();
  }

  /** Everything, as plain data; `undefined` as long as no shard was ever added. */
  capture(): ShardNumbersSnapshot | undefined {
    if (this.#count === 0) return undefined;
    if (this.#coming === 0) return { count: this.#count };
    return { count: this.#count, coming: this.#coming, founders: [...this.#founders.values()] };
  }

  restore({ count, coming = 0, founders = [] }: ShardNumbersSnapshot): void {
    this.#count = count;
    this.#coming = coming;
    for (const founder of founders) this.#founders.set(founder.node, founder);
  }

  checkInvariants(): void {
    invariant(this.#coming === 0 || this.#coming > this.#count, "A cluster gets more shards");
    invariant(this.#coming !== 0 || this.#founders.size === 0, "Only new shards are founded");
  }
}
