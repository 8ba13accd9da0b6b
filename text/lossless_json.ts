/**
 * Parses JSON without rounding its numbers.
 *
 * @module
 */

/** Matches every number but short integers. It can also match inside a string. */
const FRAGILE_NUMBER = /(?:^|[:,[])\s*(?:-0|-?\d+[.eE]|-?\d{16})/;

/** Whether `JSON.parse()` and `JSON.stringify()` may change a number of this JSON. */
export function mayRound(json: string): boolean {
  return FRAGILE_NUMBER.test(json);
}

/** Parses JSON so that it serializes to the same numbers, even 64-bit ids. Older browsers round them. */
export function parseLossless(json: string): unknown {
  const { rawJSON } = JSON as { rawJSON?(text: string): unknown };
  if (rawJSON === undefined || !mayRound(json)) return JSON.parse(json);
  return JSON.parse(json, (_name, value, context?: { source: string }) => {
    const isRounded = typeof value === "number" && `${value}` !== context!.source;
    return isRounded ? rawJSON(context!.source) : value;
  });
}
