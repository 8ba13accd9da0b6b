/**
 * Parses JSON without rounding its numbers.
 *
 * @module
 */

/** Parses JSON so that it serializes to the same numbers, even 64-bit ids. Older browsers round them. */
export function parseLossless(json: string): unknown {
  const { rawJSON } = JSON as { rawJSON?(text: string): unknown };
  if (rawJSON === undefined) return JSON.parse(json);
  return JSON.parse(json, (_name, value, context?: { source: string }) => {
    const isRounded = typeof value === "number" && `${value}` !== context!.source;
    return isRounded ? rawJSON(context!.source) : value;
  });
}
