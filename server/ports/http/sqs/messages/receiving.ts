/**
 * Receives messages: `ReceiveMessage`.
 *
 * @module
 */

import { batchWithOtherRequests } from "../../common/request_batching.ts";
import { releaseIfUnsent } from "../../common/unsent_messages.ts";
import type { Operations } from "../protocol/call.ts";
import { badValue } from "../protocol/errors.ts";
import { queueRules } from "./queue_rules.ts";
import { leaseMsOf } from "./settling.ts";
import { messageView } from "./received_message.ts";

const MESSAGES_MAX = 10;
const WAIT_S_MAX = 20;

export const receiving = {
  async ReceiveMessage(call) {
    const { input, request, queue } = call;
    const { MaxNumberOfMessages: max = 1, WaitTimeSeconds, VisibilityTimeout } = input;
    if (!(max >= 1 && max <= MESSAGES_MAX)) {
      throw badValue(
        `Value ${max} for parameter MaxNumberOfMessages is invalid. Reason: Must be between 1 and ${MESSAGES_MAX}, if ` +
          "provided.",
      );
    }
    const waitMs = WaitTimeSeconds === undefined ? undefined : waitMsOf(WaitTimeSeconds);
    const leaseMs = VisibilityTimeout === undefined ? undefined : leaseMsOf(VisibilityTimeout);
    const { isFifo } = await queueRules(call, "consume");
    await batchWithOtherRequests();
    const { timeoutMs, signal } = call.wait;
    const messages = await queue.receive({
      max,
      waitMs,
      leaseMs,
      // Receipt handles from earlier deliveries stay valid for standard queues, but not for FIFO
      // queues.
      shared: !isFifo,
      keyRuns: isFifo,
      timeoutMs,
      signal,
    });
    if (messages.length === 0) return {};
    releaseIfUnsent(request, queue, messages);
    return { Messages: messages.map(messageView(call, isFifo)) };
  },
} satisfies Partial<Operations>;

function waitMsOf(seconds: number): number {
  if (seconds >= 0 && seconds <= WAIT_S_MAX) return seconds * 1_000;
  throw badValue(
    `Value ${seconds} for parameter WaitTimeSeconds is invalid. Reason: Must be >= 0 and <= ${WAIT_S_MAX}, if provided.`,
  );
}
