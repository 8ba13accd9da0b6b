/**
 * The version of this program. It is in `deno.json`, too; a test compares them.
 *
 * @module
 */

export const version = "0.8.0";
