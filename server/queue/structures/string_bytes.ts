/**
 * The memory of a string, for tables that keep user text.
 *
 * @module
 */

const HEADER_BYTES = 16;

/** V8 uses two bytes for every character of a string that has one beyond Latin-1. */
const WIDE = /[\u0100-\uffff]/;

export function stringBytes(text: string): number {
  return HEADER_BYTES + Math.ceil(text.length * (WIDE.test(text) ? 2 : 1) / 8) * 8;
}
