/**
 * Waits until all requests that have arrived have started, so that their cluster operations are
 * batched.
 *
 * Each request is a separate event, and the client flushes at the end of each event, so without
 * this wait each message would get its own log entry. That would take twice as long as the HTTP
 * handling itself.
 *
 * @module
 */

let waiting: Promise<void> | undefined;

/** Resolves in the next turn of the event loop. */
export function batchWithOtherRequests(): Promise<void> {
  return waiting ??= new Promise((resolve) => {
    setImmediate(() => {
      waiting = undefined;
      resolve();
    });
  });
}
