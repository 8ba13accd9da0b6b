/**
 * How much of a table of fixed size belongs to the queue or user that wants another row. The leader
 * rejects the row if that exceeds a fair share, so that one owner cannot fill the table.
 *
 * @module
 */

import { CHECKPOINTS } from "../features/checkpoints.ts";
import { COOLDOWNS } from "../features/cooldowns.ts";
import type { ChargedTables } from "./memory_ledger.ts";

/** One owner's part of a table. */
export interface TableUse {
  readonly resource:
    | "queues"
    | "partitions"
    | "sessions"
    | "schedules"
    | "subscriptions"
    | "jobBatches"
    | "cooldowns"
    | "checkpoints"
    | "waits";
  /** For errors: the rows as a plural, and their owner. */
  readonly rows: string;
  readonly subject: string;
  readonly own: number;
  readonly used: number;
  readonly capacity: number;
}

export class TableRows {
  readonly #tables: ChargedTables;

  constructor(tables: ChargedTables) {
    this.#tables = tables;
  }

  /** The fuller of the catalog's two tables. Only a tenant has a share of them. */
  queues(name: string): TableUse {
    const { catalog, limits } = this.#tables;
    const [count, countMax] = catalog!.partitionUse;
    const [resource, used, capacity] = count / countMax > catalog!.size / limits.queues
      ? ["partitions", count, countMax] as const
      : ["queues", catalog!.size, limits.queues] as const;
    return { resource, rows: resource, subject: `Queue "${name}"`, own: 0, used, capacity };
  }

  sessions(user: string): TableUse {
    const { sessions, limits } = this.#tables;
    const counts = {
      own: sessions.byUser.of(user),
      used: sessions.size,
      capacity: limits.sessions,
    };
    return { resource: "sessions", rows: "sessions", subject: `User "${user}"`, ...counts };
  }

  schedules(id: number): TableUse {
    const { schedules, limits } = this.#tables;
    return this.ofPartition(id, "schedules", "schedules", schedules.sizeOf(id), [
      schedules.size,
      limits.schedulesPerShard,
    ]);
  }

  subscriptions(topic: string): TableUse {
    const { catalog, limits } = this.#tables;
    const table = catalog!.topics.subscriptions;
    const used = table.all.size;
    // Long filters fill the table before its rows run out.
    const fitting = Math.round(used * limits.subscriptionCharacters / table.characters) || Infinity;
    const counts = {
      own: table.ofTopic(topic).size,
      used,
      capacity: Math.min(limits.subscriptions, fitting),
    };
    return {
      resource: "subscriptions",
      rows: "subscriptions",
      subject: `Topic "${topic}"`,
      ...counts,
    };
  }

  jobBatches(id: number): TableUse {
    const { partitions, jobBatches, limits } = this.#tables;
    const state = partitions.findBusy(id)?.jobBatches;
    const own = state === undefined ? 0 : state.batches.size - state.retainedCount;
    return this.ofPartition(id, "jobBatches", "running job batches", own, [
      jobBatches.usage.live,
      limits.batches,
    ]);
  }

  /** Each partition has its own table. */
  cooldowns(id: number): TableUse {
    const { partitions, limits } = this.#tables;
    const own = partitions.findBusy(id)?.features.get(COOLDOWNS)?.size ?? 0;
    return this.ofPartition(id, "cooldowns", "cooldowns", own, [own, limits.cooldownsPerPartition]);
  }

  /**
   * Each partition has its own table of checkpoints. Once the table has a row, each of the
   * partition's leases reserves one.
   */
  checkpoints(id: number): TableUse {
    const { partitions, limits: { checkpointsPerPartition: capacity } } = this.#tables;
    const partition = partitions.findBusy(id);
    const saved = partition?.features.get(CHECKPOINTS)?.size;
    const own = saved ? saved + partition!.leased : 0;
    return this.ofPartition(id, "checkpoints", "checkpoints", own, [own, capacity]);
  }

  ofPartition(
    id: number,
    resource: TableUse["resource"],
    rows: string,
    own: number,
    [used, capacity]: readonly [number, number],
  ): TableUse {
    const subject = `Queue "${this.#tables.partitions.identity(id)?.queueName}"`;
    return { resource, rows, subject, own, used, capacity };
  }
}
