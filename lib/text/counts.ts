/**
 * Formats counts and node ids for sentences and tables.
 *
 * @module
 */

/** Formats a count with thousands separators. */
export function formatCount(count: number): string {
  return Math.round(count).toString().replace(/\B(?=(\d{3})+$)/g, ",");
}

/** Formats a count with its noun: `1 node`, `3 nodes`. Pass `many` for an irregular plural. */
export function formatMany(count: number, one: string, many = one + "s"): string {
  return `${formatCount(count)} ${count === 1 ? one : many}`;
}

/** `node 3`, or `nodes 1, 2 and 3`. */
export function formatNodeIds(ids: readonly number[]): string {
  if (ids.length === 1) return `node ${ids[0]}`;
  return `nodes ${ids.slice(0, -1).join(", ")} and ${ids.at(-1)}`;
}
