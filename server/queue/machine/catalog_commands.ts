/**
 * The commands of the catalog in shard 0: queues, policies, backups and restores
 * (`docs/internals/design/backups.md`). Restored partitions arrive like partitions that move
 * between shards: see `move_commands.ts`.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { OK, refused, type Reply } from "../../../format/replies.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasQuotas } from "../../../format/queue_info.ts";
import { ownerRejection } from "./session_commands.ts";

export function notCatalog({ shard }: ShardTables): Reply {
  return refused("invalidArgument", `Wrong shard ${shard}: the catalog is in shard 0`);
}

export function defineQueue(
  tables: ShardTables,
  given: CommandOf<"createQueue" | "editQueue">,
): Reply {
  const rejection = given.kind === "createQueue" ? ownerRejection(tables, given.owner) : undefined;
  if (rejection !== undefined) return rejection;
  const { catalog, shardNumbers } = tables;
  if (catalog === undefined) return notCatalog(tables);
  const command = shardNumbers!.withCurrentCount(given);
  const reply = tables.placing(
    command,
    () => command.kind === "createQueue" ? catalog.create(command) : catalog.edit(command),
  );
  return catalog.storeDeclaration(reply, command);
}

export function setPolicy(tables: ShardTables, { policy }: CommandOf<"setPolicy">): Reply {
  if (hasQuotas(policy) && !hasFeature(tables.level, "policyQuotas")) return tables.notUpgraded();
  return tables.catalog?.policies.set(policy) ?? notCatalog(tables);
}

export function moveQueue(tables: ShardTables, command: CommandOf<"moveQueue">): Reply {
  return tables.catalog?.move(tables.shardNumbers!.withCurrentCount(command)) ?? notCatalog(tables);
}

export function reportUniqueKeys(
  tables: ShardTables,
  command: CommandOf<"reportUniqueKeys">,
): Reply {
  return tables.catalog?.reportUniqueKeys(command) ?? notCatalog(tables);
}

export function partitionDone(tables: ShardTables, command: CommandOf<"partitionDone">): Reply {
  if (tables.catalog === undefined) return notCatalog(tables);
  const { partitionId, action, revision, shard, endOffset } = command;
  if (action === "drain") tables.catalog.markDrained(partitionId, revision ?? 0);
  else tables.catalog.completeTask(partitionId, action, revision, shard, endOffset);
  return OK;
}

export function partitionMoved(tables: ShardTables, command: CommandOf<"partitionMoved">): Reply {
  if (tables.catalog === undefined) return notCatalog(tables);
  tables.catalog.markMoved(command);
  return OK;
}

type BackupCommand = CommandOf<
  | "restoreQueue"
  | "endRestoration"
  | "stageQueue"
  | "commitRestoration"
  | "abortRestoration"
  | "recordBackup"
>;

/** Stages, commits or aborts a restore, or records a backup. */
export function applyBackupCommand(tables: ShardTables, command: BackupCommand): Reply {
  const { catalog, shardNumbers, level } = tables;
  if (catalog === undefined) return notCatalog(tables);
  switch (command.kind) {
    case "restoreQueue":
      return catalog.stage(shardNumbers!.withCurrentCount(command));
    case "stageQueue":
      return tables.placing(command, () => catalog.stage(shardNumbers!.withCurrentCount(command)));
    case "endRestoration":
      if (hasFeature(level, "atomicRestores")) {
        return catalog.commit(shardNumbers!.withCurrentCount(command));
      }
      catalog.endRestoration(shardNumbers!.withCurrentCount(command));
      return OK;
    case "commitRestoration":
      return catalog.commit(shardNumbers!.withCurrentCount(command));
    case "abortRestoration":
      catalog.abort(command.restoration);
      return OK;
    case "recordBackup": {
      const field = command.isPartial ? "partialAtMs" : "fullAtMs";
      tables.lastBackups = { ...tables.lastBackups, [field]: Math.max(0, tables.calendarMs) };
      return OK;
    }
  }
}
