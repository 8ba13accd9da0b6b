/**
 * Turns the errors that an operation expects into a missing result.
 *
 * @module
 */

import { hasCode } from "../common/errors.ts";

/** A handler for `catch()` that returns `undefined` for these error codes, and rethrows others. */
export function ignoreCodes(...codes: readonly number[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, ...codes)) throw error;
  };
}
