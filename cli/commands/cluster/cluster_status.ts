/**
 * `flowmq cluster status`.
 *
 * @module
 */

import type { Client, ClusterNode, NodeStatus } from "../../../mod.ts";
import { adminTokensOf, lastAdminExpiryMs } from "../../../server/queue/tables/access.ts";
import { adminLockoutWarning } from "../../messages/access_warnings.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import {
  type ClusterHealth,
  healthOf,
  type NodeHealth,
  type NodeState,
} from "../../../lib/health/cluster_health.ts";
import { overdueAtMs } from "../../../lib/health/expiry.ts";
import { capitalize, type Finding, findingsOf } from "../../../lib/health/findings.ts";
import { blockedOwners } from "../../../lib/health/quotas.ts";
import { marginOf } from "../../../lib/health/quorum.ts";
import {
  type ClusterVersions,
  describeUpgradeBlockers,
  describeVersions,
  versionsOf,
} from "../../messages/cluster_versions.ts";
import { viewNodes } from "../../messages/cluster_view.ts";
import { changeLine } from "../../messages/member_changes.ts";
import { formatNodeIds } from "../../../lib/text/counts.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import {
  formatBytes,
  formatCount,
  formatMany,
  formatMs,
  formatTable,
  right,
} from "../../terminal/format.ts";
import type { Paint } from "../../terminal/terminal.ts";

const dayMs = 86_400_000;

/** Warn this many days before the last admin token expires. */
const adminExpiryWarningDays = 30;

/** Nodes in these states count as up, even if degraded. */
const upStates: ReadonlySet<NodeState> = new Set([
  "up",
  "catching up",
  "halted",
  "no leader",
  "starting",
]);

/** The number of entries that a replica has yet to apply, of those that any node has committed. */
function lagOf(
  { id, appliedIndex }: NodeStatus["shards"][number],
  { nodes }: ClusterHealth,
): number {
  const replicas = nodes.flatMap(({ status }) => status?.shards.find((one) => one.id === id) ?? []);
  return Math.max(0, ...replicas.map(({ commitIndex }) => commitIndex - appliedIndex));
}

function jsonOf(
  clusterId: string,
  health: ClusterHealth,
  members: readonly ClusterNode[],
  { level, delays }: ClusterVersions,
): object[] {
  return health.nodes.map(({ id, address, isReachable, status, state, obstacle, hasVote }) => ({
    clusterId,
    node: id,
    address,
    up: upStates.has(state),
    reachable: isReachable,
    state,
    obstacle,
    ...memberJson(members.find(({ nodeId }) => nodeId === id), hasVote),
    clusterFeatureLevel: level,
    delaysUpgrade: delays.find(({ node }) => node === id)?.why,
    ...(status === undefined ? {} : {
      clusterUid: status.clusterUid,
      version: status.version,
      peerAddress: status.peerAddress,
      uptimeMs: status.uptimeMs,
      memoryBytes: status.memoryBytes,
      memoryLimitBytes: status.memoryLimitBytes,
      isMemoryLow: status.isMemoryLow,
      stateBytes: status.stateBytes,
      stateBytesMax: status.stateBytesMax,
      diskFreeBytes: status.diskFreeBytes,
      isDiskLow: status.isDiskLow,
      blocked: blockedOwners([status]),
      quotas: status.quotas,
      clockAheadMs: status.clockAheadMs,
      isExposed: status.isExposed,
      isPeerPortOpen: status.isPeerPortOpen,
      failedLogins: status.failedLogins,
      certificateEndsAtMs: status.certificateEndsAtMs,
      certificateOverdueAtMs: status.certificateOverdueAtMs,
      waitsFor: status.waitsFor,
      split: status.split,
      featureLevelMax: status.featureLevelMax,
      peers: status.peers,
      shards: status.shards.map((shard) => ({ ...shard, lag: lagOf(shard, health) })),
    }),
  }));
}

/** Returns one row per shard of a node. Only the first row has the node's own columns. */
function rowsOf(
  node: NodeHealth,
  member: ClusterNode | undefined,
  health: ClusterHealth,
  paint: Paint,
): string[][] {
  const { id, address, status, state } = node;
  const states = [paintState(state, paint), ...membershipLabels(node, member)].join(", ");
  const head = [String(id), address ?? "unknown", states];
  if (status === undefined) return [head];
  return status.shards.map((shard, i) => {
    const lag = lagOf(shard, health);
    const own = i > 0 ? ["", "", "", "", "", ""] : [
      ...head,
      formatMs(status.uptimeMs),
      formatBytes(status.memoryBytes),
      paintFreeSpace(status, paint),
    ];
    return [
      ...own,
      String(shard.id),
      paintRole(shard.role, paint),
      formatCount(shard.term),
      formatCount(shard.commitIndex),
      formatCount(shard.appliedIndex),
      lag === 0 ? "0" : paint.yellow(formatCount(lag)),
      formatBytes(shard.logBytes),
    ];
  });
}

function memberJson(member: ClusterNode | undefined, hasVote: boolean): object {
  if (member === undefined) return {};
  const { state: membership, shardsLeft, isDrained } = member;
  return { membership, shardsLeft, isDrained, hasVote };
}

/** Returns the membership labels that follow a node's health state. */
function membershipLabels({ hasVote }: NodeHealth, member: ClusterNode | undefined): string[] {
  if (member === undefined) return [];
  const { state, isDrained } = member;
  if (state !== "member") return [state];
  return [...(isDrained ? ["drained"] : []), ...(hasVote ? [] : ["non-voter"])];
}

function paintState(state: NodeState, paint: Paint): string {
  if (state === "up") return paint.green(state);
  if (state === "no answer") return paint.yellow("unreachable");
  return ["down", "cut off", "halted"].includes(state) ? paint.red(state) : paint.yellow(state);
}

function paintFreeSpace({ diskFreeBytes, isDiskLow }: NodeStatus, paint: Paint): string {
  const freeSpace = diskFreeBytes === null ? "unknown" : formatBytes(diskFreeBytes);
  return isDiskLow ? paint.red(freeSpace) : freeSpace;
}

function paintRole(role: string, paint: Paint): string {
  return role === "leader" ? paint.bold(role) : role === "learner" ? paint.yellow(role) : role;
}

/** Warns if remote clients or peers can connect without authentication. */
function openAccessNotes({ nodes }: ClusterHealth): string[] {
  const open = nodes.filter(({ status }) => status?.isPeerPortOpen).map(({ id }) => id);
  const peerNote = `The peer port of ${formatNodeIds(open)} is open: anyone who reaches it can ` +
    "take a member's place. It closes once all nodes have the same --peer-secret-file, or their " +
    "folder from flowmq secure init";
  return [...open.length > 0 ? [peerNote] : [], ...openClientNotes(nodes)];
}

/** A starting node serves no queue and has not loaded the users, so it does not count. */
export function openClientNotes(nodes: readonly Pick<NodeHealth, "state" | "status">[]): string[] {
  if (!nodes.some(({ state, status }) => status?.isExposed && state !== "starting")) return [];
  return [
    "Any client that reaches the cluster can read and change every queue. Require authentication with: flowmq user add NAME --allow admin",
  ];
}

/** Returns the committed membership. Empty if a shard has no leader, or the request fails. */
async function membersOf(
  client: Client,
  { leaderless }: ClusterHealth,
): Promise<readonly ClusterNode[]> {
  return leaderless.length > 0 ? [] : await client.cluster.nodes().catch(() => []);
}

/** Describes joining, leaving, drained and non-voting nodes, and the consequences. */
function membershipNotes(members: readonly ClusterNode[], { nodes }: ClusterHealth): string[] {
  const lines = members.filter(({ state }) => state !== "member")
    .map((node) => `${capitalize(changeLine(node))}.`);
  for (const { nodeId, isDrained } of members) {
    if (!isDrained) continue;
    lines.push(
      `Node ${nodeId} is drained: flowmq cluster drain ${nodeId} --end lets it lead again.`,
    );
  }
  const isMember = (id: number) =>
    members.some((one) => one.nodeId === id && one.state === "member");
  for (const { id } of nodes.filter(({ id, hasVote }) => !hasVote && isMember(id))) {
    lines.push(`Node ${id} is a non-voter: another voter would add no fault tolerance.`);
  }
  if (members.length === 2) {
    lines.push(
      "A two-node cluster cannot tolerate a failure. Add a third node with flowmq cluster add.",
    );
  }
  return lines;
}

/** Lists the nodes that clients cannot reach from this machine, with the reason. */
function reachabilityNotes(nodes: readonly NodeHealth[]): string[] {
  const refused = nodes.flatMap(({ id, address, refusal }) =>
    refusal === undefined
      ? []
      : [`Node ${id} at ${address} is unusable from this machine: ${refusal}.`]
  );
  const unreachable = nodes.filter(({ status, isReachable, refusal }) =>
    status !== undefined && !isReachable && refusal === undefined
  );
  if (unreachable.length === 0) return refused;
  const places = unreachable.map(({ address }) => address ?? "an unknown address").join(", ");
  return [
    ...refused,
    `This machine cannot reach ${
      formatNodeIds(unreachable.map(({ id }) => id))
    } at ${places}, so other ` +
    "nodes forward its requests. Set the address for clients with flowmq serve --advertise.",
  ];
}

/** Reports which certificate expires first, and when. */
function certificateExpiryNotes({ nodes }: ClusterHealth, nowMs: number): string[] {
  const [first] = nodes
    .flatMap(({ id, status }) => {
      const endsAtMs = status?.certificateEndsAtMs;
      return endsAtMs === undefined ? [] : [{ id, days: Math.floor((endsAtMs - nowMs) / dayMs) }];
    })
    .sort((a, b) => a.days - b.days);
  if (first === undefined) return [];
  const { id, days } = first;
  return [`The certificate of node ${id} is the first to expire, in ${formatMany(days, "day")}.`];
}

/**
 * Warns if the last admin token expires soon. Best effort: only admins can list users, and an
 * unhealthy cluster is skipped because it may be slow to respond.
 */
async function checkAdminExpiry(
  { users }: Client,
  { isHealthy }: ClusterHealth,
): Promise<{ readonly notes: string[]; readonly isOverdue: boolean }> {
  const all = isHealthy ? await users.list().catch(() => []) : [];
  const isSoon = all.length > 0 &&
    lastAdminExpiryMs(all) < Date.now() + adminExpiryWarningDays * dayMs;
  const isOverdue = isSoon && adminTokensOf(all)
    .every(({ createdAtMs, endsAtMs = Infinity }) =>
      overdueAtMs(createdAtMs, endsAtMs) <= Date.now()
    );
  return { notes: isSoon ? [`${adminLockoutWarning(all)}.`] : [], isOverdue };
}

function idsOf(nodes: readonly NodeHealth[], state: NodeState): number[] {
  return nodes.filter((node) => node.state === state).map(({ id }) => id);
}

/** The findings that the first line mentions. */
const HEADLINES: readonly [Finding["kind"], string][] = [
  ["diskFull", "disk shares full"],
  ["corruptSegment", "corrupt log"],
  ["memoryFull", "memory full"],
  ["quarantined", "quarantine in effect"],
  ["blocked", "some clients blocked"],
  ["schedulesLate", "schedules late"],
];

function summary(clusterId: string, health: ClusterHealth, paint: Paint): string {
  const { nodes, leaderless, missing, electorate, faultTolerance, isHealthy } = health;
  const up = nodes.filter(({ state }) => upStates.has(state)).length;
  const more = nodes.every(({ state }) => state === "up") ? "" : "more ";
  const tolerance = faultTolerance === 0
    ? `tolerates no ${more}node failures`
    : `tolerates ${formatMany(faultTolerance, `${more}node failure`)}`;
  const isBootstrapped = missing.length === 0;
  const state = !isBootstrapped
    ? paint.red("waiting to bootstrap")
    : idsOf(nodes, "halted").length > 0
    ? paint.red(`a shard is halted on node ${idsOf(nodes, "halted").join(", ")}`)
    : leaderless.length > 0 && marginOf(electorate) < 0
    ? paint.red(`no quorum: ${electorate.needed} nodes are needed`)
    : leaderless.length > 0
    ? paint.red(`${formatMany(leaderless.length, "shard")} without a leader`)
    : isHealthy
    ? paint.green(tolerance)
    : paint.yellow(tolerance);
  const starting = idsOf(nodes, "starting").length;
  const catchingUp = idsOf(nodes, "catching up").length;
  const unready = (isBootstrapped && starting > 0 ? `, ${starting} of them starting` : "") +
    (catchingUp > 0 ? `, ${catchingUp} of them catching up` : "");
  const low = nodes.filter(({ status }) => status?.isDiskLow).map(({ id }) => id);
  const lowDiskText = low.length === 0
    ? ""
    : paint.red(`, disk nearly full on node ${low.join(", ")}`);
  return `cluster ${clusterId}: ${up} of ${
    formatMany(nodes.length, "node")
  } up${unready}, ${state}${lowDiskText}`;
}

export const clusterStatus = clusterCommand({
  name: "cluster status",
  summary: "Show node health, shard leaders and replication lag",
  synonyms: ["status", "cluster info", "cluster ls", "cluster nodes"],
  description: [
    "The exit code is 0 if every node is replicating every shard, no data is corrupt or lost, " +
    "and no recovery has left a second cluster, and 1 otherwise. A script can use it to wait for a healthy cluster " +
    "before stopping the next node. Health is judged by the leaders: a node that responds to " +
    "this command but not to them is cut off.",
    "The exit code is also 1 in the last 7 days of a node's certificate, or in the last eighth " +
    "of its validity if that is shorter. For admins, the same applies to the last admin token.",
    "Lag is the number of committed entries that a node has yet to apply. Publishes are " +
    "rejected while a majority of the nodes has less free disk space than the reserve " +
    "(flowmq serve --disk-reserve-bytes). A learner is a node that is catching up after its " +
    "disk was replaced or damaged. It votes again once it has caught up.",
    "The cluster ID is derived from the initial members and shard count, so unrelated clusters " +
    "can have the same one. The uid is random, and tells them apart.",
  ],
  examples: {
    "flowmq cluster status": "Show all nodes and shards.",
    "until flowmq cluster status; do sleep 1; done": "Wait until the cluster is healthy.",
  },

  async run({ flags }, client, { stdout: { paint } }) {
    const { clusterId, nodes } = await client.cluster.metadata();
    const health = healthOf(await viewNodes(client, nodes, flags.server));
    const [members, adminExpiry] = await Promise.all([
      membersOf(client, health),
      checkAdminExpiry(client, health),
    ]);
    const versions = versionsOf(health.nodes);
    const table = formatTable(
      [
        ...["node", "address", "state"],
        ...right("uptime", "memory", "disk free", "shard"),
        "role",
        ...right("term", "commit", "applied", "lag", "log"),
      ],
      health.nodes.flatMap((node) => {
        const member = members.find(({ nodeId }) => nodeId === node.id);
        return rowsOf(node, member, health, paint);
      }),
      paint.dim,
    );
    const upgrade = health.missing.length > 0 ? [] : describeUpgradeBlockers(versions);
    const findings = findingsOf(health, Date.now());
    const uid = health.nodes.find(({ status }) => status?.clusterUid)?.status?.clusterUid;
    const notes = [
      ...findings.map(({ message }) => message),
      ...openAccessNotes(health),
      ...reachabilityNotes(health.nodes),
      ...membershipNotes(members, health),
      ...upgrade,
      ...findings.some(({ kind }) => kind === "certificate")
        ? []
        : certificateExpiryNotes(health, Date.now()),
      ...adminExpiry.notes,
    ];
    const isOverdue = adminExpiry.isOverdue ||
      findings.some(({ kind, severity }) => kind === "certificate" && severity === "critical");
    return {
      json: jsonOf(clusterId, health, members, versions),
      text: [
        summary(clusterId, health, paint) +
        HEADLINES.filter(([kind]) => findings.some((one) => one.kind === kind))
          .map(([, text]) => paint.red(`, ${text}`)).join("") +
        (isOverdue ? paint.red(", renewal overdue") : ""),
        ...(versions.nodesOf.size > 0 ? [describeVersions(versions)] : []),
        ...(uid === undefined ? [] : [`uid ${uid}`]),
        "",
        ...table,
        ...(notes.length > 0 ? ["", ...notes] : []),
      ],
      exitCode: health.isHealthy && !isOverdue ? ExitCode.ok : ExitCode.failed,
    };
  },
});
