/**
 * Acks of sessionless leases that publish messages.
 *
 * Each is its own command, because the cluster applies all acks of a command or none. A repeat
 * publishes nothing, because the first ack has removed the message.
 *
 * @module
 */

import { decodeMessage, type MessageHeaders } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { partitionOf } from "../cluster/partitions.ts";
import { formatMessageId, type MessagePlace } from "../common/message_id.ts";
import type { WaitOptions } from "../common/options.ts";
import type { PreparedMessages } from "../consume/ack_publish_group.ts";
import type { MessageToQueue } from "../consume/delivery.ts";
import { prepareMessages } from "../consume/messages_with_ack.ts";
import type { MessageBody } from "../typed/message_body.ts";

/** Validates and encodes the messages that are published with the ack of the message at `place`. */
export async function prepareLeaseMessages(
  core: ClientCore,
  place: MessagePlace,
  outgoing: readonly MessageToQueue<MessageBody>[],
  wait: WaitOptions,
): Promise<PreparedMessages> {
  // A lease id does not name the batch, but the headers of its message do.
  const joins = outgoing.some((message) => message?.joinBatch);
  const headers = joins ? await headersOf(core, place, wait) : {};
  const { tracing } = core;
  const traced = tracing === undefined ? outgoing : await Promise.all(
    outgoing.map((message) =>
      typeof message?.queue === "string"
        ? tracing.create(message.queue, message, (traced) => Promise.resolve(traced))
        : message
    ),
  );
  return await prepareMessages(core, traced, { headers });
}

/** The headers of a message. Empty if it is gone, in which case its ack publishes nothing. */
async function headersOf(
  core: ClientCore,
  place: MessagePlace,
  wait: WaitOptions,
): Promise<MessageHeaders> {
  const { id, shard } = partitionOf(
    await core.queues.refresh(place.queue, wait, "consume"),
    place.partition,
  );
  const request = { kind: "findMessage", partitionId: id, offset: place.offset } as const;
  const what = `find the batch of ${formatMessageId(place)}`;
  const { message } = await core.shards.request(what, request, wait, shard);
  return message === undefined
    ? {}
    : decodeMessage(message.record, 0, message.record.length).headers;
}
