/**
 * Deno version checks, for features that some versions lack.
 *
 * @module
 */

/** The Deno that is tested and shipped. A test keeps it equal to `.dvmrc`. */
export const DENO_VERSION = "2.9.11";

/** Whether the running Deno is older than `version`, such as `2.9`. */
export function isDenoBefore(version: string): boolean {
  // Every dial calls this, and `localeCompare()` would load ICU's collation data.
  const padded = (text: string): string => text.replace(/\d+/g, (part) => part.padStart(4, "0"));
  return padded(Deno.version.deno) < padded(version);
}
