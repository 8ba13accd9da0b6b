/**
 * Settles received messages: `DeleteMessage`, `ChangeMessageVisibility` and their batch forms.
 *
 * @module
 */

import {
  ErrorCode,
  type LeaseSettle,
  type Queue,
  type SettleResult,
} from "../../../../../client/mod.ts";
import { hasCode, parseLeaseId } from "../../../../../client/internal.ts";
import { httpLimits } from "../../common/limits.ts";
import { batchWithOtherRequests } from "../../common/request_batching.ts";
import type { Operations } from "../protocol/call.ts";
import { badValue, missing, SqsError } from "../protocol/errors.ts";
import { checkEntries, executeBatch } from "./batches.ts";

const VISIBILITY_S_MAX = 43_200;

export const settling = {
  async DeleteMessage(call) {
    await batchWithOtherRequests();
    await remove(settlerFor(call.queue), call.input.ReceiptHandle);
  },

  async DeleteMessageBatch(call) {
    const entries = checkEntries(call.input.Entries, "DeleteMessageBatchRequestEntry");
    await batchWithOtherRequests();
    const settle = settlerFor(call.queue);
    return await executeBatch(call, entries, async ({ ReceiptHandle }) => {
      await remove(settle, ReceiptHandle);
      return {};
    });
  },

  async ChangeMessageVisibility(call) {
    const { ReceiptHandle, VisibilityTimeout } = call.input;
    await batchWithOtherRequests();
    await changeVisibility(settlerFor(call.queue), ReceiptHandle, VisibilityTimeout);
  },

  async ChangeMessageVisibilityBatch(call) {
    const name = "ChangeMessageVisibilityBatchRequestEntry";
    const entries = checkEntries(call.input.Entries, name);
    await batchWithOtherRequests();
    const settle = settlerFor(call.queue);
    return await executeBatch(call, entries, async ({ ReceiptHandle, VisibilityTimeout }) => {
      await changeVisibility(settle, ReceiptHandle, VisibilityTimeout);
      return {};
    });
  },
} satisfies Partial<Operations>;

/** Settles a message and returns whether its lease was valid. */
type Settle = (settle: LeaseSettle) => Promise<boolean>;

async function remove(settle: Settle, handle = ""): Promise<void> {
  if (await settle({ leaseId: handle, operation: "ack" })) return;
  throw badHandle(handle, "The receipt handle has expired.");
}

async function changeVisibility(settle: Settle, handle = "", seconds?: number): Promise<void> {
  if (seconds === undefined) throw missing("VisibilityTimeout");
  const leaseMs = leaseMsOf(seconds);
  const isChanged = await settle(
    seconds === 0
      ? { leaseId: handle, operation: "nack", delayMs: 0 }
      : { leaseId: handle, operation: "extend", leaseMs },
  );
  if (isChanged) return;
  throw badHandle(
    handle,
    "Message does not exist or is not available for visibility timeout change.",
  );
}

/**
 * Returns a function that settles the messages of a request. Concurrent settles share one client
 * call.
 */
function settlerFor(queue: Queue): Settle {
  const settles: LeaseSettle[] = [];
  let settled: Promise<SettleResult[]> | undefined;
  const settleAll = () => queue.settle(settles, { timeoutMs: httpLimits.timeoutMsDefault });
  return async (settle) => {
    const { leaseId } = settle;
    if (parseLeaseId(leaseId) === undefined) throw invalidHandle(leaseId);
    const at = settles.push(settle) - 1;
    settled ??= Promise.resolve().then(settleAll);
    try {
      const { status } = (await settled)[at]!;
      // In SQS, deleting a message that no longer exists succeeds.
      return status === "ok" || status === "canceled" && settle.operation === "ack";
    } catch (error) {
      if (!hasCode(error, ErrorCode.partitionNotFound)) throw error;
      // A lease of another queue failed the whole call before anything was settled. Retry each
      // settle separately, so that only the invalid one fails.
      if (settles.length === 1) throw invalidHandle(leaseId);
      return await settlerFor(queue)(settle);
    }
  };
}

function invalidHandle(handle: string): SqsError {
  return new SqsError(
    "ReceiptHandleIsInvalid",
    `The input receipt handle "${handle}" is not a valid receipt handle.`,
  );
}

function badHandle(handle: string, reason: string): SqsError {
  return badValue(`Value ${handle} for parameter ReceiptHandle is invalid. Reason: ${reason}`);
}

/**
 * Converts a visibility timeout to a lease duration.
 *
 * @throws {SqsError} If it is outside the SQS range.
 */
export function leaseMsOf(seconds: number): number {
  if (seconds >= 0 && seconds <= VISIBILITY_S_MAX) return Math.max(1, seconds * 1_000);
  throw badValue(
    `Value ${seconds} for parameter VisibilityTimeout is invalid. Reason: VisibilityTimeout must be an integer between 0 and ` +
      `${VISIBILITY_S_MAX}.`,
  );
}
