/**
 * Releases received messages that never reach their receiver.
 *
 * @module
 */

import type { LeasedMessage, Queue } from "../../../../client/mod.ts";
import type { HttpRequest } from "./host.ts";

/**
 * Releases the leases if the client disconnects, or the port rejects or truncates the response. A
 * release does not count as an attempt.
 */
export function releaseIfUnsent(
  request: HttpRequest,
  queue: Queue,
  messages: readonly LeasedMessage[],
): void {
  if (messages.length === 0) return;
  // The callback must not keep the bodies in memory.
  const settles = messages.map(({ leaseId }) => ({ leaseId, operation: "release" as const }));
  const release = (): void => {
    // If the release fails, the messages are redelivered when their leases expire.
    queue.settle(settles).catch(() => {});
  };
  if (request.signal.aborted) release();
  else request.onRejected = release;
}
