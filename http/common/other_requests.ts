/**
 * Waits until all requests have begun that have come in by now, so that what they ask for travels together.
 *
 * Each request is an event of its own, and the client sends what it has at the end of each event. A log entry for every
 * message takes twice the time that the HTTP takes.
 *
 * @module
 */

let waiting: Promise<void> | undefined;

/** How long all loops over request data may run, together, in one turn of the event loop. */
const TURN_MS = 10;

let turnStartMs: number | undefined;

/** Whether a loop must await {@linkcode nextPoll}, so that Raft and other requests can run. */
export function isTurnUsedUp(): boolean {
  if (turnStartMs !== undefined) return performance.now() - turnStartMs > TURN_MS;
  turnStartMs = performance.now();
  void otherRequests();
  return false;
}

let polling: Promise<void> | undefined;

/** Resolves after I/O has been polled. On Deno 2.6, a chain of `setImmediate()` calls does not let requests in. */
export function nextPoll(): Promise<void> {
  return polling ??= new Promise((resolve) => {
    setTimeout(() => {
      polling = turnStartMs = undefined;
      resolve();
    });
  });
}

/** Resolves in the next turn of the event loop. */
export function otherRequests(): Promise<void> {
  return waiting ??= new Promise((resolve) => {
    setImmediate(() => {
      waiting = undefined;
      turnStartMs = undefined;
      resolve();
    });
  });
}
