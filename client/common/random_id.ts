/**
 * Generated ids for objects that the user did not name.
 *
 * @module
 */

/** Returns a short random id, long enough to be unique within a queue. */
export function randomId(random: () => number): string {
  return Array.from({ length: 8 }, () => Math.floor(random() * 36).toString(36)).join("");
}
