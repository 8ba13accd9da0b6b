/**
 * Checks the ticket of a job batch before members are published with it.
 *
 * @module
 */

import { type Client, ErrorCode, FlowMQError, type WaitOptions } from "../../../../client/mod.ts";
import { isFinished } from "../../../../format/job_batch.ts";

/**
 * Throws if the batch of a ticket does not exist or has finished. A publish does not report that,
 * because the batch can be in another shard.
 */
export async function checkJoinable(
  client: Client,
  ticket: string,
  options: WaitOptions,
): Promise<void> {
  // Unlike `batches.status()`, this rejects a plain batch id.
  const { id } = client.batches.open(ticket);
  const status = await client.batches.status(ticket, options).catch((error) => {
    // Adding members needs no permission on the completion queue.
    if (!(error instanceof FlowMQError && error.code === ErrorCode.permissionDenied)) throw error;
  });
  if (status === undefined || !isFinished(status.state)) return;
  throw new FlowMQError(
    `Cannot add to batch ${id}: it has finished as ${status.state}. Create a new batch`,
    { code: ErrorCode.batchSealed },
  );
}
