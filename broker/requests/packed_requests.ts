/**
 * Serves publishes and settles, the hot path. Their payload is validated in place and proposed
 * unchanged. The features that they need depend on that payload, so the handlers check them.
 *
 * @module
 */

import { type Feature, FEATURES, hasFeature, type Reply } from "../../queue/mod.ts";
import {
  checkPublishCommand,
  checkSettleAndPublish,
  checkSettleCommand,
  commandPartitionId,
  decodeSettle,
  decodeSettleAndPublish,
  encodePublished,
  encodeSettle,
  encodeSettled,
  failsWhenFull,
  type Frame,
  hasBatchMembers,
  hasDebounce,
  hasDedupWindows,
  hasHighPriority,
  hasResults,
  isReturn,
  publishBaseSequence,
  publishCount,
  publishDetails,
  publishedWith,
  publishesWithResults,
  publishPartitionCount,
  publishSessionId,
  type SettleCommand,
  SettleOperation,
  type WireLimits,
} from "../../wire/mod.ts";
import type { PendingPublish } from "../../queue/machine/admission.ts";
import { BatchMemberLabels } from "../../wire/commands/message_labels.ts";
import {
  rejectOutcome,
  rejectOverloaded,
  rejectRequest,
  rejectShortage,
  rejectWithReply,
} from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { Shard } from "../shard/shard.ts";
import type { Declarations, PackedKind } from "./declaration.ts";
import { limitsAtLevel, rejectOversized } from "./large_messages.ts";
import { featureLevelMessage, rejectUnsupported, type ServingHost } from "./shard_call.ts";
import type { Shortage } from "../cluster/backpressure.ts";

export const packedDeclarations: Declarations<PackedKind> = {
  publish: { permission: ["partition", "publish"], isAudited: false, serveFrame: publish },
  settle: { permission: ["partition", "consume"], isAudited: false, serveFrame: settle },
  settleAndPublish: {
    permission: ["partition", "consume"],
    isAudited: false,
    serveFrame: settleAndPublish,
  },
};

function publish(link: ClientLink, frame: Frame, shard: Shard, host: ServingHost): void {
  if (rejectWithoutCapacity(link, frame, shard)) return;
  const partitionId = commandPartitionId(frame.payload);
  const limits = limitsFor(shard, partitionId, limitsAtLevel(shard, host.limits));
  const tooLarge = checkPublishCommand(frame.payload, limits);
  if (tooLarge >= 0) {
    shard.counters.publishRejected("messageTooLarge");
    return rejectOversized(link, frame, shard, tooLarge, limits);
  }
  const feature = missingForPublish(frame.payload, shard.machine.level);
  if (feature !== undefined) return rejectUnsupported(link, frame, shard, feature);
  if (hasDebounce(frame.payload) && rejectDebounce(link, frame, shard)) return;
  const rejection = earlyRejection(frame.payload, shard);
  if (rejection !== undefined) return rejectPublish(link, frame, shard, rejection);
  const { backpressure } = shard;
  const hasOptions = publishDetails(frame.payload)?.hasOptions ?? false;
  const bytes = backpressure.batchBytes(partitionId, publishCount(frame.payload), hasOptions);
  const shortage = backpressure.memoryShortage(partitionId, bytes) ??
    shard.reconcilers.diskShares.shortage(partitionId, frame.payload.length);
  if (shortage !== undefined) {
    advanceLogTime(shard, partitionId);
    return rejectForShortage(link, frame, shard, shortage);
  }
  const blocked = shard.hasBegunTerm
    ? shard.transit.publishRejection(partitionId, publishCount(frame.payload), frame.payload.length)
    : undefined;
  if (blocked !== undefined && shard.machine.isNewBatch(pendingPublish(frame.payload))) {
    return rejectPublish(link, frame, shard, {
      kind: "refused",
      reason: "queueFull",
      message: blocked,
    });
  }
  const { copyLimits } = shard.reconcilers;
  const copiedBytes = copyLimits.appliesTo(partitionId) ? frame.payload.length : 0;
  if (copiedBytes > 0) {
    const message = shard.hasBegunTerm ? copyLimits.rejection(partitionId) : undefined;
    // A retry of a stored batch gets its original response.
    if (message !== undefined && shard.machine.isNewBatch(pendingPublish(frame.payload))) {
      return rejectPublish(link, frame, shard, { kind: "refused", reason: "queueFull", message });
    }
    copyLimits.reserve(partitionId, copiedBytes);
  }
  const startMs = shard.coarseMs;
  backpressure.reserve(bytes);
  shard.propose(frame.payload, (outcome) => {
    backpressure.reserve(-bytes);
    if (copiedBytes > 0) copyLimits.reserve(partitionId, -copiedBytes);
    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);
    const { reply } = outcome;
    if (reply.kind !== "published") return rejectPublish(link, frame, shard, reply);
    shard.counters.publishLatency.observe(shard.coarseMs - startMs);
    const { firstOffset, count, term, index, duplicate, repeats } = reply;
    if (!duplicate && repeats?.at(-1)?.refusal === "queueFull") {
      shard.counters.publishRejected("queueFull");
    }
    const publishedAtMs = shard.dateOf(reply.publishedAtMs);
    // The fields are listed, because spreading `reply` would cost more than everything else here.
    const published = {
      partitionId,
      count,
      firstOffset,
      term,
      index,
      duplicate,
      publishedAtMs,
      repeats,
    };
    link.send(encodePublished(published, frame.shard, frame.correlationId));
  });
}

const LOG_TIME_LAG_MS = 1_000;

/** Rate limits refill in log time, which does not advance while a shard rejects every request. */
function advanceLogTime(shard: Shard, partitionId: number): void {
  const { memory, timestampMs } = shard.machine;
  if (memory.isReclaimable(partitionId) && shard.nowMs - timestampMs >= LOG_TIME_LAG_MS) {
    shard.proposeOwn({ kind: "tick" });
  }
}

/** The first feature that a publish uses and the level lacks. */
function missingForPublish(command: Uint8Array, level: number): Feature | undefined {
  if (!hasFeature(level, "debounce") && hasDebounce(command)) return "debounce";
  if (!hasFeature(level, "deduplicationWindows") && hasDedupWindows(command)) {
    return "deduplicationWindows";
  }
  if (!hasFeature(level, "jobBatches") && hasBatchMembers(command)) return "jobBatches";
  if (!hasFeature(level, "failWhenFull") && failsWhenFull(command)) return "failWhenFull";
  if (!hasFeature(level, "highPriorities") && hasHighPriority(command)) return "highPriorities";
  return undefined;
}

/** Rejects a publish of debounced messages if its queue cannot debounce. Returns whether it did. */
function rejectDebounce(link: ClientLink, frame: Frame, shard: Shard): boolean {
  // Fan-out copies leave at once and cannot be replaced.
  const identity = shard.machine.identity(commandPartitionId(frame.payload));
  if (identity === undefined) return false;
  if (identity.settings.feeds.length === 0 && !shard.machine.catalog?.topics.owns(identity)) {
    return false;
  }
  const message = `Cannot debounce in queue "${identity.queueName}", because it fans out: ` +
    "publish the debounced message to each target queue instead";
  rejectRequest(link, frame, "debounceUnsupported", message);
  return true;
}

function rejectPublish(link: ClientLink, frame: Frame, shard: Shard, reply: Reply): void {
  if (reply.kind === "refused") shard.counters.publishRejected(reply.reason);
  rejectWithReply(link, frame, reply);
}

/** The message size limits of a partition. The queue's limit may be lower than the node's. */
function limitsFor({ machine }: Shard, partitionId: number, limits: WireLimits): WireLimits {
  const { messageBytesMax = 0 } = machine.identity(partitionId)?.settings ?? {};
  const isSmaller = messageBytesMax > 0 && messageBytesMax < limits.messageBytesMax;
  return isSmaller ? { ...limits, messageBytesMax } : limits;
}

/**
 * A rejection that the state machine can give without going through the log. Skipped until the term
 * has begun, because the state may be stale.
 */
function earlyRejection(command: Uint8Array, { hasBegunTerm, machine }: Shard): Reply | undefined {
  return hasBegunTerm ? machine.earlyRejection(pendingPublish(command)) : undefined;
}

function pendingPublish(command: Uint8Array): PendingPublish {
  const publish = {
    sessionId: publishSessionId(command),
    partitionId: commandPartitionId(command),
    baseSequence: publishBaseSequence(command),
    count: publishCount(command),
    partitionCount: publishPartitionCount(command),
    details: publishDetails(command),
    failsWhenFull: failsWhenFull(command),
  };
  if (!hasBatchMembers(command)) return publish;
  return { ...publish, batchMembers: new BatchMemberLabels(command) };
}

function settle(link: ClientLink, frame: Frame, shard: Shard): void {
  if (shard.full) return rejectOverloaded(link, frame);
  checkSettleCommand(frame.payload);
  if (!hasFeature(shard.machine.level, "jobRecords") && hasResults(frame.payload)) {
    return rejectUnsupported(link, frame, shard, "jobRecords");
  }
  if (hasResults(frame.payload) && rejectResults(link, frame, shard, decodeSettle)) return;
  if (!hasFeature(shard.machine.level, "sessionlessLeases")) {
    // Older versions support neither sessionless leases nor releasing a message without a failed
    // attempt.
    if (publishSessionId(frame.payload) === 0) {
      return rejectRequest(
        link,
        frame,
        "overloaded",
        featureLevelMessage(FEATURES.sessionlessLeases, shard),
      );
    }
    if (isReturn(frame.payload)) return rejectUnsupported(link, frame, shard, "sessionlessLeases");
  }
  proposeSettle(link, frame, shard);
}

function settleAndPublish(link: ClientLink, frame: Frame, shard: Shard, host: ServingHost): void {
  if (rejectWithoutCapacity(link, frame, shard)) return;
  const limits = limitsAtLevel(shard, host.limits);
  const tooLarge = checkSettleAndPublish(frame.payload, limits);
  if (tooLarge >= 0) return rejectOversized(link, frame, shard, tooLarge, limits);
  const feature = missingForSettleAndPublish(frame.payload, shard.machine.level);
  if (feature !== undefined) return rejectUnsupported(link, frame, shard, feature);
  const hasAnyResult = publishesWithResults(frame.payload);
  if (hasAnyResult && rejectResults(link, frame, shard, decodeSettleAndPublish)) return;
  const shortage = shard.backpressure.transitShortage(() =>
    decodeSettleAndPublish(frame.payload).targets
  );
  if (shortage !== undefined) return rejectForShortage(link, frame, shard, shortage);
  const { transit } = shard;
  const rejection = shard.hasBegunTerm ? transit.ackRejection(frame.payload) : undefined;
  if (rejection === undefined) return proposeSettle(link, frame, shard, transit);
  transit.noteAck(frame.payload);
  rejectWithReply(link, frame, rejection);
}

/**
 * Rejects acks whose results must wait for disk space, and returns whether it did. Their leases are
 * extended, so that a finished job does not run again while its consumer retries.
 */
function rejectResults(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  decode: (command: Uint8Array) => Omit<SettleCommand, "kind" | "operation">,
): boolean {
  const { backpressure, reconcilers: { diskShares } } = shard;
  const partitionId = commandPartitionId(frame.payload);
  if (!(backpressure.diskShortage ?? diskShares.drainShortage(partitionId))) return false;
  const { sessionId, consumerId, offsets, deliveryCounts, results = [] } = decode(frame.payload);
  const leases = {
    kind: "settle",
    sessionId,
    consumerId,
    partitionId,
    offsets,
    deliveryCounts,
  } as const;
  const message = backpressure.resultsRejection({
    ...leases,
    operation: SettleOperation.ack,
    results,
  });
  if (message === undefined) return false;
  shard.propose(encodeSettle({ ...leases, operation: SettleOperation.extend }));
  rejectRequest(link, frame, "jobRecordsFull", message);
  return true;
}

/** The first feature that an ack with messages uses and the level lacks. */
function missingForSettleAndPublish(command: Uint8Array, level: number): Feature | undefined {
  if (!hasFeature(level, "jobBatches") && hasBatchMembers(publishedWith(command))) {
    return "jobBatches";
  }
  if (!hasFeature(level, "sessionlessAckPublish") && publishSessionId(command) === 0) {
    return "sessionlessAckPublish";
  }
  if (!hasFeature(level, "highPriorities") && hasHighPriority(publishedWith(command))) {
    return "highPriorities";
  }
  if (!hasFeature(level, "jobRecords") && publishesWithResults(command)) return "jobRecords";
  return undefined;
}

/** Rejects a publish if the shard is overloaded or disks are full. Returns whether it did. */
function rejectWithoutCapacity(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
): boolean {
  if (shard.full) {
    shard.counters.publishRejected("overloaded");
    rejectOverloaded(link, frame);
    return true;
  }
  const { diskShortage } = shard.backpressure;
  if (diskShortage !== undefined) rejectForShortage(link, frame, shard, diskShortage);
  return diskShortage !== undefined;
}

function rejectForShortage(link: ClientLink, frame: Frame, shard: Shard, shortage: Shortage): void {
  shard.counters.publishRejected(shortage.reason);
  const canSee = (name: string): boolean => shard.authorizer.canSee(link, name);
  const shares = shortage.reason === "diskFull" ? shard.reconcilers.diskShares : shard.backpressure;
  rejectShortage(link, frame, shares.withCulprits(shortage, canSee));
}

/** Proposes the validated settle command in a frame. `transit` is given for an ack with messages. */
function proposeSettle(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  transit?: Shard["transit"],
): void {
  shard.propose(frame.payload, (outcome) => {
    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);
    transit?.noteAck(frame.payload);
    const { reply, term, index } = outcome;
    if (reply.kind !== "settled") return rejectWithReply(link, frame, reply);
    const partitionId = commandPartitionId(frame.payload);
    const settled = { partitionId, term, index, statuses: reply.statuses };
    link.send(encodeSettled(settled, frame.shard, frame.correlationId));
  });
}
