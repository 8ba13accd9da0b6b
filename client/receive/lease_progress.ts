/**
 * Stores the progress or the checkpoint of a job that has a sessionless lease.
 *
 * @module
 */

import { encodeUtf8, SettleStatus, SHARED_CONSUMER_ID } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { formatMessageId } from "../common/message_id.ts";
import type { WaitOptions } from "../common/options.ts";
import { encodeJobValue } from "../typed/job_result.ts";
import {
  checkLeaseId,
  jobOfLease,
  partitionsOfLeases,
  type SettleResult,
} from "./lease_settler.ts";

/** See `Queue.progress()` and `Queue.saveCheckpoint()`. */
export async function storeForLease(
  core: ClientCore,
  queue: string,
  leaseId: string,
  role: "progress" | "checkpoint",
  value: unknown,
  options: WaitOptions,
): Promise<Exclude<SettleResult["status"], "gone">> {
  const lease = checkLeaseId(leaseId);
  const { partitionId, offset, deliveryCount, isShared } = lease;
  const json = encodeJobValue(jobOfLease(leaseId), role, value);
  const partition = (await partitionsOfLeases(core, queue, [{ leaseId, lease }], options))[0]!;
  const id = formatMessageId({ queue, partition: partition.number, offset });
  const holder = { partitionId, consumerId: isShared ? SHARED_CONSUMER_ID : 0 };
  // Any process can have the lease id, so the order of the log decides which checkpoint is newer.
  const { statuses: [status] } = await core.shards.request<"reportProgress" | "saveCheckpoint">(
    `store the ${role} of job ${id}`,
    role === "progress"
      ? {
        kind: "reportProgress",
        ...holder,
        offsets: [offset],
        deliveryCounts: [deliveryCount],
        values: [json],
      }
      : {
        kind: "saveCheckpoint",
        ...holder,
        offset,
        deliveryCount,
        sequence: 0,
        value: encodeUtf8(json),
      },
    options,
    partition.shard,
    { moved: () => core.queues.evict(queue) },
  );
  if (status === SettleStatus.ok) return "ok";
  return status === SettleStatus.canceled ? "canceled" : "leaseLost";
}
