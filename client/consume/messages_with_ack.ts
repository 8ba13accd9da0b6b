/**
 * Prepares messages that are published together with an ack: finds their queues, chooses partitions, and
 * encodes them.
 *
 * @module
 */

import {
  COMMAND_BOUNDS,
  isReplyQueue,
  partitionOfKey,
  PublishBatch,
  type TransferTarget,
} from "../../wire/mod.ts";
import { checkMessage, withoutTime } from "../publish/checked_message.ts";
import type { ClientCore } from "../cluster/core.ts";
import { MessageTooLargeError } from "../common/errors.ts";
import type { MessageToQueue } from "./delivery.ts";
import { propertyNames } from "../publish/message_properties.ts";
import { checkFieldNames, type OptionNames } from "../common/option_names.ts";
import { clientLimits } from "../common/options.ts";
import { postingArena, type PreparedMessages } from "./posting.ts";
import type { MessageBody } from "../typed/message_body.ts";

const messageNames: OptionNames<MessageToQueue> = ["queue", "create", "body", ...propertyNames];

/** After this time the client asks again which partitions a queue has, in milliseconds. */
const placeAgeMsMax = 1_000;

/**
 * Prepares messages. It chooses the partitions once, so that a message goes to the same one however often it
 * is sent.
 *
 * @throws {RangeError} when there are too many, or a key is too long.
 * @throws {MessageTooLargeError} when one is over the limit of the broker or of its queue.
 * @throws {QueueNotFoundError} when a queue does not exist, and `create` is false.
 */
export async function prepareMessages(
  core: ClientCore,
  outgoing: readonly MessageToQueue<MessageBody>[],
): Promise<PreparedMessages> {
  const countMax = COMMAND_BOUNDS.settlePublishCountMax;
  if (outgoing.length > countMax) {
    throw new RangeError(
      `Cannot publish more than ${countMax} messages with an ack: current count is ${outgoing.length}`,
    );
  }
  const messages = new PublishBatch(postingArena);
  const checked = outgoing.map((message) => {
    checkFieldNames("publish a message with an ack", message, messageNames);
    return withoutTime(checkMessage(core, message.body, message), "with an ack");
  });
  for (const { body, key, headers, options } of checked) messages.add(body, key, headers, options);
  if (messages.bytes > clientLimits.batchBytesMax) {
    throw new RangeError(
      `Cannot publish more than ${clientLimits.batchBytesMax} bytes with an ack: ` +
        `current size is ${messages.bytes}`,
    );
  }
  const targets: TransferTarget[] = [];
  for (const [i, { queue, create = true }] of outgoing.entries()) {
    if (isReplyQueue(queue)) {
      // It has one partition. If nobody waits for the answer any more, it is gone: the ack counts all the same.
      targets.push({ queue, partition: 0 });
      continue;
    }
    // Older info may be from before the queue grew, or was deleted.
    core.queues.forget(queue, placeAgeMsMax);
    const { partitions, settings: { messageBytesMax } } = create
      ? await core.queues.findOrCreate(queue)
      : await core.queues.find(queue);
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
