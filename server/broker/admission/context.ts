/**
 * What the check of a resource reads and returns, and the wording that all checks share.
 *
 * @module
 */

import { topicNameOf } from "../../../format/topic.ts";
import type { ResourceOwner, Verdict } from "../../../format/resources.ts";
import type { QueueMemory } from "../../queue/mod.ts";
import type { Counts } from "../../queue/structures/counts.ts";
import type { NodeId } from "../../../raft/mod.ts";
import { isMajorOwner, retentionAdvice } from "../../../lib/text/memory_use.ts";
import { formatBytes } from "../../../lib/text/sizes.ts";
import type { ErrorName } from "../../../lib/wire/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { TransitBackpressure } from "../cluster/transit_backpressure.ts";
import type { Demand } from "../common/demand.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { limitOf, type Usage } from "../common/shares.ts";
import type { CopyLimitReconciler } from "../reconcilers/copy_limit_reconciler.ts";
import type { DiskShareReconciler } from "../reconcilers/disk_share_reconciler.ts";

export interface Context {
  readonly shard:
    & Pick<RunningShard, "id" | "machine" | "configuration" | "hasBegunTerm" | "leading">
    & {
      readonly full: boolean;
      readonly proposalBytesMax: number;
      readonly transit: TransitBackpressure;
      readonly reconcilers: {
        readonly copyLimits: CopyLimitReconciler;
        readonly diskShares: DiskShareReconciler;
      };
    };
  readonly host: Pick<
    ShardHost,
    "nodeId" | "clock" | "memory" | "disk" | "shardCount" | "capacity"
  >;
  /** By user: the memory of its waits, and of its sessions that are not applied yet. */
  readonly pendingByUser: Counts<string>;
  readonly waitsByTenant: Counts<number>;
  /** The size of the state when memory was first found low. */
  stateBytesWhenLow: number | undefined;
}

/** A verdict, with an error code if that depends on the resource and not on the source. */
export type Shortage = Verdict & { readonly code?: ErrorName };

/** Checks one resource. `shares` is the source's cell in `rules.ts`. */
export type Check = (context: Context, demand: Demand, shares: number) => Shortage | undefined;

export const STILL_CONSUMED = "Existing messages can still be consumed";

/** The name of the queue or topic that a demand is for; empty if there is none. */
export function queueOf({ shard }: Context, { queue, partitionId = 0 }: Demand): string {
  return queue ?? shard.machine.identity(partitionId)?.queueName ?? "";
}

export function ownerOf({ host: { memory: { tenants } } }: Context, queue: string): ResourceOwner {
  const policy = tenants.policies[tenants.of(queue) ?? -1];
  return policy ? { kind: "tenant", name: policy.name } : { kind: "queue", name: queue };
}

export function subjectOf(queue: string): string {
  const topic = topicNameOf(queue);
  return topic === undefined ? `Queue "${queue}"` : `Topic "${topic}"`;
}

export function listOf(nodes: readonly NodeId[]): string {
  return `${nodes.length === 1 ? "node" : "nodes"} ${nodes}`;
}

const WORDS = {
  memory: { noun: "memory", share: "memory", verb: "use", enlarge: "raise --memory-limit" },
  disk: { noun: "disk space", share: "the disks", verb: "keep", enlarge: "enlarge the disks" },
} as const;

/** A queue that is above its share of memory or disk space. */
export interface Excess {
  readonly resource: keyof typeof WORDS;
  readonly usage: Usage;
  readonly shares: number;
  readonly use: QueueMemory;
  readonly partitions: number;
  /** The node whose capacity decides. */
  readonly node: NodeId;
  /** Replaces the problem and the fix, for what is not a partition. */
  readonly words?: readonly [problem: string, fix: string] | undefined;
}

/** Advises deleting a queue's data only if that would help. */
export function excessVerdict(context: Context, excess: Excess): Verdict {
  const { resource, usage, use, words } = excess;
  const { noun, share, verb, enlarge } = WORDS[resource];
  const owner = ownerOf(context, use.name);
  const used = usage.owner?.used ?? usage.own;
  const limit = Math.floor(limitOf(usage, excess.shares));
  const isAtMax = limit === usage.owner?.max;
  const queueBytes = usage.own * excess.partitions;
  const ownerBytes = usage.owner?.used ?? queueBytes;
  const subject = subjectOf(use.name);
  const [problem, fix] = words ?? (isAtMax || isMajorOwner(ownerBytes, usage.used)
    ? [
      `${subject} has reached its share of ${share}: it ${verb}s`,
      queueBytes < ownerBytes / 2
        ? `Free ${noun} in the largest queues`
        : retentionAdvice(use) ?? `Consume or purge ${JSON.stringify(use.name)}`,
    ]
    : [
      `${subject} waits for ${noun} that other queues have: it ${verb}s`,
      "Wait until they free some",
    ]);
  const ofTenant = `the queues of its policy ${verb} ${formatBytes(used)} of the ${
    formatBytes(limit)
  } that they share, `;
  const ofAll = `and all queues ${formatBytes(usage.used)} of the ${
    formatBytes(usage.capacity)
  } that node ${excess.node} has for them`;
  const ofPolicy = isAtMax ? `raise --max-${resource}` : `${enlarge}, or raise --${resource}-quota`;
  const isPart = words === undefined && excess.partitions > 1;
  const own = formatBytes(usage.own) + (isPart ? ` in one of ${excess.partitions} partitions` : "");
  return {
    ...{ resource, owner, used, limit },
    problem: `${problem} ${own}, ${usage.owner ? ofTenant : ""}${ofAll}`,
    fix: `${fix}. Otherwise ${
      usage.owner ? `${ofPolicy} of policy "${owner.name}"` : enlarge
    }. ${STILL_CONSUMED}`,
  };
}
