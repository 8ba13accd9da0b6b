/**
 * Finds the blocked keys that may hold up a job batch.
 *
 * @module
 */

import type { ClientCore } from "../cluster/core.ts";
import type { WaitOptions } from "../common/options.ts";
import { queueReport } from "./queue_report.ts";
import { type BlockedJobs, findMemberPlaces } from "../batches/batch_requests.ts";

/** The jobs that wait for the dead letter of their key, in the partitions of a batch's members. */
export async function blockedJobs(
  core: ClientCore,
  id: string,
  options: WaitOptions,
): Promise<BlockedJobs | undefined> {
  const { places } = await findMemberPlaces(core, id, options);
  let [count, firstQueue] = [0, ""];
  for (const [queue, own] of Map.groupBy(places, (place) => place.queue)) {
    const { partitions } = await queueReport(core, queue, options);
    for (const { partition, readyBlocked = 0 } of partitions) {
      if (own.some((place) => place.partition === partition)) count += readyBlocked;
    }
    if (count > 0) firstQueue ||= queue;
  }
  if (count === 0) return undefined;
  const sentence = `Jobs in queue "${firstQueue}" wait for the dead letter of their key. ` +
    `Redrive or delete it. To list it, run: flowmq queue dlq ls ${firstQueue}`;
  return { count, sentence };
}
