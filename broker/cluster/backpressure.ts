/**
 * Decides whether a shard's leader admits something that adds to the disks or to memory. What frees
 * them is never rejected.
 *
 * A publish gets the error code `diskFull` for both, because all released clients wait and retry after it.
 *
 * @module
 */

import { batchBytes, type MemoryCost } from "../../queue/mod.ts";
import { topicNameOf } from "../../queue/format/topic.ts";
import type { NodeId } from "../../raft/mod.ts";
import { isWithinShare } from "../common/memory_budgets.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ShardHost } from "./shard_host.ts";

/** Why a request must wait. */
export interface Shortage {
  readonly reason: "diskFull" | "memoryFull";
  readonly message: string;
}

const STILL_CONSUMED = "Existing messages can still be consumed";

export class Backpressure {
  readonly #shard: Pick<RunningShard, "machine" | "configuration">;
  readonly #host: Pick<ShardHost, "nodeId" | "memory" | "capacity">;

  constructor(
    shard: Pick<RunningShard, "machine" | "configuration">,
    host: Pick<ShardHost, "nodeId" | "memory" | "capacity">,
  ) {
    this.#shard = shard;
    this.#host = host;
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

  /** The memory that a batch may add to a partition. */
  batchBytes(partitionId: number, count: number, hasOptions: boolean): number {
    const settings = this.#shard.machine.identity(partitionId)?.settings;
    return settings === undefined ? 0 : batchBytes(settings, count, hasOptions);
  }

  /** Counts the memory of a proposal until it is applied. A negative number ends that. */
  reserve(bytes: number): void {
    this.#host.memory.pendingBytes += bytes;
  }

  /** Set if a partition, or without one the definitions of queues, may not grow by `bytes`. */
  memoryShortage(partitionId: MemoryCost["partitionId"], bytes: number): Shortage | undefined {
    const { memory, capacity, nodeId } = this.#host;
    const low = memory.isLow ? [nodeId] : capacity.nodesLowOnMemory(this.#shard.configuration);
    if (low.length > 0) {
      return memoryFull(`The memory of ${listOf(low)} is nearly full`, "Free some");
    }
    const { node, stateBytesMax } = capacity.smallestMemory;
    // Hot path: with half of the budget free, every queue is within its share.
    if (memory.stateBytes + memory.pendingBytes + bytes < stateBytesMax / 2) return undefined;
    const { machine } = this.#shard;
    const usedBytes = memory.measureState() + memory.pendingBytes;
    const ownBytes = partitionId === undefined
      ? machine.memory.definitionBytes
      : machine.memory.bytesOf(partitionId);
    if (isWithinShare(ownBytes, bytes, stateBytesMax - usedBytes, stateBytesMax)) return undefined;
    const use = `${inMiB(ownBytes)}, and all queues ${inMiB(usedBytes)} of the ${
      inMiB(stateBytesMax)
    } that node ${node} has for them`;
    if (partitionId === undefined) {
      return memoryFull(
        `There is no memory for more queues or subscriptions: their definitions use ${use}`,
        "Delete unused ones",
      );
    }
    const name = machine.identity(partitionId)?.queueName ?? "";
    const topic = topicNameOf(name);
    const subject = topic === undefined ? `Queue "${name}"` : `Topic "${topic}"`;
    return memoryFull(
      `${subject} has reached its share of memory: it uses ${use}`,
      "Consume or purge the largest queues",
    );
  }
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

function inMiB(bytes: number): string {
  return `${Number((bytes / 2 ** 20).toFixed(1))} MiB`;
}
