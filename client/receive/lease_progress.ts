/**
 * Stores the progress of a job that has a sessionless lease.
 *
 * @module
 */

import { SettleStatus, SHARED_CONSUMER_ID } from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { formatMessageId } from "../common/message_id.ts";
import type { WaitOptions } from "../common/options.ts";
import { encodeProgress } from "../typed/job_result.ts";
import { checkLeaseId, partitionsOfLeases, type SettleResult } from "./lease_settler.ts";

/** See `Queue.progress()`. */
export async function reportLeaseProgress(
  core: ClientCore,
  queue: string,
  leaseId: string,
  value: unknown,
  options: WaitOptions,
): Promise<Exclude<SettleResult["status"], "gone">> {
  const lease = checkLeaseId(leaseId);
  const { partitionId, offset, deliveryCount, isShared } = lease;
  const partition = (await partitionsOfLeases(core, queue, [{ leaseId, lease }], options))[0]!;
  const id = formatMessageId({ queue, partition: partition.number, offset });
  const { statuses: [status] } = await core.shards.request(
    `store the progress of job ${id}`,
    {
      kind: "reportProgress",
      partitionId,
      consumerId: isShared ? SHARED_CONSUMER_ID : 0,
      offsets: [offset],
      deliveryCounts: [deliveryCount],
      values: [encodeProgress({ id }, value)],
    },
    options,
    partition.shard,
    { moved: () => core.queues.evict(queue) },
  );
  if (status === SettleStatus.ok) return "ok";
  return status === SettleStatus.canceled ? "canceled" : "leaseLost";
}
