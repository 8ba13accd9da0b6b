/**
 * Deno version checks, for features that some versions lack.
 *
 * @module
 */

/** Whether the running Deno is older than `version`, such as `2.9`. */
export function isDenoBefore(version: string): boolean {
  return Deno.version.deno.localeCompare(version, undefined, { numeric: true }) < 0;
}
