/**
 * The steps of the comparison with the reference model, and their commands. A step describes an
 * action, and picks from the sessions, consumers and messages that exist when it runs.
 *
 * @module
 */

import type { Command, MessageDetails } from "../../../format/commands.ts";
import { hashKey } from "../structures/key_hash.ts";
import { isWaiting, type ModelMessage } from "./message_model.ts";
import type { Model } from "./model.ts";
import { labelsOf, publishDetails } from "./publish_details.ts";
import { redriveCommand, type RedriveStep } from "./redrive_steps.ts";
import { replyQueueOf } from "../../../format/reply_queue.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import { jobBatchCommand, type JobBatchStep } from "./job_batch_steps.ts";
import { topicCommand, type TopicStep } from "./topic_steps.ts";

export const REPLY_QUEUE: string = replyQueueOf("0".repeat(32));

/** An action. Fields named `pick…` select from what exists when the step runs. */
export type Step =
  | { kind: "command"; command: Command; passMs: number }
  | {
    kind: "publish";
    pickSession: number;
    partitionId: number;
    sequence: "next" | "repeat" | "gap" | "overlap";
    pickBatch: number;
    count: number;
    partitionCount: number | undefined;
    /** The options of each message; `undefined` for a plain batch. */
    details: MessageDetails[] | undefined;
    passMs: number;
  }
  | {
    kind: "settle";
    pickConsumer: number;
    operation: 0 | 1 | 2 | 3 | 4;
    delayMs: number | undefined;
    reason: string | undefined;
    /**
     * The deliveries to settle: each picks a leased message (`isHeld`) or any offset, and adds
     * `countOff` to its delivery count.
     */
    words: { which: number; isHeld: boolean; countOff: number }[];
    otherConsumer: boolean;
    passMs: number;
  }
  /** A settle of sessionless leases. */
  | {
    kind: "settleSessionless";
    /** Makes an ack publish a message. */
    publishes?: boolean;
    partitionId: number;
    /** Use shared leases, on leased or waiting messages. */
    shared: boolean;
    delayMs: number | undefined;
    operation: 0 | 1 | 2 | 3 | 4;
    leaseMs: number | undefined;
    words: { which: number; isHeld: boolean; countOff: number }[];
    passMs: number;
  }
  | {
    kind: "settleGroup";
    settles: (Step & { kind: "settle" | "settleSessionless" })[];
    passMs: number;
  }
  /** An ack-and-publish of one message. */
  | {
    kind: "settleAndPublish";
    pickConsumer: number;
    which: number;
    countOff: number;
    sequence: number;
    answered: number;
    targets: number;
    /** Set if the messages go to the reply queue. Only plain ones may bypass the outbox. */
    replies?: "plain" | "keyed";
    passMs: number;
  }
  | {
    kind: "replay";
    partitionId: number;
    sinceMs: number;
    indexBack: number;
    passMs: number;
  }
  /** The reconciler removes transfers from the outbox. */
  | { kind: "transferDone"; count: number; passMs: number }
  | { kind: "divertDeadLetters"; which: number; queues: string[]; passMs: number }
  | { kind: "rerouteTransfers"; which: number; takenId: number; passMs: number }
  | { kind: "answerRequest" | "purgeIncoming"; which: number; passMs: number }
  | {
    kind: "ofSession";
    pickSession: number;
    make: (sessionId: number, attachIndex: number) => Command;
    passMs: number;
  }
  /** Fires, reschedules or resumes a schedule, at a time near its due time. */
  | {
    kind: "schedule";
    pickSchedule: number;
    what: "fire" | "plan" | "resume";
    offMs: number;
    afterMs: number;
    details: MessageDetails[] | undefined;
    passMs: number;
  }
  /** A partition's queue changes: it grows further, finishes growing, or keeps its growth state. */
  | {
    kind: "update";
    partitionId: number;
    settings: QueueSettings;
    paused: boolean;
    revision: number;
    growth: "same" | "over" | "more";
    passMs: number;
  }
  /** A dead letter that blocks its key is redriven, or found to be gone. */
  | { kind: "endBlock"; pickBlocker: number; isRedriven: boolean; passMs: number }
  /** The reconciler reads the keys of a backlog, or repeats an outdated step. */
  | { kind: "indexKeys"; count: number; isOutdated: boolean; passMs: number }
  /** The reconciler performs one catalog task. */
  | { kind: "reconciler"; pickItem: number }
  /** A partition reports that it drained, for the current or an earlier growth. */
  | { kind: "drained"; pickPartition: number; lessRevision: number; passMs: number }
  /** A partition reports its arrival in the target shard, or in another one. */
  | { kind: "moved"; pickPartition: number; isOther: boolean; lessRevision: number; passMs: number }
  /** A partition moves to another shard, and back. */
  | { kind: "move"; pickPartition: number }
  | RedriveStep
  | JobBatchStep
  | TopicStep
  | { kind: "passToDeadline"; lessMs: number }
  | { kind: "failover" }
  | { kind: "capture" };

/** A step that is a command. */
export type CommandStep = Exclude<
  Step,
  { kind: "capture" | "failover" | "reconciler" | "move" | "passToDeadline" }
>;

/**
 * Builds the command of a step.
 *
 * @param index The index of the previous entry.
 * @returns The command, or `undefined` if the step has nothing to act on.
 */
export function commandOf(step: CommandStep, model: Model, index: number): Command | undefined {
  switch (step.kind) {
    case "command":
      return step.command;
    case "ofSession": {
      const sessionId = pickSession(model, step.pickSession);
      const session = model.sessions.find(sessionId);
      return step.make(sessionId, session?.attachIndex ?? 0);
    }
    case "publish": {
      const sessionId = pickSession(model, step.pickSession);
      const { partitionId, count, pickBatch, details, partitionCount } = step;
      const published = model.sessions.find(sessionId)
        ?.published.get(partitionId);
      const batches = published?.batches ?? [];
      const batch = batches[batches.length - 1 - pickBatch % 5];
      const next = published?.next ?? 0;
      const [baseSequence, batchCount] = step.sequence === "next" || batch === undefined
        ? [next, count]
        : step.sequence === "gap"
        ? [next + pickBatch + 1, count]
        : step.sequence === "repeat"
        ? [batch.base, batch.count]
        : [batch.base, batch.count + 1];
      return {
        kind: "publish",
        sessionId,
        partitionId,
        baseSequence,
        count: batchCount,
        // Vary the size, so that it is not always divisible by the message count.
        bytes: batchCount * 10 + baseSequence % 7,
        ...(partitionCount === undefined ? {} : { partitionCount }),
        ...publishDetails(details),
        ...(model.level >= 3 && pickBatch % 3 === 1 ? { failsWhenFull: true } : {}),
        ...(pickBatch % 4 === 2 ? { publisher: 7 } : {}),
      };
    }
    case "update": {
      const { partitionId, settings, paused, revision, growth } = step;
      const { number = 0, growingFrom: before } =
        model.partitions.find(({ id }) => id === partitionId) ?? {};
      const more = Math.max(number, before ?? 0) + 1;
      const growingFrom = growth === "over" ? undefined : growth === "same" ? before : more;
      return {
        kind: "updatePartition",
        partitionId,
        settings,
        paused,
        revision,
        ...(growingFrom === undefined ? {} : { growingFrom }),
        ...feedPartitionsOf(settings),
      };
    }
    case "drained": {
      const growing = model.catalog.queues.flatMap(({ draining, grownAt }) =>
        draining.map((partitionId) => ({ partitionId, revision: grownAt }))
      );
      const { partitionId, revision } = growing[step.pickPartition % growing.length] ?? {};
      if (partitionId === undefined || revision === undefined) return undefined;
      return {
        kind: "partitionDone",
        partitionId,
        action: "drain",
        revision: revision - step.lessRevision,
      };
    }
    case "moved": {
      const moving = model.catalog.queues.flatMap(({ info: { name, partitions, revision } }) =>
        partitions.filter(({ movingTo }) => movingTo !== undefined).map(({ id, movingTo }) => {
          const known = revision - step.lessRevision;
          return { queueName: name, partitionId: id, revision: known, shard: movingTo! };
        })
      );
      const move = moving[step.pickPartition % moving.length];
      if (move === undefined) return undefined;
      return { kind: "partitionMoved", ...move, shard: move.shard + Number(step.isOther) };
    }
    case "schedule": {
      const { all } = model.schedules;
      const schedule = all[step.pickSchedule % all.length];
      if (schedule === undefined) return undefined;
      const { partitionId, id, number, nextMs: waitsFor } = schedule;
      const dueMs = waitsFor + step.offMs;
      const nextMs = step.afterMs < 0 ? 0 : dueMs + step.afterMs;
      if (step.what === "plan") {
        const aheadMs = model.calendarAheadMs + (step.afterMs === 0 ? 1 : 0);
        return { kind: "planSchedule", partitionId, number, fromMs: dueMs, aheadMs, nextMs };
      }
      return step.what === "fire"
        ? {
          kind: "fireSchedule",
          partitionId,
          number,
          dueMs,
          nextMs,
          bytes: 4,
          ...publishDetails(step.details),
        }
        : { kind: "resumeSchedule", partitionId, id, number, nextMs };
    }
    case "indexKeys": {
      const partition = model.partitions.find(({ keys }) => keys.unindexed !== undefined);
      if (partition === undefined) return undefined;
      const { from, end } = partition.keys.unindexed!;
      const [fromOffset, nextOffset] = [
        step.isOutdated ? 0 : from,
        Math.min(from + step.count, end),
      ];
      const keyed = partition.messages.slice(fromOffset, nextOffset).filter((one) => one.givenKey);
      const offsets = keyed.map(({ offset }) => offset);
      const hashes = keyed.map(({ givenKey }) => hashKey(givenKey!));
      return {
        kind: "indexKeys",
        partitionId: partition.id,
        fromOffset,
        nextOffset,
        offsets,
        hashes,
      };
    }
    case "endBlock": {
      const all = model.partitions.flatMap((partition) =>
        partition.keys.blockers.map((blocker) => ({ partition, ...blocker }))
      );
      if (all.length === 0) return undefined;
      const { partition: { id: partitionId, taken }, token, key } =
        all[step.pickBlocker % all.length]!;
      if (!step.isRedriven) return { kind: "unblockKeys", partitionId, tokens: [token, "unknown"] };
      const id = (taken.get(2) ?? 0) + 1;
      const details = { hasOptions: true, at: () => ({ key, unique: token }) };
      const ids = { sourceShard: 2, firstId: id, lastId: id };
      return {
        kind: "transfer",
        partitionId,
        ...ids,
        count: 1,
        bytes: 5,
        details,
        publishers: [index % 3 * 7],
      };
    }
    case "jobBatch":
      return jobBatchCommand(step, model, (other) => commandOf(other, model, index));
    case "topic":
      return topicCommand(step, model);
    case "redrive":
      return redriveCommand(step, model);
    case "replay": {
      const { kind, partitionId, sinceMs, indexBack } = step;
      return { kind, partitionId, sinceMs, untilIndex: Math.max(0, index - indexBack) };
    }
    case "divertDeadLetters": {
      const { kind, which, queues } = step;
      const routed = model.outbox.transfers.filter(({ death }) => death?.route !== undefined);
      return { kind, queues, ids: queues.map((_, at) => routed[which + at]?.id ?? 0) };
    }
    case "rerouteTransfers": {
      const { kind, which, takenId } = step;
      const { transfers } = model.outbox;
      const { queue, partition: from } = transfers[which]?.target ??
        { queue: "next", partition: 0 };
      const ids = transfers.slice(which).map(({ id }) => id);
      return { kind, queue, from, to: from + 1, ids, takenId };
    }
    case "purgeIncoming": {
      const queue = model.outbox.transfers[step.which]?.target.queue ?? "next";
      return { kind: "purgeIncoming", queue };
    }
    case "answerRequest": {
      const id = model.outbox.transfers[step.which]?.id ?? 1;
      return { kind: "answerRequest", id, queue: "answers" };
    }
    case "transferDone":
      return {
        kind: "transferDone",
        ids: model.outbox.transfers.slice(0, step.count).map(({ id }) => id),
      };
    case "settleAndPublish": {
      const all = model.partitions.flatMap(({ consumers }) => consumers.all);
      const consumers = step.replies ? all.filter((one) => model.held(one).length > 0) : all;
      const consumer = consumers[step.pickConsumer % consumers.length];
      if (consumer === undefined) return undefined;
      const held = model.held(consumer);
      const { offset, deliveryCount } = held[step.which % held.length] ??
        { offset: step.which, deliveryCount: 1 };
      const { sessionId, consumerId, partitionId } = consumer;
      return {
        kind: "settleAndPublish",
        sessionId,
        consumerId,
        partitionId,
        offsets: [offset],
        deliveryCounts: [deliveryCount + step.countOff],
        sequence: step.sequence,
        answeredBelow: step.answered,
        publisher: step.which % 3 * 7,
        bytes: 7 + 9 * (step.which % 3),
        targets: Array.from(
          { length: step.targets },
          (_, partition) =>
            step.replies ? { queue: REPLY_QUEUE, partition: 0 } : { queue: "next", partition },
        ),
        ...(step.replies === "plain" &&
          { replies: { bytes: 10 * step.targets + step.which, labels: labelsOf([]) } }),
      };
    }
    case "settleGroup": {
      const settles = step.settles.map((one) => commandOf(one, model, index))
        .filter((command) => command?.kind === "settle");
      return { kind: "settleGroup", settles };
    }
    case "settleSessionless": {
      const { partitionId, operation, shared, leaseMs, delayMs } = step;
      const partition = model.partitions.find(({ id }) => id === partitionId);
      const held = partition?.messages.filter((message) => {
        if (shared && isWaiting(message)) return message.deliveryCount > 0;
        return message.state === "leased" && message.holder!.sessionId === 0;
      });
      const words = pickDeliveries(held ?? [], step.words);
      if (operation === 0 && step.publishes) {
        return {
          kind: "settleAndPublish",
          sessionId: 0,
          consumerId: shared ? 1 : 0,
          partitionId,
          offsets: words.offsets.slice(0, 1),
          deliveryCounts: words.deliveryCounts.slice(0, 1),
          sequence: 0,
          answeredBelow: 0,
          targets: [{ queue: "next", partition: 0 }],
        };
      }
      const givesBack = operation === 1 || operation === 4;
      return {
        kind: "settle",
        sessionId: 0,
        consumerId: shared ? 1 : 0,
        partitionId,
        operation,
        ...words,
        ...(givesBack && delayMs !== undefined ? { delayMs } : {}),
        ...(operation === 2 && leaseMs !== undefined ? { leaseMs } : {}),
      };
    }
    case "settle": {
      const all = model.partitions.flatMap(({ consumers }) => consumers.all);
      const busy = all.filter((consumer) => model.held(consumer).length > 0);
      // Prefer a consumer that has leases.
      const consumers = busy.length === 0 || step.pickConsumer === 0 ? all : busy;
      const consumer = consumers[step.pickConsumer % consumers.length];
      if (consumer === undefined) return undefined;
      const held = model.held(consumer);
      const { sessionId, consumerId, partitionId } = consumer;
      return {
        kind: "settle",
        sessionId,
        consumerId: step.otherConsumer ? consumerId + 1 : consumerId,
        partitionId,
        operation: step.operation,
        ...pickDeliveries(held, step.words),
        ...(step.delayMs === undefined ? {} : { delayMs: step.delayMs }),
        ...(step.reason === undefined ? {} : { reason: step.reason }),
        ...(step.reason === "invalid" ? { blocksKey: true as const } : {}),
      };
    }
  }
}

/** Selects offsets and delivery counts, from the held messages and others. */
function pickDeliveries(
  held: readonly ModelMessage[],
  words: readonly { which: number; isHeld: boolean; countOff: number }[],
): { offsets: number[]; deliveryCounts: number[] } {
  const named = words.map(({ which, isHeld, countOff }) => {
    const message = isHeld ? held[which % held.length] : undefined;
    const { offset, deliveryCount } = message ?? { offset: which, deliveryCount: 1 };
    return { offset, deliveryCount: deliveryCount + countOff };
  });
  return {
    offsets: named.map(({ offset }) => offset),
    deliveryCounts: named.map(({ deliveryCount }) => deliveryCount),
  };
}

/** The partition counts of the fan-out targets, as the catalog would report them. */
export function feedPartitionsOf(
  { feeds }: Pick<QueueSettings, "feeds">,
): { feedPartitions?: readonly number[] } {
  if (feeds.length === 0) return {};
  return { feedPartitions: feeds.map(({ queue }) => ({ next: 2, other: 1 }[queue] ?? 0)) };
}

function pickSession(model: Model, pick: number): number {
  const { all: sessions } = model.sessions;
  // Usually one of the two oldest; occasionally one that does not exist.
  if (pick === 20) return 1_000_000;
  const among = pick < 14 ? Math.min(2, sessions.length) : sessions.length;
  return sessions[pick % among]?.id ?? 1_000_000;
}
