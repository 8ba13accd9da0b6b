/**
 * Moves queues to other shards.
 *
 * @module
 */

import { ErrorCode, type QueueInfo } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { clusterMetadata } from "./nodes.ts";
import { checkOptions, type WaitOptions } from "../common/options.ts";
import { ignoreCodes } from "./ignore_codes.ts";

/** Options for `Queue.move()`. */
export interface MoveOptions extends WaitOptions {
  /**
   * The target shards. Partitions are assigned to them round-robin, in order.
   *
   * @default {the shards with the fewest partitions}
   */
  readonly shards?: readonly number[] | undefined;
}

/** A partition that has moved. */
export interface MovedPartition {
  /** The queue name. */
  readonly queue: string;
  /** The partition number, from 0. */
  readonly partition: number;
  /** The previous shard. */
  readonly from: number;
  /** The new shard. */
  readonly to: number;
}

/** The interval for polling the catalog during a move. */
const POLL_MS = 100;

/** Moves a queue, and waits for the move to finish. */
export async function moveQueue(
  core: ClientCore,
  name: string,
  { shards, ...options }: MoveOptions,
): Promise<MovedPartition[]> {
  checkOptions("move", { shards, ...options }, ["shards"]);
  const before = await core.queues.refresh(name, options, "manage");
  const request = { kind: "moveQueue", name, ...(shards === undefined ? {} : { shards }) } as const;
  await core.queues.request("move", request, options);
  return await awaitMove(core, before, options);
}

/** Cancels a move, and waits until it is known which partitions moved anyway. */
export async function cancelMove(
  core: ClientCore,
  name: string,
  options: WaitOptions,
): Promise<MovedPartition[]> {
  checkOptions("cancel a move", options);
  const before = await core.queues.refresh(name, options, "manage");
  await core.queues.request("cancel the move of", { kind: "cancelMove", name }, options);
  return await awaitMove(core, before, options);
}

/**
 * Moves partitions from the shards with the most to those with the fewest. Waits for these moves
 * and any already in progress.
 */
export async function spreadQueues(
  core: ClientCore,
  options: WaitOptions,
): Promise<MovedPartition[]> {
  checkOptions("rebalance queues", options);
  const { shards } = await clusterMetadata(core, options);
  const queues = await core.queues.list(options);
  const loads = new Array<number>(shards.length).fill(0);
  const count = ({ partitions }: QueueInfo, change: number) => {
    for (const { shard, movingTo = shard } of partitions) {
      // Skip shards that are so new that the node that sent the cluster map does not list them yet.
      if (movingTo < loads.length) loads[movingTo]! += change;
    }
  };
  for (const queue of queues) count(queue, 1);
  const moving: QueueInfo[] = [];
  for (const queue of queues) {
    const enough = Math.min(...loads) + 1;
    const stays = isMoving(queue) || queue.partitions.every(({ shard }) => loads[shard]! <= enough);
    const request = { kind: "moveQueue", name: queue.name } as const;
    const after = stays
      ? queue
      : await skipIfUnmovable(core.queues.request("move", request, options));
    if (after === undefined) continue;
    count(queue, -1);
    count(after, 1);
    if (isMoving(after)) moving.push(queue);
  }
  const moved: MovedPartition[] = [];
  for (const queue of moving) {
    moved.push(...await skipIfUnmovable(awaitMove(core, queue, options)) ?? []);
  }
  return moved;
}

/** Waits until none of a queue's partitions is moving. */
async function awaitMove(
  core: ClientCore,
  { name, partitions }: QueueInfo,
  options: WaitOptions,
): Promise<MovedPartition[]> {
  let queue = await core.queues.refresh(name, options);
  while (isMoving(queue)) {
    await core.pause(POLL_MS, options.signal);
    queue = await core.queues.refresh(name, options);
  }
  return queue.partitions.flatMap(({ id, number: partition, shard: to }) => {
    const from = partitions.find((one) => one.id === id)?.shard ?? to;
    return from === to ? [] : [{ queue: name, partition, from, to }];
  });
}

/** Whether a partition of the queue is moving to another shard. */
export function isMoving({ partitions }: QueueInfo): boolean {
  return partitions.some(({ movingTo }) => movingTo !== undefined);
}

/** Skips a queue that cannot move now, because it is adding partitions or was deleted. */
function skipIfUnmovable<T>(moving: Promise<T>): Promise<T | undefined> {
  return moving.catch(ignoreCodes(ErrorCode.queueGrowing, ErrorCode.queueNotFound));
}
