/**
 * Warnings for whoever writes the program: something is ignored, and the program goes on.
 *
 * @module
 */

/** More kinds than this are not told, whatever a program does. */
const kindsMax = 100;

const told = new Set<string>();

/**
 * Says on the console what FlowMQ does with something that it cannot use, once for each kind of warning. `text`
 * follows the name "FlowMQ", and must have no value that may be a secret.
 */
export function warnOnce(kind: string, text: string): void {
  if (told.has(kind) || told.size >= kindsMax) return;
  told.add(kind);
  console.warn(`FlowMQ ${text}`);
}

/** Characters of JSON that are inspected per sweep, so that the search costs a busy publisher almost nothing. */
const INSPECTED_LENGTH_MAX = 64 * 1024;

let inspectedLength = 0;

/** Whether a body with this much JSON is searched for something to warn about. */
export function mayInspect(length: number): boolean {
  if (inspectedLength >= INSPECTED_LENGTH_MAX) return false;
  inspectedLength += length;
  return true;
}

/** Allows more bodies to be inspected. Called at each sweep of a client. */
export function resumeInspection(): void {
  inspectedLength = 0;
}
