/**
 * What a restore needs from its target.
 *
 * @module
 */

import type { QueueInfo, Subscription } from "../../queue/mod.ts";
import type { ArrivalProgress } from "../cluster/internal_client.ts";
import type { UsedIds } from "../../../lib/wire/messages/restore_messages.ts";

/** The target cluster. Every request is idempotent. */
export interface RestoringCluster {
  /** The wall-clock time. */
  now(): number;
  restoreQueue(
    queue:
      & Pick<QueueInfo, "name" | "settings" | "paused" | "growingFrom" | "topic">
      & {
        readonly restoration: string;
        readonly subscriptions?: readonly Subscription[];
        readonly usedIds?: UsedIds;
        readonly declared?: readonly string[];
      },
  ): Promise<QueueInfo>;
  restorePartition(shard: number, arrival: Uint8Array): Promise<ArrivalProgress>;
  endRestoration(restoration: string): Promise<void>;
}
