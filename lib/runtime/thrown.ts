/**
 * Helpers for thrown values, which in JavaScript can be of any type.
 *
 * @module
 */

import { isError } from "./realms.ts";

/** An error's message, or any other value as a string. */
export function messageOf(thrown: unknown): string {
  return isError(thrown) ? thrown.message : String(thrown);
}

/** Returns an error unchanged, and wraps any other value in one. */
export function asError(thrown: unknown): Error {
  return isError(thrown) ? thrown : new Error(String(thrown));
}
