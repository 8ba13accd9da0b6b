/**
 * How much of a table of fixed size belongs to the queue or user that wants another row. The leader
 * rejects the row if that exceeds a fair share, so that one owner cannot fill the table.
 *
 * @module
 */

import type { Command } from "../format/commands.ts";
import { normalSubscription, subscriptionKey } from "../format/topic.ts";
import type { ChargedTables } from "./memory_ledger.ts";
import type { Owner } from "./tenant_ledger.ts";

/** One owner's part of a table. */
export interface TableUse {
  /** The rows, as a plural for errors. */
  readonly rows: string;
  readonly owner: string;
  readonly own: number;
  readonly used: number;
  readonly capacity: number;
  /** Set if the row also counts toward a tenant. */
  readonly charged?: {
    readonly owner: Owner;
    readonly table: "schedules" | "subscriptions" | "jobBatches";
  };
}

/** The table to which a command adds a row, if any. Policies limit the number of queues. */
export function tableUseOf(tables: ChargedTables, command: Command): TableUse | undefined {
  const { limits, sessions, schedules, catalog } = tables;
  switch (command.kind) {
    case "openSession": {
      const { user, producer } = command;
      if (user === undefined || producer !== undefined && sessions.named(producer)) {
        return undefined;
      }
      const [own, used] = [sessions.byUser.of(user), sessions.size];
      return { rows: "sessions", owner: `User "${user}"`, own, used, capacity: limits.sessions };
    }
    case "addSchedule": {
      const { partitionId, id } = command;
      if (schedules.find(partitionId, id) !== undefined) return undefined;
      const [own, used] = [schedules.sizeOf(partitionId), schedules.size];
      const owner = queueOf(tables, partitionId);
      const charged = { owner: partitionId, table: "schedules" } as const;
      return { rows: "schedules", owner, own, used, capacity: limits.schedulesPerShard, charged };
    }
    case "subscribe": {
      if (catalog === undefined) return undefined;
      const subscription = normalSubscription(command.subscription);
      const { subscriptions: table } = catalog.topics;
      if (table.all.has(subscriptionKey(subscription))) return undefined;
      const { topic } = subscription;
      // Long filters fill the table before its rows run out.
      const fraction = Math.max(
        table.all.size / limits.subscriptions,
        table.characters / limits.subscriptionCharacters,
      );
      const capacity = fraction === 0
        ? limits.subscriptions
        : Math.round(table.all.size / fraction);
      const [own, used] = [table.ofTopic(topic).size, table.all.size];
      const charged = { owner: subscription.target, table: "subscriptions" } as const;
      return { rows: "subscriptions", owner: `Topic "${topic}"`, own, used, capacity, charged };
    }
    default:
      return undefined;
  }
}

/** A partition's part of the table of running job batches. */
export function jobBatchUseOf(tables: ChargedTables, partitionId: number): TableUse {
  const state = tables.partitions.findBusy(partitionId)?.jobBatches;
  return {
    rows: "running job batches",
    owner: queueOf(tables, partitionId),
    own: state === undefined ? 0 : state.batches.size - state.retainedCount,
    used: tables.jobBatches.usage.live,
    capacity: tables.limits.batches,
    charged: { owner: partitionId, table: "jobBatches" },
  };
}

function queueOf({ partitions }: ChargedTables, partitionId: number): string {
  return `Queue "${partitions.identity(partitionId)?.queueName}"`;
}
