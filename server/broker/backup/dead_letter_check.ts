/**
 * Stops a partial backup at a dead letter of a queue that is not selected. Any queue can have used
 * `QUEUE.dead` in the past, so only the messages show whose dead letters it holds.
 *
 * @module
 */

import { COMMANDS, TRIMMED_ENTRY_CODE } from "../../../format/command_table.ts";
import { isDeadLetterQueue, type ShardMachine, type SnapshotPart } from "../../queue/mod.ts";
import {
  commandPartitionId,
  DeadLetterHeader,
  decodeMessage,
  type MessageBounds,
  messageBoundsIn,
  publishCount,
} from "../../../lib/wire/mod.ts";
import { partitionsOf, type QueueSelector } from "./queue_selection.ts";
import type { References } from "./redacted_entry.ts";

/** The kinds of entry in which a partition stores dead letters. */
const BATCH_CODES: ReadonlySet<number> = new Set([
  COMMANDS.transfer.code,
  COMMANDS.arriveMessages.code,
  TRIMMED_ENTRY_CODE,
]);

export class ForeignDeadLetterError extends Error {
  override readonly name = "ForeignDeadLetterError";
}

export class DeadLetterCheck {
  readonly #isSelected: QueueSelector;
  readonly #isChecked: QueueSelector;
  /** The name of each checked queue, by partition id. */
  readonly #queues: ReadonlyMap<number, string>;

  /** @param patterns A queue whose full name is among them may hold any dead letters. */
  constructor(machine: ShardMachine, isSelected: QueueSelector, patterns: readonly string[] = []) {
    this.#isSelected = isSelected;
    this.#isChecked = (queue) =>
      isDeadLetterQueue(queue) && isSelected(queue) && !patterns.includes(queue);
    const ids = partitionsOf(machine, this.#isChecked);
    this.#queues = new Map(ids.values().map((id) => [id, machine.identity(id)!.queueName]));
  }

  /** Checks the dead letters in transit. */
  checkPart(part: SnapshotPart): void {
    for (const { target, death } of part.kind === "transfers" ? part.transfers : []) {
      if (this.#isChecked(target.queue)) this.#check(target.queue, death?.queue);
    }
  }

  checkEntry(data: Uint8Array, { isComplete, messages }: References): void {
    const queue = BATCH_CODES.has(data[0]!) && this.#queues.get(commandPartitionId(data));
    if (!queue) return;
    const bounds: MessageBounds = { start: 0, end: 0 };
    for (const position of isComplete ? Array(publishCount(data)).keys() : messages) {
      messageBoundsIn(data, position, bounds);
      const { headers } = decodeMessage(data, bounds.start, bounds.end);
      this.#check(queue, headers[DeadLetterHeader.queue]);
    }
  }

  #check(queue: string, source: string | undefined): void {
    if (source === undefined || this.#isSelected(source)) return;
    throw new ForeignDeadLetterError(
      `Queue ${JSON.stringify(queue)} has dead letters of queue ${JSON.stringify(source)}, which ` +
        "is not selected. Remove them, or give its full name with --queue to include them",
    );
  }
}
