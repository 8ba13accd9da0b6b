/**
 * Opens, lists and counts a node's replicas across all of its threads, and transfers their
 * leadership.
 *
 * The node persists its replica count before the replicas run. After a crash, a replica beyond that
 * count has never voted or acknowledged an entry, and a missing one within it was lost.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import type { DataDirectory } from "../../../storage/mod.ts";
import type { ReplicaTerm } from "../../../lib/wire/mod.ts";
import type { ClusterIdentity } from "../cluster/cluster_identity.ts";
import type { KnownMembers } from "../cluster/members.ts";
import type { Shard } from "../shard/shard.ts";
import type { ShardRunner } from "../shard/shard_runner.ts";
import type { ShardProxy, ShardThreads } from "../threads/shard_threads.ts";

/** How long a stopping node waits for leadership transfers. */
const HAND_OVER_MS_MAX = 500;

export interface ShardOwner {
  readonly directory: DataDirectory;
  readonly identity: ClusterIdentity;
  readonly members: KnownMembers;
  readonly runner: () => ShardRunner;
  readonly threads: ShardThreads | undefined;
  /** Reports a fatal error. */
  fail(error: Error): void;
}

export class LocalShards {
  readonly #owner: ShardOwner;
  #count = 0;
  #adding: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(owner: ShardOwner) {
    this.#owner = owner;
  }

  /** The cluster's initial shard count; 0 while unknown. */
  get firstCount(): number {
    const { identity } = this.#owner;
    return identity.isEstablished ? identity.firstShards : 0;
  }

  /** How many shards this node has replicas of. */
  get count(): number {
    return this.#count;
  }

  /** The number of active shards, according to the local replica of shard 0. */
  get activeCount(): number {
    const { identity, runner } = this.#owner;
    const count = runner().get(0)?.machine.shardNumbers?.count ?? 0;
    return Math.max(count, identity.firstShards);
  }

  /** Identifies the data directory. Changes with every wipe. */
  get incarnation(): string {
    return this.#owner.directory.meta.incarnation;
  }

  /** Whether any shard has a known leader. */
  get hasLeader(): boolean {
    return this.list().some(({ leader }) => leader !== 0);
  }

  list(): (Shard | ShardProxy)[] {
    const { runner, threads } = this.#owner;
    return [...runner().list(), ...threads?.list() ?? []];
  }

  /** Transfers the leadership of one shard. */
  transfer(shard: number, to: NodeId): void {
    const { runner, threads } = this.#owner;
    runner().get(shard)?.transferLeadership((node) => node === to);
    threads?.transferLeader(shard, to);
  }

  /** Transfers the leadership of all shards, and waits briefly for the transfers. */
  async handOver(clock: Clock): Promise<void> {
    const { runner, threads } = this.#owner;
    runner().transferLeadership();
    threads?.handOver();
    const endMs = clock.monotonic() + HAND_OVER_MS_MAX;
    while (this.list().some((shard) => shard.leading) && clock.monotonic() < endMs) {
      await sleep(clock, 10);
    }
  }

  /**
   * Opens the replicas without starting them. A joining node opens only shard 0. Returns each
   * replica's initial term, by shard.
   */
  async open(isInitialMember: boolean): Promise<ReplicaTerm[]> {
    const { directory, identity } = this.#owner;
    const { standing, shards = identity.firstShards } = directory.meta;
    const count = isInitialMember || standing === "member" ? shards : 1;
    const firstTerms = await this.#open(count, isInitialMember);
    return Array.from({ length: count }, (_, id) => firstTerms.get(id)!);
  }

  /**
   * Creates and starts replicas up to `count`. If there are fewer afterwards, the node is stopping.
   */
  async add(count: number, isInitialMember: boolean): Promise<void> {
    if (this.#isClosed) return;
    this.#adding = this.#add(count, isInitialMember).catch((error) => this.#owner.fail(error));
    await this.#adding;
  }

  async #add(count: number, isInitialMember: boolean): Promise<void> {
    const { directory, members, runner, threads } = this.#owner;
    // An initial member may reuse replicas that it created before a crash. Other nodes discard any
    // leftovers, unless they have the only copy.
    for (let id = this.#count; id < count && !isInitialMember && members.hasCopies; id++) {
      await directory.discardReplica(id);
    }
    await this.#open(count, isInitialMember);
    // Do not start replicas that are about to be closed.
    if (this.#isClosed) return;
    runner().run();
    threads?.run();
  }

  /**
   * Opens the missing shards and persists the new count. Returns each replica's initial term, by
   * shard.
   */
  async #open(count: number, isInitialMember: boolean): Promise<Map<number, ReplicaTerm>> {
    const { directory, identity, runner, threads } = this.#owner;
    const ids = Array.from({ length: count }, (_, id) => id).slice(this.#count);
    const isHere = (id: number) => threads === undefined || threads.threadOf(id) === 0;
    const { firstShards } = identity;
    const { meta } = directory;
    const cluster = identity.hello;
    const sharing = Math.max(count, firstShards);
    const opening = [
      runner().open(ids.filter(isHere), isInitialMember, sharing),
      threads?.open(ids.filter((id) => !isHere(id)), {
        meta,
        cluster,
        isInitialMember,
        sharing,
        firstShards,
      }),
    ];
    // Wait for both even if one fails, so that the other does not keep creating files during
    // shutdown.
    await Promise.allSettled(opening);
    const opened = await Promise.all(opening);
    const { standing, shards } = directory.meta;
    if (standing !== "member" || shards !== count) await directory.setShards(count);
    this.#count = count;
    return new Map(opened.flatMap((terms) => [...terms ?? []]));
  }

  /** Stops adding shards, and waits for those that are being opened. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#adding;
  }
}
