/**
 * What an operator has taken out of service to get past a bug
 * (`docs/internals/design/halted-shards.md`): frozen partitions, and paused commands. The commands
 * that match either are rejected before any handler runs, regardless of their sender.
 *
 * @module
 */

import { declarationOf } from "../../../format/command_table.ts";
import type { Command } from "../../../format/commands.ts";
import type {
  PausedCommand,
  QuarantinedPartition,
  QuarantineSnapshot,
} from "../../../format/machine_snapshot.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import { describeName } from "../../../format/topic.ts";
import { refused, type Reply } from "../../../format/replies.ts";

/**
 * The first of these that a command has narrows its pause. Without one, its whole kind is paused.
 */
const SUBJECT_FIELDS = ["partitionId", "sessionId", "name", "queue", "topic", "clientName"];

const ADVICE = "because of a bug in FlowMQ. For instructions, run: flowmq cluster status";

/** A view of `Departures.quarantined`, which has the partitions. */
type Frozen = ReadonlyMap<number, {
  readonly partition: { readonly identity: PartitionIdentity };
  readonly quarantine?: QuarantinedPartition | undefined;
}>;

export class Quarantine {
  readonly #frozen: Frozen;
  commands: readonly PausedCommand[] = [];

  constructor(frozen: Frozen) {
    this.#frozen = frozen;
  }

  get isEmpty(): boolean {
    return this.#frozen.size === 0 && this.commands.length === 0;
  }

  /**
   * Rejects a skipped command from now on, because its sender would repeat it. Clients may still
   * use a partition: the bug may need one particular message, and they do not retry after a halt.
   */
  pause(command: Command): PausedCommand | undefined {
    const isFromClient = declarationOf(command.kind).from.every((sender) => sender === "client");
    if (isFromClient && "partitionId" in command || command.kind === "liftQuarantine") return;
    const subject = subjectOf(command);
    const paused = { command: command.kind, ...(subject !== undefined && { subject }) };
    this.commands = [...this.commands, paused];
    return paused;
  }

  /** The response to a command that must not run; `undefined` for any other. */
  rejection(command: Command): Reply | undefined {
    if (this.isEmpty) return undefined;
    const isPaused = this.commands.some(({ command: kind, subject }) =>
      kind === command.kind && subject === subjectOf(command)
    );
    if (isPaused) return refused("shardHalted", `The command ${command.kind} is paused ${ADVICE}`);
    return "partitionId" in command ? this.rejectionFor(command.partitionId) : undefined;
  }

  /** The response to any change of a partition, if it is quarantined. */
  rejectionFor(partitionId: number): Reply | undefined {
    const identity = this.#frozen.get(partitionId)?.partition.identity;
    if (identity === undefined) return undefined;
    const partition = `Partition ${identity.number} of ${describeName(identity.queueName)}`;
    return refused("shardHalted", `${partition} is quarantined ${ADVICE}`);
  }

  /**
   * The partitions that a paused command names. They must not be moved or replaced, because the
   * command would then reach one that it is not paused for.
   */
  get pausedPartitions(): number[] {
    return this.commands.flatMap(({ command, subject }) => {
      // A command without declared fields is packed, and starts with its partition.
      const { fields = { partitionId: "uint" } } = declarationOf(command as Command["kind"]);
      return typeof subject === "number" && "partitionId" in fields ? subject : [];
    });
  }

  capture(): QuarantineSnapshot {
    const partitions = Array.from(this.#frozen.values(), ({ quarantine }) => quarantine!);
    return { partitions, commands: this.commands };
  }
}

/** The response to a change of a queue or topic that the quarantine affects. */
export function quarantinedQueueReply(name: string): Reply {
  const problem = `The ${describeName(name)} is quarantined, or has a paused command,`;
  return refused("shardHalted", `${problem} ${ADVICE}`);
}

function subjectOf(command: object): string | number | undefined {
  const fields = command as Record<string, string | number | undefined>;
  return SUBJECT_FIELDS.map((name) => fields[name]).find((value) => value !== undefined);
}
