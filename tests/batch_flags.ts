/**
 * V8 flags for test processes, which share the cores and do not mind pauses. The tasks in
 * `deno.json` repeat them.
 *
 * @module
 */

/** Rare collections on one thread take about a tenth less CPU time in total. */
export const BATCH_FLAGS = "--v8-flags=--single-threaded-gc,--min-semi-space-size=48," +
  "--max-semi-space-size=64,--initial-old-space-size=384";

/** The type checker ends before the top-tier compiler has repaid its work. */
export const TYPE_CHECK_FLAGS = `${BATCH_FLAGS},--no-turbofan`;
