/**
 * Prepares messages that are published together with an ack: finds their queues, chooses
 * partitions, and encodes them.
 *
 * @module
 */

import {
  argumentRangeError,
  argumentTypeError,
  COMMAND_BOUNDS,
  isReplyQueue,
  type MessageHeaders,
  partitionOfKey,
  PublishBatch,
  type QueueInfo,
  type TransferTarget,
} from "../../lib/wire/mod.ts";
import {
  assertNoDedupWindow,
  type CheckedMessage,
  checkMessage,
  fanOutRefusal,
  fitted,
} from "../publish/checked_message.ts";
import type { ClientCore } from "../cluster/core.ts";
import { MessageTooLargeError } from "../common/errors.ts";
import type { MessageToQueue } from "./delivery.ts";
import {
  checkMessageFields,
  type MessageProperties,
  propertyNames,
} from "../publish/message_properties.ts";
import { clientLimits } from "../common/options.ts";
import { ackPublishArena, type PreparedMessages } from "./ack_publish_group.ts";
import type { MessageBody } from "../typed/message_body.ts";
import { childMembership } from "../publish/batch_membership.ts";
import { findDestination } from "../topics/routing_key.ts";

const messageNames: readonly string[] = ["queue", "create", "joinBatch", "body", ...propertyNames];

/** The maximum age of a cached partition list. */
const cacheAgeMsMax = 1_000;

/**
 * Validates and encodes the messages. Each partition is chosen here, once, so that a retry sends
 * the message to the same partition.
 *
 * @throws {RangeError} when there are too many messages, or a key is too long.
 * @throws {MessageTooLargeError} when a message exceeds the size limit of the broker or its queue.
 * @throws {QueueNotFoundError} when a queue does not exist, and `create` is false.
 */
export async function prepareMessages(
  core: ClientCore,
  outgoing: readonly MessageToQueue<MessageBody>[],
  parent: { readonly headers: MessageHeaders },
): Promise<PreparedMessages> {
  const countMax = COMMAND_BOUNDS.settlePublishCountMax;
  if (outgoing.length > countMax) {
    throw argumentRangeError(
      `Cannot publish more than ${countMax} messages with an ack: ` +
        `current count is ${outgoing.length}`,
    );
  }
  const checked = outgoing.map((message) => checkAckMessage(core, message, parent));
  if (core.tracing !== undefined) {
    for (const [i, message] of outgoing.entries()) {
      if (isReplyQueue(message.queue)) continue;
      const { settings } = await findTarget(core, message);
      checked[i] = fitted(checked[i]!, settings.messageBytesMax);
    }
  }
  let messages = batchOf(checked);
  if (messages.bytes > clientLimits.batchBytesMax && core.tracing !== undefined) {
    messages = batchOf(checked.map((one) => one.untraced ?? one));
  }
  if (messages.bytes > clientLimits.batchBytesMax) {
    throw argumentRangeError(
      `Cannot publish more than ${clientLimits.batchBytesMax} bytes with an ack: ` +
        `current size is ${messages.bytes}`,
    );
  }
  const targets: TransferTarget[] = [];
  for (const [i, message] of outgoing.entries()) {
    const { queue } = message;
    if (isReplyQueue(queue)) {
      // No lookup is needed: a reply queue has one partition, and the ack succeeds even if the
      // requester has left and its queue is deleted.
      targets.push({ queue, partition: 0 });
      continue;
    }
    const { partitions, settings: { messageBytesMax } } = await findTarget(core, message);
    const refusal = fanOutRefusal(core, queue, checked[i]!);
    if (refusal !== undefined) throw refusal;
    const bytes = messages.contentBytesAt(i);
    if (messageBytesMax > 0 && bytes > messageBytesMax) {
      throw new MessageTooLargeError(bytes, messageBytesMax, queue);
    }
    const { place } = checked[i]!;
    const partition = place === undefined
      ? Math.floor(core.runtime.random() * partitions.length)
      : partitionOfKey(place, partitions.length);
    targets.push({ queue, partition });
  }
  return { targets, messages };
}

/** Validates one message. `Queue.prepare()` does not know the `parent` that is acked. */
export function checkAckMessage(
  core: ClientCore,
  message: MessageToQueue<MessageBody> & MessageProperties,
  parent?: { readonly headers: MessageHeaders },
): CheckedMessage {
  checkMessageFields("publish a message with an ack", message, messageNames);
  if (message.batchTicket !== undefined) {
    throw argumentTypeError("Cannot publish with an ack using batchTicket: set joinBatch instead");
  }
  const membership = message.joinBatch && parent ? childMembership(parent.headers) : undefined;
  const checked = checkMessage(core, message.body, message, undefined, membership);
  return assertNoDedupWindow(checked, "with an ack");
}

function batchOf(checked: readonly CheckedMessage[]): PublishBatch {
  const messages = new PublishBatch(ackPublishArena);
  if (checked.some(({ isBatchMember }) => isBatchMember)) messages.markBatchMembers();
  for (const { body, key, headers, options } of checked) messages.add(body, key, headers, options);
  return messages;
}

function findTarget(
  core: ClientCore,
  message: MessageToQueue<MessageBody>,
): Promise<QueueInfo> {
  const { queue, create = true } = message;
  // Refetch old queue info, because the queue may have gained partitions or been deleted since.
  core.queues.evict(queue, cacheAgeMsMax);
  return findDestination(core, queue, message, create);
}
