/**
 * `flowmq cluster status`.
 *
 * @module
 */

import type { Client, ClusterNode, NodeStatus } from "../../../mod.ts";
import { adminsEndAtMs } from "../../../queue/tables/access.ts";
import { adminNote } from "../../messages/access_notes.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import {
  type ClusterHealth,
  healthOf,
  type NodeHealth,
  type NodeState,
} from "../../../http/common/cluster_health.ts";
import {
  type ClusterVersions,
  describeDelays,
  describeVersions,
  versionsOf,
} from "../../messages/cluster_versions.ts";
import { viewNodes } from "../../messages/cluster_view.ts";
import { changeLine } from "../../messages/member_changes.ts";
import { namesOf } from "../../messages/node_names.ts";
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

/** When certificates are to be renewed: so many days before the first one ends. */
const fewDays = 14;

/** When somebody has to hear that the last admin's token ends: so many days before. */
const adminDays = 30;

/** A clock that is further from the time of the cluster gets a remark. */
const clockToleranceMs = 1_000;

/** Nodes in these states serve clients, more or less. */
const upStates: ReadonlySet<NodeState> = new Set(["up", "catching up", "no leader", "starting"]);

/** By shard: the highest commit index that any node reports. Nodes lag behind that. */
function commitIndexes({ nodes }: ClusterHealth): Map<number, number> {
  const highest = new Map<number, number>();
  for (const { status } of nodes) {
    for (const { id, commitIndex } of status?.shards ?? []) {
      highest.set(id, Math.max(commitIndex, highest.get(id) ?? 0));
    }
  }
  return highest;
}

function jsonOf(
  clusterId: string,
  health: ClusterHealth,
  members: readonly ClusterNode[],
  { level, delays }: ClusterVersions,
): object[] {
  const commits = commitIndexes(health);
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
      version: status.version,
      peerAddress: status.peerAddress,
      uptimeMs: status.uptimeMs,
      memoryBytes: status.memoryBytes,
      diskFreeBytes: status.diskFreeBytes,
      isDiskLow: status.isDiskLow,
      clockAheadMs: status.clockAheadMs,
      isExposed: status.isExposed,
      failedLogins: status.failedLogins,
      certificateEndsAtMs: status.certificateEndsAtMs,
      waitsFor: status.waitsFor,
      split: status.split,
      featureLevelMax: status.featureLevelMax,
      peers: status.peers,
      shards: status.shards.map((shard) => ({
        ...shard,
        lag: Math.max(0, commits.get(shard.id)! - shard.appliedIndex),
      })),
    }),
  }));
}

/** One row for each shard of a node; the node's own cells in its first row only. */
function rowsOf(
  node: NodeHealth,
  member: ClusterNode | undefined,
  commits: ReadonlyMap<number, number>,
  paint: Paint,
): string[][] {
  const { id, address, status, state } = node;
  const states = [paintState(state, paint), ...traitsOf(node, member)].join(", ");
  const head = [String(id), address ?? "unknown", states];
  if (status === undefined) return [head];
  return status.shards.map((shard, i) => {
    const lag = Math.max(0, commits.get(shard.id)! - shard.appliedIndex);
    const own = i > 0 ? ["", "", "", "", "", ""] : [
      ...head,
      formatMs(status.uptimeMs),
      formatBytes(status.memoryBytes),
      paintRoom(status, paint),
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

/** What there is to know of a member besides how it is. */
function traitsOf({ hasVote }: NodeHealth, member: ClusterNode | undefined): string[] {
  if (member === undefined) return [];
  const { state, isDrained } = member;
  if (state !== "member") return [state];
  return [...(isDrained ? ["drained"] : []), ...(hasVote ? [] : ["no vote"])];
}

function paintState(state: NodeState, paint: Paint): string {
  if (state === "up") return paint.green(state);
  return state === "down" || state === "cut off" ? paint.red(state) : paint.yellow(state);
}

function paintRoom({ diskFreeBytes, isDiskLow }: NodeStatus, paint: Paint): string {
  const room = diskFreeBytes === null ? "unknown" : formatBytes(diskFreeBytes);
  return isDiskLow ? paint.red(room) : room;
}

function paintRole(role: string, paint: Paint): string {
  return role === "leader" ? paint.bold(role) : role === "learner" ? paint.yellow(role) : role;
}

/** Nodes without which a new cluster cannot begin. */
function missingNodes({ nodes }: ClusterHealth): number[] {
  // A node with a new disk also waits, but a node that serves proves that the cluster exists.
  if (nodes.some(({ status }) => status !== undefined && status.waitsFor === undefined)) return [];
  return [...new Set(nodes.flatMap(({ status }) => status?.waitsFor ?? []))];
}

/** Explains how to resolve a split that `flowmq cluster recover` has caused. */
function splitRemarks({ nodes }: ClusterHealth): string[] {
  const splits = nodes.flatMap(({ status }) => status?.split ?? []);
  if (splits.length === 0) return [];
  const ids = [...new Set(splits.flatMap((split) => split.nodes))].sort((a, b) => a - b);
  const others = namesOf(ids);
  const was = ids.length === 1 ? "was" : "were";
  if (splits.some(({ areBothRecovered }) => areBothRecovered)) {
    return [
      `There are two clusters: ${others} ${was} recovered separately.`,
      "Each may hold messages that the other lacks. Save the messages of one (flowmq export), stop its nodes, and add " +
      "them to the other with an empty directory and --join.",
    ];
  }
  return [
    splits.every(({ isRecovered }) => isRecovered)
      ? `There are two clusters: this one was recovered without ${others}, which ${was} not lost.`
      : `There are two clusters: ${others} ${was} recovered without the other nodes, which were not lost.`,
    "Each may hold messages that the other lacks. To keep the original cluster, if it still has a majority: save the messages of the recovered one " +
    "(flowmq export), stop its nodes, move their data directories aside, and start them as before.",
  ];
}

/** Nodes that run without their data, if the remaining ones are too few to elect a leader. */
function blockingEmptyNodes({ nodes }: ClusterHealth): number[] {
  const voters = nodes.filter(({ hasVote }) => hasVote);
  const empty = voters.filter(({ status }) =>
    status?.shards.some(({ role, lastIndex }) => role === "learner" && lastIndex === 0)
  );
  return empty.length >= voters.length / 2 ? empty.map(({ id }) => id) : [];
}

/** Names the way out when a majority does not answer, or has lost its data. */
function quorumRemarks(health: ClusterHealth): string[] {
  const { nodes, leaderless } = health;
  const empty = leaderless === 0 ? [] : blockingEmptyNodes(health);
  if (empty.length > 0) {
    return [
      `The data of ${
        namesOf(empty)
      } is lost. An empty node cannot vote, so no leader can be elected.`,
      `If the original disks exist, restart with them. Otherwise stop ${namesOf(empty)}, run ` +
      "flowmq cluster recover DIR on a surviving node, then add the stopped nodes with a new directory and --join.",
    ];
  }
  const answering = nodes.filter(({ status }) => status !== undefined).length;
  if (leaderless === 0 || answering > nodes.length / 2 || missingNodes(health).length > 0) {
    return [];
  }
  return [
    "The cluster resumes when a majority of its nodes is back. Only if they are permanently lost, run on a surviving " +
    "node: flowmq cluster recover DIR",
  ];
}

/** Says what is wrong with some nodes, and what to do. */
function remarks(health: ClusterHealth): string[] {
  const { nodes, gaps } = health;
  const lines: string[] = [];
  const missing = missingNodes(health);
  if (missing.length > 0) {
    lines.push(
      `A new cluster begins when all of its nodes are there: start ${namesOf(missing)}.`,
    );
  }
  const cutOff = idsOf(nodes, "cut off");
  if (cutOff.length > 0) {
    const [verb, it] = cutOff.length === 1 ? ["takes", "it"] : ["take", "them"];
    lines.push(
      `${
        capital(namesOf(cutOff))
      } ${verb} no part, as a leader does not hear from ${it}. Stop no other node before ` +
        "that is mended.",
    );
  }
  const unseen = idsOf(nodes, "no answer");
  const alone = idsOf(nodes, "no leader");
  if (unseen.length > 0 && alone.length > 0) {
    lines.push(
      `Perhaps ${namesOf(unseen)} ${unseen.length === 1 ? "is" : "are"} well, and ${
        namesOf(alone)
      } cut off: ` +
        "-s HOST:PORT asks another node.",
    );
  }
  for (const { nodes: pair, obstacle } of gaps) {
    lines.push(`${capital(namesOf(pair))} are not connected with each other.`);
    if (obstacle !== undefined) lines.push(`${obstacle}.`);
  }
  for (const { state, obstacle } of nodes) {
    if (state !== "up" && obstacle !== undefined) lines.push(`${obstacle}.`);
  }
  for (const { id, status } of nodes) {
    const { clockAheadMs = 0 } = status ?? {};
    if (Math.abs(clockAheadMs) <= clockToleranceMs) continue;
    const where = clockAheadMs > 0 ? "ahead of" : "behind";
    lines.push(
      `The clock of node ${id} is ${
        formatMs(Math.abs(clockAheadMs))
      } ${where} what the nodes agree on: ` +
        "set it right. Until then messages and schedules do not follow it.",
    );
  }
  if (nodes.some(({ status }) => status?.isExposed)) {
    lines.push(
      "Whoever reaches the cluster can read and change every queue: flowmq user add NAME --allow admin ends that.",
    );
  }
  return [...new Set([...lines, ...wayRemarks(nodes)])];
}

/** The nodes as they are written down. Without a leader nobody knows, and older versions do not tell. */
async function membersOf(
  client: Client,
  { leaderless }: ClusterHealth,
): Promise<readonly ClusterNode[]> {
  return leaderless > 0 ? [] : await client.nodes().catch(() => []);
}

/** Says which nodes come and go, lead nothing or have no vote, and what that means. */
function memberRemarks(members: readonly ClusterNode[], { nodes }: ClusterHealth): string[] {
  const lines = members.filter(({ state }) => state !== "member")
    .map((node) => `${capital(changeLine(node))}.`);
  for (const { nodeId, isDrained } of members) {
    if (!isDrained) continue;
    lines.push(
      `Node ${nodeId} is drained: flowmq cluster drain ${nodeId} --end lets it lead again.`,
    );
  }
  const isMember = (id: number) =>
    members.some((one) => one.nodeId === id && one.state === "member");
  for (const { id } of nodes.filter(({ id, hasVote }) => !hasVote && isMember(id))) {
    lines.push(`Node ${id} has no vote: one vote more would not let one more node fail.`);
  }
  if (members.length === 2) {
    lines.push("Both nodes are needed: with a third one (flowmq cluster add), one may fail.");
  }
  return lines;
}

/** Says which nodes clients cannot reach from here, and why. */
function wayRemarks(nodes: readonly NodeHealth[]): string[] {
  const refused = nodes.flatMap(({ id, address, refusal }) =>
    refusal === undefined ? [] : [`From here nobody can use node ${id} at ${address}: ${refusal}.`]
  );
  const hidden = nodes.filter(({ status, isReachable, refusal }) =>
    status !== undefined && !isReachable && refusal === undefined
  );
  if (hidden.length === 0) return refused;
  const places = hidden.map(({ address }) => address ?? "an unknown address").join(", ");
  return [
    ...refused,
    `From here nobody reaches ${
      namesOf(hidden.map(({ id }) => id))
    } at ${places}: other nodes pass on what ` +
    "clients ask of it. With flowmq serve --advertise a node names the address that clients use.",
  ];
}

/** Says which node's certificate ends first, and when; nothing where there are none. */
function firstEnd({ nodes }: ClusterHealth, nowMs: number): string[] {
  const [first] = nodes
    .flatMap(({ id, status }) => {
      const endsAtMs = status?.certificateEndsAtMs;
      return endsAtMs === undefined ? [] : [{ id, days: Math.floor((endsAtMs - nowMs) / dayMs) }];
    })
    .sort((a, b) => a.days - b.days);
  if (first === undefined) return [];
  const { id, days } = first;
  const what = `The certificate of node ${id}`;
  const advice = "flowmq secure renew makes new ones";
  if (days < 0) return [`${what} has ended: ${advice}.`];
  const left = formatMany(days, "day");
  return [`${what} is the first to end, in ${left}${days > fewDays ? "" : `: ${advice}`}.`];
}

/**
 * Says when the last token of an admin ends, if that is soon. Only admins are told who the users are, and a cluster
 * that is not well may take long to answer.
 */
async function adminsEnd({ users }: Client, { isWell }: ClusterHealth): Promise<string[]> {
  const all = isWell ? await users.list().catch(() => []) : [];
  const isSoon = all.length > 0 && adminsEndAtMs(all) < Date.now() + adminDays * dayMs;
  return isSoon ? [`${adminNote(all)}.`] : [];
}

function idsOf(nodes: readonly NodeHealth[], state: NodeState): number[] {
  return nodes.filter((node) => node.state === state).map(({ id }) => id);
}

function capital(text: string): string {
  return text[0]!.toUpperCase() + text.slice(1);
}

function summary(clusterId: string, health: ClusterHealth, paint: Paint): string {
  const { nodes, leaderless, spare, isWell } = health;
  const up = nodes.filter(({ state }) => upStates.has(state)).length;
  const needed = Math.floor(nodes.length / 2) + 1;
  const others = nodes.every(({ state }) => state === "up") ? "" : "other ";
  const may = spare === 0
    ? `no ${others}node may fail`
    : `${formatMany(spare, `${others}node`)} may fail`;
  const isBegun = missingNodes(health).length === 0;
  const state = !isBegun
    ? paint.red("and the cluster has not begun yet")
    : leaderless > 0 && up < needed
    ? paint.red(`no quorum: ${needed} nodes are needed`)
    : leaderless > 0
    ? paint.red(`${formatMany(leaderless, "shard")} without a leader`)
    : isWell
    ? paint.green(may)
    : paint.yellow(may);
  const starting = idsOf(nodes, "starting").length;
  const learning = idsOf(nodes, "catching up").length;
  const unready = (isBegun && starting > 0 ? `, ${starting} of them starting` : "") +
    (learning > 0 ? `, ${learning} of them catching up` : "");
  const low = nodes.filter(({ status }) => status?.isDiskLow).map(({ id }) => id);
  const noRoom = low.length === 0
    ? ""
    : paint.red(`, nearly full: the disk of node ${low.join(", ")}`);
  return `cluster ${clusterId}: ${up} of ${
    formatMany(nodes.length, "node")
  } up${unready}, ${state}${noRoom}`;
}

export const clusterStatus = clusterCommand({
  name: "cluster status",
  summary: "Ask every node how it is, and show who leads and who lags",
  synonyms: ["status", "cluster info", "cluster ls", "cluster nodes"],
  description: [
    "The exit code is 0 when every node takes part in every shard, and 1 otherwise, so that a script can wait for " +
    "a healthy cluster before it stops the next node. What counts is what the leaders say: a node that answers " +
    "here, and not to them, is cut off. Lag is how many committed entries a node has yet to apply. With less free on the disks of a majority than their " +
    "reserve (flowmq serve --disk-reserve-bytes), publishes are refused until there is room. A learner is a node whose disk was replaced or " +
    "damaged, and that gets everything from the others; then it has a vote again.",
  ],
  positionals: [],
  examples: {
    "flowmq cluster status": "A table.",
    "until flowmq cluster status; do sleep 1; done": "Wait for all nodes.",
  },

  async answer({ flags }, ask, { stdout: { paint } }) {
    const { clusterId, health, members, ends } = await ask(async (client) => {
      const { clusterId, nodes } = await client.metadata();
      const health = healthOf(await viewNodes(client, nodes, flags.server));
      const [members, ends] = await Promise.all([
        membersOf(client, health),
        adminsEnd(client, health),
      ]);
      return { clusterId, health, members, ends };
    });
    const commits = commitIndexes(health);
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
        return rowsOf(node, member, commits, paint);
      }),
      paint.dim,
    );
    const upgrade = missingNodes(health).length > 0 ? [] : describeDelays(versions);
    const notes = [
      ...splitRemarks(health),
      ...remarks(health),
      ...quorumRemarks(health),
      ...memberRemarks(members, health),
      ...upgrade,
      ...firstEnd(health, Date.now()),
      ...ends,
    ];
    return {
      json: jsonOf(clusterId, health, members, versions),
      text: [
        summary(clusterId, health, paint),
        ...(versions.nodesOf.size > 0 ? [describeVersions(versions)] : []),
        "",
        ...table,
        ...(notes.length > 0 ? ["", ...notes] : []),
      ],
      exitCode: health.isWell && splitRemarks(health).length === 0 ? ExitCode.ok : ExitCode.failed,
    };
  },
});
