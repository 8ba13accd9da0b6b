/**
 * Validates what an ack carries, with or without a session: messages to publish, and a job's
 * result. `prepareMessages()` then checks each message.
 *
 * @module
 */

import { argumentTypeError, ErrorCode, ResultType } from "../../lib/wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";
import { encodeResultError } from "../typed/job_result.ts";

/** A job, whose id appears in errors. */
type Job = { readonly id: string };

/** Throws a `TypeError` unless the `publish` option is an array or absent. */
export function checkPublishOption(publish: unknown): void {
  if (publish === undefined || Array.isArray(publish)) return;
  throw argumentTypeError(
    "Cannot publish with an ack: the publish option must be an array of messages",
  );
}

/**
 * The result to send with the ack: none if the queue keeps no job records.
 *
 * @param bytesMax `JobSettings.resultBytesMax`, which is 0 without job records.
 * @param mustAck Replaces a result that is too large with the error, instead of throwing it.
 */
export function resultToStore(
  job: Job,
  result: Uint8Array,
  bytesMax: number,
  mustAck = false,
): Uint8Array | undefined {
  if (bytesMax === 0) return undefined;
  if (result.length - 1 <= bytesMax) return result;
  if (result[0] === ResultType.none) return result.subarray(0, 1 + bytesMax);
  const error = new FlowMQError(
    `Cannot store the result of job ${job.id}: it has ${result.length - 1} bytes, but the ` +
      `queue's resultBytesMax is ${bytesMax}. Raise it, or return a reference to the data`,
    { code: ErrorCode.messageTooLarge },
  );
  if (mustAck) return encodeResultError(error).subarray(0, 1 + bytesMax);
  throw error;
}
