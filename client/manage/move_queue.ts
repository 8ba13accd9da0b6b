/**
 * Moves queues to other shards.
 *
 * @module
 */

import { ErrorCode, type QueueInfo } from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { hasCode } from "../common/errors.ts";
import { clusterMetadata } from "./nodes.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { waitOptionNames, type WaitOptions } from "../common/options.ts";

/** Settings of `Queue.move()`. */
export interface MoveOptions extends WaitOptions {
  /**
   * Where to: the first partition goes to the first shard, the second one to the second, and so on in turns.
   *
   * @default {the shards with the fewest partitions}
   */
  readonly shards?: readonly number[] | undefined;
}

const moveOptionNames: OptionNames<MoveOptions> = ["shards", ...waitOptionNames];

/** A partition that has moved. */
export interface MovedPartition {
  /** The queue name. */
  readonly queue: string;
  /** Its number in the queue, from 0. */
  readonly partition: number;
  /** The shard it lived in. */
  readonly from: number;
  /** The shard it lives in now. */
  readonly to: number;
}

/** How often the catalog is asked whether all partitions have moved, in milliseconds. */
const LOOK_MS = 100;

/** Has a queue move, and waits until it has. */
export async function moveQueue(
  core: ClientCore,
  name: string,
  { shards, ...options }: MoveOptions,
): Promise<MovedPartition[]> {
  checkOptionNames("move", { shards, ...options }, moveOptionNames, ["shards"]);
  const before = await core.queues.refresh(name, options);
  const request = { kind: "moveQueue", name, ...(shards === undefined ? {} : { shards }) } as const;
  await core.queues.ask("move", request, options);
  return await arrived(core, before, options);
}

/** Has a queue stay that is moving, and waits until it is clear which partitions had left before. */
export async function cancelMove(
  core: ClientCore,
  name: string,
  options: WaitOptions,
): Promise<MovedPartition[]> {
  checkOptionNames("cancel a move", options, waitOptionNames);
  const before = await core.queues.refresh(name, options);
  await core.queues.ask("cancel the move of", { kind: "cancelMove", name }, options);
  return await arrived(core, before, options);
}

/**
 * Moves partitions from the shards that have the most to those that have the fewest, and waits until they are there, and
 * all others that were moving.
 */
export async function spreadQueues(
  core: ClientCore,
  options: WaitOptions,
): Promise<MovedPartition[]> {
  checkOptionNames("spread queues", options, waitOptionNames);
  const { shards } = await clusterMetadata(core, options);
  const queues = await core.queues.list(options);
  const loads = new Array<number>(shards.length).fill(0);
  const count = ({ partitions }: QueueInfo, change: number) => {
    for (const { shard, movingTo = shard } of partitions) {
      // The node that has sent the map may not know of the newest shards yet.
      if (movingTo < loads.length) loads[movingTo]! += change;
    }
  };
  for (const queue of queues) count(queue, 1);
  const moving: QueueInfo[] = [];
  for (const queue of queues) {
    const enough = Math.min(...loads) + 1;
    const stays = isMoving(queue) || queue.partitions.every(({ shard }) => loads[shard]! <= enough);
    const request = { kind: "moveQueue", name: queue.name } as const;
    const after = stays ? queue : await ifItCan(core.queues.ask("move", request, options));
    if (after === undefined) continue;
    count(queue, -1);
    count(after, 1);
    if (isMoving(after)) moving.push(queue);
  }
  const moved: MovedPartition[] = [];
  for (const queue of moving) moved.push(...await ifItCan(arrived(core, queue, options)) ?? []);
  return moved;
}

/** Waits until all partitions of a queue are where they are to be. */
async function arrived(
  core: ClientCore,
  { name, partitions }: QueueInfo,
  options: WaitOptions,
): Promise<MovedPartition[]> {
  let queue = await core.queues.refresh(name, options);
  while (isMoving(queue)) {
    await core.pause(LOOK_MS, options.signal);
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

/** Leaves queues out that cannot move now: they are getting more partitions, or were deleted meanwhile. */
async function ifItCan<T>(moving: Promise<T>): Promise<T | undefined> {
  try {
    return await moving;
  } catch (error) {
    if (!hasCode(error, ErrorCode.queueGrowing, ErrorCode.queueNotFound)) throw error;
    return undefined;
  }
}
