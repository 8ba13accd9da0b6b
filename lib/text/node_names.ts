/**
 * Formats node ids for messages.
 *
 * @module
 */

/** `node 3`, or `nodes 1, 2 and 3`. */
export function formatNodeIds(ids: readonly number[]): string {
  if (ids.length === 1) return `node ${ids[0]}`;
  return `nodes ${ids.slice(0, -1).join(", ")} and ${ids.at(-1)}`;
}
