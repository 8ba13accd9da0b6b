/**
 * The commands of backups and restores in shard 0 (`docs/internals/design/backups.md`). Restored partitions arrive like partitions
 * that move between shards: see `move_commands.ts`.
 *
 * @module
 */

import { declarationOf } from "../../../format/command_table.ts";
import type { CommandOf } from "../../../format/commands.ts";
import { hasFeature, LEVEL_VERSIONS } from "../../../format/feature_level.ts";
import { OK, refused, type Reply } from "../../../format/replies.ts";
import type { ShardTables } from "./shard_tables.ts";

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
  const { shard, catalog, shardNumbers, level } = tables;
  if (catalog === undefined) {
    return refused("invalidArgument", `Wrong shard ${shard}: the catalog is in shard 0`);
  }
  const needed = declarationOf(command.kind).level!;
  if (level < needed) {
    const version = LEVEL_VERSIONS[needed];
    return refused("overloaded", `This requires FlowMQ ${version} or later on all nodes`);
  }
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
