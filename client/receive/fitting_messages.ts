/**
 * Receives messages and validates them against the queue's schema.
 *
 * @module
 */

import type { ClientCore } from "../cluster/core.ts";
import { refusalOf } from "../consume/fitting.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import type { LeaseSettler } from "./lease_settler.ts";
import type { LeasedMessage } from "./leased_message.ts";
import type { ReceiveOptions, Receiver } from "./receiver.ts";

/** A client's components for the sessionless leases of one queue. */
export interface QueueLeases {
  readonly receiver: Receiver;
  readonly settler: LeaseSettler;
}

/** Receives messages. Invalid ones are settled, and if none is valid, it receives again. */
export async function receiveFitting<Value>(
  core: ClientCore,
  { receiver, settler }: QueueLeases,
  schema: MessageSchema<Value>,
  options: ReceiveOptions,
): Promise<LeasedMessage<Value>[]> {
  const endMs = options.waitMs === undefined ? undefined : core.nowMs + options.waitMs;
  for (;;) {
    const waitMs = endMs === undefined ? undefined : Math.max(0, endMs - core.nowMs);
    const messages = await receiver.receive({ ...options, waitMs });
    const refusals = await Promise.all(
      messages.map((message) => refusalOf(core, message, schema)),
    );
    const settles = messages.flatMap(({ leaseId }, at) =>
      refusals[at] === undefined ? [] : [{ leaseId, ...refusals[at] }]
    );
    if (settles.length === 0) return messages as LeasedMessage<Value>[];
    // If this fails, they are redelivered when their leases expire.
    await settler.settle(settles, {}).catch(() => {});
    const fitting = messages.filter((_message, at) => refusals[at] === undefined);
    if (fitting.length > 0) return fitting as LeasedMessage<Value>[];
  }
}
