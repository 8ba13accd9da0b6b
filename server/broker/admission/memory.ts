/**
 * The checks of memory: the process as a whole, and each owner's part of the budget for state.
 *
 * @module
 */

import { batchBytes, ROW_BYTES } from "../../queue/mod.ts";
import { shellWord } from "../../../lib/text/shell.ts";
import { formatBytes } from "../../../lib/text/sizes.ts";
import type { Demand } from "../common/demand.ts";
import { headroom, limitOf } from "../common/shares.ts";
import {
  type Check,
  type Context,
  type Excess,
  excessVerdict,
  listOf,
  queueOf,
  type Shortage,
  STILL_CONSUMED,
  subjectOf,
} from "./context.ts";

/** A queue without a tenant is small below the first fraction of the budget. Those of a tenant divide the second. */
const SMALL_FRACTION = 1 / 2_000;
const SMALL_OF_TENANT_FRACTION = 1 / 128;

/** About the memory of a partition with its first message. */
const FIRST_BYTES = 2_048;

/** The users divide this fraction of the budget as their quotas for sessions, consumers and waits. */
const USERS_FRACTION = 1 / 8;

/** While memory is low, tenants within their quotas may add this fraction, in requests of this size. */
const LOW_FRACTION = 1 / 32;
const LOW_REQUEST_BYTES = 256 << 10;

/** The estimated memory of a demand until it is applied. */
export function pendingBytesOf({ shard }: Context, demand: Demand): number {
  const { memoryBytes, partitionId = 0, count = 0, hasOptions = false } = demand;
  if (memoryBytes !== undefined || count === 0) return memoryBytes ?? 0;
  const settings = shard.machine.identity(partitionId)?.settings;
  return settings === undefined ? 0 : batchBytes(settings, count, hasOptions);
}

/** The last defense, for memory that no owner is charged for. */
export const lowMemory: Check = (context, demand) => {
  const { shard, host: { memory, capacity, nodeId } } = context;
  const low = memory.isLow ? [nodeId] : capacity.nodesLowOnMemory(shard.configuration);
  if (low.length === 0) return context.stateBytesWhenLow = undefined;
  const { stateBytesMax } = capacity.smallestMemory;
  const { used, owner } = memory.usage(
    stateBytesMax,
    memory.tenants.of(queueOf(context, demand)),
    0,
  );
  const growth = used - (context.stateBytesWhenLow ??= used);
  const isSmall = growth < LOW_FRACTION * stateBytesMax && (demand.bytes ?? 0) <= LOW_REQUEST_BYTES;
  if (isSmall && owner !== undefined && owner.used < owner.quota) return undefined;
  return {
    resource: "memory",
    owner: { kind: "node", name: `${low[0]}` },
    used,
    limit: stateBytesMax,
    problem: `The memory of ${listOf(low)} is nearly full`,
    fix: `Free some, or raise --memory-limit. ${STILL_CONSUMED}`,
  };
};

export const memory: Check = (context, demand, shares) => {
  const { shard: { machine }, host } = context;
  const added = pendingBytesOf(context, demand);
  if (shares === Infinity) return budgetShortage(context, added);
  if (host.memory.isPlentiful(host.capacity.smallestMemory.stateBytesMax, added)) return undefined;
  if (demand.user !== undefined) return userShortage(context, demand, added, shares);
  if (demand.targets !== undefined) return transitShortage(context, demand, added);
  const { source, partitionId } = demand;
  const name = queueOf(context, demand);
  // The state machine rejects a command for a missing partition.
  if (name === "") return undefined;
  if (partitionId === undefined) {
    const { tenants } = host.memory;
    const own = machine.memory.definitionBytesOf(tenants.of(name), tenants);
    return queueShortage(context, name, own, added, shares, undefined, [
      "There is no memory for more queues or subscriptions: queues use what is available, and " +
      "their definitions use",
      "Free memory in the largest queues",
    ]);
  }
  // A new partition holds back its messages until all windows have arrived, so they do not count.
  const own = source === "inheritance"
    ? machine.partition(partitionId)?.dedupBytes ?? 0
    : machine.memory.bytesOf(partitionId);
  return queueShortage(context, name, own, added, shares, partitionId);
};

function queueShortage(
  context: Context,
  name: string,
  own: number,
  added: number,
  shares: number,
  partitionId: number | undefined,
  words?: Excess["words"],
): Shortage | undefined {
  const { shard: { machine }, host: { memory, capacity, shardCount } } = context;
  const { node, stateBytesMax } = capacity.smallestMemory;
  const tenant = memory.tenants.of(name);
  const usage = memory.usage(stateBytesMax, tenant, own);
  if (added <= headroom(usage, shares)) return undefined;
  // Otherwise a batch that is estimated above a small quota would wait forever.
  if (usage.owner && usage.owner.used < usage.owner.quota / 2) return undefined;
  // Small queues continue beside one that has overshot, so that a pipeline can drain it.
  const siblings = tenant === undefined
    ? 0
    : machine.memory.byTenant(memory.tenants)!.useOf(tenant).busyPartitions;
  const isSmall = usage.owner === undefined
    ? own + added <= SMALL_FRACTION * stateBytesMax
    : (Math.max(FIRST_BYTES, own) + added) * Math.max(1, siblings * shardCount()) <=
      SMALL_OF_TENANT_FRACTION * Math.min(stateBytesMax, 8 * usage.owner.max);
  if (isSmall && memory.lendMargin(stateBytesMax, added)) return undefined;
  const overhead = machine.memory.overheadBytesOf(tenant, memory.tenants, shardCount());
  if (overhead >= (usage.owner?.used ?? usage.used) / 3) {
    const problem = words?.[0] ?? `${subjectOf(name)} has reached its share of memory: it uses`;
    words = [problem, "Delete unused queues, topics and subscriptions"];
  }
  const use = { name, bytes: own, ...machine.memory.retainedBy(partitionId ?? 0) };
  const partitions = machine.identity(partitionId ?? 0)?.settings.partitions ?? 1;
  return excessVerdict(context, {
    resource: "memory",
    usage,
    shares,
    use,
    partitions,
    node,
    words,
  });
}

/** The messages in transit to one queue count like a partition of it. */
function transitShortage(
  context: Context,
  { targets }: Demand,
  added: number,
): Shortage | undefined {
  const { shard: { machine: { outbox } }, host: { memory, capacity } } = context;
  for (const name of new Set(targets!().map(({ queue }) => queue))) {
    const waiting = outbox.lanesTo(name).reduce((sum, { transfers }) => sum + transfers.size, 0);
    const shortage = queueShortage(
      context,
      name,
      waiting * ROW_BYTES.transfer,
      added,
      1,
      undefined,
      [
        `There is no memory for more messages in transit to queue "${name}": ${waiting} wait, and use`,
        "Consume or purge that queue or the largest ones",
      ],
    );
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
  { source, user = "" }: Demand,
  added: number,
  shares: number,
): Shortage | undefined {
  const { stateBytesMax } = capacity.smallestMemory;
  const { sessions } = machine.memory;
  const isNamed = source === "producer";
  const used = sessions.bytesOf(user || undefined, isNamed) + pendingByUser.of(user);
  const users = Math.max(1, sessions.userCount, pendingByUser.size);
  const quota = USERS_FRACTION * stateBytesMax / users / shardCount();
  const usage = memory.usageOfUser(stateBytesMax, { used, quota, max: Infinity });
  if (added <= headroom(usage, shares)) return undefined;
  const limit = Math.floor(limitOf(usage, shares));
  const subject = user === "" ? "The clients have reached their" : `User "${user}" has reached its`;
  const what = isNamed ? "named producers" : "sessions, consumers and waiting requests";
  return {
    ...{ resource: "memory", owner: { kind: "user", name: user }, used, limit },
    problem: `${subject} share of memory: ${what} use ${formatBytes(used)} of ${
      formatBytes(limit)
    } in one shard`,
    fix: `${sessionFix(user, isNamed)}. Otherwise raise --memory-limit`,
  };
}

export function sessionFix(user: string, isNamed: boolean): string {
  if (!isNamed) return "Close unused clients and consumers";
  const selection = user === "" ? "--all" : `--user ${shellWord(user)}`;
  return `Reuse producer names, and remove the unused ones with: flowmq producer rm ${selection}`;
}

function budgetShortage(
  { host: { memory, capacity } }: Context,
  added: number,
): Shortage | undefined {
  const { node, stateBytesMax: limit } = capacity.smallestMemory;
  const used = limit === Infinity ? 0 : memory.measureState();
  if (used + added <= limit) return undefined;
  const what = added === 0 ? "the restored queues" : `another ${formatBytes(added)}`;
  return {
    ...{ resource: "memory", owner: { kind: "node", name: `${node}` }, used, limit },
    problem: `There is no memory for ${what}: queues use ${formatBytes(used)} of the ${
      formatBytes(limit)
    } that node ${node} has for them`,
    fix: "Free some, or raise --memory-limit",
  };
}
