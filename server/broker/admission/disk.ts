/**
 * The checks of disk space: the nodes' reserves, and each owner's part of the rest.
 *
 * @module
 */

import { DISK_SHARES } from "../common/disk_shares.ts";
import {
  type Check,
  excessVerdict,
  listOf,
  queueOf,
  STILL_CONSUMED,
  subjectOf,
} from "./context.ts";

/** Refuses if no majority can write without using its reserve. */
export const lowDisk: Check = (context, demand) => {
  const { shard, host: { capacity, disk } } = context;
  const nodes = capacity.blockingNodes(shard.configuration);
  if (nodes.length === 0) return undefined;
  const { diskShares } = shard.reconcilers;
  if (diskShares.honorsQuota(queueOf(context, demand), demand.bytes ?? 0)) return undefined;
  const subject = nodes.length === 1
    ? `disk of ${listOf(nodes)} is`
    : `disks of ${listOf(nodes)} are`;
  return {
    resource: "disk",
    owner: { kind: "node", name: `${nodes[0]}` },
    used: disk.logBytes,
    limit: disk.logBytes,
    problem: `The ${subject} nearly full: publishes are rejected until space is freed`,
    fix: STILL_CONSUMED,
  };
};

export const disk: Check = (context, demand, shares) => {
  const { source, partitionId = 0, bytes = 0 } = demand;
  const memoryBytes = source === "record" ? demand.memoryBytes : undefined;
  const { shard: { machine, reconcilers }, host } = context;
  const excess = reconcilers.diskShares.excess(partitionId, bytes, shares, memoryBytes);
  if (excess && source === "transfer" && reconcilers.diskShares.lendTo(partitionId)) {
    return undefined;
  }
  return excess && excessVerdict(context, {
    ...excess,
    words: excess.waitsFor === undefined ? undefined : [
      `${
        subjectOf(excess.use.name)
      } has reached its share of the disks: with its messages in transit, it keeps`,
      `They wait for ${JSON.stringify(excess.waitsFor)}: consume, purge or create it`,
    ],
    resource: "disk",
    shares: DISK_SHARES * shares,
    partitions: machine.identity(partitionId)!.settings.partitions,
    node: host.nodeId,
  });
};
