/**
 * The checks of memory: the process as a whole, and each owner's part of the budget for state.
 *
 * @module
 */

import { batchBytes, ROW_BYTES } from "../../queue/mod.ts";
import { admitsWhileLow, decideMemory, type Growth } from "../cluster/decisions.ts";
import type { Demand } from "../common/demand.ts";
import { headroom, limitOf } from "../common/shares.ts";
import { type Check, type Context, ownerOf, queueOf, type Shortage } from "./context.ts";
import {
  describeFullBudget,
  describeLowMemory,
  describeUserExcess,
  type Excess,
  excessVerdict,
  type UserState,
} from "./wording.ts";

/**
 * The users divide this fraction of the budget as their quotas for sessions, consumers and waits.
 */
const USERS_FRACTION = 1 / 8;

export interface MemoryMode {
  /**
   * What is compared with its share:
   *
   * - `queue`: the demand's partition, or without one, the definitions of its owner;
   * - `windows`: only the deduplication windows of the partition;
   * - `transit`: the messages in transit to each target;
   * - `sessions`, `producers`: those of the demand's user;
   * - `budget`: the whole state, which only has to fit into the budget.
   */
  readonly of: "queue" | "windows" | "transit" | UserState | "budget";
  readonly shares: number;
}

/** The estimated memory of a demand until it is applied. */
export function pendingBytesOf({ shard }: Context, demand: Demand): number {
  const { memoryBytes, partitionId = 0, count = 0, hasOptions = false, hasKeys = true } = demand;
  if (memoryBytes !== undefined || count === 0) return memoryBytes ?? 0;
  const settings = shard.machine.identity(partitionId)?.settings;
  return settings === undefined ? 0 : batchBytes(settings, count, hasOptions, hasKeys);
}

/** The last defense, for memory that no owner is charged for. */
export const lowMemory: Check = (context, demand) => {
  const { shard, host: { memory, capacity, nodeId } } = context;
  const low = memory.isLow ? [nodeId] : capacity.nodesLowOnMemory(shard.configuration);
  if (low.length === 0) return context.stateBytesWhenLow = undefined;
  const { stateBytesMax } = capacity.smallestMemory;
  const usage = memory.usage(stateBytesMax, memory.tenants.of(queueOf(context, demand)), 0);
  const grownBytes = usage.used - (context.stateBytesWhenLow ??= usage.used);
  if (admitsWhileLow(usage, grownBytes, demand.bytes ?? 0)) return undefined;
  return {
    resource: "memory",
    owner: { kind: "node", name: `${low[0]}` },
    used: usage.used,
    limit: stateBytesMax,
    ...describeLowMemory(low),
  };
};

export const memory: Check<MemoryMode> = (context, demand, { of, shares }) => {
  const { shard: { machine }, host } = context;
  const added = pendingBytesOf(context, demand);
  if (of === "budget") return budgetShortage(context, added);
  if (host.memory.isPlentiful(host.capacity.smallestMemory.stateBytesMax, added)) return undefined;
  if (of === "sessions" || of === "producers") {
    return userShortage(context, demand.user ?? "", of, added, shares);
  }
  if (of === "transit") return transitShortage(context, demand, added, shares);
  const { partitionId, source } = demand;
  const growth = { addedBytes: added, shares, isDivisible: source === "lease" };
  const name = queueOf(context, demand);
  // The state machine rejects a command for a missing partition.
  if (name === "") return undefined;
  if (partitionId === undefined) {
    const { tenants } = host.memory;
    const own = machine.memory.definitionBytesOf(tenants.of(name), tenants);
    return queueShortage(context, name, own, growth, 0, { kind: "definitions" });
  }
  // A new partition holds back its messages until all windows have arrived, so they do not count.
  const own = of === "windows"
    ? machine.partition(partitionId)?.dedupBytes ?? 0
    : machine.memory.bytesOf(partitionId);
  return queueShortage(context, name, own, growth, partitionId);
};

/** @param partitionId 0 if `part` says what grows instead. */
function queueShortage(
  context: Context,
  name: string,
  own: number,
  { addedBytes, shares, isDivisible = false }: Omit<Growth, "usage">,
  partitionId: number,
  part?: Excess["part"],
): Shortage | undefined {
  const { shard: { machine }, host: { memory, capacity, shardCount } } = context;
  const { node, stateBytesMax } = capacity.smallestMemory;
  const tenant = memory.tenants.of(name);
  const usage = memory.usage(stateBytesMax, tenant, own);
  const siblings = tenant === undefined
    ? 0
    : machine.memory.byTenant(memory.tenants)!.useOf(tenant).busyPartitions * shardCount();
  const decision = decideMemory({ usage, addedBytes, shares, isDivisible }, siblings);
  if (decision === "admitted") return undefined;
  if (decision === "small" && memory.lendMargin(stateBytesMax, addedBytes)) return undefined;
  const overhead = machine.memory.overheadBytesOf(tenant, memory.tenants, shardCount());
  return excessVerdict({
    ...{ resource: "memory", owner: ownerOf(context, name), usage, shares, node, part },
    use: { name, bytes: own, ...machine.memory.retainedBy(partitionId) },
    partitions: machine.identity(partitionId)?.settings.partitions ?? 1,
    hasUnusedQueues: overhead >= (usage.owner?.used ?? usage.used) / 3,
  });
}

/** The messages in transit to one queue count like a partition of it. */
function transitShortage(
  context: Context,
  { targets }: Demand,
  added: number,
  shares: number,
): Shortage | undefined {
  const { shard: { machine: { outbox } }, host: { memory, capacity } } = context;
  for (const name of new Set(targets!().map(({ queue }) => queue))) {
    const waiting = outbox.lanesTo(name).reduce((sum, { transfers }) => sum + transfers.size, 0);
    const own = waiting * ROW_BYTES.transfer;
    const part = { kind: "incoming", count: waiting } as const;
    const shortage = queueShortage(context, name, own, { addedBytes: added, shares }, 0, part);
    if (shortage === undefined) continue;
    // An ack cannot be divided, so the first one counts as small.
    if (waiting > 0 || !memory.lendMargin(capacity.smallestMemory.stateBytesMax, added)) {
      return shortage;
    }
  }
  return undefined;
}

/** Named producers are counted apart, so that leaking them does not stop a user's consumers. */
function userShortage(
  { shard: { machine }, host: { memory, capacity, shardCount }, pendingByUser }: Context,
  user: string,
  state: UserState,
  added: number,
  shares: number,
): Shortage | undefined {
  const { stateBytesMax } = capacity.smallestMemory;
  const { sessions } = machine.memory;
  const used = sessions.bytesOf(user || undefined, state === "producers") + pendingByUser.of(user);
  const users = Math.max(1, sessions.userCount, pendingByUser.size);
  const quota = USERS_FRACTION * stateBytesMax / users / shardCount();
  const usage = memory.usageOfUser(stateBytesMax, { used, quota, max: Infinity });
  if (added <= headroom(usage, shares)) return undefined;
  const limit = Math.floor(limitOf(usage, shares));
  return {
    ...{ resource: "memory", owner: { kind: "user", name: user }, used, limit },
    ...describeUserExcess(user, state, used, limit),
  };
}

function budgetShortage(
  { host: { memory, capacity } }: Context,
  added: number,
): Shortage | undefined {
  const { node, stateBytesMax: limit } = capacity.smallestMemory;
  const used = limit === Infinity ? 0 : memory.measureState();
  if (used + added <= limit) return undefined;
  return {
    ...{ resource: "memory", owner: { kind: "node", name: `${node}` }, used, limit },
    ...describeFullBudget(node, used, limit, added),
  };
}
