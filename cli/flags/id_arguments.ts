/**
 * Validates the IDs of messages, jobs and batches in arguments. Their parsers load the wire
 * protocol, so they are not in `common_arguments.ts`, which every command loads.
 *
 * @module
 */

import { parseJobId, parseMessageId } from "../../client/basics.ts";
import { parseTicket } from "../../format/job_batch.ts";
import { UsageError } from "../terminal/failures.ts";

/**
 * Validates and returns a job id.
 *
 * @throws {UsageError} If the id is malformed.
 */
export function checkJobId(id: string): string {
  if (parseJobId(id) !== undefined) return id;
  throw new UsageError(
    `${JSON.stringify(id)} is not a valid job ID: expected QUEUE/PARTITION/OFFSET, such as ` +
      "orders/0/17, or QUEUE/jobs/ID for a --job-id",
  );
}

/**
 * Validates and returns a message id.
 *
 * @throws {UsageError} If the id is malformed.
 */
export function checkMessageId(id: string): string {
  if (parseMessageId(id) !== undefined) return id;
  throw new UsageError(
    `${JSON.stringify(id)} is not a valid message ID: expected QUEUE/PARTITION/OFFSET, such as ` +
      "orders/0/17",
  );
}

/** Returns a valid ticket, or throws a usage error. */
export function checkTicket(ticket: string): string {
  if (parseTicket(ticket) !== undefined) return ticket;
  throw new UsageError(
    `Invalid batch ticket ${JSON.stringify(ticket)}: pass the output of flowmq batch create`,
  );
}
