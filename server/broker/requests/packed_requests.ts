/**
 * Serves publishes and settles, the hot path. Their payload is validated in place and proposed
 * unchanged.
 *
 * @module
 */

import { type Reply, ROW_BYTES } from "../../queue/mod.ts";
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
  type Frame,
  hasDebounce,
  hasResults,
  isExtension,
  publishCount,
  publishDetails,
  publishedWith,
  publishesWithResults,
  publishSessionId,
  type SettleCommand,
  SettleOperation,
  stampPublisher,
  type WireLimits,
  withPublisher,
} from "../../../lib/wire/mod.ts";
import {
  rejectOutcome,
  rejectOverloaded,
  rejectRequest,
  rejectTooLarge,
  rejectWithReply,
} from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { freedCheckpointBytes } from "../cluster/disk_allowance.ts";
import type { Shard } from "../shard/shard.ts";
import type { Declarations, PackedKind } from "./declaration.ts";
import { refuse, type ServingHost } from "./shard_call.ts";
import type { Demand } from "../common/demand.ts";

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
  const partitionId = commandPartitionId(frame.payload);
  const limits = limitsFor(shard, partitionId, host.limits);
  const tooLarge = checkPublishCommand(frame.payload, limits);
  if (tooLarge >= 0) {
    shard.counters.publishRejected("messageTooLarge");
    return rejectTooLarge(link, frame, tooLarge, limits);
  }
  if (hasDebounce(frame.payload) && rejectDebounce(link, frame, shard)) return;
  const demand: Demand = {
    source: "publish",
    partitionId,
    count: publishCount(frame.payload),
    bytes: frame.payload.length,
    hasOptions: publishDetails(frame.payload)?.hasOptions ?? false,
    hasKeys: publishDetails(frame.payload) !== undefined,
    command: frame.payload,
  };
  if (!admit(link, frame, shard, demand)) return advanceLogTime(shard, partitionId);
  const startMs = shard.coarseMs;
  const release = shard.admission.hold(demand);
  // A session from before the first user has none, but its client has authenticated since.
  const hasUser = shard.machine.session(publishSessionId(frame.payload))?.user !== undefined;
  const publisher = hasUser ? undefined : shard.authorizer.publisherOf(link);
  const command = publisher ? withPublisher(frame.payload, publisher) : frame.payload;
  shard.propose(command, (outcome) => {
    release();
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

function settle(link: ClientLink, frame: Frame, shard: Shard): void {
  if (shard.full) return rejectOverloaded(link, frame);
  checkSettleCommand(frame.payload);
  if (hasResults(frame.payload) && rejectResults(link, frame, shard, decodeSettle)) return;
  const { refusedAcks } = shard;
  if (refusedAcks.isEmpty) return proposeSettle(link, frame, shard, frame.payload);
  if (isExtension(frame.payload)) refusedAcks.deleteCommand(decodeSettle(frame.payload));
  proposeSettle(link, frame, shard, refusedAcks.withoutFailure(frame.payload));
}

function settleAndPublish(link: ClientLink, frame: Frame, shard: Shard, host: ServingHost): void {
  const { limits } = host;
  const tooLarge = checkSettleAndPublish(frame.payload, limits);
  if (tooLarge >= 0) return rejectTooLarge(link, frame, tooLarge, limits);
  stampPublisher(frame.payload, shard.authorizer.publisherOf(link) ?? 0);
  const hasAnyResult = publishesWithResults(frame.payload);
  if (hasAnyResult && rejectResults(link, frame, shard, decodeSettleAndPublish)) return;
  const memoryBytes = publishCount(publishedWith(frame.payload)) * ROW_BYTES.transfer;
  const targets = () => decodeSettleAndPublish(frame.payload).targets;
  const { payload: command, payload: { length: bytes } } = frame;
  const hasCheckpoints = !!shard.machine.partition(commandPartitionId(command))?.checkpoints?.size;
  const demand: Demand = {
    source: "forward",
    bytes,
    memoryBytes,
    targets,
    command,
    hasCheckpoints,
  };
  const { refusedAcks, transit } = shard;
  if (!admit(link, frame, shard, demand)) {
    refusedAcks.add(decodeSettleAndPublish(command));
    return transit.noteAck(command);
  }
  if (!refusedAcks.isEmpty) refusedAcks.delete(decodeSettleAndPublish(command));
  proposeSettle(link, frame, shard, command, transit);
}

/** A result of this size takes about as much of the log as an ack without one. */
const SMALL_RESULT_BYTES = 128;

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
  const { admission, machine } = shard;
  const partitionId = commandPartitionId(frame.payload);
  const hasCheckpoints = !!machine.partition(partitionId)?.checkpoints?.size;
  const demand: Demand = { source: "result", partitionId, hasCheckpoints };
  const refusal = admission.preview(demand);
  const partition = refusal && machine.partition(partitionId);
  if (!refusal || !partition?.results) return false;
  const { sessionId, consumerId, offsets, deliveryCounts, results = [] } = decode(frame.payload);
  const { published, bytesPublished } = partition.stats();
  const messageBytes = Math.max(SMALL_RESULT_BYTES, bytesPublished / Math.max(1, published));
  const freedBytes = results.length * messageBytes + freedCheckpointBytes(partition, offsets);
  if (results.reduce((sum, { length }) => sum + length, 0) <= freedBytes) return false;
  const leases = {
    kind: "settle",
    sessionId,
    consumerId,
    partitionId,
    offsets,
    deliveryCounts,
  } as const;
  shard.propose(encodeSettle({ ...leases, operation: SettleOperation.extend }));
  shard.refusedAcks.add(leases);
  // Unlike the preview, this reports the owner as blocked.
  admission.admit(demand);
  refuse(link, frame, shard, {
    ...refusal,
    problem:
      `The disks cannot store the results of queue "${partition.identity.queueName}". ${refusal.problem}`,
    // A share's advice, like the list of the largest queues, names results if they take the space.
    fix: refusal.owner.kind === "node" ? "Free disk space" : refusal.fix,
  });
  return true;
}

/** Returns whether new messages are admitted, and otherwise rejects them. */
function admit(link: ClientLink, frame: Frame, shard: Shard, demand: Demand): boolean {
  const refusal = shard.admission.admit(demand);
  if (refusal === undefined) return true;
  // An ack that waits for its target has an alert of its own.
  if (demand.source === "publish" || refusal.resource !== "transit") {
    shard.counters.publishRejected(refusal.resource === "memory" ? "memoryFull" : refusal.code);
  }
  refuse(link, frame, shard, refusal);
  return false;
}

/**
 * Proposes the validated settle command of a request. `transit` is given for an ack with messages.
 */
function proposeSettle(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  command: Uint8Array,
  transit?: Shard["transit"],
): void {
  shard.propose(command, (outcome) => {
    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);
    transit?.noteAck(frame.payload);
    const { reply, term, index } = outcome;
    if (reply.kind !== "settled") return rejectWithReply(link, frame, reply);
    const partitionId = commandPartitionId(frame.payload);
    const settled = { partitionId, term, index, statuses: reply.statuses };
    link.send(encodeSettled(settled, frame.shard, frame.correlationId));
  });
}
