/**
 * `flowmq simulate`: the simulator inside the program under test.
 *
 * @module
 */

import { assertEquals, assertMatch } from "@std/assert";
import { reportSeed } from "../simulation/mod.ts";
import { processTest } from "./process_test_case.ts";
import { longSeconds } from "./shell.ts";

processTest(
  "flowmq simulate produces the same run for a seed as the sources",
  { nodes: 0 },
  async ({ shell }) => {
    const { hash } = await reportSeed(7);
    assertMatch(
      await shell.output("flowmq simulate --seed 7", longSeconds),
      new RegExp(`^seed 7: ok .${hash}`),
    );
  },
);

processTest("flowmq simulate runs seeds on several threads", { nodes: 0 }, async ({ shell }) => {
  const output = await shell.output("flowmq simulate --seed 51 --seeds 3 --threads 2", longSeconds);
  assertMatch(output, /\n3 seeds in .*\nnone failed\n$/);
  const { code, stderr } = await shell.run("flowmq simulate --seeds many");
  assertEquals(code, 2);
  assertMatch(stderr, /^flowmq: .*--seeds.*"many".*\n$/);
});
