/**
 * Message views in the reference model, computed by scanning all messages.
 *
 * @module
 */

import type {
  KeyBlockView,
  LeaseView,
  MessageView,
  ScanOptions,
} from "../../../format/views/message_view.ts";
import { isLive, isParked, type ModelMessage } from "./message_model.ts";
import type { PartitionModel } from "./partition_model.ts";

/** Returns all matching messages, without a limit. */
export function viewsOf(
  partition: PartitionModel,
  { state, key }: Pick<ScanOptions, "state" | "key">,
  nowMs: number,
): MessageView[] {
  return partition.messages.filter((message) =>
    isLive(message) && (state === undefined || message.state === state) &&
    (key === undefined || message.key === undefined || message.key === key)
  ).map((message) => viewOf(partition, message, nowMs));
}

function viewOf(partition: PartitionModel, message: ModelMessage, nowMs: number): MessageView {
  const { offset, entryIndex, position, deliveryCount } = message;
  const place = { offset, entryIndex, position };
  if (message.state === "leased") {
    return { ...place, state: "leased", deliveryCount, lease: leaseOf(partition, message) };
  }
  if (message.state === "delayed") {
    return { ...place, state: "delayed", deliveryCount, dueAtMs: dueMsOf(message, nowMs) };
  }
  const block = blockOf(partition, message, nowMs);
  return { ...place, state: "ready", deliveryCount, ...(block === undefined ? {} : { block }) };
}

function dueMsOf(message: ModelMessage, nowMs: number): number {
  return isParked(message) ? nowMs + 1_000 : message.dueMs;
}

function leaseOf({ consumers }: PartitionModel, message: ModelMessage): LeaseView {
  const { holder, deadlineMs } = message;
  const { sessionId, consumerId } = holder!;
  const sinceMs = deadlineMs - consumers.durationMs(message);
  return { sessionId, consumerId, sinceMs, endsAtMs: deadlineMs };
}

function blockOf(
  partition: PartitionModel,
  { offset, key, isInOrder, deliveryCount }: ModelMessage,
  nowMs: number,
): KeyBlockView | undefined {
  const { messages, settings: { order, keyConcurrency } } = partition;
  const { cooldowns } = partition.keys;
  if (cooldowns.has(undefined)) {
    return { by: "rate", untilMs: cooldowns.get(undefined)!, ofQueue: true, isCooldown: true };
  }
  const blocker = partition.keys.blockers.find((one) => one.key === key);
  if (blocker && (cooldowns.has(key) || !partition.awaitsGrowth({ key, isInOrder }))) {
    return { by: "returned", offset: blocker.offset, untilMs: nowMs, isDeadLetter: true };
  }
  if (cooldowns.has(key)) return { by: "rate", untilMs: cooldowns.get(key)!, isCooldown: true };
  if (partition.awaitsGrowth({ key, isInOrder })) return { by: "growing" };
  const queueMs = partition.dispatcher.freeAtMs;
  const ofQueue = queueMs > nowMs
    ? { by: "rate", untilMs: queueMs, ofQueue: true } as const
    : undefined;
  if (key === undefined) return ofQueue;
  const blocking = partition.keys.firstBlocking(messages, key);
  if (blocking !== undefined && (offset > blocking.offset || deliveryCount === 0)) {
    return blocking.state === "leased"
      ? { by: "leased", offset: blocking.offset, lease: leaseOf(partition, blocking) }
      : { by: "returned", offset: blocking.offset, untilMs: dueMsOf(blocking, nowMs) };
  }
  // Any leased or delayed messages of its run come after it, so they do not block it.
  const isFree = blocking !== undefined;
  const own = messages.filter((message) => message.key === key);
  const leased = own.filter(({ state }) => state === "leased")
    .map((message) => ({ offset: message.offset, lease: leaseOf(partition, message) }))
    .sort((a, b) => a.lease.sinceMs - b.lease.sinceMs || a.offset - b.offset);
  const concurrency = order === "key" ? 1 : keyConcurrency || Infinity;
  if (!isFree && leased.length >= concurrency) return { by: "leased", ...leased[0]! };
  const [returned] = own
    .filter(({ state, deliveryCount }) => state === "delayed" && deliveryCount > 0)
    .sort((a, b) => dueMsOf(b, nowMs) - dueMsOf(a, nowMs) || a.offset - b.offset);
  if (!isFree && order === "key" && returned !== undefined) {
    return { by: "returned", offset: returned.offset, untilMs: dueMsOf(returned, nowMs) };
  }
  const untilMs = partition.keys.freeAtMs(key);
  return untilMs > nowMs ? { by: "rate", untilMs } : ofQueue;
}
