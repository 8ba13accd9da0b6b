/**
 * Shared empty arrays, maps and sets for empty tables, because many partitions may have no messages
 * or consumers. Never modify them: allocate a new one for the first item.
 *
 * @module
 */

export const NO_NUMBERS = new Float64Array(0);
export const NO_WORDS = new Uint32Array(0);
export const NO_BYTES = new Uint8Array(0);
export const NO_MAP = new Map<never, never>();
export const NO_SET = new Set<never>();
