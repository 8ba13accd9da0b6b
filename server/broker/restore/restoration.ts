/**
 * Restores a backup into a cluster (`docs/internals/design/backups.md`).
 *
 * First the backup's state is quiesced: all leases are released, and messages in transit arrive.
 * Each partition then enters the cluster as in a move between shards: its messages and job results
 * as they are read from the file, and its state last, so that its timers resume from there. No
 * queue is usable until all are restored.
 *
 * @module
 */

import type {
  PartitionInfo,
  Policy,
  QueueInfo,
  ShardMachine,
  StoredResult,
  StoredUser,
} from "../../queue/mod.ts";
import type { Checkpoint } from "../../queue/features/checkpoints.ts";
import type { LogData } from "../../queue/features/feature.ts";
import { LOG_DATA } from "../../queue/partition/features.ts";
import { BACKUP_HOME } from "../../../format/rules/foreign_ids.ts";
import { restoredParts } from "../../queue/moves/restored_parts.ts";
import { forEachConcurrently } from "../../../lib/runtime/waiting.ts";
import { partitionIdsOf } from "../../../lib/wire/mod.ts";
import {
  packCheckpoints,
  packMessages,
  packResults,
  packState,
} from "../replication/packed_partition.ts";
import { type RestoreChoice, RestorePlan } from "./restore_plan.ts";
import { RestoreScope } from "./restore_scope.ts";
import type { RestoringCluster } from "./restoring_cluster.ts";
import {
  type BatchLink,
  batchLinksOf,
  runningBatchesOf,
  withLaterExpiry,
} from "./running_batches.ts";
import { type SavedEntry, SavedShard } from "./saved_shard.ts";
import { SavedTransfers } from "./saved_transfers.ts";
import { ScratchCluster, unrestorableError } from "./scratch_cluster.ts";
import type { UsedIds } from "../../../lib/wire/messages/restore_messages.ts";
import type { SavedTransfer } from "../backup/backup_reader.ts";

/** The contents of a backup. */
export interface SavedCluster {
  /** The state of each shard. */
  readonly machines: readonly ShardMachine[];
  /** The messages that were in transit between queues. */
  transfers(): Iterable<SavedTransfer>;
  /** The entries that the states reference, in index order per shard. */
  entries(): AsyncIterable<{ readonly shard: number; readonly entries: readonly SavedEntry[] }>;
}

/** The progress of one partition's restore. */
interface PartitionRestore {
  readonly from: SavedShard;
  readonly savedId: number;
  readonly queue: QueueInfo;
  readonly partition: PartitionInfo;
  /** All retained messages below this offset have been copied to the cluster. */
  copiedTo: number;
  /** The same for job results, as an entry index in the backup. */
  resultsTo: number;
  /** The checkpoints that have not been copied, the newest first. */
  checkpoints?: Checkpoint[];
}

/** The maximum number of concurrent requests. Most are small, and wait on disk syncs. */
const CONCURRENT_MAX = 512;

/**
 * How many message locations are looked up at first, and at most. The first lookup is small,
 * because most partitions have only a few messages in the current block.
 */
const PLACES_FIRST = 128;
const PLACES_MAX = 8_192;

export class Restorer {
  plan: RestorePlan;
  /**
   * The number of messages restored so far, and the total. Messages in transit are counted at the
   * end.
   */
  arrived = 0;
  messages: number;
  /** By target: the messages in transit that the restore omits. Set at the end. */
  skipped: ReadonlyMap<string, number> = new Map();
  /** The links between the backup's job batches and their members. */
  readonly batchLinks: readonly BatchLink[];
  readonly policies: readonly Policy[];
  readonly #backup: SavedCluster;
  readonly #shards: readonly SavedShard[];
  readonly #transfers: SavedTransfers;
  readonly #usedIds: UsedIds;
  readonly #partitions: readonly Map<number, PartitionRestore>[];

  /** Quiesces the backup's state. */
  constructor(backup: SavedCluster, choice: RestoreChoice) {
    this.#backup = backup;
    this.policies = backup.machines[0]!.catalog!.policies.list();
    this.#usedIds = usedIdsOf(backup.machines);
    this.#shards = backup.machines.map((machine) => new SavedShard(machine));
    this.#transfers = new SavedTransfers(this.#shards, backup.transfers());
    this.batchLinks = backup.machines.flatMap(batchLinksOf);
    this.plan = this.#planFor(choice);
    this.#partitions = this.#shards.map(() => new Map());
    this.messages = this.#countMessages();
  }

  /** Replaces the plan, before anything is restored. */
  choose(choice: RestoreChoice): void {
    this.plan = this.#planFor(choice);
    this.messages = this.#countMessages();
  }

  #planFor(choice: RestoreChoice): RestorePlan {
    const catalog = this.#backup.machines[0]!.catalog!;
    return new RestorePlan(catalog.list(), choice, catalog.topics.subscriptions.all.values());
  }

  /** The highest feature level of the backup's shards. */
  get level(): number {
    return Math.max(...this.#backup.machines.map(({ level }) => level));
  }

  /** The users of the backup. */
  get users(): readonly StoredUser[] {
    return this.#shards[0]!.machine.access.listWithSecrets();
  }

  /** The credentials that the cluster of the backup had revoked. */
  get revoked(): ReadonlySet<string> {
    return this.#shards[0]!.machine.access.revoked;
  }

  /**
   * Runs the restore.
   *
   * @param restoration A random ID that identifies this restore in the cluster.
   */
  async run(cluster: RestoringCluster, restoration: string): Promise<void> {
    await forEachConcurrently(
      CONCURRENT_MAX,
      this.plan.queues,
      async ({ saved, name, settings, paused, topic }) => {
        const { growingFrom } = saved;
        const growth = growingFrom === undefined ? {} : { growingFrom };
        const subscriptions = this.plan.subscriptions.get(name);
        const declared = this.#backup.machines[0]!.catalog!.declaredFor(saved.name);
        const queue = await cluster.restoreQueue({
          name,
          settings,
          paused,
          ...growth,
          restoration,
          ...(topic && { topic }),
          ...(subscriptions && { subscriptions }),
          ...(declared.length > 0 && { declared }),
          // The cluster of the backup assigned no ids under a new name.
          ...(name === saved.name && { usedIds: this.#usedIds }),
        });
        for (const { id: savedId, number, shard } of saved.partitions) {
          const from = this.#shards[shard]!;
          const partition = queue.partitions[number]!;
          this.#partitions[shard]!.set(savedId, {
            from,
            savedId,
            queue,
            partition,
            copiedTo: 0,
            resultsTo: 0,
          });
        }
      },
    );
    const scope = this.#begin();
    for await (const { shard, entries } of this.#backup.entries()) {
      this.#shards[shard]!.read(entries);
      for (const entry of entries) this.#transfers.retainIfNeeded(shard, entry);
      const ids = new Set(entries.flatMap(({ data }) => partitionIdsOf(data)));
      const restores = [...ids].flatMap((id) => this.#partitions[shard]!.get(id) ?? []);
      const lastIndex = entries.at(-1)?.index ?? 0;
      // Memory use stays bounded: together, these partitions send at most one block of messages.
      await forEachConcurrently(CONCURRENT_MAX, restores, async (progress) => {
        await this.#sendMessages(cluster, progress, lastIndex);
        const send: Record<LogData, () => Promise<void>> = {
          results: () => this.#sendResults(cluster, progress, lastIndex),
          checkpoints: () => this.#sendCheckpoints(cluster, progress, lastIndex),
        };
        for (const data of LOG_DATA) await send[data]();
      });
    }
    this.#completeTransfers(scope);
    const all = this.#partitions.flatMap((restores) => [...restores.values()]);
    await forEachConcurrently(
      CONCURRENT_MAX,
      all,
      (progress) => this.#sendMessages(cluster, progress, Infinity),
    );
    await forEachConcurrently(
      CONCURRENT_MAX,
      all,
      (progress) => this.#sendState(cluster, progress),
    );
    await cluster.endRestoration(restoration);
  }

  /**
   * A dry run to call instead of {@linkcode run}: restores into an empty cluster in memory.
   *
   * @throws {BackupFileError} If the file is damaged, or a cluster would reject its contents.
   */
  async verify(): Promise<void> {
    const problem = this.plan.conflictWith([]);
    if (problem !== undefined) throw unrestorableError(problem);
    const first = this.#shards[0]!;
    const takenMs = Math.max(first.machine.timestampMs, first.dateOf(first.machine.timestampMs));
    await this.run(new ScratchCluster(this.#shards.length, takenMs), "dry run");
  }

  /** Fixes the plan, before the first entry is read. */
  #begin(): RestoreScope {
    const restored = this.plan.queues.map(({ saved }) => saved);
    const scope = new RestoreScope(restored, this.#backup.machines[0]!.catalog!.list());
    this.#transfers.collectCopies(scope);
    return scope;
  }

  #completeTransfers(scope: RestoreScope): void {
    const { machines } = this.#backup;
    this.#transfers.deliverAll(scope);
    this.messages = this.#countMessages() + scope.waitingIn(machines);
    this.skipped = scope.skippedIn(machines);
  }

  #countMessages(): number {
    const { machines } = this.#backup;
    return this.plan.queues.flatMap(({ saved }) => saved.partitions)
      .map(({ id, shard }) => machines[shard]!.stats(id))
      .reduce((sum, stats) => sum + (stats ? stats.ready + stats.leased + stats.delayed : 0), 0);
  }

  /** Sends a partition's messages from entries up to `lastIndex`. */
  async #sendMessages(
    cluster: RestoringCluster,
    progress: PartitionRestore,
    lastIndex: number,
  ): Promise<void> {
    const { from, savedId, partition: { id: partitionId, shard } } = progress;
    const add = this.plan.messageAdder(
      progress.queue,
      (id) => this.#partitions.find((restores) => restores.has(id))?.get(id)?.partition.id,
    );
    for (let count = PLACES_FIRST;; count = Math.min(8 * count, PLACES_MAX)) {
      const places = from.machine.partition(savedId)!.needed(progress.copiedTo, count);
      const end = places.findIndex(({ entryIndex }) => entryIndex > lastIndex);
      const loaded = end < 0 ? places : places.slice(0, end);
      if (loaded.length === 0) return;
      const target = { partitionId, revision: 0, after: progress.copiedTo, add };
      const packed = packMessages(from, loaded, target);
      for (const command of packed.commands) {
        progress.copiedTo = (await cluster.restorePartition(shard, command)).copiedTo;
      }
      if (progress.copiedTo !== packed.end) throw new InterruptedError(progress.queue.name);
      this.arrived += packed.count;
    }
  }

  /** Sends a partition's job results from entries up to `lastIndex`. */
  async #sendResults(
    cluster: RestoringCluster,
    progress: PartitionRestore,
    lastIndex: number,
  ): Promise<void> {
    const { from, savedId, partition: { id: partitionId, shard } } = progress;
    function* loaded(): Generator<StoredResult> {
      const { results } = from.machine.partition(savedId)!;
      for (const result of results?.storedResults(progress.resultsTo) ?? []) {
        if (result.entryIndex > lastIndex) return;
        yield result;
      }
    }
    for (;;) {
      const packed = packResults(from, loaded(), {
        partitionId,
        revision: 0,
        after: progress.resultsTo,
      });
      if (packed === undefined) return;
      progress.resultsTo = (await cluster.restorePartition(shard, packed.command)).copiedTo;
      if (progress.resultsTo !== packed.end) throw new InterruptedError(progress.queue.name);
    }
  }

  /** Sends a partition's checkpoints from entries up to `lastIndex`. */
  async #sendCheckpoints(
    cluster: RestoringCluster,
    progress: PartitionRestore,
    lastIndex: number,
  ): Promise<void> {
    const { from, savedId, partition: { id: partitionId, shard } } = progress;
    const left = progress.checkpoints ??= [
      ...from.machine.partition(savedId)!.checkpoints?.values() ?? [],
    ].reverse();
    const loaded = left.splice(left.findLastIndex(({ entryIndex }) => entryIndex > lastIndex) + 1);
    for (const round of packCheckpoints(from, loaded, { partitionId, revision: 0 })) {
      await Promise.all(round.map((one) => cluster.restorePartition(shard, one)));
    }
  }

  /** Sends the rest of a partition's state, which completes it in the cluster. */
  async #sendState(cluster: RestoringCluster, progress: PartitionRestore): Promise<void> {
    const { from, savedId: oldId, queue, partition } = progress;
    const running = runningBatchesOf(from.machine, oldId);
    const { closedMs, calendarAheadMs, parts } = from.close(oldId);
    const ageMs = Math.max(0, Math.round(cluster.now() - from.dateOf(closedMs)));
    const saved = withLaterExpiry(parts(), running, ageMs);
    const { pausesSchedules, nameOf } = this.plan;
    const restored = restoredParts(saved, { oldId, queue, partition, pausesSchedules, nameOf });
    const times = { closedMs, calendarAheadMs };
    const head = { partitionId: partition.id, revision: 0, from: BACKUP_HOME, ...times };
    for (const { command, end } of packState(restored, head, 0)) {
      const { isThere, parts } = await cluster.restorePartition(partition.shard, command);
      if (isThere) return;
      if (parts !== end) break;
    }
    throw new InterruptedError(queue.name);
  }
}

function usedIdsOf(machines: readonly ShardMachine[]): UsedIds {
  const { catalog, timestampMs, calendarAheadMs } = machines[0]!;
  return {
    offset: Math.max(...machines.map(({ highestOffset }) => highestOffset)),
    partitionId: catalog!.numbers.nextPartitionId,
    atMs: Math.max(0, Math.floor(timestampMs + calendarAheadMs)),
  };
}

/** A queue was changed or deleted during its restore. */
class InterruptedError extends Error {
  override readonly name = "InterruptedError";

  constructor(queue: string) {
    super(`Queue ${JSON.stringify(queue)} was deleted while it was being restored`);
  }
}
