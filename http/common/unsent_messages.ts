/**
 * Releases received messages that never reach their receiver.
 *
 * @module
 */

import type { LeasedMessage, Queue } from "../../client/mod.ts";
import type { HttpRequest } from "./host.ts";

/** Releases the leases if the client has gone, or the port refuses the response or cuts it off. A release uses up no attempt. */
export function releaseIfUnsent(
  request: HttpRequest,
  queue: Queue,
  messages: readonly LeasedMessage[],
): void {
  if (messages.length === 0) return;
  const release = (): void => {
    const settles = messages.map(({ leaseId }) => ({ leaseId, operation: "release" as const }));
    // If the release fails, the messages are redelivered when their leases expire.
    queue.settle(settles).catch(() => {});
  };
  if (request.signal.aborted) release();
  else request.onRefused = release;
}
