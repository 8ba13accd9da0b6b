/**
 * Replaces what a shard has lost with its log, from the catalog and the users in shard 0.
 *
 * @module
 */

import { type Command, ShardMachine, taskCommand } from "../../queue/mod.ts";
import type { MisplacedPartition } from "./orphans.ts";

/** The last entry that {@linkcode emptyShard} applies. */
export const EMPTY_SHARD_INDEX = 2;

/**
 * The state of a shard of which nothing is left. It has the users from the start, because a shard
 * without any allows every request.
 *
 * @param others All other shards. They would discard a transfer with an id that they have seen.
 */
export function emptyShard(
  shard: number,
  term: number,
  first: ShardMachine,
  others: Iterable<ShardMachine>,
): ShardMachine {
  const machine = new ShardMachine({ shard });
  const commands: Command[] = [
    { kind: "raiseLevel", level: first.level },
    { kind: "copyUsers", ...first.access.changesSince(0) },
  ];
  for (const [i, command] of commands.entries()) {
    machine.apply({ index: i + 1, term, timestampMs: first.timestampMs }, command);
  }
  let seenId = 0;
  for (const other of others) {
    for (const part of other.capture().parts()) {
      if (part.kind !== "transferMarks") continue;
      for (const { sourceShard, id } of part.marks) {
        if (sourceShard === shard) seenId = Math.max(seenId, id);
      }
    }
  }
  machine.skipTransferIds(seenId);
  return machine;
}

/** Creates the missing partitions that belong in a shard, and lets the others move to it later. */
export function recreatePartitions(
  machine: ShardMachine,
  { catalog }: ShardMachine,
  misplaced: readonly MisplacedPartition[],
): void {
  for (const { name, number, id, shards, isMissing } of misplaced) {
    if (!isMissing || !shards.includes(machine.shard)) continue;
    const endOffset = machine.endOffsetOf(id);
    machine.forgetPartition(id);
    const command = taskCommand(catalog!.creationOf(name, number));
    if (shards[0] !== machine.shard || command.kind !== "createPartition") continue;
    machine.createPartition({
      ...command,
      firstOffset: Math.max(command.firstOffset ?? 0, endOffset),
    });
  }
}
