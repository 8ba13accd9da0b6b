/**
 * Lists the outbox messages that are in transit to another queue, and why they have not arrived.
 *
 * @module
 */

import {
  type Departure,
  type IncomingPage,
  type IncomingQuery,
  isCanceledRequest,
  type MessageBounds,
  messageBoundsIn,
  PublishArena,
  PublishBatch,
} from "../../../lib/wire/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { Shard } from "../shard/shard.ts";
import { addTransferred } from "../reconcilers/transferred_message.ts";
import { Slices } from "../common/slices.ts";

/** A page ends when it reaches either limit. */
export const PAGE_COUNT_MAX = 1_000;
export const PAGE_BYTES_SOFT: number = 1 << 20;

/** A page also ends after reading this many bytes of the log. */
export const READ_BYTES_MAX: number = 32 << 20;

/** Returns a page of the messages in transit to a queue. */
export async function listIncoming(
  shard: Shard,
  { queue, fromId, count, diedIn }: IncomingQuery,
  clock: Clock,
): Promise<IncomingPage> {
  const { machine, store } = shard;
  const lanes = [...machine.outbox.lanesTo(queue)];
  const all = lanes.flatMap(({ transfers }) => [...transfers.values()])
    .filter(({ death }) => diedIn === undefined || death?.queue === diedIn);
  const obstacle = all.length === 0
    ? undefined
    : lanes.map(({ target }) => shard.reconcilers.outbox.failureTo(target)).find((one) => one);
  const wanted = all.filter(({ id }) => id >= fromId).sort((a, b) => a.id - b.id);
  const countMax = Math.min(count, PAGE_COUNT_MAX);
  const slices = new Slices(clock);
  const batch = new PublishBatch(new PublishArena());
  const bounds: MessageBounds = { start: 0, end: 0 };
  const shown: { readonly id: number; readonly partition: number }[] = [];
  let bytesRead = 0;
  let nextId: number | undefined;
  for (const transfer of wanted) {
    if (
      shown.length >= countMax || batch.bytes >= PAGE_BYTES_SOFT || bytesRead >= READ_BYTES_MAX
    ) {
      nextId = transfer.id;
      break;
    }
    // The transfer may have completed meanwhile, and its entry may have been compacted.
    if (machine.outbox.lane(transfer.target)?.transfers.get(transfer.id) === undefined) continue;
    const { data } = store.entry(transfer.entryIndex);
    bytesRead += data.length;
    messageBoundsIn(data, transfer.position, bounds);
    addTransferred(batch, shard, transfer, data, bounds);
    shown.push({ id: transfer.id, partition: transfer.target.partition });
    await slices.step();
  }
  return {
    // Fan-out copies that do not fit into the outbox yet are still in their source partitions.
    total: all.length + (diedIn === undefined ? machine.copiesTo(queue) : 0),
    ...(obstacle === undefined ? {} : { obstacle }),
    messages: shown.map((one, position) => ({ ...one, record: batch.recordAt(position) })),
    ...(nextId === undefined ? {} : { nextId }),
  };
}

/**
 * Finds a dead-lettered message that is still in the outbox, on its way to the dead-letter queue;
 * `undefined` if it is not there.
 */
export function departureOf(
  shard: Shard,
  partitionId: number,
  offset: number,
): Departure | undefined {
  const { machine } = shard;
  const { queueName, number } = machine.identity(partitionId)!;
  // Search the outbox for all targets, because the queue's dead-letter setting may have changed
  // since the message was dead-lettered.
  const transfers = [...machine.outbox.lanes].flatMap(({ transfers }) => [...transfers.values()]);
  for (const { target, death } of transfers) {
    if (death?.offset !== offset || death.partition !== number || death.queue !== queueName) {
      continue;
    }
    if (isCanceledRequest(death)) continue;
    const { reason, detail } = death;
    const obstacle = shard.reconcilers.outbox.failureTo(target);
    return {
      queue: target.queue,
      reason,
      ...(detail === undefined ? {} : { detail }),
      ...(obstacle === undefined ? {} : { obstacle }),
    };
  }
  return undefined;
}
