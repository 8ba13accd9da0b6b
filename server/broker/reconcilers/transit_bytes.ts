/**
 * Measures the log entries that only the outbox may keep, for the disk shares. One waiting dead
 * letter keeps its whole batch.
 *
 * @module
 */

import { topicTarget } from "../../queue/format/topic.ts";
import { IndexSet } from "../../../storage/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { Slices } from "../common/slices.ts";
import { liveBytesIn } from "../snapshots/live_set.ts";

export interface TransitBytes {
  /** The queue that is charged: the source if the transfer names it, and otherwise the target. */
  readonly name: string;
  /** One of the queues that its messages wait for. */
  readonly target: string;
  readonly bytes: number;
}

/** Returns the charges by their queue. An entry counts once, however many transfers need it. */
export async function measureTransit(
  { machine, store }: Pick<RunningShard, "machine" | "store">,
  slices: Slices,
): Promise<Map<string, TransitBytes>> {
  const seen = new IndexSet();
  const owners = new Map<string, { readonly target: string; readonly entries: number[] }>();
  for (const { target: { queue: target }, transfers } of [...machine.outbox.lanes]) {
    for (const { entryIndex, death, topic } of transfers.values()) {
      if (seen.has(entryIndex)) continue;
      seen.add(entryIndex);
      const name = death?.queue ?? (topic === undefined ? target : topicTarget(topic));
      if (!owners.has(name)) owners.set(name, { target, entries: [] });
      owners.get(name)!.entries.push(entryIndex);
    }
    await slices.step();
  }
  const charges = new Map<string, TransitBytes>();
  for (const [name, { target, entries }] of owners) {
    const bytes = await liveBytesIn(store.segments, IndexSet.of(entries), slices);
    charges.set(name, { name, target, bytes: Math.round(bytes) });
  }
  return charges;
}
