/**
 * The commands that guide an upgrade from the latest release, and a rollback to it.
 *
 * @module
 */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { version as currentVersion } from "../../format/release/version.ts";
import type { LocalNode } from "../../cli/local_cluster/local_node.ts";
import { FEATURE_LEVEL } from "../../format/feature_level.ts";
import { processTest } from "../process/process_test_case.ts";
import { until } from "../waiting.ts";
import { latestRelease } from "./released_version.ts";
import { Versions } from "./versions.ts";

const versions = new Versions({ holdsUpgrade: true });

processTest(
  `all nodes can return to ${latestRelease.version} before the upgrade is finalized, and none afterward`,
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
    const untilCheckPrints = (running: string, verdict: string, level = FEATURE_LEVEL - 1) =>
      until(`the check reports ${running}`, async () => {
        const { code, stdout } = await shell.run("flowmq cluster upgrade check");
        return code === 0 && stdout.startsWith(`${running}, feature level ${level}\n`) &&
          stdout.includes(`\n${verdict}\n`);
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

    await move("released", ...nodes);
    await untilCheckPrints(`version ${latestRelease.version}`, ready);
    assertEquals((await jobs.info()).ready, 2 * nodes.length);
    await shell.output("flowmq verify");

    await move("today", ...nodes);
    await shell.output("flowmq cluster upgrade finish");
    await untilCheckPrints(
      `version ${currentVersion}`,
      `all nodes run ${currentVersion}`,
      FEATURE_LEVEL,
    );
    const old = nodes.at(-1)!;
    await nemesis.untilLevel(old);
    await old.stop();
    versions.set(old.id, "released");
    assertMatch(
      String(await assertRejects(() => old.start())),
      new RegExp(`feature level ${FEATURE_LEVEL}`),
    );
    await move("today", old);
    assertEquals((await jobs.info()).ready, 3 * nodes.length + 1);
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
