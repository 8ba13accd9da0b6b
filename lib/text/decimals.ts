/**
 * Parses the number in a duration or a size.
 *
 * @module
 */

/**
 * Parses a number that may have a fraction. In many countries, `3.600` means 3600, and a TTL or a
 * limit that is a thousand times too small would delete messages.
 *
 * @throws {SyntaxError} If the point could separate thousands.
 */
export function parseDecimal(text: string): number {
  if (!/^[1-9]\d{0,2}\.\d{3}$/.test(text)) return Number(text);
  throw new SyntaxError(
    `the point is ambiguous: write ${
      text.replace(".", "")
    } for thousands, or ${text}0 for a fraction`,
  );
}
