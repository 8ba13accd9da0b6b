/**
 * The replicas that a node has of all shards, in all of its threads, and how many shards there are.
 *
 * A node notes how many it has before they run. What was made and not noted has promised nothing, and what is noted and
 * missing was lost. So after a crash it is always clear which is which.
 *
 * @module
 */

import type { DataDirectory } from "../../storage/mod.ts";
import type { ReplicaTerm } from "../../wire/mod.ts";
import type { ClusterIdentity } from "../cluster/cluster_identity.ts";
import type { KnownMembers } from "../cluster/members.ts";
import type { ShardRunner } from "../shard/shard_runner.ts";
import type { ShardThreads } from "../threads/shard_threads.ts";

/** The node, as far as its shards are opened. */
export interface ShardOwner {
  readonly directory: DataDirectory;
  readonly identity: ClusterIdentity;
  readonly members: KnownMembers;
  /** The shards of this thread, and the other threads. */
  readonly runner: () => ShardRunner;
  readonly threads: ShardThreads | undefined;
  /** The node cannot go on. */
  fail(error: Error): void;
}

/** See the module comment. */
export class OwnShards {
  readonly #owner: ShardOwner;
  #count = 0;
  #adding: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(owner: ShardOwner) {
    this.#owner = owner;
  }

  /** How many shards the cluster began with; 0 while the node does not know. */
  get firstCount(): number {
    const { identity } = this.#owner;
    return identity.isSure ? identity.firstShards : 0;
  }

  /** How many shards this node has replicas of. */
  get count(): number {
    return this.#count;
  }

  /** How many shards work, as far as shard 0 is known here. */
  get workingCount(): number {
    const { identity, runner } = this.#owner;
    const count = runner().get(0)?.machine.shardNumbers?.count ?? 0;
    return Math.max(count, identity.firstShards);
  }

  /** Of the data directory: another one after every wipe. */
  get incarnation(): string {
    return this.#owner.directory.meta.incarnation;
  }

  /**
   * Opens what this node has, and does not let it run yet. A node that joins the cluster begins with shard 0. Returns
   * what each replica knew, shard by shard.
   */
  async open(isFounder: boolean): Promise<ReplicaTerm[]> {
    const { directory, identity } = this.#owner;
    const { standing, shards = identity.firstShards } = directory.meta;
    const count = isFounder || standing === "member" ? shards : 1;
    const firstTerms = await this.#open(count, isFounder);
    return Array.from({ length: count }, (_, id) => firstTerms.get(id)!);
  }

  /** Makes replicas until there are so many, and lets them run. If there are fewer afterwards, the node is at its end. */
  async add(count: number, isFounder: boolean): Promise<void> {
    if (this.#isClosed) return;
    this.#adding = this.#add(count, isFounder).catch((error) => this.#owner.fail(error));
    await this.#adding;
  }

  async #add(count: number, isFounder: boolean): Promise<void> {
    const { directory, members, runner, threads } = this.#owner;
    // A founder may go on with what it made before a crash. Others begin anew, unless nobody else has the shard.
    for (let id = this.#count; id < count && !isFounder && members.hasCopies; id++) {
      await directory.giveUp(id);
    }
    await this.#open(count, isFounder);
    // Otherwise they are about to be closed.
    if (this.#isClosed) return;
    runner().run();
    threads?.run();
  }

  /** Opens the shards that are missing, and notes that this node has them. Returns by shard what each replica knew. */
  async #open(count: number, isFounder: boolean): Promise<Map<number, ReplicaTerm>> {
    const { directory, identity, runner, threads } = this.#owner;
    const ids = Array.from({ length: count }, (_, id) => id).slice(this.#count);
    const isHere = (id: number) => threads === undefined || threads.threadOf(id) === 0;
    const { firstShards } = identity;
    const { meta } = directory;
    const cluster = identity.hello;
    const sharing = Math.max(count, firstShards);
    const opening = [
      runner().open(ids.filter(isHere), isFounder, sharing),
      threads?.open(ids.filter((id) => !isHere(id)), {
        meta,
        cluster,
        isFounder,
        sharing,
        firstShards,
      }),
    ];
    // If one fails, the other must not go on making files while the node ends.
    await Promise.allSettled(opening);
    const opened = await Promise.all(opening);
    const { standing, shards } = directory.meta;
    if (standing !== "member" || shards !== count) await directory.setShards(count);
    this.#count = count;
    return new Map(opened.flatMap((terms) => [...terms ?? []]));
  }

  /** No more shards are added. Resolves when nothing is being opened any more. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#adding;
  }
}
