/**
 * Repeatedly kills a node in the middle of a write.
 *
 * SIGKILL loses only data that the process has not passed to the kernel. Loss of unsynced data is
 * covered by the simulator and `tests/faults/`.
 *
 * @module
 */

import { assertEquals, assertGreater } from "@std/assert";
import { processTest } from "./process_test_case.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { Workload } from "./workload.ts";

processTest(
  "twenty kills of a node under full load lose no confirmed message",
  { nodes: 1 },
  async (test) => {
    const connect = (name: string) => test.connect(name);
    const node = test.cluster.node(1);
    await using published = await Workload.start(connect, {
      publishers: 2,
      consumers: 0,
      inFlight: 1_000,
    });
    for (let kill = 0; kill < 20; kill++) {
      await published.progressed(1_000);
      // Vary the point in a write at which the node is killed.
      await sleep(kill * 3 % 20);
      await node.kill();
      await node.start();
    }
    await published.stopPublishing();
    const { history } = published;
    await using consumed = await Workload.start(
      connect,
      { publishers: 0, consumers: 2, prefetch: 2_000 },
      history,
    );
    await consumed.finish();
    console.log(history.summary());
    assertEquals(history.check(), []);
    const { confirmed, delivered, acked } = history.totals;
    assertGreater(confirmed, 20_000);
    assertEquals(acked, delivered);
    assertEquals(history.firstError, undefined);
  },
);
