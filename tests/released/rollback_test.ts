/**
 * Rollback. Nodes can always return to a release with the current feature level. They can return to
 * the previous level while finalization is deferred, and not afterward.
 *
 * @module
 */

import { assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { version as currentVersion } from "../../broker/common/version.ts";
import type { LocalNode, LocalNodeSettings } from "../../cli/local_cluster/local_node.ts";
import { FEATURE_LEVEL, LEVEL_VERSIONS } from "../../queue/format/feature_level.ts";
import { processTest } from "../process/process_test_case.ts";
import { until } from "../waiting.ts";
import { latestRelease, releases } from "./released_version.ts";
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
      `version 0.3.0, feature level 2\nready to upgrade to ${currentVersion}\n\n` +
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
      async () => (await levels()).every((level) => level === 3),
    );

    const [leader, old] = [await nemesis.leadingNode(), nodes.at(-1)!];
    const other = leader === old ? nodes[0]! : leader;
    await old.stop();
    versions.set(old.id, "released");
    const rejection = new RegExp(
      `Node ${old.id} runs a version that is too old .*upgrade it to FlowMQ 0\\.4\\.0 or later`,
    );
    // The old node can exit before it has reached a peer, so it is restarted as by a supervisor.
    await until("a peer rejects the old node", async () => {
      assertMatch(String(await assertRejects(() => old.start())), /feature level 3/);
      return rejection.test(await Deno.readTextFile(other.settings.logPath));
    });
    const status = await test.shell.run("flowmq cluster status");
    assertMatch(
      status.stdout,
      /^Node \d runs a version that is too old .* upgrade it to FlowMQ 0\.4\.0/m,
    );
    await move(old, "today");
    assertEquals((await client.queues()).map(({ name }) => name), ["jobs"]);
  },
);

const sameLevel = new Versions(latestRelease);

processTest(
  `all nodes can roll back to ${latestRelease.version} without --hold-upgrade`,
  { adapt: sameLevel.adapt },
  async (test) => {
    const nemesis = await test.nemesis();
    const client = await test.connect("worker");
    const jobs = client.queue("jobs");
    assertEquals(
      await test.shell.output("flowmq cluster upgrade check"),
      `version ${latestRelease.version}, feature level ${FEATURE_LEVEL}\n` +
        `ready to upgrade to ${currentVersion}\n`,
    );
    const published: string[] = [];
    for (const version of ["today", "released"] as const) {
      for (const node of test.cluster.nodes) {
        await node.stop();
        sameLevel.set(node.id, version);
        await nemesis.restart(node);
        await nemesis.untilLevel(node);
        assertEquals(
          (await client.nodeStatus(node.clientAddress)).version,
          version === "today" ? currentVersion : latestRelease.version,
        );
        published.push(`${version} ${node.id}`);
        await jobs.publish(published.at(-1)!);
      }
      await client.finishUpgrade();
    }
    assertEquals(await Array.fromAsync(jobs.peek(), (message) => message.text()), published);
    await test.shell.output("flowmq verify");
  },
);
