/**
 * Defers work within the current event loop turn: after the running code returns, and before any
 * other event.
 *
 * The work that an event causes is ordered: network writes first, because other nodes' disks take
 * longest to reach, then local disk writes, then everything else. So frames are written
 * {@linkcode soon}, logs are written {@linkcode afterSends}, and shards apply committed entries
 * after their log writes.
 *
 * @module
 */

const resolved = Promise.resolve();

/**
 * Runs a callback in the next microtask. `callback` must not throw.
 *
 * `queueMicrotask()` is equivalent but takes twice as long: in Deno and Node.js it allocates a
 * closure and calls native code.
 */
export function soon(callback: () => void): void {
  void resolved.then(callback);
}

/**
 * Resolves after the frames queued by the running code have been written. Waiters resume in call
 * order.
 */
export function afterSends(): Promise<void> {
  return resolved.then(noop);
}

function noop(): void {}
