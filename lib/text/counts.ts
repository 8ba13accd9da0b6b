/**
 * Formats counts for sentences and tables.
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
