/**
 * Parses and formats sizes.
 *
 * @module
 */

import { parseDecimal } from "./decimals.ts";

/** Formats a size with three digits and a binary unit. */
export function formatBytes(bytes: number): string {
  let value = bytes;
  let unit = "B";
  for (const larger of ["KiB", "MiB", "GiB", "TiB"]) {
    if (value < 1_024) break;
    value /= 1_024;
    unit = larger;
  }
  return `${unit === "B" ? value : threeDigits(value)} ${unit}`;
}

export function threeDigits(value: number): string {
  return value >= 99.95 ? value.toFixed(0) : value >= 9.995 ? value.toFixed(1) : value.toFixed(2);
}

const SIZE_UNITS = {
  B: 1,
  kB: 1_000,
  MB: 1_000_000,
  GB: 1_000_000_000,
  TB: 1_000_000_000_000,
  KiB: 1_024,
  MiB: 1_048_576,
  GiB: 1_073_741_824,
  TiB: 1_099_511_627_776,
};

type SizeUnit = keyof typeof SIZE_UNITS;

const SIZE = /^(\d[\d_]*(?:\.\d+)?)\s*([a-z]*)$/i;

/** Looks up a unit case-insensitively. Also accepts `Ki` for `KiB`. */
function sizeUnitOf(name: string): SizeUnit | undefined {
  const full = /i$/i.test(name) ? `${name}B` : /^(|bytes?)$/i.test(name) ? "B" : name;
  return (Object.keys(SIZE_UNITS) as SizeUnit[])
    .find((unit) => unit.toLowerCase() === full.toLowerCase());
}

/**
 * Parses a size such as `4096`, `64KiB`, `1 MiB`, `10MB` or `64KB`. Rejects `64K`, which could mean
 * 64,000 or 65,536.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(parseSize("64KiB"), 65_536);
 * assertEquals(parseSize("64KB"), 64_000);
 * ```
 */
export function parseSize(text: string): number {
  const [, number = "", name = ""] = SIZE.exec(text.trim()) ?? [];
  if (number !== "" && /^[kmgt]$/i.test(name)) {
    const letter = name.toUpperCase();
    const decimal = `${number}${letter === "K" ? "k" : letter}B`;
    throw new SyntaxError(
      `the unit is ambiguous: use ${number}${letter}iB (powers of 1,024) or ${decimal} (powers ` +
        "of 1,000)",
    );
  }
  const unit = sizeUnitOf(name);
  const bytes = unit === undefined || number === ""
    ? NaN
    : Math.round(parseDecimal(number.replaceAll("_", "")) * SIZE_UNITS[unit]);
  if (!Number.isSafeInteger(bytes)) {
    throw new SyntaxError("expected a size, such as 4096, 64KiB or 1MiB");
  }
  return bytes;
}

/**
 * Formats a size for {@linkcode parseSize}. Uses the unit of `like` if the size is a multiple of
 * it.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(writeSize(16_777_216), "16MiB");
 * assertEquals(writeSize(16_777_216, "20000KiB"), "16384KiB");
 * ```
 */
export function writeSize(bytes: number, like = ""): string {
  const typed = SIZE.exec(like.trim())?.[2] ?? "";
  const units: (SizeUnit | undefined)[] = ["TiB", "GiB", "MiB", "KiB"];
  const unit = [typed === "" ? undefined : sizeUnitOf(typed), ...units]
    .find((one) => one !== undefined && bytes > 0 && bytes % SIZE_UNITS[one] === 0) ?? "B";
  return `${bytes / SIZE_UNITS[unit]}${unit}`;
}
