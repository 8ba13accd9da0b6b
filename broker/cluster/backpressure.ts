/**
 * Decides whether a shard's leader admits something that adds to the disks or to memory. What frees
 * them is never rejected.
 *
 * A publish gets the error code `diskFull` for both, because all released clients wait and retry after it.
 *
 * @module
 */

import {
  batchBytes,
  type Command,
  hasFeature,
  type JobMemory,
  type Owner,
  type QueueMemory,
  ROW_BYTES,
  type SettleCommand,
  type TableUse,
  type TransferTarget,
} from "../../queue/mod.ts";
import { topicNameOf } from "../../queue/format/topic.ts";
import type { NodeId } from "../../raft/mod.ts";
import { fairShare } from "../common/memory_budgets.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { largestOwners, RANKING_CACHE_MS, withVisibleOwners } from "./largest_owners.ts";
import type { ShardHost } from "./shard_host.ts";
import { exceedsCustomIds, type Growth, tenantExcess, tenantRowsRefusal } from "./tenant_shares.ts";
import { isMajorOwner, retentionAdvice } from "../../text/memory_use.ts";
import { formatBytes } from "../../text/sizes.ts";

/** Why a request must wait. */
export interface Shortage {
  readonly reason: "diskFull" | "memoryFull";
  readonly message: string;
}

/** A partition may always have this many leases, and a consumer this prefetch, so that it drains. */
const LEASES_MIN = 1_024;
const PREFETCH_MIN = 16;

/** A partition below this fraction of the budget may grow until all exceed it by the second. */
const SMALL_FRACTION = 1 / 2_000;
const MARGIN_FRACTION = 1 / 16;

/** Reports name owners that use this much, or a thousandth of the budget. */
const LARGE_BYTES = 1 << 20;

/** A result of this size takes about as much of the log as an ack without one. */
const SMALL_RESULT_BYTES = 128;

const STILL_CONSUMED = "Existing messages can still be consumed";

export class Backpressure {
  readonly #shard: Pick<RunningShard, "machine" | "configuration">;
  readonly #host: Pick<ShardHost, "nodeId" | "clock" | "memory" | "shardCount" | "capacity">;
  #largest: { readonly queues: readonly QueueMemory[]; readonly atMs: number } | undefined;

  constructor(
    shard: Pick<RunningShard, "machine" | "configuration">,
    host: Pick<ShardHost, "nodeId" | "clock" | "memory" | "shardCount" | "capacity">,
  ) {
    this.#shard = shard;
    this.#host = host;
  }

  /** The queues and tenants that use the most memory. */
  get largestQueues(): readonly QueueMemory[] {
    const atMs = this.#host.clock.monotonic();
    if (this.#largest === undefined || atMs - this.#largest.atMs >= RANKING_CACHE_MS) {
      const { stateBytesMax } = this.#host.capacity.smallestMemory;
      const bytesMin = Math.min(LARGE_BYTES, stateBytesMax / 1_000);
      const uses = this.#shard.machine.memory.partitionUses();
      const queues = largestOwners(uses, this.#host.memory.tenants, bytesMin);
      this.#largest = { queues, atMs };
    }
    return this.#largest.queues;
  }

  /** Set if no majority has disk space. */
  get diskShortage(): Shortage | undefined {
    const nodes = this.#host.capacity.blockingNodes(this.#shard.configuration);
    if (nodes.length === 0) return undefined;
    const subject = nodes.length === 1
      ? `disk of ${listOf(nodes)} is`
      : `disks of ${listOf(nodes)} are`;
    const message =
      `The ${subject} nearly full: publishes are rejected until space is freed. ${STILL_CONSUMED}`;
    return { reason: "diskFull", message };
  }

  /** Why an ack must wait while the disks are full: its results would store more than it frees. */
  resultsRejection({ partitionId, results = [] }: SettleCommand): string | undefined {
    const { machine } = this.#shard;
    const partition = machine.partition(partitionId);
    if (partition?.results === undefined || !hasFeature(machine.level, "storedResults")) {
      return undefined;
    }
    const { published, bytesPublished } = partition.stats();
    const bytesMax = Math.max(SMALL_RESULT_BYTES, bytesPublished / Math.max(1, published));
    const bytes = results.reduce((sum, { length }) => sum + length, 0);
    if (bytes <= results.length * bytesMax) return undefined;
    return `The disks are nearly full, and cannot store the results of queue "${partition.identity.queueName}". ` +
      "Free disk space, or lower its resultTtlMs or maxResults";
  }

  /** The memory for job records, with the limit that applies to it. */
  jobMemory(): JobMemory | undefined {
    return this.#shard.machine.jobMemory(this.#host.capacity.smallestMemory.stateBytesMax);
  }

  /** The memory that a batch may add to a partition. */
  batchBytes(partitionId: number, count: number, hasOptions: boolean): number {
    const settings = this.#shard.machine.identity(partitionId)?.settings;
    return settings === undefined ? 0 : batchBytes(settings, count, hasOptions);
  }

  /** Counts the memory of a proposal until it is applied. A negative number ends that. */
  reserve(bytes: number): void {
    this.#host.memory.pendingBytes += bytes;
  }

  /** Why a restore must stop, if it has exceeded the budget. */
  restoreRefusal(): string | undefined {
    return arrivalRefusal(this.#host, 0);
  }

  /** Why a client's command must be rejected for lack of memory or of rows in a table, if it must. */
  refusalOf(command: Command, canSee: (queue: string) => boolean): string | undefined {
    const { memory } = this.#shard.machine;
    const cost = memory.costOf(command);
    const shortage = cost && this.memoryShortage(cost.owner, cost.bytes);
    if (shortage !== undefined) return this.withCulprits(shortage, canSee).message;
    return this.tableRefusal(memory.tableUseOf(command));
  }

  /** Why an owner may not have another row, because of its own rows or those of its tenant. */
  tableRefusal(use: TableUse | undefined): string | undefined {
    return use &&
      (ownRowsRefusal(use) ?? tenantRowsRefusal(this.#shard.machine.memory, this.#host, use));
  }

  /** Adds the owners of the memory to the message for a user. */
  withCulprits(shortage: Shortage, canSee: (queue: string) => boolean): Shortage {
    const { memory, capacity } = this.#host;
    // Queues are not the cause if the process or the pool for custom job ids is full.
    if (memory.stateBytes < capacity.smallestMemory.stateBytesMax / 2) return shortage;
    const message = withVisibleOwners(shortage.message, {
      largest: this.largestQueues,
      totalBytes: memory.stateBytes,
      tenants: memory.tenants,
      tenantBytes: (tenant) => memory.measureTenant(tenant),
    }, canSee);
    return { ...shortage, message };
  }

  /**
   * How many of `count` more messages may be leased. A waiting message takes less memory than a
   * leased one, so a consumer of a partition that has reached its share gets fewer.
   */
  leasesAllowed(partitionId: number, count: number): number {
    const { ready = 0, leased = 0 } = this.#shard.machine.stats(partitionId) ?? {};
    const added = Math.min(count, ready);
    const isAllowed = leased + added <= LEASES_MIN ||
      this.memoryShortage(partitionId, added * ROW_BYTES.lease) === undefined;
    return isAllowed ? count : Math.max(0, LEASES_MIN - leased);
  }

  prefetchAllowed(partitionId: number, prefetch: number): number {
    if (prefetch <= PREFETCH_MIN) return prefetch;
    return Math.max(PREFETCH_MIN, this.leasesAllowed(partitionId, prefetch));
  }

  /**
   * Set if a partition has no memory for a transfer. It may fill twice the share. Otherwise publishers
   * would take all that consumers free, and a queue whose acks publish to itself would stop for good.
   */
  transferShortage(partitionId: number, count: number, hasOptions: boolean): Shortage | undefined {
    const bytes = this.batchBytes(partitionId, count, hasOptions);
    return this.memoryShortage(partitionId, bytes, (ownBytes) => ownBytes / 2);
  }

  /**
   * Set if the outbox has no memory for the messages of an ack. Those in transit to one queue have a
   * share of their own. A queue without any may use half of the margin, so that a pipeline can drain.
   */
  transitShortage(targetsOf: () => readonly TransferTarget[]): Shortage | undefined {
    const { memory, capacity } = this.#host;
    const { stateBytesMax } = capacity.smallestMemory;
    if (memory.stateBytes + memory.pendingBytes < stateBytesMax / 2) return undefined;
    const targets = targetsOf();
    const usedBytes = memory.measureState() + memory.pendingBytes +
      targets.length * ROW_BYTES.transfer;
    const share = fairShare(usedBytes, stateBytesMax);
    const { outbox } = this.#shard.machine;
    for (const queue of new Set(targets.map(({ queue }) => queue))) {
      const waiting = outbox.lanesTo(queue).reduce((sum, { transfers }) => sum + transfers.size, 0);
      const fits = waiting === 0
        ? usedBytes <= (1 + MARGIN_FRACTION / 2) * stateBytesMax
        : waiting * ROW_BYTES.transfer <= share;
      if (fits) continue;
      return memoryFull(
        `There is no memory for more messages in transit to queue "${queue}": ${waiting} are waiting`,
        "Consume or purge that queue or the largest ones",
      );
    }
    return undefined;
  }

  /**
   * Set if a new partition may not inherit `count` more deduplication windows. They have a share of
   * their own, because the messages that it holds back cannot be consumed until all have arrived.
   */
  inheritanceShortage(partitionId: number, count: number): Shortage | undefined {
    const dedupBytes = this.#shard.machine.partition(partitionId)?.dedupBytes ?? 0;
    const bytes = this.batchBytes(partitionId, count, true);
    return this.memoryShortage(partitionId, bytes, () => dedupBytes);
  }

  /**
   * Set if a partition's windows may not be shortened, which copies them. It frees memory later, so
   * it continues up to twice the share.
   */
  shorteningShortage(partitionId: number): Shortage | undefined {
    return this.memoryShortage(partitionId, 0, (ownBytes) => ownBytes / 2);
  }

  /**
   * Set if a partition, or the definition of the queue with that name, may not grow by `bytes`.
   *
   * @param counted The part of its memory that counts toward its share; by default all.
   */
  memoryShortage(
    owner: Owner,
    bytes: number,
    counted?: (ownBytes: number) => number,
  ): Shortage | undefined {
    const { memory, capacity, nodeId } = this.#host;
    const low = memory.isLow ? [nodeId] : capacity.nodesLowOnMemory(this.#shard.configuration);
    if (low.length > 0) {
      return memoryFull(`The memory of ${listOf(low)} is nearly full`, "Free some");
    }
    const { machine: { memory: ledger } } = this.#shard;
    const isPartition = typeof owner === "number";
    if (isPartition && counted === undefined && exceedsCustomIds(ledger, this.#host, owner)) {
      const message = `${this.#subjectOf(owner)} must wait: the queues of its policy have used ` +
        "their share of the memory for custom job ids. Lower their resultTtlMs or maxResults";
      return { reason: "memoryFull", message };
    }
    const { node, stateBytesMax } = capacity.smallestMemory;
    // Hot path: with half of the budget free, every queue is within its share.
    if (memory.stateBytes + memory.pendingBytes + bytes < stateBytesMax / 2) return undefined;
    const usedBytes = memory.measureState() + memory.pendingBytes;
    const ownBytes = isPartition ? ledger.bytesOf(owner) : this.#definitionBytes(owner);
    const countedBytes = counted?.(ownBytes) ?? ownBytes;
    const growth = { owner, bytes, ownBytes, countedBytes, usedBytes, stateBytesMax };
    const excess = tenantExcess(ledger, this.#host, growth);
    if (excess === undefined && isWithinShare(growth)) return undefined;
    const total = `${formatBytes(usedBytes)} of the ${
      formatBytes(stateBytesMax)
    } that node ${node} has for them`;
    const use = `${formatBytes(ownBytes)}, ${excess ? `${excess}, ` : ""}and all queues ${total}`;
    const freeLargest = "Free memory in the largest queues";
    if (!isPartition) {
      const problem = "There is no memory for more queues or subscriptions";
      if (ownBytes >= usedBytes / 4) {
        return memoryFull(`${problem}: their definitions use ${use}`, "Delete unused ones");
      }
      const cause = excess ? `for "${owner}", ${excess}` : `queues use ${total}`;
      return memoryFull(`${problem}: ${cause}`, freeLargest);
    }
    const subject = this.#subjectOf(owner);
    const identity = this.#shard.machine.identity(owner);
    const name = identity?.queueName ?? "";
    const queueBytes = ownBytes * (identity?.settings.partitions ?? 1);
    const tenant = memory.tenants.of(name);
    const ownerBytes = tenant === undefined ? queueBytes : memory.measureTenant(tenant);
    if (!isMajorOwner(ownerBytes, usedBytes)) {
      return memoryFull(
        `${subject} waits for memory that other queues have: it uses ${use}`,
        "Wait until they free some",
      );
    }
    const problem = `${subject} has reached its share of memory: it uses ${use}`;
    if (queueBytes < ownerBytes / 2) return memoryFull(problem, freeLargest);
    const advice = retentionAdvice({ name, bytes: ownBytes, ...ledger.retainedBy(owner) });
    if (advice === undefined) return memoryFull(problem, "Consume or purge the largest queues");
    return memoryFull(`${problem}. ${advice}`, "Otherwise wait");
  }

  /** The memory of all definitions of the same tenant as a queue, or of all without a tenant. */
  #definitionBytes(name: string): number {
    const { memory } = this.#shard.machine;
    const tenants = memory.byTenant(this.#host.memory.tenants);
    const tenant = tenants?.tenantOf(name);
    const bytes = tenants?.useOf(tenant).definitionBytes ?? 0;
    return tenant === undefined ? Math.max(0, memory.definitionBytes - bytes) : bytes;
  }

  #subjectOf(partitionId: number): string {
    const name = this.#shard.machine.identity(partitionId)?.queueName ?? "";
    const topic = topicNameOf(name);
    return topic === undefined ? `Queue "${name}"` : `Topic "${topic}"`;
  }
}

function isWithinShare(
  { bytes, ownBytes, countedBytes, usedBytes, stateBytesMax }: Growth,
): boolean {
  // One batch must not take all that is left.
  const fits = bytes <= (stateBytesMax - usedBytes) / 2;
  if (fits && countedBytes + bytes <= fairShare(usedBytes, stateBytesMax)) return true;
  // Estimates can jump, and retries cannot be rejected, so small queues may use a margin.
  const isSmall = ownBytes + bytes <= SMALL_FRACTION * stateBytesMax;
  return isSmall && usedBytes + bytes <= (1 + MARGIN_FRACTION) * stateBytesMax;
}

/** A full table is left to the state machine. */
function ownRowsRefusal(use: TableUse): string | undefined {
  const { rows, owner, own, used, capacity } = use;
  if (used >= capacity || own < fairShare(used, capacity)) return undefined;
  return `${owner} has reached its share of the shard's ${rows}: it has ${own}, and ${used} of ` +
    `${capacity} are in use. Retry when it has fewer`;
}

/**
 * Why another `bytes` of a partition that is moved or restored do not fit, if they do not. Shares do
 * not apply, because a backup of a full cluster must fit into one of the same size.
 */
export function arrivalRefusal(
  { memory, capacity }: Pick<ShardHost, "memory" | "capacity">,
  bytes: number,
): string | undefined {
  const { node, stateBytesMax } = capacity.smallestMemory;
  if (stateBytesMax === Infinity) return undefined;
  const usedBytes = memory.measureState();
  if (usedBytes + bytes <= stateBytesMax) return undefined;
  const what = bytes === 0 ? "the restored queues" : `another ${formatBytes(bytes)}`;
  const use = `${formatBytes(usedBytes)} of the ${formatBytes(stateBytesMax)}`;
  return `There is no memory for ${what}: queues use ${use} that node ${node} has for them. ` +
    "Free some, or raise --memory-limit";
}

function memoryFull(problem: string, fix: string): Shortage {
  return {
    reason: "memoryFull",
    message: `${problem}. ${fix}, or raise --memory-limit. ${STILL_CONSUMED}`,
  };
}

function listOf(nodes: readonly NodeId[]): string {
  return `${nodes.length === 1 ? "node" : "nodes"} ${nodes}`;
}
