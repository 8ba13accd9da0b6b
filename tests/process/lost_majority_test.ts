/**
 * A majority of nodes is permanently lost under load, and the survivor recovers with `flowmq
 * cluster recover`.
 *
 * @module
 */

import { assertEquals, assertMatch } from "@std/assert";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { processTest } from "./process_test_case.ts";
import { steadyLoad, Workload } from "./workload.ts";

// Use one shard, so that a single node is the leader and has every confirmed message.
processTest(
  "a leader that permanently loses both followers recovers with every message",
  { serveArguments: ["--shards=1"] },
  async (test) => {
    const { cluster, shell } = test;
    const nemesis = await test.nemesis();
    await using work = await Workload.start((name) => {
      return test.connect(name, { requestTimeoutMs: 90_000 });
    }, steadyLoad);
    await work.progressed(1_000);
    const last = await nemesis.leadingNode();
    const lost = cluster.nodes.filter((node) => node !== last);
    const { dataDirectory } = last.settings;

    const early = await shell.output(`flowmq cluster recover ${dataDirectory}`);
    assertMatch(early, /Warning: nodes \d and \d are reachable/);
    await Promise.all(lost.map((node) => node.kill()));
    const proposal = await shell.output(`flowmq cluster recover ${dataDirectory}`);
    const [, command] = /^ +(flowmq cluster recover .* --lost \d,\d)$/m.exec(proposal)!;
    const running = await shell.run(command!);
    assertEquals(running.code, ExitCode.dataDirectory);
    assertMatch(running.stderr, /is running.*: stop it first/);
    await last.stop();
    await shell.output(command!);
    await shell.output(`flowmq log verify ${dataDirectory}`);
    await last.start();
    await work.progressed(1_000);

    for (const node of lost) {
      // The node may become ready before it learns that it was declared lost.
      await node.start().catch(() => {});
      await node.ended();
    }
    await work.progressed(100);
    await work.finish();
    console.log(work.history.summary());
    assertEquals(work.history.check(), []);
  },
);
