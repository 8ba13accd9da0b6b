/**
 * Parses and formats rates, such as `5/m` for five per minute.
 *
 * @module
 */

const RATE_UNITS = { s: 1, m: 60, h: 3_600, d: 86_400 };

/** Parses `10`, `10/s`, `5/m`, `100/h` or `1/d`, and returns the rate per second. */
export function parseRate(text: string, { maximum }: { readonly maximum: number }): number {
  const match = /^(\d+)(?:\s*\/\s*([smhd])[a-z]*)?$/i.exec(text.trim());
  const unit = (match?.[2] ?? "s").toLowerCase() as keyof typeof RATE_UNITS;
  const rate = match === null ? NaN : Number(match[1]) / RATE_UNITS[unit];
  if (rate >= 0 && rate <= maximum) return rate;
  throw new SyntaxError(
    `expected a rate such as 10 (per second), 5/m or 100/h, up to ${maximum}/s`,
  );
}

/**
 * Formats a rate for {@linkcode parseRate}.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(writeRate(5 / 60), "5/m");
 * assertEquals(writeRate(10), "10");
 * ```
 */
export function writeRate(perSecond: number): string {
  if (Number.isInteger(perSecond)) return String(perSecond);
  for (const [unit, seconds] of Object.entries(RATE_UNITS)) {
    const count = perSecond * seconds;
    if (count >= 1 && Math.abs(count - Math.round(count)) < 1e-9) {
      return `${Math.round(count)}/${unit}`;
    }
  }
  return `${perSecond}/s`;
}
