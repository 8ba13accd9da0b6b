/**
 * Updates existing queues.
 *
 * @module
 */

import { coreOf, invalidateQueue } from "../../../../../client/internal.ts";
import type { QueueInfo, QueueSettings, TagChanges } from "../../../../../client/mod.ts";
import { asPortTags } from "../../../../../format/rules/reserved_tags.ts";
import type { Verb } from "../../../../../format/rules/permissions.ts";
import type { Call } from "../protocol/call.ts";
import { noSuchQueue } from "../protocol/errors.ts";
import type { Attributes, QueueChange } from "./attributes.ts";
import { findQueue } from "./find_queues.ts";
import { forgetQueue, isFifo } from "./fifo.ts";
import { badPolicy, readRedrivePolicy } from "./redrive_policy.ts";

/** Fetches the current state of the request's queue. */
export async function queueOf(call: Call, ...needs: Verb[]): Promise<QueueInfo> {
  const queue = await findQueue(call, call.queueName, ...needs);
  if (queue === undefined) throw noSuchQueue();
  return queue;
}

/** Updates the request's queue. Concurrent updates are all applied. */
export async function changeQueue(
  call: Call,
  change: Partial<QueueChange> & { readonly tags?: TagChanges },
): Promise<void> {
  const changeTags = { ...change.tags, ...asPortTags("sqsAttributes", change.stored ?? {}) };
  const settings = { ...change.settings, changeTags };
  await coreOf(call.client).queues.edit(
    call.queueName,
    { settings },
    { ...call.wait, portTags: true },
  );
  invalidateCaches(call);
}

/**
 * The settings that, as in SQS, make a changed TTL or FIFO delay apply to existing messages, and a
 * FIFO purge clear deduplication keys. A queue that SQS created
 * below feature level 3 gets them with its next change or FIFO purge.
 */
export function retroactiveSettings(isForFifo: boolean): Partial<QueueSettings> {
  return {
    retroactiveTtl: true,
    ...(isForFifo && { retroactiveDelay: true, purgeDeduplication: true }),
  };
}

/** Invalidates the caches of the shared client, which sends and receives the caller's messages. */
export function invalidateCaches(call: Call, queueName: string = call.queueName): void {
  const { client } = call.caller;
  forgetQueue(client, queueName);
  invalidateQueue(client, queueName);
}

/**
 * Checks that the dead-letter queue of a `RedrivePolicy` exists and is of the same type, FIFO or
 * standard.
 */
export async function checkDeadLetterQueue(
  call: Call,
  { RedrivePolicy: policy = "" }: Attributes,
  isForFifo: boolean,
): Promise<void> {
  if (policy === "") return;
  const queue = await findQueue(call, readRedrivePolicy(policy).deadLetterQueue, "publish");
  if (queue === undefined) throw badPolicy(policy, "Dead letter target does not exist.");
  if (isFifo(queue) === isForFifo) return;
  throw badPolicy(policy, "Dead-letter queue must be same type of queue as the source.");
}
