/**
 * Describes an exception in the state machine, for logs, status and the offline tools. The
 * description has no message bodies, keys or secrets.
 *
 * @module
 */

import type { Command, CommandMeta, Reply, ShardMachine } from "../../queue/mod.ts";
import { asError } from "../../../lib/runtime/thrown.ts";
import { decodeCommand, type FailedEntry, LaterVersionError } from "../../../lib/wire/mod.ts";

/** Stands for the kind of a command that cannot be decoded. */
export const UNDECODABLE = "undecodable";

/** A bug made the decoder or the state machine throw. The state is undefined from then on. */
export class ApplyError extends Error {
  override readonly name = "ApplyError";
  override readonly cause: Error;
  readonly shard: number;
  readonly entry: FailedEntry;
  /** The queue of `entry.partitionId`, if the shard has that partition. */
  readonly queue: string | undefined;
  /** The feature level of the shard. */
  readonly level: number;

  /** @param command `undefined` if the entry cannot be decoded. */
  constructor(
    machine: ShardMachine,
    { index, term }: Pick<CommandMeta, "index" | "term">,
    command: Command | undefined,
    thrown: unknown,
  ) {
    const { shard } = machine;
    const partitionId = command === undefined ? 0 : machine.activePartitionId;
    const kind = command?.kind ?? UNDECODABLE;
    const queue = machine.identity(partitionId)?.queueName;
    const cause = asError(thrown);
    const place = partitionId === 0
      ? ""
      : ` in partition ${partitionId}${queue === undefined ? "" : ` (queue "${queue}")`}`;
    super(
      `Entry ${index} of shard ${shard} (term ${term}, command ${kind}) failed${place}: ` +
        cause.message,
    );
    this.cause = cause;
    this.shard = shard;
    this.entry = { index, term, command: kind, ...(partitionId !== 0 && { partitionId }) };
    this.queue = queue;
    this.level = machine.level;
  }

  /** The form in the JSON output of commands. */
  toJSON(): object {
    const { shard, entry, queue, cause } = this;
    return { shard, ...entry, queue, error: cause.message, stack: cause.stack };
  }
}

/**
 * Decodes the command of a log entry. Its checksum is valid, so a failure is a bug, not corruption.
 *
 * @throws {LaterVersionError} If the entry needs a newer version. It must not be skipped.
 * @throws {ApplyError} If it cannot be decoded for any other reason.
 */
export function decodeEntry(
  machine: ShardMachine,
  entry: { readonly index: number; readonly term: number; readonly data: Uint8Array },
): Command {
  try {
    return decodeCommand(entry.data);
  } catch (error) {
    if (error instanceof LaterVersionError) throw error;
    throw new ApplyError(machine, entry, undefined, error);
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
