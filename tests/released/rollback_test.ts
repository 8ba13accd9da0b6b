/**
 * Rollback. Nodes can return to the previous feature level while finalization is deferred, and not
 * afterward. They can return to a release with the current level at any time.
 *
 * @module
 */

import { assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { version as currentVersion } from "../../format/release/version.ts";
import type { LocalNode, LocalNodeSettings } from "../../cli/local_cluster/local_node.ts";
import { FEATURE_LEVEL, LEVEL_VERSIONS } from "../../format/feature_level.ts";
import { processTest } from "../process/process_test_case.ts";
import { until } from "../waiting.ts";
import { releases } from "./released_version.ts";
import { Versions } from "./versions.ts";

/** The version that introduced the current feature level. */
const levelVersion = LEVEL_VERSIONS[FEATURE_LEVEL];

/** The release that introduced the previous feature level. */
const release = releases.find(({ level }) => level === FEATURE_LEVEL - 1)!;
const versions = new Versions(release);

/** Node 1 defers finalization. */
function adapt(settings: LocalNodeSettings): LocalNodeSettings {
  const adapted = versions.adapt(settings);
  return {
    ...settings,
    get program() {
      return adapted.program;
    },
    get serveArguments() {
      const isNew = adapted.program !== release.program;
      return [
        ...settings.serveArguments,
        ...(isNew && settings.id === 1 ? ["--hold-upgrade"] : []),
      ];
    },
  };
}

processTest(
  `all nodes can roll back to ${release.version} before finalization, and afterward a downgraded node is rejected as too old`,
  { adapt },
  async (test) => {
    const nemesis = await test.nemesis();
    const client = await test.connect("worker");
    const { nodes } = test.cluster;
    const move = async (node: LocalNode, version: "released" | "today") => {
      await node.stop();
      versions.set(node.id, version);
      await nemesis.restart(node);
      await nemesis.untilLevel(node);
      await client.queue("jobs").publish(`${version} ${node.id}`);
    };
    const check = await test.shell.run("flowmq cluster upgrade check");
    assertEquals(check.code, 0, check.stdout + check.stderr);
    assertStringIncludes(
      check.stdout,
      `version ${release.version}, feature level ${FEATURE_LEVEL - 1}\n` +
        `ready to upgrade to ${currentVersion}\n\n` +
        `Once all nodes run ${levelVersion} or later, a downgrade `,
    );
    for (const version of ["today", "released", "today"] as const) {
      for (const node of nodes) await move(node, version);
    }
    await client.cluster.finishUpgrade();
    const levels = async () => {
      const statuses = await Promise.all(
        nodes.map((node) => client.cluster.nodeStatus(node.clientAddress)),
      );
      return statuses.flatMap(({ shards }) => shards).map(({ featureLevel }) => featureLevel);
    };
    await until(
      "all nodes have the new level",
      async () => (await levels()).every((level) => level === FEATURE_LEVEL),
    );

    const [leader, old] = [await nemesis.leadingNode(), nodes.at(-1)!];
    const other = leader === old ? nodes[0]! : leader;
    await old.stop();
    versions.set(old.id, "released");
    const rejection = new RegExp(
      `Node ${old.id} runs a version that is too old .*upgrade it to FlowMQ ${levelVersion} or later`,
    );
    // The old node can exit before it has reached a peer, so it is restarted as by a supervisor.
    await until("a peer rejects the old node", async () => {
      assertMatch(
        String(await assertRejects(() => old.start())),
        new RegExp(`feature level ${FEATURE_LEVEL}`),
      );
      return rejection.test(await Deno.readTextFile(other.settings.logPath));
    });
    const status = await test.shell.run("flowmq cluster status");
    assertMatch(
      status.stdout,
      new RegExp(`^Node \\d runs a version that is too old .* FlowMQ ${levelVersion}`, "m"),
    );
    await move(old, "today");
    assertEquals((await client.queues()).map(({ name }) => name), ["jobs"]);
  },
);

for (const release of releases.filter(({ level }) => level === FEATURE_LEVEL)) {
  const versions = new Versions(release);
  processTest(
    `an upgrade from ${release.version} has nothing to finalize, and all nodes can return afterward`,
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

      await untilCheckPrints(`version ${release.version}`, ready);
      await move("today", nodes[0]!);
      await untilCheckPrints(
        `versions ${release.version} (nodes 2 and 3), ${currentVersion} (node 1)`,
        ready,
      );
      await move("today", ...nodes.slice(1));
      await untilCheckPrints(`version ${currentVersion}`, `all nodes run ${currentVersion}`);
      assertStringIncludes(
        await shell.output("flowmq cluster upgrade finish"),
        "nothing to finalize",
      );

      await move("released", ...nodes);
      await untilCheckPrints(`version ${release.version}`, ready);
      assertEquals((await jobs.info()).ready, 2 * nodes.length);
      await shell.output("flowmq verify");
    },
  );
}
