/**
 * `flowmq cluster upgrade check` and `finish`.
 *
 * @module
 */

import { version } from "../../../broker/common/version.ts";
import type { Client } from "../../../mod.ts";
import { LEVEL_VERSIONS } from "../../../queue/format/feature_level.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { healthOf } from "../../../health/cluster_health.ts";
import {
  adviceOnLost,
  compareVersions,
  describeDelays,
  describeVersions,
  versionsOf,
} from "../../messages/cluster_versions.ts";
import { viewNodes } from "../../messages/cluster_view.ts";
import { obstaclesTo, pauses } from "../../messages/upgrade_check.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError } from "../../terminal/failures.ts";
import { formatMany } from "../../terminal/format.ts";
import { sleep } from "../../terminal/waiting.ts";
import { NODE_ID_MAX } from "../../../broker/common/replica_id.ts";
import { coreOf } from "../../../client/client.ts";
import type { Ending } from "../../flags/command.ts";
import { integersFlag } from "../../flags/flags.ts";
import { namesOf } from "../../../text/node_names.ts";

const LOOK_MS = 100;

async function look(client: Client, servers: readonly string[]) {
  const { nodes } = await client.metadata();
  const views = await viewNodes(client, nodes, servers);
  return { health: healthOf(views), versions: versionsOf(views) };
}

const clusterUpgradeCheck = clusterCommand({
  name: "cluster upgrade check",
  summary: "Say what stands in the way of upgrading the cluster to this version",
  synonyms: ["upgrade check", "upgrade plan", "cluster upgrade plan", "cluster preflight"],
  description: [
    "Run it with the new flowmq before the first node is upgraded, and again before each of the others. It changes " +
    "nothing. The exit code is 0 when nothing stands in the way, and 1 otherwise.",
    "Nothing may be down, cut off or behind, the others have to be a majority while one node restarts, and no disk " +
    "may be nearly full.",
  ],
  positionals: [],
  examples: {
    "./flowmq cluster upgrade check -s 10.0.0.1":
      "With the new executable, which is not installed yet.",
  },

  async answer({ flags }, ask) {
    const { health, versions } = await ask((client) => look(client, flags.server));
    const obstacles = obstaclesTo(version, health, versions);
    const old = [...versions.nodesOf.keys()].filter((one) => one !== version);
    const notes = describeDelays(versions);
    const [before, newest] = LEVEL_VERSIONS.slice(-2);
    if (old.some((one) => compareVersions(one, newest!) < 0)) {
      notes.push(
        `Once all nodes have ${version}, none can go back. With --hold-upgrade on one of them, all can go back to ` +
          `${before} until flowmq cluster upgrade finish.`,
      );
    }
    if (old.length > 0 && pauses(health)) {
      notes.push("The cluster stands still while a node restarts, as it has too few.");
    }
    const isClear = obstacles.length === 0;
    const found = isClear
      ? old.length === 0 ? `all nodes have ${version}` : `nothing stands in the way of ${version}`
      : `${formatMany(obstacles.length, "thing")} in the way of ${version}:`;
    return {
      json: {
        version,
        isClear,
        obstacles,
        versions: Object.fromEntries(versions.nodesOf),
        featureLevel: versions.level,
        delays: versions.delays,
      },
      text: [
        describeVersions(versions),
        found,
        ...obstacles.map((obstacle) => `- ${obstacle}`),
        ...(notes.length > 0 ? ["", ...notes] : []),
      ],
      exitCode: isClear ? ExitCode.ok : ExitCode.failed,
    };
  },
});

const clusterUpgradeFinish = clusterCommand({
  name: "cluster upgrade finish",
  summary: "Switch on what came with the new version: no node can go back then",
  synonyms: [
    "upgrade finish",
    "cluster upgrade finalize",
    "cluster upgrade commit",
    "upgrade finalize",
  ],
  description: [
    "Needed only if a node was started with --hold-upgrade; otherwise this happens by itself when all nodes have the " +
    "new version. It lasts, whichever nodes are started with that flag again, until the next version brings " +
    "something new. Doing it twice does no harm.",
  ],
  positionals: [],
  flags: {
    lost: integersFlag({
      help: "Do not wait for these unreachable nodes. They can only return with the new version.",
      minimum: 1,
      maximum: NODE_ID_MAX,
    }),
  },
  examples: {
    "flowmq cluster upgrade finish": "All nodes have to be there, with the new version.",
    "flowmq cluster upgrade finish --lost 3":
      "The machine of node 3 is gone. Replace or remove the node afterwards.",
  },

  async answer({ flags: { lost = [], server, timeout } }, ask, { interrupted }) {
    return await ask(async (client): Promise<Ending> => {
      const { health, versions } = await look(client, server);
      const wrong = lost.filter((node) =>
        !health.nodes.some(({ id, status }) => id === node && status === undefined)
      );
      if (wrong.length > 0) {
        throw new CommandError(
          `--lost takes unreachable nodes of this cluster, and not ${
            namesOf(wrong)
          }: flowmq cluster status lists them`,
          ExitCode.refused,
        );
      }
      // Nodes that are joining or leaving are not waited for.
      const changing = versions.delays.some(({ why }) => why === "away")
        ? (await client.nodes()).filter(({ state }) => state !== "member").map(({ nodeId }) =>
          nodeId
        )
        : [];
      const delays = versions.delays.filter(({ node, why }) =>
        why === "too old" || why === "away" && !lost.includes(node) && !changing.includes(node)
      );
      if (delays.length > 0) {
        const blocked = { ...versions, delays };
        throw new CommandError(
          [...describeDelays(blocked), adviceOnLost(blocked) ?? []].flat().join(" "),
          ExitCode.refused,
        );
      }
      await coreOf(client).shards.ask("finish the upgrade", {
        kind: "finishUpgrade",
        ...(lost.length > 0 && { lost }),
      }, {});
      const { next, level } = versions;
      if (next === undefined) {
        return {
          json: { featureLevel: level },
          text: `nothing was held off: the cluster has feature level ${level}`,
        };
      }
      if (lost.length > 0) {
        return {
          json: { featureLevel: next, lost },
          text:
            `the upgrade is final: all shards reach feature level ${next} once flowmq cluster replace or remove ` +
            `has taken out ${namesOf(lost)}`,
        };
      }
      const endMs = performance.now() + timeout;
      while (((await look(client, server)).versions.level ?? 0) < next) {
        if (performance.now() > endMs) {
          throw new CommandError(
            `the upgrade is final, but not all shards have reached feature level ${next} yet: flowmq cluster status shows why`,
            ExitCode.unreachable,
          );
        }
        await sleep(LOOK_MS, interrupted);
        interrupted.throwIfAborted();
      }
      return { json: { featureLevel: next }, text: `the cluster has feature level ${next} now` };
    });
  },
});

export const upgradeCommands = [clusterUpgradeCheck, clusterUpgradeFinish];
