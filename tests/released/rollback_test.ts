/**
 * The commands that guide an upgrade from the latest release, and a rollback to it.
 *
 * @module
 */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { version as currentVersion } from "../../format/release/version.ts";
import type { LocalNode } from "../../cli/local_cluster/local_node.ts";
import { FEATURE_LEVEL } from "../../format/feature_level.ts";
import { processTest } from "../process/process_test_case.ts";
import { until } from "../waiting.ts";
import { latestRelease } from "./released_version.ts";
import { Versions } from "./versions.ts";

const versions = new Versions();

processTest(
  `an upgrade from ${latestRelease.version} has nothing to finalize, and all nodes can return afterward`,
  { adapt: versions.adapt },
  async (test) => {
    const { cluster: { nodes }, shell } = test;
    const nemesis = await test.nemesis();
    const jobs = (await test.connect("worker")).queue("jobs");
    const move = async (version: "released" | "today", ...moving: LocalNode[]) => {
      for (const node of moving) {
        await node.stop();
        versions.set(node.id, version);
        await nemesis.restart(node);
        await nemesis.untilLevel(node);
        await jobs.publish(`${version} ${node.id}`);
      }
    };
    /** The output is complete: it has no note on a blocked level or a downgrade. */
    const untilCheckPrints = (running: string, verdict: string) =>
      until(`the check reports ${running}`, async () => {
        const { code, stdout } = await shell.run("flowmq cluster upgrade check");
        return code === 0 &&
          stdout === `${running}, feature level ${FEATURE_LEVEL}\n${verdict}\n`;
      });
    const ready = `ready to upgrade to ${currentVersion}`;

    await untilCheckPrints(`version ${latestRelease.version}`, ready);
    await move("today", nodes[0]!);
    await untilCheckPrints(
      `versions ${latestRelease.version} (nodes 2 and 3), ${currentVersion} (node 1)`,
      ready,
    );
    await move("today", ...nodes.slice(1));
    await untilCheckPrints(`version ${currentVersion}`, `all nodes run ${currentVersion}`);
    assertStringIncludes(
      await shell.output("flowmq cluster upgrade finish"),
      "nothing to finalize",
    );

    await move("released", ...nodes);
    await untilCheckPrints(`version ${latestRelease.version}`, ready);
    assertEquals((await jobs.info()).ready, 2 * nodes.length);
    await shell.output("flowmq verify");
  },
);

processTest(
  `the upgrade check fails on a cluster of ${latestRelease.version} that is not finalized`,
  { nodes: 1, adapt: new Versions().adapt, serveArguments: ["--hold-upgrade"] },
  async ({ shell }) => {
    const { code, stdout, stderr } = await shell.run("flowmq cluster upgrade check");
    assertEquals(code === 0, false, stdout);
    assertMatch(stdout + stderr, /upgrade finish/);
  },
);
