/**
 * Describes an exception in the state machine, for logs, status and the offline tools. The
 * description has no message bodies, keys or secrets.
 *
 * @module
 */

import type { Command, CommandMeta, Reply, ShardMachine } from "../../queue/mod.ts";
import { asError } from "../../runtime/thrown.ts";
import type { FailedEntry } from "../../wire/mod.ts";

/** A bug made the state machine throw. Its state is undefined from then on. */
export class ApplyError extends Error {
  override readonly name = "ApplyError";
  override readonly cause: Error;
  readonly shard: number;
  readonly entry: FailedEntry;
  /** The queue of `entry.partitionId`, if the shard has that partition. */
  readonly queue: string | undefined;

  constructor(machine: ShardMachine, meta: CommandMeta, command: Command, thrown: unknown) {
    const { shard, activePartitionId: partitionId } = machine;
    const { index, term } = meta;
    const queue = machine.identity(partitionId)?.queueName;
    const cause = asError(thrown);
    const place = partitionId === 0
      ? ""
      : ` in partition ${partitionId}${queue === undefined ? "" : ` (queue "${queue}")`}`;
    super(
      `Entry ${index} of shard ${shard} (term ${term}, command ${command.kind}) failed${place}: ` +
        cause.message,
    );
    this.cause = cause;
    this.shard = shard;
    this.entry = { index, term, command: command.kind, ...(partitionId !== 0 && { partitionId }) };
    this.queue = queue;
  }

  /** The form in the JSON output of commands. */
  toJSON(): object {
    const { shard, entry, queue, cause } = this;
    return { shard, ...entry, queue, error: cause.message, stack: cause.stack };
  }
}

/**
 * Applies a command.
 *
 * @throws {ApplyError} If the state machine throws. It must not be used afterward.
 */
export function applyCommand(
  machine: ShardMachine,
  meta: CommandMeta,
  command: Command,
  hasClients = true,
): Reply {
  try {
    return machine.apply(meta, command, hasClients);
  } catch (error) {
    throw new ApplyError(machine, meta, command, error);
  }
}
