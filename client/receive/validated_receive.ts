/**
 * Receives messages and validates them against the queue's schema.
 *
 * @module
 */

import type { ClientCore } from "../cluster/core.ts";
import { logFailure } from "../consume/failure_log.ts";
import { validationFailureOf } from "../consume/schema_validation.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import type { LeaseSettler } from "./lease_settler.ts";
import type { LeasedMessage } from "./leased_message.ts";
import type { ReceiveOptions, Receiver } from "./receiver.ts";

/** A client's components for the sessionless leases of one queue. */
export interface QueueLeases {
  readonly receiver: Receiver;
  readonly settler: LeaseSettler;
}

/**
 * Receives messages and returns the valid ones. Invalid ones are rejected or nacked. If all were
 * invalid, it receives again.
 */
export async function receiveValid<Value>(
  core: ClientCore,
  { receiver, settler }: QueueLeases,
  schema: MessageSchema<Value>,
  options: ReceiveOptions,
): Promise<LeasedMessage<Value>[]> {
  const endMs = options.waitMs === undefined ? undefined : core.nowMs + options.waitMs;
  for (;;) {
    const waitMs = endMs === undefined ? undefined : Math.max(0, endMs - core.nowMs);
    const messages = await receiver.receive({ ...options, waitMs });
    const failures = await Promise.all(
      messages.map((message) => validationFailureOf(core, message, schema)),
    );
    const settles = messages.flatMap(({ leaseId }, at) =>
      failures[at] === undefined ? [] : [{ leaseId, ...failures[at] }]
    );
    if (settles.length === 0) return messages as LeasedMessage<Value>[];
    failures.forEach((failure, at) => failure && logFailure(core, messages[at]!, failure.reason));
    // If this fails, they are redelivered when their leases expire.
    await settler.settle(settles, {}).catch(() => {});
    const valid = messages.filter((_message, at) => failures[at] === undefined);
    if (valid.length > 0) return valid as LeasedMessage<Value>[];
  }
}
