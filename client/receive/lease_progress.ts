/**
 * Stores the progress of a job that has a sessionless lease.
 *
 * @module
 */

import { ErrorCode, SettleStatus, SHARED_CONSUMER_ID } from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { FlowMQError } from "../common/errors.ts";
import { formatMessageId } from "../common/message_id.ts";
import type { WaitOptions } from "../common/options.ts";
import { encodeProgress } from "../typed/job_result.ts";
import { checkLeaseId, type SettleResult } from "./lease_settler.ts";

/** See `Queue.progress()`. */
export async function reportLeaseProgress(
  core: ClientCore,
  queue: string,
  leaseId: string,
  value: unknown,
  options: WaitOptions,
): Promise<Exclude<SettleResult["status"], "gone">> {
  const { partitionId, offset, deliveryCount, isShared } = checkLeaseId(leaseId);
  const isOwn = ({ id }: { readonly id: number }) => id === partitionId;
  const partition = (await core.queues.find(queue, options, "consume")).partitions.find(isOwn) ??
    (await core.queues.refresh(queue, options, "consume")).partitions.find(isOwn);
  if (partition === undefined) {
    throw new FlowMQError(
      `Lease ${JSON.stringify(leaseId)} does not belong to queue ${JSON.stringify(queue)}`,
      { code: ErrorCode.partitionNotFound },
    );
  }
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
