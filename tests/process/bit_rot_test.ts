/**
 * File corruption on real nodes.
 *
 * @module
 */

import { assertEquals, assertGreater, assertMatch } from "@std/assert";
import { corruptUnderLoad, fillUntilSnapshot, type Flip } from "./bit_rot.ts";
import { processTest } from "./process_test_case.ts";

processTest(
  "a flipped bit in any kind of file is detected, reported and repaired under load",
  { serveArguments: ["--snapshot-bytes=16MiB"] },
  async ({ cluster }) => {
    await fillUntilSnapshot(cluster);
    const flips: Flip[] = [];
    const history = await corruptUnderLoad(cluster, 5, (flip) => flips.push(flip));
    console.log(history.summary());
    assertEquals(history.check(), []);
    assertEquals(
      flips.map(({ kind }) => kind),
      ["meta", "configuration", "hard state", "segment", "snapshot"],
    );
    // The small files are stored twice, so their corruption needs no new replica.
    assertEquals(flips.map(({ replaced }) => replaced).slice(0, 3), [false, false, false]);
    // A segment is repaired in place if startup does not read it.
    assertMatch(flips[3]!.said, /Set a corrupt replica aside|Found a corrupt segment/);
    assertGreater(history.totals.confirmed, 200);
  },
);
