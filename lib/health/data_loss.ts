/**
 * The findings about lost data and diverged replicas.
 *
 * @module
 */

import { formatNodeIds } from "../text/counts.ts";
import type { NodeStatus, ReplicaIncident } from "../wire/mod.ts";
import { critical, type Finding, warning } from "./finding.ts";

const MANUAL = 'Follow "A disk restored from a snapshot" in docs/operations/recovery.md.';

/** Whether nodes have proof of lost or diverged data. A client's claim is no proof. */
export function hasDataLoss({ shards }: NodeStatus): boolean {
  return shards.some(({ incidents = [] }) => incidents.some(({ kind }) => kind !== "clientClaim"));
}

export function dataLossFindings(statuses: readonly NodeStatus[]): Finding[] {
  const shardIds = new Set(statuses.flatMap(({ shards }) => shards.map(({ id }) => id)));
  const found = [...shardIds].flatMap((shard) => [
    ...statuses.flatMap(({ nodeId, shards }) =>
      (shards.find(({ id }) => id === shard)?.incidents ?? [])
        .flatMap((incident) => incidentFinding(shard, nodeId, incident) ?? [])
    ),
    ...missingCommitFinding(shard, statuses),
  ]);
  // Several nodes may report the same incident.
  return [...new Map(found.map((finding) => [finding.message, finding])).values()];
}

function incidentFinding(
  shard: number,
  reporter: number,
  { kind, nodeId }: ReplicaIncident,
): Finding | undefined {
  switch (kind) {
    case "lostEntries":
      return critical(
        "dataLoss",
        `Shard ${shard} has lost confirmed data, probably because a disk was rolled back. ` +
          `Node ${nodeId} has stopped, and may have the only copy: keep its data directory. ${MANUAL}`,
      );
    case "stateDiffers":
      return critical(
        "replicasDiffer",
        `The replicas of shard ${shard} on ${
          formatNodeIds([reporter, nodeId].sort((a, b) => a - b))
        } differ. flowmq verify shows which one differs from the majority. ${MANUAL}`,
      );
    case "clientClaim":
      return warning(
        "dataLossReported",
        `In the last 24 hours, a client reported that shard ${shard} has lost confirmed ` +
          `data. The log of node ${nodeId} names the client. ${MANUAL}`,
      );
    default:
      return undefined;
  }
}

/** Reports a shard whose responding replicas all lack an entry that is known to be committed. */
function missingCommitFinding(shard: number, statuses: readonly NodeStatus[]): Finding[] {
  const replicas = statuses.flatMap(({ shards }) => shards.filter(({ id }) => id === shard));
  const index = Math.max(0, ...replicas.map(({ missingIndex = 0 }) => missingIndex));
  if (index === 0 || replicas.some(({ lastIndex }) => lastIndex >= index)) return [];
  return [
    critical(
      "commitMissing",
      `No reachable node has the confirmed entry ${index} of shard ${shard}, so electing a ` +
        "leader would lose data. Start the other nodes. Only if they are permanently lost, run: " +
        "flowmq cluster recover DIR",
    ),
  ];
}
