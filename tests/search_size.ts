/**
 * Long searches run at three sizes: a tenth in `deno task test`, in full in `deno task test:slow`,
 * and with `--sample`, which CI passes, a part of the slowest that `FLOWMQ_TEST_SEED` selects. The
 * runner selects the files that import this module for both tasks.
 *
 * @module
 */

/** The runner sets it to a `RunSize`. Any other command runs the searches in full. */
export const SIZE_VARIABLE = "FLOWMQ_TEST_SIZE";

export type RunSize = "quick" | "sample" | "full";

export function runSize(): RunSize {
  return Deno.env.get(SIZE_VARIABLE) as RunSize | undefined ?? "full";
}

/**
 * Scales a number of seeds or runs, or a count that they must reach.
 *
 * @param sample The number with `--sample`.
 */
export function searchSize(full: number, sample: number = full): number {
  return { quick: Math.ceil(full / 10), sample, full }[runSize()];
}

/** Returns a `Deno.test()` that, with `--sample`, registers only one of every `stride` tests. */
export function sampledTests(
  stride: number,
): (name: string, test: Deno.TestDefinition["fn"]) => void {
  let position = Number(Deno.env.get("FLOWMQ_TEST_SEED") ?? 1);
  return (name, test) => {
    if (runSize() !== "sample" || position++ % stride === 0) Deno.test(name, test);
  };
}
