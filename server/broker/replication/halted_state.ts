/**
 * The state that a halted replica keeps: the users, the members and the shard count, which its node
 * needs to authenticate clients and to run the other shards.
 *
 * @module
 */

import { EntryKind } from "../../../raft/mod.ts";
import type { Command, ShardMachine } from "../../queue/mod.ts";
import type { ShardStore } from "../../../storage/mod.ts";
import { commandTimestampMs, decodeCommand, type FailedEntry } from "../../../lib/wire/mod.ts";
import { openMachine } from "../snapshots/machine_codec.ts";

/** The only commands that change those tables. */
const CLUSTER_COMMANDS: ReadonlySet<string> = new Set<Command["kind"]>([
  "setUser",
  "removeUser",
  "copyUsers",
  "restoreUsers",
  "raiseLevel",
  "addShards",
  "foundShards",
  "shardsAdded",
  "beginMembers",
  "addNode",
  "removeNode",
  "moveNode",
  "drainNode",
  "followMembers",
]);

/**
 * Returns those tables as they were before the failed entry. The log is replayed only if that entry
 * may have changed them, because a replay blocks the other shards.
 */
export function haltedState(
  failed: ShardMachine,
  store: ShardStore,
  { index: failedIndex, command }: FailedEntry,
): ShardMachine {
  if (!CLUSTER_COMMANDS.has(command)) return failed.withoutQueues();
  const machine = openMachine(failed.shard, store.readState(), failed.limits);
  for (let index = (store.storedSnapshot?.index ?? 0) + 1; index < failedIndex; index++) {
    const { term, kind, data } = store.entry(index);
    if (kind !== EntryKind.command || data.length === 0) continue;
    const timestampMs = commandTimestampMs(data);
    machine.apply({ index, term, timestampMs }, decodeCommand(data), false);
  }
  return machine.withoutQueues();
}
