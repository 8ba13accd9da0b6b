/**
 * Rollback. Nodes can return to the previous feature level while finalization is deferred, and not
 * afterward.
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

/** The release that introduced the previous feature level. */
const release = releases.find(({ version }) => version === LEVEL_VERSIONS.at(-2))!;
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
        `Once all nodes run ${currentVersion}, a downgrade `,
    );
    for (const version of ["today", "released", "today"] as const) {
      for (const node of nodes) await move(node, version);
    }
    await client.finishUpgrade();
    const levels = async () => {
      const statuses = await Promise.all(
        nodes.map((node) => client.nodeStatus(node.clientAddress)),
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
      `Node ${old.id} runs a version that is too old .*upgrade it to FlowMQ ${currentVersion} or later`,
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
      new RegExp(`^Node \\d runs a version that is too old .* FlowMQ ${currentVersion}`, "m"),
    );
    await move(old, "today");
    assertEquals((await client.queues()).map(({ name }) => name), ["jobs"]);
  },
);
