/**
 * Adds results, progress, checkpoints, cooldowns and redriven jobs to the random commands of the
 * model test.
 *
 * @module
 */

import * as fc from "fast-check";
import { type Command, SettleOperation } from "../../../format/commands.ts";
import { JOB_ID_HEADER } from "../../../format/job_record.ts";
import type { Step } from "./step_commands.ts";

const target = {
  partitionId: fc.constantFrom(1, 1, 1, 2),
  key: fc.constantFrom("a", "b", "c"),
};

export const cooldownStep: fc.Arbitrary<Step> = fc.record({
  kind: fc.constant("command"),
  command: fc.oneof(
    {
      weight: 4,
      arbitrary: fc.record(
        {
          kind: fc.constant("setCooldown"),
          ...target,
          forMs: fc.constantFrom(0, 40, 300, 2_000),
          offset: fc.nat(8),
        },
        { requiredKeys: ["kind", "partitionId", "forMs"] },
      ),
    },
    fc.record(
      { kind: fc.constant("liftCooldowns"), ...target },
      { requiredKeys: ["kind", "partitionId"] },
    ),
  ),
  passMs: fc.constantFrom(0, 10, 100),
});

/** Saves a checkpoint before some settles, with the same lease. */
export function checkpointBefore(command: Command, index: number): Command | undefined {
  if (command.kind !== "settle" || index % 2 === 0) return undefined;
  const { partitionId, sessionId, consumerId, offsets: [offset], deliveryCounts } = command;
  if (offset === undefined) return undefined;
  const lease = { partitionId, sessionId, consumerId, offset, deliveryCount: deliveryCounts[0]! };
  return {
    kind: "saveCheckpoint",
    ...lease,
    sequence: index % 3,
    value: new Uint8Array(index % 7),
  };
}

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
