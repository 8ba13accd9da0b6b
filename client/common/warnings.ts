/**
 * Console warnings for application developers, about input that the client ignores.
 *
 * @module
 */

/** Bounds the number of distinct warnings per process. */
const kindsMax = 100;

const warned = new Set<string>();
let isMuted = false;

/**
 * Logs a warning once per `kind`. `text` is prefixed with "FlowMQ", and must not contain values
 * that may be secret.
 */
export function warnOnce(kind: string, text: string): void {
  if (isMuted || warned.has(kind) || warned.size >= kindsMax) return;
  warned.add(kind);
  console.warn(`FlowMQ ${text}`);
}

/** For simulations, whose random programs provoke warnings on purpose. */
export function muteWarnings(): void {
  isMuted = true;
}

/** Allows every warning again. For tests, which share a process. */
export function forgetWarnings(): void {
  isMuted = false;
  warned.clear();
}

/**
 * The budget for checking published bodies for values that JSON loses, in characters of JSON per
 * sweep (every 100 ms). It keeps the check nearly free for a busy publisher.
 */
const INSPECTED_LENGTH_MAX = 64 * 1024;

let inspectedLength = 0;

/**
 * Whether the inspection budget allows checking a body with this much JSON for values that
 * serialization loses.
 */
export function mayInspect(length: number): boolean {
  if (inspectedLength >= INSPECTED_LENGTH_MAX) return false;
  inspectedLength += length;
  return true;
}

/** Allows more bodies to be inspected. Called at each sweep of a client. */
export function resumeInspection(): void {
  inspectedLength = 0;
}
