/**
 * Finds the mistakes in a publish that its receipt does not show.
 *
 * @module
 */

import {
  type Client,
  ErrorCode,
  FlowMQError,
  type MessageHeaders,
  type Topic,
  type WaitOptions,
} from "../../../../client/mod.ts";
import { isFinished } from "../../../../format/job_batch.ts";
import { ROUTING_KEY_HEADER } from "../../../../format/topic.ts";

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

/**
 * Names a message by its routing key if the topic has no queue for it. The lookup is best effort,
 * and never fails: the publish reports a missing topic.
 *
 * @param keyName What the caller's users call a routing key.
 */
export async function describeUnmatched(
  topic: Topic,
  headers: MessageHeaders | undefined,
  keyName: string,
  wait: WaitOptions = {},
): Promise<string | undefined> {
  const routingKey = headers?.[ROUTING_KEY_HEADER];
  const route = await topic.route([{ routingKey, headers }], wait)
    .then(({ routes }) => routes[0], () => undefined);
  if (route === undefined || route.queues.length + route.unlisted > 0) return undefined;
  return routingKey === undefined
    ? `a message without ${keyName}`
    : `routing key ${JSON.stringify(routingKey)}`;
}
