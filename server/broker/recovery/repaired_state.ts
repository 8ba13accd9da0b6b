/**
 * Builds the state with which a shard resumes after a failed entry
 * (`docs/internals/design/halted-shards.md`). It depends only on the state before the entry, on the
 * entry and on the request, because all replicas need the same.
 *
 * @module
 */

import {
  BASE_LEVEL,
  type Command,
  type CommandMeta,
  hasFeature,
  type ShardMachine,
} from "../../queue/mod.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { applyCommand, ApplyError } from "../snapshots/apply_failure.ts";
import { TRANSFERS_AHEAD } from "./after_loss.ts";
import { RecoveryError } from "./survivor.ts";

/** What a repair does to partitions, by their IDs. */
export interface PartitionRepairs {
  /** A partition whose contents are dropped. */
  readonly dropPartition?: number | undefined;
  /** A partition that is frozen with its contents. */
  readonly quarantine?: number | undefined;
}

export interface RepairedState {
  readonly machine: ShardMachine;
  /** The requested partition, and all others that fail their checks. */
  readonly quarantined: readonly number[];
  /** Whether the entry is kept, because it applies once those are frozen. */
  readonly isApplied: boolean;
  readonly isPaused: boolean;
}

/** The failed entry. `command` is `undefined` if it cannot be decoded. */
export interface FailedCommand {
  readonly meta: CommandMeta;
  readonly command: Command | undefined;
}

/**
 * @param open Returns a new copy of the state before the entry.
 * @throws {RecoveryError} If a partition cannot be quarantined.
 */
export function repairedState(
  open: () => ShardMachine,
  { meta, command }: FailedCommand,
  request: PartitionRepairs,
): RepairedState {
  let machine = open();
  const quarantined = partitionsToFreeze(machine, command, request);
  freeze(machine, quarantined);
  const isApplied = quarantined.length > 0 && command !== undefined &&
    machine.quarantine.rejection(command) === undefined && !fails(machine, { meta, command });
  let isPaused = false;
  if (!isApplied) {
    machine = withoutCommand(command, open);
    freeze(machine, quarantined);
    // If a tick fails in its place, the bug is in the work that was due, and not in the command.
    // Below the base level, a paused raise could never be lifted, because no request is served.
    const isNeeded = command?.kind === "raiseLevel" && machine.level < BASE_LEVEL;
    isPaused = command !== undefined && !isNeeded && hasFeature(machine.level, "quarantine") &&
      !fails(open(), { meta, command: { kind: "tick" } }) && machine.pause(command) !== undefined;
  }
  // A replica that continued may have sent transfers. With the same ids, other messages would count
  // as already transferred.
  machine.skipTransferIds(TRANSFERS_AHEAD);
  return { machine, quarantined, isApplied, isPaused };
}

/** Applies the command, and returns whether that threw. The machine is then undefined. */
export function fails(machine: ShardMachine, { meta, command }: FailedCommand): boolean {
  if (command === undefined) return true;
  try {
    applyCommand(machine, meta, command, false);
    return false;
  } catch (error) {
    if (error instanceof ApplyError) return true;
    throw error;
  }
}

function partitionsToFreeze(
  machine: ShardMachine,
  command: Command | undefined,
  { dropPartition, quarantine }: PartitionRepairs,
): number[] {
  const ids = new Set(machine.damagedPartitions());
  if (quarantine !== undefined) {
    // The command may be about to create the partition, or to complete its move.
    const isNamed = command && "partitionId" in command && command.partitionId === quarantine;
    if (machine.isActive(quarantine)) ids.add(quarantine);
    else if (!isNamed && machine.identity(quarantine) === undefined) {
      throw noPartitionError(machine, quarantine);
    }
  }
  ids.delete(dropPartition ?? 0);
  const [first] = ids;
  if (first === undefined || hasFeature(machine.level, "quarantine")) return [...ids];
  throw new RecoveryError(
    `Partition ${first} must be taken out of service, but the data is too old for a quarantine ` +
      `(feature level ${machine.level}). Use --drop-partition ${first}, which saves its messages in a file`,
  );
}

export function noPartitionError({ shard }: ShardMachine, id: number): RecoveryError {
  return new RecoveryError(
    `Shard ${shard} has no active partition with the ID ${id}. Pass the ID that flowmq log ` +
      "inspect reports for the failed entry",
  );
}

function freeze(machine: ShardMachine, partitionIds: readonly number[]): void {
  for (const id of partitionIds) {
    try {
      machine.quarantinePartition(id);
    } catch (cause) {
      throw new RecoveryError(
        `Cannot quarantine partition ${id}: ${messageOf(cause)}. Use --drop-partition ${id}, ` +
          "which saves its messages in a file",
        { cause },
      );
    }
  }
}

function withoutCommand(command: Command | undefined, open: () => ShardMachine): ShardMachine {
  const machine = open();
  try {
    if (command?.kind === "publish") machine.skipPublish(command);
    return machine;
  } catch {
    // The bug is in the checks that precede storing. The command then used no offsets.
    return open();
  }
}
