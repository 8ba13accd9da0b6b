/**
 * The checks of disk space: the nodes' reserves and floors, and each owner's part of the rest.
 *
 * @module
 */

import { decodeSettleAndPublish } from "../../../lib/wire/mod.ts";
import type { JobData } from "../cluster/disk_allowance.ts";
import type { Demand, Refusal } from "../common/demand.ts";
import { DISK_SHARES, diskFloor } from "../common/disk_shares.ts";
import { type Check, type Context, ownerOf, queueOf, type Shortage } from "./context.ts";
import { describeFloor, describeLowDisks, excessVerdict } from "./wording.ts";

export interface DiskMode {
  /**
   * What the source adds:
   *
   * - `entries`: log entries that its partition keeps;
   * - `transfer`: the same, but an empty partition may take them beyond its owner's limit;
   * - `transit`: entries that the outbox keeps, which count like a partition of each target;
   * - `checkpoints`, `results`: entries that may use `allowances` times the allowance of its owner;
   * - `deliveries`: nothing yet, but their jobs may store checkpoints and results;
   * - `state`: only memory, which takes disk space in snapshots.
   */
  readonly adds: "entries" | "transfer" | "transit" | JobData | "deliveries" | "state";
  readonly shares: number;
  readonly allowances?: number;
}

export interface LowDiskMode {
  /** The free space that the source must leave. */
  readonly leaves: "reserve" | "floor";
}

/**
 * Checkpoints can fill the disk down to the floor, so the acks that free them may use this fraction
 * of the floor.
 */
const ACKS_FLOOR_FRACTION = 1 / 4;

export const lowDisk: Check<LowDiskMode> = (context, demand, { leaves }) =>
  leaves === "reserve" ? reserveShortage(context, demand) : floorShortage(context, demand);

/** Refuses if the leader's own disk would fall below its floor. */
function floorShortage({ host }: Context, demand: Demand): Shortage | undefined {
  if (!host.disk.isBelowFloor(demand.bytes ?? 0)) return undefined;
  return floorRefusal(host, describeFloor);
}

export function floorRefusal(
  { disk, nodeId }: Context["host"],
  describe: typeof describeFloor,
): Refusal {
  return {
    // Every client retries this code, so a brief shortage appears as latency.
    code: "diskFull",
    resource: "disk",
    owner: { kind: "node", name: `${nodeId}` },
    used: disk.logBytes,
    limit: disk.logBytes,
    ...describe(nodeId, disk.freeBytes),
  };
}

/** Refuses if no majority can write without using its reserve. */
function reserveShortage(context: Context, demand: Demand): Shortage | undefined {
  const { shard, host: { capacity, disk } } = context;
  const nodes = capacity.blockingNodes(shard.configuration);
  if (nodes.length === 0) return undefined;
  const excessBytes = (demand.bytes ?? 0) - ACKS_FLOOR_FRACTION * diskFloor(disk.reserveBytes);
  if (demand.hasCheckpoints && !disk.isBelowFloor(excessBytes)) return undefined;
  const { diskShares } = shard.reconcilers;
  if (diskShares.honorsQuota(queueOf(context, demand), demand.bytes ?? 0)) return undefined;
  return {
    resource: "disk",
    owner: { kind: "node", name: `${nodes[0]}` },
    used: disk.logBytes,
    limit: disk.logBytes,
    ...describeLowDisks(nodes),
  };
}

export const disk: Check<DiskMode> = (context, demand, { adds, shares, allowances = 0 }) => {
  const { partitionId = 0, bytes = 0 } = demand;
  const { shard: { machine, reconcilers: { diskShares } }, host } = context;
  if (!diskShares.isMeasuring) return undefined;
  if (adds === "transit") return transitShortage(context, demand, shares);
  const isJobData = adds === "checkpoints" || adds === "results";
  if (isJobData && diskShares.allows(adds, partitionId, allowances)) return undefined;
  if (adds === "deliveries" && !machine.partition(partitionId)?.storedBytes) return undefined;
  const memoryBytes = adds === "state" ? demand.memoryBytes : undefined;
  const excess = diskShares.excess(partitionId, bytes, shares, memoryBytes);
  if (excess === undefined) return undefined;
  if (adds === "transfer" && diskShares.lendTo(partitionId)) return undefined;
  const { usage, use: { name, resultBytes = 0, resultCount = 0 }, waitsFor: target } = excess;
  // Only results use up their allowance, so the advice must be about them, and not to ack.
  const use = adds === "results" && resultBytes > 0
    ? { name, bytes: resultBytes, resultBytes, resultCount }
    : excess.use;
  return excessVerdict({
    ...{ resource: "disk", owner: ownerOf(context, use.name), usage, use, node: host.nodeId },
    shares: DISK_SHARES * shares,
    partitions: machine.identity(partitionId)!.settings.partitions,
    part: target === undefined ? undefined : { kind: "outgoing", target },
  });
};

function transitShortage(
  context: Context,
  { targets, command, bytes = 0 }: Demand,
  shares: number,
): Shortage | undefined {
  const { shard: { machine: { outbox }, reconcilers: { diskShares } }, host } = context;
  for (const name of new Set(targets!().map(({ queue }) => queue))) {
    const usage = diskShares.forwardExcess(name, bytes, shares);
    if (usage === undefined) continue;
    if (command && diskShares.isReplacement(decodeSettleAndPublish(command), bytes)) {
      return undefined;
    }
    const count = outbox.lanesTo(name).reduce((sum, { transfers }) => sum + transfers.size, 0);
    return excessVerdict({
      ...{ resource: "disk", owner: ownerOf(context, name), usage, node: host.nodeId },
      shares: DISK_SHARES * shares,
      use: { name, bytes: usage.own },
      partitions: 1,
      part: { kind: "incoming", count },
    });
  }
  return undefined;
}
