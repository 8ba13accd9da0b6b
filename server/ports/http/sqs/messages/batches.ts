/**
 * Batch actions. Each entry succeeds or fails independently.
 *
 * @module
 */

import type { Call } from "../protocol/call.ts";
import { SqsError, sqsErrorOf } from "../protocol/errors.ts";

const ENTRIES_MAX = 10;

const ID = /^[\w-]{1,80}$/;

interface Entry {
  readonly Id?: string | undefined;
}

/** The result of a failed entry. */
interface FailedEntry {
  readonly Id: string;
  readonly SenderFault: boolean;
  readonly Code: string;
  readonly Message: string;
}

/** The results of a batch. Empty lists are omitted. */
export interface BatchResult<Result> {
  readonly Successful?: (Result & { readonly Id: string })[];
  readonly Failed?: FailedEntry[];
}

/**
 * Runs `act` on all entries concurrently, so that their cluster operations are batched.
 *
 * @param act Must issue all its operations before its first `await`, so that entries stay in order.
 * @throws {SqsError} If the batch is invalid, or if every entry failed with a cluster error, so
 *   that the SDK retries.
 */
export async function executeBatch<E extends Entry, Result extends object>(
  { request, host }: Call,
  entries: readonly E[],
  act: (entry: E) => Promise<Result>,
): Promise<BatchResult<Result>> {
  const results = await Promise.allSettled(entries.map(act));
  const successful: (Result & { readonly Id: string })[] = [];
  const failed: FailedEntry[] = [];
  let error: SqsError | undefined;
  for (const [at, result] of results.entries()) {
    const id = entries[at]!.Id!;
    if (result.status === "fulfilled") successful.push({ Id: id, ...result.value });
    else {
      error = sqsErrorOf(result.reason, request, host.log);
      const { code, message, isSenderFault: isOfSender } = error;
      failed.push({ Id: id, SenderFault: isOfSender, Code: code, Message: message });
    }
  }
  if (error !== undefined && failed.length === entries.length && !failed.some(hasSenderFault)) {
    throw error;
  }
  return {
    ...(successful.length === 0 ? {} : { Successful: successful }),
    ...(failed.length === 0 ? {} : { Failed: failed }),
  };
}

function hasSenderFault({ SenderFault }: FailedEntry): boolean {
  return SenderFault;
}

/**
 * Checks the number of entries, and their ids.
 *
 * @param name The name of an entry in the query protocol.
 */
export function checkEntries<E extends Entry>(
  entries: readonly E[] | undefined,
  name: string,
): readonly E[] {
  if (entries === undefined || entries.length === 0) {
    throw batchError("EmptyBatchRequest", `There should be at least one ${name} in the request.`);
  }
  if (entries.length > ENTRIES_MAX) {
    throw batchError(
      "TooManyEntriesInBatchRequest",
      `Maximum number of entries per request are ${ENTRIES_MAX}. You have sent ${entries.length}.`,
    );
  }
  const ids = new Set<string>();
  for (const { Id: id = "" } of entries) {
    if (!ID.test(id)) {
      throw batchError(
        "InvalidBatchEntryId",
        "A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be at most 80 " +
          "letters long.",
      );
    }
    if (ids.has(id)) throw batchError("BatchEntryIdsNotDistinct", `Id ${id} repeated.`);
    ids.add(id);
  }
  return entries;
}

/** An error about a batch as a whole. */
export function batchError(code: string, message: string): SqsError {
  return new SqsError(`AWS.SimpleQueueService.${code}`, message);
}
