/**
 * `flowmq cluster upgrade check` and `finish`.
 *
 * @module
 */

import { version } from "../../../format/release/version.ts";
import { type Client, ErrorCode } from "../../../mod.ts";
import { BASE_LEVEL, LEVEL_VERSIONS } from "../../../format/feature_level.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { healthOf } from "../../../lib/health/cluster_health.ts";
import {
  compareVersions,
  describeUpgradeBlockers,
  describeVersions,
  lostNodeAdvice,
  versionsOf,
} from "../../messages/cluster_versions.ts";
import { viewNodes } from "../../messages/cluster_view.ts";
import {
  FULL_STOP_STEPS,
  isTooOld,
  isUnavailableDuringRestart,
  memoryWarnings,
  upgradeProblems,
} from "../../messages/upgrade_check.ts";
import { unsecuredPortProblems } from "../../messages/upgrade_security.ts";
import { SECURING_STEPS } from "../../node/node_ports.ts";
import { tlsOf } from "../../messages/cluster_client.ts";
import type { TlsSettings } from "../../../lib/runtime/runtime.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { causesOf, CommandError } from "../../terminal/failures.ts";
import { formatMany } from "../../terminal/format.ts";
import { sleep } from "../../terminal/waiting.ts";
import { NODE_ID_MAX } from "../../../server/broker/common/replica_id.ts";
import { coreOf, hasCode } from "../../../client/internal.ts";
import type { CommandResult } from "../../flags/command.ts";
import { integersFlag } from "../../flags/flags.ts";
import { formatNodeIds } from "../../../lib/text/counts.ts";

const POLL_MS = 100;

async function inspectCluster(client: Client, servers: readonly string[]) {
  const { nodes } = await client.cluster.metadata();
  const views = await viewNodes(client, nodes, servers);
  return { health: healthOf(views), versions: versionsOf(views) };
}

/** Inspects the cluster, and also lists the ports that this version would refuse to open. */
async function inspectPorts(client: Client, servers: readonly string[], tls?: TlsSettings) {
  const { health, versions } = await inspectCluster(client, servers);
  const members = health.leaderless.length > 0 ? [] : await client.cluster.nodes().catch(() => []);
  const { clusterId } = await client.cluster.metadata();
  const problems = health.nodes.map(({ id, status }) => {
    const peerAddress = members.find(({ nodeId }) => nodeId === id)?.peerAddress;
    return status === undefined ? [] : unsecuredPortProblems(clusterId, status, peerAddress, tls);
  });
  return { health, versions, unsecured: (await Promise.all(problems)).flat() };
}

/** The result for a node that the client rejects as too old. Rethrows any other error. */
function tooOldResult(error: unknown): CommandResult & { readonly exitCode: number } {
  if (!causesOf(error).some((one) => hasCode(one, ErrorCode.unsupportedProtocol))) throw error;
  const obstacle = `the cluster has no rolling upgrade to ${version}, which needs ${
    LEVEL_VERSIONS[BASE_LEVEL]
  } or later on all nodes`;
  return {
    json: { version, isClear: false, obstacles: [obstacle] },
    text: [
      `1 problem blocking the upgrade to ${version}:`,
      `- ${obstacle}`,
      "",
      ...FULL_STOP_STEPS,
    ],
    exitCode: ExitCode.failed,
  };
}

const clusterUpgradeCheck = clusterCommand({
  name: "cluster upgrade check",
  summary: "Check that the cluster is ready for a rolling upgrade",
  synonyms: ["upgrade check", "upgrade plan", "cluster upgrade plan", "cluster preflight"],
  description: [
    "Run this with the new flowmq executable before upgrading each node. It changes nothing. " +
    "The exit code is 0 if nothing blocks the upgrade to its version, and 1 otherwise.",
    "A rolling upgrade needs a finalized cluster. For one that is too old, the command prints " +
    "the steps of an upgrade that stops all nodes.",
    "No node may be down, cut off or lagging, the other nodes must form a majority while one " +
    "restarts, and no disk may be nearly full.",
    "A port beyond loopback needs TLS and a credential. For a cluster that lacks them, the " +
    "command prints the steps that secure it. It cannot see the HTTP and AMQP addresses, or a " +
    "peer port behind a firewall, so also run flowmq config check on each node.",
    "It also warns if the queues exceed their memory budget.",
  ],
  examples: {
    "./flowmq cluster upgrade check -s 10.0.0.1":
      "Run the check with the new executable, before installing it.",
  },

  async answer({ flags }, withCluster) {
    const inspected = await withCluster((client) =>
      inspectPorts(client, flags.server, tlsOf(flags))
    )
      .catch(tooOldResult);
    if ("exitCode" in inspected) return inspected;
    const { health, versions, unsecured } = inspected;
    const old = [...versions.nodesOf.keys()].filter((one) => one !== version);
    const warnings = old.length > 0 || versions.next !== undefined ? memoryWarnings(health) : [];
    const obstacles = [...upgradeProblems(version, health, versions), ...unsecured];
    const needsFullStop = old.some(isTooOld);
    const notes = needsFullStop ? [...FULL_STOP_STEPS] : [
      ...warnings.map((text) => `Warning: ${text}`),
      ...describeUpgradeBlockers(versions),
      ...unsecured.length > 0 ? SECURING_STEPS : [],
    ];
    const [before, newest] = LEVEL_VERSIONS.slice(-2);
    if (!needsFullStop && old.some((one) => compareVersions(one, newest!) < 0)) {
      notes.push(
        `Once all nodes run ${newest} or later, a downgrade to an earlier version is impossible. ` +
          `With --hold-upgrade on one node, all can be downgraded to ${before} until ` +
          "flowmq cluster upgrade finish.",
      );
    }
    if (!needsFullStop && old.length > 0 && isUnavailableDuringRestart(health)) {
      notes.push("The cluster has too few nodes to stay available while one restarts.");
    }
    const isClear = obstacles.length === 0;
    const found = isClear
      ? old.length === 0 ? `all nodes run ${version}` : `ready to upgrade to ${version}`
      : `${formatMany(obstacles.length, "problem")} blocking the upgrade to ${version}:`;
    return {
      json: {
        version,
        isClear,
        obstacles,
        ...(warnings.length > 0 && { warnings }),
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
  summary: "Finalize an upgrade: enable new features and rule out a downgrade",
  synonyms: [
    "upgrade finish",
    "cluster upgrade finalize",
    "cluster upgrade commit",
    "upgrade finalize",
  ],
  description: [
    "Needed only if a node was started with --hold-upgrade, or queues exceed their memory " +
    "budget. Otherwise the upgrade is " +
    "finalized automatically once all nodes run the new version. Finalization is permanent: " +
    "--hold-upgrade has no effect again until the next version adds features. The command is " +
    "idempotent.",
  ],
  flags: {
    lost: integersFlag({
      help: "Do not wait for these unreachable nodes. They can only return with the new version.",
      minimum: 1,
      maximum: NODE_ID_MAX,
    }),
  },
  examples: {
    "flowmq cluster upgrade finish": "Finalize once all nodes are running the new version.",
    "flowmq cluster upgrade finish --lost 3":
      "Finalize without node 3, whose machine is lost. Replace or remove the node afterward.",
  },

  async run({ flags: { lost = [], server, timeout } }, client, { interrupted }) {
    const { health, versions } = await inspectCluster(client, server);
    const invalid = lost.filter((node) =>
      !health.nodes.some(({ id, status }) => id === node && status === undefined)
    );
    if (invalid.length > 0) {
      throw new CommandError(
        `--lost accepts only unreachable nodes of this cluster, not ${
          formatNodeIds(invalid)
        }: flowmq cluster status lists them`,
        ExitCode.refused,
      );
    }
    // Nodes that are joining or leaving are not waited for.
    const changing = versions.delays.some(({ why }) => why === "away")
      ? (await client.cluster.nodes()).filter(({ state }) => state !== "member").map((
        { nodeId },
      ) => nodeId)
      : [];
    const delays = versions.delays.filter(({ node, why }) =>
      why === "too old" || why === "away" && !lost.includes(node) && !changing.includes(node)
    );
    if (delays.length > 0) {
      const blocked = { ...versions, delays };
      throw new CommandError(
        [...describeUpgradeBlockers(blocked), lostNodeAdvice(blocked) ?? []].flat().join(" "),
        ExitCode.refused,
      );
    }
    await coreOf(client).shards.request(
      "finish the upgrade",
      { kind: "finishUpgrade", ...(lost.length > 0 && { lost }) },
      {},
    );
    const { next, level } = versions;
    if (next === undefined) {
      return {
        json: { featureLevel: level },
        text: `nothing to finalize: the cluster is at feature level ${level}`,
      };
    }
    if (lost.length > 0) {
      return {
        json: { featureLevel: next, lost },
        text:
          `the upgrade to feature level ${next} is final: now take out ${formatNodeIds(lost)} ` +
          "with flowmq cluster replace or remove",
      };
    }
    const endMs = performance.now() + timeout;
    while (((await inspectCluster(client, server)).versions.level ?? 0) < next) {
      if (performance.now() > endMs) {
        throw new CommandError(
          `the upgrade is final, but not all shards have reached feature level ${next} yet: flowmq cluster status shows why`,
          ExitCode.unreachable,
        );
      }
      await sleep(POLL_MS, interrupted);
      interrupted.throwIfAborted();
    }
    return { json: { featureLevel: next }, text: `the cluster is now at feature level ${next}` };
  },
});

export const upgradeCommands = [clusterUpgradeCheck, clusterUpgradeFinish];
