/**
 * Waits until all requests have begun that have come in by now, so that what they ask for travels together.
 *
 * Each request is an event of its own, and the client sends what it has at the end of each event. A log entry for every
 * message takes twice the time that the HTTP takes.
 *
 * @module
 */

let waiting: Promise<void> | undefined;

/** Resolves in the next turn of the event loop. */
export function otherRequests(): Promise<void> {
  return waiting ??= new Promise((resolve) => {
    setImmediate(() => {
      waiting = undefined;
      resolve();
    });
  });
}
