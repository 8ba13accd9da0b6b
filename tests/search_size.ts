/**
 * Long random searches run twice: a sample in `deno task test`, and in full in
 * `deno task test:slow`. The runner selects the files that import this module for both tasks.
 *
 * @module
 */

/** Set by the runner for `deno task test`. Any other command runs the searches in full. */
export const SAMPLE_VARIABLE = "FLOWMQ_TEST_SAMPLE";

/** Scales a number of seeds or runs, or a count that they must reach. */
export function searchSize(full: number): number {
  return Deno.env.get(SAMPLE_VARIABLE) === "1" ? Math.ceil(full / 10) : full;
}
