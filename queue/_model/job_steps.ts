/**
 * Adds results, progress and redriven jobs to the random commands of the model test.
 *
 * @module
 */

import { type Command, SettleOperation } from "../format/commands.ts";
import { JOB_ID_HEADER } from "../format/job_record.ts";

/** The result that acks have for an offset. Some are empty. */
export function resultFor(offset: number): Uint8Array {
  return new Uint8Array(offset % 3 * 90).fill(offset);
}

/**
 * @param index Varies the outcome.
 * @param queueOf The queue of a partition.
 */
export function withJobs(
  command: Command,
  index: number,
  queueOf: (partitionId: number) => string | undefined,
): Command {
  if (index % 3 === 0) return command;
  if (command.kind === "transfer" && command.labels === undefined) {
    const queue = queueOf(command.partitionId);
    const idAt = (position: number) => `${queue}/${index % 2}/${(index + position) % 5}`;
    return { ...command, returning: { headersOf: (at) => ({ [JOB_ID_HEADER]: idAt(at) }) } };
  }
  const isAck = command.kind === "settleAndPublish" ||
    command.kind === "settle" && command.operation === SettleOperation.ack;
  if (isAck) return { ...command, results: command.offsets.map(resultFor), resultsAt: 100 };
  if (command.kind !== "settle" || command.operation !== SettleOperation.extend) return command;
  if (index % 3 === 1) return command;
  const { partitionId, sessionId, consumerId, offsets, deliveryCounts } = command;
  const head = { partitionId, sessionId, consumerId, offsets, deliveryCounts };
  return { kind: "reportProgress", ...head, values: offsets.map((_, at) => `${index + at}`) };
}
