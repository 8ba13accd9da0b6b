/**
 * Random text for property tests.
 *
 * @module
 */

import * as fc from "fast-check";

const SURROGATE_FIRST = 0xd800;
const SURROGATE_COUNT = 0x800;

const codePoint = fc.nat({ max: 0x10ffff - SURROGATE_COUNT }).map(
  (n) => String.fromCodePoint(n < SURROGATE_FIRST ? n : n + SURROGATE_COUNT),
  // With this inverse, fast-check also generates troublesome strings such as "__proto__".
  (text) => {
    if (typeof text !== "string" || [...text].length !== 1) throw new TypeError("Not a code point");
    const code = text.codePointAt(0)!;
    return code < SURROGATE_FIRST ? code : code - SURROGATE_COUNT;
  },
);

/**
 * Generates the same strings as `fc.string({ unit: "binary" })`, which first takes a second to
 * build a table of all code points.
 */
export function unicodeText(constraints: fc.StringSharedConstraints = {}): fc.Arbitrary<string> {
  return fc.string({ ...constraints, unit: codePoint });
}
