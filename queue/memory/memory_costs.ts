/**
 * How much memory a command may add, estimated before it is proposed.
 *
 * @module
 */

import type { Command } from "../format/commands.ts";
import { type QueueSettings, textSettingsBytes } from "../format/settings.ts";
import { normalSubscription, subscriptionKey, topicTarget } from "../format/topic.ts";
import { scheduleBytes } from "../tables/schedule_table.ts";
import type { ChargedTables } from "./memory_ledger.ts";
import type { Owner } from "./tenant_ledger.ts";

/** The memory of a row in the tables whose rows have about the same size. */
export const ROW_BYTES = {
  queue: 1_000,
  idlePartition: 300,
  subscription: 1_300,
  jobBatch: 1_500,
  lease: 80,
  session: 700,
  transfer: 250,
} as const;

/** A batch of messages without options, and each message that has a key, options or a record. */
const BATCH_BYTES = 64;
const MESSAGE_BYTES = 300;

/** Memory that a command adds to a partition, or to the definition of a queue or topic. */
export interface MemoryCost {
  readonly owner: Owner;
  readonly bytes: number;
}

/** The most that a typical batch adds to a partition. */
export function batchBytes(settings: QueueSettings, count: number, hasOptions: boolean): number {
  const hasRows = hasOptions || settings.delayMs > 0 || settings.resultTtlMs > 0 ||
    settings.historyMs > 0 || settings.order === "key" || settings.fairKeys ||
    settings.keyConcurrency > 0 || settings.keyRatePerSecond > 0;
  return BATCH_BYTES + (hasRows ? count * MESSAGE_BYTES : 0);
}

/**
 * The cost of a client's command. `undefined` if it adds nothing, like a repeated declaration, or
 * if consumers need it in order to free memory, like a session.
 */
export function costOf(
  { catalog, schedules }: ChargedTables,
  command: Command,
): MemoryCost | undefined {
  switch (command.kind) {
    case "createQueue":
    case "restoreQueue":
    case "stageQueue": {
      if (command.kind === "createQueue" && catalog?.find(command.name)) return undefined;
      const { settings } = command;
      return {
        owner: command.name,
        bytes: ROW_BYTES.queue + settings.partitions * ROW_BYTES.idlePartition +
          textSettingsBytes(settings),
      };
    }
    case "editQueue": {
      const old = catalog?.find(command.name)?.settings;
      if (old === undefined) return undefined;
      const settings = { ...old, ...command.settings } as QueueSettings;
      const bytes = (settings.partitions - old.partitions) * ROW_BYTES.idlePartition +
        textSettingsBytes(settings) - textSettingsBytes(old);
      return bytes > 0 ? { owner: command.name, bytes } : undefined;
    }
    case "createTopic": {
      const owner = topicTarget(command.topic);
      return catalog?.find(owner) ? undefined : { owner, bytes: ROW_BYTES.queue };
    }
    case "subscribe": {
      const key = subscriptionKey(normalSubscription(command.subscription));
      if (catalog?.topics.subscriptions.all.has(key)) return undefined;
      return { owner: command.subscription.target, bytes: ROW_BYTES.subscription + 2 * key.length };
    }
    case "addSchedule": {
      const { partitionId, id, message } = command;
      const old = schedules.find(partitionId, id);
      const bytes = scheduleBytes(message) - (old ? scheduleBytes(old.message) : 0);
      return bytes > 0 ? { owner: partitionId, bytes } : undefined;
    }
    default:
      return undefined;
  }
}
