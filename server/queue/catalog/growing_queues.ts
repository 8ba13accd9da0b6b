/**
 * Adding partitions to a queue (`docs/internals/design/repartitioning.md`):
 *
 * ```text
 * editQueue ─▶ added (hidden from clients) ── all created ─▶ visible ── old ones drained ─▶ done
 *                                                         (growingFrom)
 * ```
 *
 * The messages of a key stay in order. With more partitions, a key may map to another one, so the
 * new partitions hold back keyed messages until the old ones have drained.
 *
 * @module
 */

import { type CatalogQueue, type Growth, totalPartitionCount } from "./catalog_queue.ts";
import type { CommandOf, PartitionAction } from "../../../format/commands.ts";
import { invariant } from "../structures/invariant.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import type { QueueSnapshot } from "../../../format/machine_snapshot.ts";
import type { PartitionInfo, QueueInfo } from "../../../format/queue_info.ts";
import { refused, type Reply } from "../../../format/replies.ts";

/** The catalog operations that growth depends on. */
export interface GrowthHost {
  /** Allocates ids and shard capacity for partitions, or returns the rejection. */
  allocatePartitions(
    firstNumber: number,
    count: number,
    shardCount: number,
  ): PartitionInfo[] | Reply;
  /** Adds a task for a partition. */
  addTask(queue: CatalogQueue, partition: PartitionInfo, action: PartitionAction): void;
  /** Changes a queue, and adds update tasks for its partitions. */
  revise(queue: CatalogQueue, change: Partial<QueueInfo>): void;
}

const NONE: readonly never[] = [];

/** Every lookup carries `heldKeyHashes`, so a longer list is omitted. */
const HELD_KEYS_MAX = 1_000;

/** Lists the held keys in the queue's info, once every old partition has reported its own. */
function listHeldKeys(queue: CatalogQueue): void {
  const reports = queue.growth?.uniqueKeys;
  if (reports === undefined || reports.length !== queue.info.growingFrom) return;
  const heldKeyHashes = reports.flatMap(([, hashes]) => hashes);
  if (heldKeyHashes.length <= HELD_KEYS_MAX) queue.info = { ...queue.info, heldKeyHashes };
}

/** The queues to which partitions are being added. */
export class GrowingQueues {
  readonly #host: GrowthHost;
  /** The queue of each partition that is being drained. */
  readonly #draining = new Map<number, CatalogQueue>();

  constructor(host: GrowthHost) {
    this.#host = host;
  }

  /** Starts adding partitions to a queue, or returns the rejection. */
  begin(queue: CatalogQueue, addedCount: number, shardCount: number): Reply | undefined {
    const { name, state } = queue.info;
    if (state === "creating") {
      return refused("queueGrowing", `Queue "${name}" is still being created`);
    }
    const count = totalPartitionCount(queue);
    if (queue.growth !== undefined) {
      return refused(
        "queueGrowing",
        `Queue "${name}" is already growing to ${count} partitions: retry when the messages ` +
          "from before that change have drained",
      );
    }
    if (queue.info.partitions.some(({ movingTo }) => movingTo !== undefined)) {
      return refused(
        "queueMoving",
        `Queue "${name}" is moving to other shards: add partitions after the move completes`,
      );
    }
    if (!isIntegerIn(shardCount, 1, COMMAND_BOUNDS.shardCountMax)) {
      return refused("invalidArgument", `Invalid shard count: ${shardCount}`);
    }
    const added = this.#host.allocatePartitions(count, addedCount, shardCount);
    if (!Array.isArray(added)) return added;
    queue.growth = { added, draining: new Set(), revision: 0 };
    for (const partition of added) this.#host.addTask(queue, partition, "create");
    return undefined;
  }

  /** Makes the new partitions visible to clients, once all are created. */
  exposePartitions(queue: CatalogQueue, { added }: Growth): void {
    const { partitions: old, settings } = queue.info;
    const partitions = [...old, ...added];
    this.#host.revise(queue, {
      partitions,
      settings: { ...settings, partitions: partitions.length },
      growingFrom: old.length,
    });
    const draining = new Set(old.map(({ id }) => id));
    queue.growth = { added: NONE, draining, revision: queue.info.revision };
    for (const id of draining) this.#draining.set(id, queue);
  }

  /** Resumes the growth of a queue that is restored from a backup. */
  resume(queue: CatalogQueue, growingFrom: number): void {
    const draining = queue.info.partitions.slice(0, growingFrom).map(({ id }) => id);
    this.restore(queue, { added: NONE, draining, revision: 0 });
  }

  /**
   * Records that an old partition is drained: its messages from before the growth are gone. The
   * last such report completes the growth.
   */
  markDrained(partitionId: number, revision: number): void {
    const queue = this.#draining.get(partitionId);
    // The report may be a late one about an earlier growth.
    if (queue?.growth === undefined || revision < queue.growth.revision) return;
    queue.growth.draining.delete(partitionId);
    this.#draining.delete(partitionId);
    if (queue.growth.draining.size > 0) return;
    queue.growth = undefined;
    const { growingFrom: _, heldKeyHashes: __, ...info } = queue.info;
    queue.info = info;
    this.#host.revise(queue, {});
  }

  /**
   * Records the only keys for which an old partition makes the new ones reject `unique`. The new
   * partitions have already applied the report, so a client never sends a message too early.
   */
  reportUniqueKeys(queue: CatalogQueue, report: CommandOf<"reportUniqueKeys">): void {
    const { growth, info: { partitions, growingFrom = 0 } } = queue;
    const { partitionId, revision, hashes } = report;
    if (growth === undefined || revision < growth.revision) return;
    if (!partitions.slice(0, growingFrom).some(({ id }) => id === partitionId)) return;
    const reports = new Map(growth.uniqueKeys);
    const reported = new Set(hashes);
    reports.set(
      partitionId,
      (reports.get(partitionId) ?? hashes).filter((one) => reported.has(one)),
    );
    queue.growth = { ...growth, uniqueKeys: [...reports] };
    listHeldKeys(queue);
  }

  /** Ends the growth of a queue that is deleted. */
  remove(queue: CatalogQueue): void {
    for (const id of queue.growth?.draining ?? NONE) this.#draining.delete(id);
    queue.growth = undefined;
  }

  /** Resumes the growth of a queue from a snapshot. */
  restore(queue: CatalogQueue, saved: NonNullable<QueueSnapshot["growth"]>): void {
    queue.growth = { ...saved, draining: new Set(saved.draining) };
    for (const id of saved.draining) this.#draining.set(id, queue);
    listHeldKeys(queue);
  }

  /** Checks the queues against the list of partitions that are being drained. */
  checkInvariants(queues: Iterable<CatalogQueue>): void {
    let draining = 0;
    for (const queue of queues) {
      const { info, growth } = queue;
      invariant(
        growth === undefined || (growth.added.length > 0) !== (growth.draining.size > 0),
        "A growing queue is either creating new partitions or draining old ones",
      );
      invariant(
        (info.growingFrom !== undefined) === (growth !== undefined && growth.draining.size > 0),
        "A queue has growingFrom exactly while its old partitions drain",
      );
      for (const id of growth?.draining ?? NONE) {
        invariant(this.#draining.get(id) === queue, "Every draining partition is indexed");
        draining++;
      }
    }
    invariant(
      draining === this.#draining.size,
      "The index of draining partitions has no stale entries",
    );
  }
}
