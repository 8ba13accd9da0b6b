/**
 * Tests that compare with data from other projects, which is not part of this repository.
 * `FLOWMQ_TEST_DATA` names the folder that contains it: see `docs/internals/testing.md`.
 *
 * @module
 */

import { exists } from "../cli/terminal/paths.ts";

const VARIABLE = "FLOWMQ_TEST_DATA";

/** A test's body. `path` is the location of its data. */
type DataTest = (path: string, context: Deno.TestContext) => void | Promise<void>;

/**
 * Defines a test that reads `entry`, a file or directory in `folder`. Without a folder, the test is
 * skipped, and its name has the reason. With a folder that lacks the entry, it fails.
 */
export function dataTestDefinition(
  folder: string | undefined,
  name: string,
  entry: string,
  body: DataTest,
): Deno.TestDefinition {
  if (!folder) {
    const reason = `skipped: set ${VARIABLE} to a folder that contains ${entry}`;
    return { name: `${name} (${reason})`, ignore: true, fn(): void {} };
  }
  return {
    name,
    async fn(context: Deno.TestContext): Promise<void> {
      const path = `${folder}/${entry}`;
      if (!exists(path)) {
        throw new Error(
          `Test data ${entry} not found in ${VARIABLE}=${folder}. Set the variable to the folder ` +
            "that contains it, or unset it to skip this test.",
        );
      }
      await body(path, context);
    },
  };
}

/** Registers a test that reads `entry` in the folder that `FLOWMQ_TEST_DATA` names. */
export function testWithData(name: string, entry: string, body: DataTest): void {
  Deno.test(dataTestDefinition(Deno.env.get(VARIABLE), name, entry, body));
}
