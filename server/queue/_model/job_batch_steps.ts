/**
 * Random job batch steps: the requests of clients, and the commands of the reconcilers.
 *
 * @module
 */

import * as fc from "fast-check";
import type { Command, MessageDetails } from "../../../format/commands.ts";
import {
  formatMembership,
  formatTicket,
  JobBatchHeader,
  type MemberLabels,
  parseTicket,
} from "../../../format/job_batch.ts";
import type { Model } from "./model.ts";
import { burstDetails, manyDetails } from "./random_details.ts";
import type { Step } from "./step_commands.ts";

const ACTIONS = {
  create: 3,
  add: 6,
  ack: 8,
  transfer: 2,
  report: 8,
  seal: 2,
  cancel: 1,
  finish: 1,
  announce: 1,
  drop: 1,
  dropRecords: 2,
};

export interface JobBatchStep {
  readonly kind: "jobBatch";
  readonly what: keyof typeof ACTIONS;
  readonly partitionId: number;
  readonly pick: number;
  readonly count: number;
  /** Makes the command unusual: a retry, a wrong token, a wrong generation. */
  readonly isOdd: boolean;
  readonly details: MessageDetails[] | undefined;
  readonly passMs: number;
}

export const jobBatchStep: fc.Arbitrary<JobBatchStep> = fc.record({
  kind: fc.constant("jobBatch" as const),
  what: fc.oneof(
    ...Object.entries(ACTIONS).map(([what, weight]) => {
      return { weight, arbitrary: fc.constant(what as keyof typeof ACTIONS) };
    }),
  ),
  partitionId: fc.constantFrom(1, 1, 2, 3),
  pick: fc.nat(20),
  count: fc.integer({ min: 1, max: 4 }),
  isOdd: fc.constantFrom(false, false, false, false, true),
  details: fc.oneof(fc.constant(undefined), manyDetails, burstDetails),
  passMs: fc.constantFrom(0, 0, 0, 20),
});

/** `commandOf` builds the command of another kind of step. */
export function jobBatchCommand(
  step: JobBatchStep,
  model: Model,
  commandOf: (step: Extract<Step, { kind: "publish" }>) => Command | undefined,
): Command | undefined {
  const { what, partitionId, pick, count, isOdd, details, passMs } = step;
  const one = <T>(all: readonly T[]): T | undefined => all[pick % all.length];
  if (what === "create") {
    const token = String(isOdd ? 0 : model.index).padStart(32, "0");
    const onFailure = pick % 3 === 0 ? "cancel" : "continue";
    const rule = onFailure === "cancel" ? onFailure : pick % 3 === 1 ? "fail" : "continue";
    const expiresInMs = pick % 4 === 0 ? 300 : 100_000;
    return {
      kind: "createBatch",
      partitionId,
      token,
      ...(count > 2 ? {} : { unique: `key ${count}` }),
      onFailure,
      ...(model.level >= 7 && pick < 16 ? { rule } : {}),
      expiresInMs,
      bytes: 5,
      priority: 0,
    };
  }
  if (what === "drop") {
    return { kind: "dropFinishedBatches", partitionId, records: count - 1 };
  }
  if (what === "dropRecords") {
    const errorsOf = Array.from({ length: pick }, (_, offset) => offset);
    return { kind: "dropJobRecords", partitionId, records: count, ...pick > 0 && { errorsOf } };
  }
  const sources = model.partitions.flatMap((partition) =>
    partition.jobBatches.sources.map((source) => ({ partition, source }))
  );
  if (what === "ack") return ackWithChildren(step, model);
  if (what === "report" || what === "finish") {
    const { partition: from, source } = one(sources) ?? {};
    if (from === undefined || source === undefined) return undefined;
    const { ticket } = source;
    if (what === "finish") {
      return { kind: "finishMembers", partitionId: from.id, ticket, cancels: !isOdd };
    }
    const { token, partition, offset } = parseTicket(ticket)!;
    // An odd report is a late one, from before any member had ended.
    const counts = isOdd ? [0, 0, 0, 0, 0] : from.jobBatches.countsOf(source);
    const sender = { source: source.source, queue: from.queueName, partition: from.number };
    return { kind: "reportBatch", partitionId: partition + 1, offset, token, ...sender, counts };
  }
  const found = one(
    model.partitions.flatMap(({ id, jobBatches }) =>
      jobBatches.batches.map(({ message: { offset }, command: { token } }) => ({
        id,
        offset,
        token,
      }))
    ),
  );
  if (found === undefined) return undefined;
  const { id, offset, token } = found;
  const ticket = formatTicket({ token, queue: "a", partition: id - 1, offset });
  switch (what) {
    case "cancel":
      return { kind: "cancelBatch", partitionId: id, offset: isOdd ? pick : offset };
    case "announce":
      return { kind: "batchAnnounced", partitionId: id, offset };
    case "seal": {
      const added = sources.filter(({ source }) => source.ticket === ticket)
        .reduce((sum, { partition, source }) => sum + partition.jobBatches.countsOf(source)[0]!, 0);
      const sealed = { token: isOdd && count === 4 ? "" : token, count: isOdd ? count : added };
      return { kind: "sealBatch", partitionId: id, offset, ...sealed };
    }
    case "add": {
      const publish = { pickSession: pick, pickBatch: 0, partitionCount: undefined, passMs };
      const sequence = "next";
      const command = commandOf({
        kind: "publish",
        ...publish,
        partitionId,
        sequence,
        count,
        details,
      });
      if (command?.kind !== "publish") return undefined;
      const limit = pick % 5 === 0 && model.level >= 3 && { failsWhenFull: true as const };
      return { ...command, ...limit, batchMembers: labelsOf(ticket, 0, isOdd) };
    }
    case "transfer": {
      const ids = { sourceShard: 2, firstId: 10 * model.index, lastId: 10 * model.index + count };
      const batchMembers = labelsOf(ticket, 1, isOdd);
      return { kind: "transfer", partitionId, ...ids, count, bytes: 5 * count, batchMembers };
    }
  }
}

/** Acks a leased member, and adds members with it. */
function ackWithChildren({ pick, count, isOdd }: JobBatchStep, model: Model): Command | undefined {
  const leased = model.partitions.flatMap(({ id: partitionId, jobBatches }) =>
    jobBatches.sources.flatMap(({ ticket, members }) =>
      members.map((member) => ({ partitionId, ticket, ...member }))
    )
  ).filter(({ message }) => message.state === "leased");
  const parent = leased[pick % leased.length];
  if (parent === undefined) return undefined;
  const { holder, offset, deliveryCount } = parent.message;
  const { sessionId, consumerId } = holder!;
  const ack = {
    sessionId,
    consumerId,
    partitionId: parent.partitionId,
    offsets: [offset],
    deliveryCounts: [deliveryCount],
  };
  if (count > 2) return { kind: "settle", ...ack, operation: isOdd ? 3 : 0 };
  return {
    kind: "settleAndPublish",
    ...ack,
    sequence: 100 + model.index,
    answeredBelow: 0,
    targets: Array.from({ length: count }, (_, partition) => ({ queue: "next", partition })),
    batchMembers: labelsOf(parent.ticket, parent.generation + 1, isOdd),
  };
}

/** With `isMixed`, the second message has a wrong generation, and the third is not a member. */
function labelsOf(ticket: string, generation: number, isMixed: boolean): MemberLabels {
  return {
    headersOf(position) {
      if (isMixed && position === 2) return {};
      const own = isMixed && position === 1 ? Number(generation === 0) : generation;
      return { [JobBatchHeader.member]: formatMembership({ ticket, generation: own }) };
    },
  };
}
