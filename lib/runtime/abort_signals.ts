/**
 * Abort callbacks that share one event listener per signal.
 *
 * A program may use one signal for everything, and adding or removing a listener scans all others.
 *
 * @module
 */

const callbacksBySignal = new WeakMap<AbortSignal, Set<() => void>>();

/** Registers a callback on an optional signal, which must not be aborted yet. */
export function addAbortCallback(signal: AbortSignal | undefined, callback: () => void): void {
  if (signal === undefined) return;
  const callbacks = callbacksBySignal.get(signal);
  if (callbacks !== undefined) {
    callbacks.add(callback);
    return;
  }
  callbacksBySignal.set(signal, new Set([callback]));
  signal.addEventListener("abort", callAll, { once: true });
}

/** Unregisters a callback. It may already have been called. */
export function removeAbortCallback(signal: AbortSignal | undefined, callback: () => void): void {
  if (signal === undefined) return;
  const callbacks = callbacksBySignal.get(signal);
  if (!callbacks?.delete(callback) || callbacks.size > 0) return;
  callbacksBySignal.delete(signal);
  signal.removeEventListener("abort", callAll);
}

function callAll(event: Event): void {
  const signal = event.target as AbortSignal;
  const callbacks = callbacksBySignal.get(signal) ?? [];
  // A callback may remove others, which are then skipped.
  for (const callback of callbacks) callback();
  callbacksBySignal.delete(signal);
}

/**
 * Aborts a controller as soon as one of these signals is aborted, with its reason.
 *
 * @returns A function that stops forwarding. Call it when the operation is over, or the callbacks
 *   leak.
 */
export function forwardAborts(
  controller: AbortController,
  ...signals: readonly (AbortSignal | undefined)[]
): () => void {
  const unsubscribers = signals.map((signal) => {
    const abort = () => controller.abort(signal?.reason);
    if (signal?.aborted) abort();
    else addAbortCallback(signal, abort);
    return () => removeAbortCallback(signal, abort);
  });
  return () => unsubscribers.forEach((end) => end());
}
