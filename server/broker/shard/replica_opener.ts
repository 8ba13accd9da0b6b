/**
 * Opens the replicas on a node's disk. A missing or corrupt replica is replaced by an empty one
 * with a new ID, which catches up from the other nodes, unless the corrupt one can be repaired
 * (`replica_repair.ts`).
 *
 * @module
 */

import { bootstrapConfiguration } from "../../../raft/mod.ts";
import { CorruptFileError, type DataDirectory, Journal, ShardStore } from "../../../storage/mod.ts";
import {
  DEFAULT_TIMINGS,
  memoryLimitOf,
  type NodeConfig,
  shardLimits,
  storageLimits,
} from "../common/config.ts";
import { isCorruption } from "../replication/damage.ts";
import { newReplica, type ReplicaId, type ReplicaName } from "../common/replica_id.ts";
import type { NodeRuntime } from "../../../lib/runtime/runtime.ts";
import { FILE_REPLACED } from "../snapshots/scrubber.ts";
import { Shard } from "./shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";

export class ReplicaOpener {
  readonly #config: NodeConfig;
  readonly #runtime: NodeRuntime;
  readonly #directory: DataDirectory;
  readonly #host: ShardHost;
  /** The journal shared by this thread's shards, named after the first of them. */
  #journal: Journal | undefined;
  #firstShard: number | undefined;

  constructor(
    config: NodeConfig,
    runtime: NodeRuntime,
    directory: DataDirectory,
    host: ShardHost,
  ) {
    this.#config = config;
    this.#runtime = runtime;
    this.#directory = directory;
    this.#host = host;
  }

  /**
   * Opens the replica of a shard without starting it.
   *
   * @param sharing How many shards share the node's memory.
   * @throws {CorruptFileError | CorruptRecordError} If it is corrupt, and no other node has the
   *   shard.
   */
  async open(id: number, isInitialMember: boolean, sharing: number): Promise<Shard> {
    const directory = this.#directory;
    const isReplaceable = this.#host.members.hasCopies;
    if (directory.repairState(id) === "done") await directory.restoreDiscarded(id);
    if (!isInitialMember && !directory.hasShard(id)) {
      const missing = new CorruptFileError(directory.shardDirectory(id), "it is missing");
      if (!isReplaceable) throw missing;
      const { standing, shards = Infinity } = directory.meta;
      if (standing === "member" && id < shards) {
        this.#host.log.error("Replica is missing; creating a new one", {
          reason: missing.message,
        });
      }
    }
    const allocateId = () => this.#allocateReplicaId();
    try {
      return await this.#open(id, isInitialMember ? this.#config.nodeId : allocateId, sharing);
    } catch (error) {
      if (!isReplaceable || !isCorruption(error)) throw error;
      this.#host.log.error("Set a corrupt replica aside; repairing or rebuilding it", {
        shard: id,
        reason: error.message,
      });
      await directory.discardReplica(id, true);
      return await this.#open(id, allocateId, sharing);
    }
  }

  /**
   * Allocates a replica ID from the current time, and persists it so that the next ID differs even
   * if the clock is set back.
   */
  async #allocateReplicaId(): Promise<ReplicaId> {
    const directory = this.#directory;
    const { nodeId } = this.#config;
    const replica = newReplica(nodeId, this.#runtime.clock.now(), directory.meta.newestReplica);
    await directory.setNewestReplica(replica);
    return replica;
  }

  async #open(
    id: number,
    replica: ReplicaId | (() => Promise<ReplicaId>),
    sharing: number,
  ): Promise<Shard> {
    const directory = this.#directory;
    const { files } = this.#runtime;
    const { disk } = this.#host;
    const limits = storageLimits(this.#config, sharing);
    this.#firstShard ??= id;
    this.#journal ??= new Journal(files, directory.path, `journal-${id}`, directory.salt, limits);
    const store = await ShardStore.open(files, directory.shardDirectory(id), {
      shard: id,
      replica,
      salt: directory.salt,
      whenFull: disk.whenFull,
      freeBytes: () => disk.freeBytes,
      journal: this.#journal,
      configuration: bootstrapConfiguration(this.#host.members.ids),
      ...limits,
    });
    for (const { path, offset, bytes } of store.tornTails) {
      this.#host.log.warn("Truncated a torn write from a crash", { path, offset, bytes });
    }
    const { repairedHardState: repaired } = store;
    if (repaired !== undefined) {
      this.#host.log.warn("Repaired the term and vote from their second copy", { path: repaired });
    }
    for (const path of store.restoredFiles) this.#host.log.error(FILE_REPLACED, { path });
    for (const path of store.damagedSnapshots) {
      this.#host.log.warn("Ignoring a corrupt snapshot", { path });
    }
    const timings = { ...DEFAULT_TIMINGS, ...this.#config.raft };
    const state = directory.repairState(id);
    try {
      return new Shard(
        id,
        store,
        this.#host,
        timings,
        shardLimits(this.#config, sharing, memoryLimitOf(this.#config, this.#runtime)),
        state && {
          state,
          setState: (state) => directory.setRepairState(id, state),
          openLog: () => directory.discardedLog(id),
        },
        id === this.#firstShard ? () => this.#scrubShared() : undefined,
      );
    } catch (error) {
      await store.close();
      throw error;
    }
  }

  /** Replaces the files that belong to no shard if they are damaged, and returns their paths. */
  async #scrubShared(): Promise<string[]> {
    const meta = this.#firstShard === 0 ? await this.#directory.restoreMeta() : [];
    return [...meta, ...await this.#journal!.scrub()];
  }

  /** Lets shards that write concurrently share a sync. */
  shareSyncs(): void {
    this.#journal?.share();
  }

  /**
   * Returns to one sync per shard, so that a version without journal support finds everything in
   * the logs.
   *
   * @throws {StorageFailedError} If the file system fails.
   */
  async endSharing(): Promise<void> {
    await this.#journal?.end();
  }

  /** Discards the replica of a shard, so that no later start uses it. */
  async discard({ id, replica }: ReplicaName): Promise<void> {
    const directory = this.#directory;
    await directory.setNewestReplica(replica);
    await directory.discardReplica(id);
  }
}
