/**
 * What the check of a resource reads and returns.
 *
 * @module
 */

import type { ResourceOwner, Verdict } from "../../../format/resources.ts";
import type { Counts } from "../../queue/structures/counts.ts";
import type { ErrorName } from "../../../lib/wire/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { TransitBackpressure } from "../cluster/transit_backpressure.ts";
import type { Demand } from "../common/demand.ts";
import type { RunningShard } from "../common/running_shard.ts";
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

/** Checks one resource. `mode` is the source's cell in `rules.ts`. */
export type Check<Mode = true> = (
  context: Context,
  demand: Demand,
  mode: Mode,
) => Shortage | undefined;

/** The name of the queue or topic that a demand is for; empty if there is none. */
export function queueOf({ shard }: Context, { queue, partitionId = 0 }: Demand): string {
  return queue ?? shard.machine.identity(partitionId)?.queueName ?? "";
}

export function ownerOf({ host: { memory: { tenants } } }: Context, queue: string): ResourceOwner {
  const policy = tenants.policies[tenants.of(queue) ?? -1];
  return policy ? { kind: "tenant", name: policy.name } : { kind: "queue", name: queue };
}
