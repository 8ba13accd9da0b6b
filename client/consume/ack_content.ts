/**
 * Validates what an ack carries, with or without a session: messages to publish, and a job's
 * result. `prepareMessages()` then checks each message.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";
import { checkResultSize, validateResult } from "../typed/job_result.ts";
import type { MessageSchema } from "../typed/message_schema.ts";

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
 * Validates an encoded result. It is empty if the ack has no `answer`, which every schema allows.
 *
 * @returns A promise if the schema is asynchronous.
 */
export function checkResultSchema(
  job: Job,
  result: Uint8Array,
  schema: MessageSchema<unknown> | undefined,
): unknown {
  return schema === undefined || result.length === 0
    ? undefined
    : validateResult(job, result, schema);
}

/**
 * The result to send with the ack: none if the queue keeps no job records. Throws if it is too
 * large.
 *
 * @param bytesMax `JobSettings.resultBytesMax`, which is 0 without job records.
 */
export function resultToStore(
  job: Job,
  result: Uint8Array,
  bytesMax: number,
): Uint8Array | undefined {
  if (bytesMax === 0) return undefined;
  checkResultSize(job, result, bytesMax);
  return result;
}
