/**
 * Sends messages: `SendMessage` and `SendMessageBatch`.
 *
 * @module
 */

import { coreOf } from "../../../../../client/internal.ts";
import { httpLimits } from "../../common/limits.ts";
import { batchWithOtherRequests } from "../../common/request_batching.ts";
import type { Call, Operations } from "../protocol/call.ts";
import { badValue, type SqsError } from "../protocol/errors.ts";
import type { SentMessage } from "../protocol/shapes.ts";
import { batchError, checkEntries, executeBatch } from "./batches.ts";
import { type CheckedMessage, checkMessage, requireFifoIds } from "./checked_message.ts";
import { messageId, sequenceNumber } from "./message_id.ts";
import { BYTES_MAX, type QueueRules, queueRules } from "./queue_rules.ts";

export const sending = {
  async SendMessage(call) {
    const rules = await queueRules(call, "publish");
    const message = checkMessage(call.input, rules, traceOf(call));
    if (message.bytes > rules.bytesMax) throw tooLong("are invalid", rules);
    const send = senderFor(call, rules);
    await batchWithOtherRequests();
    return await send(message);
  },

  async SendMessageBatch(call) {
    const rules = await queueRules(call, "publish");
    const entries = checkEntries(call.input.Entries, "SendMessageBatchRequestEntry");
    // As in SQS, a missing group or deduplication ID fails the whole batch, not just its entry.
    if (rules.isFifo) { for (const entry of entries) requireFifoIds(entry, rules); }
    const trace = traceOf(call);
    const checked = entries.map((entry) => {
      try {
        return { Id: entry.Id, message: checkMessage(entry, rules, trace) };
      } catch (error) {
        return { Id: entry.Id, error };
      }
    });
    const bytes = checked.reduce((sum, { message }) => sum + (message?.bytes ?? 0), 0);
    if (bytes > BYTES_MAX) {
      throw batchError(
        "BatchRequestTooLong",
        `Batch requests cannot be longer than ${BYTES_MAX} bytes. You have sent ${bytes} bytes.`,
      );
    }
    const send = senderFor(call, rules);
    await batchWithOtherRequests();
    return await executeBatch(call, checked, async ({ message, error }) => {
      if (message === undefined) throw error;
      if (message.bytes > rules.bytesMax) throw tooLong("cannot be validated", rules);
      return await send(message);
    });
  },
} satisfies Partial<Operations>;

/**
 * Returns a function that sends the messages of a request. Messages sent in one turn of the event
 * loop are batched in order.
 */
function senderFor({ client, host, queue }: Call, { isFifo }: QueueRules) {
  const wait = { timeoutMs: httpLimits.timeoutMsDefault };
  return async ({ message, digests }: CheckedMessage): Promise<SentMessage> => {
    const { body, ...options } = message;
    const { partition, offset } = await queue.publish(body, { ...options, ...wait, create: false });
    // The publish has cached the queue's info, so this normally needs no request.
    const { partitions } = await coreOf(client).queues.find(queue.name, wait);
    return {
      MessageId: messageId(host.node.clusterId, { partitionId: partitions[partition]!.id, offset }),
      ...digests,
      ...(isFifo ? { SequenceNumber: sequenceNumber(partition, offset) } : {}),
    };
  };
}

/** Other AWS services pass the request's trace in this header. */
function traceOf({ request }: Call): string | undefined {
  return request.headers.get("x-amzn-trace-id") ?? undefined;
}

function tooLong(what: string, { bytesMax }: QueueRules): SqsError {
  return badValue(
    `One or more parameters ${what}. Reason: Message must be shorter than ${bytesMax} bytes.`,
  );
}
