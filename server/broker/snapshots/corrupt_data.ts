/**
 * Finds the queues and messages that need log entries of which no intact copy is known.
 *
 * @module
 */

import type { PartitionView, ShardMachine } from "../../queue/mod.ts";
import type { CorruptData } from "../../../lib/wire/mod.ts";
import type { Slices } from "../common/slices.ts";
import { gatherLiveSet } from "./live_set.ts";

/** Bounds the status. More are reported once these are removed. */
const RANGES_MAX = 20;
const PARTITIONS_MAX = 100;

type OffsetRange = CorruptData["messages"][number];

/** @param lost The indexes of the entries, ascending. */
export async function findCorruptData(
  machine: ShardMachine,
  lost: readonly number[],
  slices: Slices,
): Promise<CorruptData[]> {
  const found: CorruptData[] = [];
  for (const partitionId of machine.partitions().map(({ identity }) => identity.id).toArray()) {
    await slices.step();
    const view = machine.partition(partitionId);
    if (view === undefined || (view.firstEntryIndex ?? Infinity) > lost.at(-1)!) continue;
    const { queueName: queue, number: partition } = view.identity;
    const needed = lost.flatMap((index) => offsetsIn(view, index) ?? []);
    for (const { offset, entryIndex } of view.dependentMessages()) {
      if (lost.includes(entryIndex)) needed.push({ first: offset, last: offset });
    }
    needed.sort((a, b) => a.first - b.first);
    const messages = merged(needed.filter((range) => hasLiveMessage(view, range)));
    if (needed.length === 0) {
      if (view.storedBytes === 0) continue;
      const live = await gatherLiveSet(view.capture(), slices);
      if (!lost.some((index) => live.has(index))) continue;
    }
    found.push({ queue, partition, partitionId, messages: messages.slice(0, RANGES_MAX) });
    if (found.length === PARTITIONS_MAX) break;
  }
  return found;
}

/** Whether the partition was deleted, or one of its ranges of messages was removed. */
export function isOutdated(machine: ShardMachine, { partitionId, messages }: CorruptData): boolean {
  const view = machine.partition(partitionId);
  return view === undefined || messages.some((range) => !hasLiveMessage(view, range));
}

function hasLiveMessage(view: PartitionView, { first, last }: OffsetRange): boolean {
  const { messages } = view.scan({
    fromOffset: first,
    messagesMax: 1,
    offsetsMax: last - first + 1,
  });
  return messages.length > 0 && messages[0]!.offset <= last;
}

/** The first and last of the messages in an entry that a partition needs, if there are any. */
function offsetsIn(view: PartitionView, index: number): OffsetRange | undefined {
  const [first] = view.needed(boundaryOf(view, index), 1);
  if (first?.entryIndex !== index) return undefined;
  return { first: first.offset, last: boundaryOf(view, index + 1) - 1 };
}

/** One past the last needed message in an entry before `index`. Entries ascend with offsets. */
function boundaryOf(view: PartitionView, index: number): number {
  let [low, high] = [0, view.stats().nextOffset];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    const [next] = view.needed(middle, 1);
    if (next === undefined || next.entryIndex >= index) high = middle;
    else low = next.offset + 1;
  }
  return low;
}

function merged(ranges: readonly OffsetRange[]): OffsetRange[] {
  const all: OffsetRange[] = [];
  for (const { first, last } of ranges) {
    const before = (all.at(-1)?.last ?? -Infinity) >= first - 1 ? all.pop()! : { first, last };
    all.push({ first: before.first, last: Math.max(before.last, last) });
  }
  return all;
}
