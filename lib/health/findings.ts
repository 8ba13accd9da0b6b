/**
 * The problems of a cluster, each with its fix. `flowmq cluster status`, `flowmq top` and the
 * dashboard show this list.
 *
 * @module
 */

import type { Verdict } from "../../format/resources.ts";
import { formatMany, formatNodeIds } from "../text/counts.ts";
import { writeDuration } from "../text/times.ts";
import type { NodeInfo, NodeStatus, ShardStatus } from "../wire/mod.ts";
import { type ClusterHealth, leaderOf, type NodeHealth, type NodeState } from "./cluster_health.ts";
import { corruptionProblems, describeSetAside } from "./corruption.ts";
import { dataLossFindings } from "./data_loss.ts";
import { haltProblems, partialRepairProblems, quarantineProblems } from "./halted_shards.ts";
import { jobMemoryWarnings } from "./job_memory.ts";
import { marginOf } from "./quorum.ts";
import { blockedOwners, describeBlocked, scaledQuotaProblems } from "./quotas.ts";
import { transitProblems } from "./transit.ts";
import { diskProblems } from "./disk.ts";
import { memoryProblems } from "./memory.ts";
import { critical, type Finding, warning } from "./finding.ts";

export type { Finding };

const DAY_MS = 86_400_000;

/** A certificate that expires within this time should have been renewed. */
const CERTIFICATE_WARNING_MS = 14 * DAY_MS;

const CLOCK_TOLERANCE_MS = 1_000;

/** Lists the problems of a cluster, the critical ones first. */
export function findingsOf(health: ClusterHealth, nowMs: number): Finding[] {
  const { nodes, gaps, missing } = health;
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  // An election or a recovery would not help a halted shard.
  const leaderless = health.leaderless.filter((shard) =>
    !statuses.some(({ shards }) => shards[shard]?.failedEntry && shards[shard].isHalted)
  );
  const all = [
    ...splitFindings(nodes),
    ...dataLossFindings(statuses),
    ...haltProblems(statuses),
    ...partialRepairProblems(health).map((message) => critical("partialRepair", message)),
    ...quarantineProblems(statuses).map((message) => critical("quarantined", message)),
    ...corruptionProblems(statuses).map((message) => critical("corruptSegment", message)),
    ...missing.length === 0
      ? [...leaderFindings(leaderless), ...quorumFindings({ ...health, leaderless })]
      : [
        critical(
          "bootstrap",
          "A new cluster bootstraps once all its initial members are running: " +
            `start ${formatNodeIds(missing)}.`,
        ),
      ],
    ...nodes.filter(({ id }) => !missing.includes(id)).flatMap((one) => stateFindings(one, health)),
    ...gaps.map(({ nodes: pair }) =>
      warning("disconnected", `${capitalize(formatNodeIds(pair))} are not connected to each other.`)
    ),
    ...connectionErrorFindings(health),
    ...nodes.flatMap((node) => resourceFindings(node, nowMs)),
    ...diskProblems(statuses),
    ...memoryProblems(statuses),
    ...blockedOwners(statuses).map(blockedFinding),
    ...scaledQuotaProblems(statuses.flatMap(({ quotas = [] }) => quotas))
      .map((message) => warning("quotasScaled", message)),
    ...jobMemoryFindings(statuses),
    ...transitFindings(statuses),
    ...statuses.flatMap(({ shards }) => shards.flatMap(scheduleFindings)),
  ];
  return all.sort((a, b) => Number(b.severity === "critical") - Number(a.severity === "critical"));
}

/**
 * Lists the problems that the cluster map alone shows, for users who cannot read the status of
 * nodes because they lack the `monitor` permission.
 */
export function findingsOfMap(
  nodes: readonly NodeInfo[],
  leaderless: readonly number[],
): Finding[] {
  const unreachable = nodes.filter(({ connected }) => !connected);
  return [...leaderFindings(leaderless), ...unreachable.map((one) => downFinding(one, leaderless))];
}

export function blockedFinding(verdict: Verdict): Finding {
  return { ...critical("blocked", describeBlocked(verdict)), verdict };
}

function splitFindings(nodes: readonly NodeHealth[]): Finding[] {
  const splits = nodes.flatMap(({ status }) => status?.split ?? []);
  if (splits.length === 0) return [];
  const ids = [...new Set(splits.flatMap((split) => split.nodes))].sort((a, b) => a - b);
  const others = formatNodeIds(ids);
  const was = ids.length === 1 ? "was" : "were";
  const areBothRecovered = splits.some(({ areBothRecovered }) => areBothRecovered);
  const cause = areBothRecovered
    ? `${others} ${was} recovered separately`
    : splits.every(({ isRecovered }) => isRecovered)
    ? `this cluster was recovered without ${others}, which ${was} not lost`
    : `${others} ${was} recovered with flowmq cluster recover, although the nodes declared lost still exist`;
  const fix = areBothRecovered
    ? "Export the messages of one (flowmq export), stop its nodes, and add them to the other with an empty " +
      "directory and --join."
    : "To keep the original cluster, if it still has a majority: export the messages of the recovered one " +
      "(flowmq export), stop its nodes, move their data directories aside, and start them as before.";
  const risk = "Each may hold messages that the other lacks.";
  return [critical("split", `There are two clusters: ${cause}. ${risk} ${fix}`)];
}

function leaderFindings(leaderless: readonly number[]): Finding[] {
  if (leaderless.length === 0) return [];
  const ids = leaderless.join(", ");
  const subject = leaderless.length === 1 ? `Shard ${ids} has` : `Shards ${ids} have`;
  const effect = "The affected queues are unavailable until a majority of the voters elects one.";
  return [critical("noLeader", `${subject} no leader. ${effect}`)];
}

function quorumFindings({ nodes, leaderless, electorate }: ClusterHealth): Finding[] {
  if (leaderless.length === 0) return [];
  const { voters, available, needed } = electorate;
  const setAside = nodes.filter(({ status }) =>
    status?.shards.some(({ id, hasSetAside }) => hasSetAside && leaderless.includes(id))
  ).map(({ id }) => id);
  if (setAside.length > 0 && marginOf(electorate) < 0) {
    return [critical("noQuorum", describeSetAside(setAside))];
  }
  const empty = nodes.filter(({ id, status }) =>
    voters.includes(id) &&
    status?.shards.some(({ role, lastIndex }) => role === "learner" && lastIndex === 0)
  ).map(({ id }) => id);
  if (voters.length - empty.length < needed) {
    const names = formatNodeIds(empty);
    return [critical(
      "noQuorum",
      `The data of ${names} is lost. An empty node cannot vote, so no leader can be elected. ` +
        `If the original disks exist, restart with them. Otherwise stop ${names}, run flowmq cluster recover DIR ` +
        "on a surviving node, then add the stopped nodes with a new directory and --join.",
    )];
  }
  const idsIn = (state: NodeState): number[] =>
    nodes.filter((node) => node.state === state).map(({ id }) => id);
  const [unresponsive, withoutLeader] = [idsIn("no answer"), idsIn("no leader")];
  const lost = critical(
    "noQuorum",
    `No quorum: ${available} of ${voters.length} voters available, ${needed} needed. The cluster resumes when a ` +
      "majority is back. Only if the others are permanently lost, run on a surviving node: flowmq cluster recover DIR",
  );
  return [
    ...marginOf(electorate) < 0 ? [lost] : [],
    ...unresponsive.length === 0 || withoutLeader.length === 0 ? [] : [warning(
      "unreachable",
      `${capitalize(formatNodeIds(unresponsive))} may be healthy, and ${
        formatNodeIds(withoutLeader)
      } partitioned ` +
        "from the rest. Check from another node (-s HOST:PORT, or its dashboard).",
    )],
  ];
}

function stateFindings(node: NodeHealth, { leaderless, nodes }: ClusterHealth): Finding[] {
  const { id, state, hasVote } = node;
  switch (state) {
    case "down":
    case "no answer":
      return [downFinding(node, leaderless, nodes.some(({ status }) => status))];
    case "cut off":
      return [warning(
        "unreachable",
        `Node ${id} is running, but unreachable from the leader of a shard.` +
          (hasVote ? " Do not stop another node until it is back." : ""),
      )];
    case "catching up":
    case "starting":
      return [warning("catchingUp", `Node ${id} is ${state}.`)];
    case "up":
    case "halted":
    case "no leader":
      return [];
  }
}

function downFinding(
  { id, address }: Pick<NodeInfo, "id" | "address">,
  leaderless: readonly number[],
  hasResponse = true,
): Finding {
  const others = hasResponse
    ? "The other nodes keep serving all queues"
    : "It may be overloaded: retry, or check its log";
  const problem = `Node ${id} (${address ?? "address unknown"}) is unreachable.`;
  return leaderless.length === 0
    ? warning("unreachable", `${problem} ${others}.`)
    : critical("unreachable", `${problem} Restart it, or restore its network.`);
}

/** One finding for each distinct connection error, since several nodes may report the same one. */
function connectionErrorFindings({ nodes, gaps }: ClusterHealth): Finding[] {
  const affected = [...gaps, ...nodes.filter(({ state }) => state !== "up")];
  return [...new Set(affected.flatMap(({ obstacle }) => obstacle ?? []))]
    .map((obstacle) => warning("disconnected", `${obstacle}.`));
}

function resourceFindings({ id, status }: NodeHealth, nowMs: number): Finding[] {
  const { isDiskLow = false, clockAheadMs = 0, certificateEndsAtMs = Infinity } = status ?? {};
  const found: Finding[] = [];
  if (isDiskLow) {
    found.push(critical(
      "diskLow",
      `The disk of node ${id} is nearly full. Free space on it: publishes are rejected while a majority of the ` +
        "disks is below the reserve.",
    ));
  }
  if (Math.abs(clockAheadMs) > CLOCK_TOLERANCE_MS) {
    const skew = writeDuration(Math.round(Math.abs(clockAheadMs) / 1_000) * 1_000);
    const direction = clockAheadMs > 0 ? "ahead of" : "behind";
    found.push(
      warning(
        "clock",
        `The clock of node ${id} is ${skew} ${direction} the cluster's. Synchronize it with NTP.`,
      ),
    );
  }
  const leftMs = certificateEndsAtMs - nowMs;
  const certificate = `${status?.isCaExpiry ? "A CA" : "The"} certificate of node ${id}`;
  const fix = status?.isCaExpiry
    ? "Install a new one from your own CA, or create a new CA with: flowmq secure init --nodes HOSTS --out NEW_FOLDER"
    : "Renew it with: flowmq secure renew";
  const isOverdue = nowMs >= (status?.certificateOverdueAtMs ?? Infinity);
  if (leftMs < 0) found.push(critical("certificate", `${certificate} has expired. ${fix}`));
  else if (leftMs < CERTIFICATE_WARNING_MS) {
    const days = Math.floor(leftMs / DAY_MS);
    const left = days === 0 ? "less than a day" : days === 1 ? "1 day" : `${days} days`;
    const message = `${certificate} expires in ${left}. ${fix}`;
    found.push((isOverdue ? critical : warning)("certificate", message));
  }
  return found;
}

/** Uses only the leaders' reports, because a follower's may be out of date. */
function jobMemoryFindings(statuses: readonly NodeStatus[]): Finding[] {
  const shardIds = new Set(statuses.flatMap(({ shards }) => shards.map(({ id }) => id)));
  return [...shardIds]
    .flatMap((id) => jobMemoryWarnings(id, leaderOf(id, statuses)?.shard.jobMemory))
    .map((message) => warning("jobRecordsNearlyFull", message));
}

/** Only leaders send transfers, so only they report blocked ones. */
function transitFindings(statuses: readonly NodeStatus[]): Finding[] {
  const shards = statuses.flatMap(({ shards }) => shards);
  return transitProblems(shards.flatMap(({ transit }) => transit ?? []))
    .map((message) => warning("transitBlocked", message));
}

function scheduleFindings({ id, lateSchedules }: ShardStatus): Finding[] {
  if (lateSchedules === undefined) return [];
  const { count, lateMs, queues } = lateSchedules;
  const names = queues.map((queue) => JSON.stringify(queue)).join(", ");
  return [warning(
    "schedulesLate",
    `Shard ${id} has ${formatMany(count, "late schedule")}, delayed by up to ` +
      `${writeDuration(Math.ceil(lateMs / 1_000) * 1_000)}. Missed runs are combined into one. ` +
      (names === "" ? "" : `Queues with the most: ${names}. `) +
      "If publishes to their queues are blocked, fix that first. Otherwise remove schedules, " +
      "lengthen their intervals, or move queues to other shards.",
  )];
}

export function capitalize(text: string): string {
  return text[0]!.toUpperCase() + text.slice(1);
}
