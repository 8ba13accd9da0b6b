/**
 * Serves clients that receive messages without a session.
 *
 * A receive is not written to the log if the partition is empty, or its messages are already
 * claimed by other receives.
 *
 * @module
 */

import {
  jobSettingsOf,
  type PartitionIdentity,
  type Reply,
  SettleOperation,
} from "../../queue/mod.ts";
import {
  DeliverBuilder,
  frameBytesMax,
  frameHeaderBytes,
  type RequestOf,
} from "../../../lib/wire/mod.ts";
import type { receiveRequests } from "../../../lib/wire/messages/receive_messages.ts";
import { MessageCopier } from "../clients/message_copier.ts";
import type { Shard } from "../shard/shard.ts";
import type { Declarations } from "./declaration.ts";
import { refuse, type ShardCall } from "./shard_call.ts";
import { rejectTopicAsQueue } from "./topic_requests.ts";

/** No more messages are added once a response reaches this size. */
const RECEIVED_BYTES_SOFT = 4 << 20;

/** A smaller receive never waits behind large ones. */
const SMALL_BYTES = 64 << 10;

/** More than the fields of a response beside its messages. */
const OTHER_FIELDS_BYTES = 64 << 10;

/**
 * By partition: the size of the largest message in its last response. An average hides a run of
 * large ones.
 */
const lastSizes = new WeakMap<PartitionIdentity, number>();

type Received = Extract<Reply, { kind: "received" }>;

export const receiveDeclarations: Declarations<keyof typeof receiveRequests> = {
  receive: {
    permission: ["partition", "consume"],
    isAudited: false,
    precheck: rejectTopicAsQueue,
    serve: receive,
  },
  awaitMessages: {
    permission: ["partition", "consume"],
    serve: awaitMessages,
  },
  endWait: { permission: ["login"], serve: endWait },
};

/** Leases messages that are ready, and sends them. */
function receive(call: ShardCall, request: RequestOf<"receive">): void {
  const { shard } = call;
  const { partitionId } = request;
  const { uses, longPolls: waits } = shard.clients;
  uses.record(partitionId);
  if (shard.hasBegunTerm && waits.hasUnclaimed(partitionId)) return lease(call, request);
  call.read(() => {
    const { machine } = shard;
    if (waits.hasUnclaimed(partitionId)) return lease(call, request);
    if (machine.stats(partitionId) === undefined) return rejectGone(call);
    waits.claim(partitionId)();
    return sendReceived(call, request, { kind: "received", messages: [], endsAtMs: shard.nowMs });
  });
}

function lease(call: ShardCall, request: RequestOf<"receive">, bytesMin = 0): void {
  const bytes = Math.max(bytesMin, likelyBytes(call.shard, request));
  if (bytes < SMALL_BYTES) return leaseNow(call, request);
  call.whenResponseFits(() => {
    const { longPolls } = call.shard.clients;
    if (!longPolls.hasUnclaimed(request.partitionId)) return receive(call, request);
    return new Promise<void>((ended) => leaseNow(call, request, bytes, ended));
  }, bytes);
}

function leaseNow(
  call: ShardCall,
  request: RequestOf<"receive">,
  reservedBytes?: number,
  ended?: (sending?: Promise<void>) => void,
): void {
  const { shard } = call;
  const { partitionId } = request;
  const { longPolls: waits } = shard.clients;
  const wanted = Math.min(request.countMax, likelyCount(shard, partitionId));
  const countMax = shard.admission.leasesAllowed(partitionId, wanted);
  if (countMax === 0 && wanted > 0) {
    const refusal = shard.admission.admit({
      source: "lease",
      partitionId,
      memoryBytes: wanted * shard.admission.leaseBytes(partitionId),
    });
    const fix = `Settle received messages first. ${refusal?.fix}`;
    if (refusal !== undefined) {
      ended?.();
      return refuse(call.link, call.frame, shard, { ...refusal, fix });
    }
  }
  const endClaim = waits.claim(partitionId);
  let sending: Promise<void> | undefined;
  call.propose({ ...request, countMax: countMax || wanted }, ({ reply }) => {
    if (reply.kind !== "received") return call.rejectWithReply(reply);
    waits.taken(partitionId, reply.messages.length);
    sending = sendReceived(call, request, reply, reservedBytes)
      .catch((error) => shard.failOnCorruption(error));
  }, () => {
    endClaim();
    // This runs just before the response is begun, whose memory stays reserved until it is sent.
    ended?.(Promise.resolve().then(() => sending));
  });
}

/** The estimated size of a receive's response. */
function likelyBytes(
  { machine }: Shard,
  { partitionId, countMax }: RequestOf<"receive">,
): number {
  const { ready = 0, published = 0, bytesPublished = 0 } = machine.stats(partitionId) ?? {};
  const identity = machine.identity(partitionId);
  const each = Math.max(
    bytesPublished / Math.max(1, published),
    identity ? lastSizes.get(identity) ?? 0 : 0,
  );
  return Math.min(Math.min(ready, countMax) * each, Math.max(each, RECEIVED_BYTES_SOFT));
}

/** Estimates how many of a partition's messages fit into a response. */
function likelyCount({ machine }: Shard, partitionId: number): number {
  const { published = 1, bytesPublished = 0 } = machine.stats(partitionId) ?? {};
  return Math.max(1, Math.floor(RECEIVED_BYTES_SOFT * published / Math.max(1, bytesPublished)));
}

/**
 * Sends the leased messages. Releases those that do not fit, those from a corrupt one on, or all if
 * the client has disconnected. It waits only if its token has used up its time on the disk.
 *
 * @param reservedBytes An estimate. A response far exceeds it only while there is memory to spare.
 */
async function sendReceived(
  call: ShardCall,
  request: RequestOf<"receive">,
  { messages, endsAtMs }: Received,
  reservedBytes: number = SMALL_BYTES,
): Promise<void> {
  const { shard, link } = call;
  const { partitionId } = request;
  const target = { shard: shard.id, term: shard.term, consumerId: 0, partitionId };
  const builder = new DeliverBuilder(target, messages.length);
  const newCopier = () =>
    new MessageCopier(shard, partitionId, shard.clients.receiveTimes.of(link.tokenHash));
  let copier = newCopier();
  const bytesMax = frameBytesMax - OTHER_FIELDS_BYTES;
  let allowedBytes = call.hasResponseMemory ? Infinity : 2 * reservedBytes;
  let [sent, largestBytes] = [0, 0];
  let hasWaited = false;
  let damage: unknown;
  try {
    while (sent < messages.length && builder.byteLength < RECEIVED_BYTES_SOFT && !link.closed) {
      const { offset, deliveryCount, entryIndex, position } = messages[sent]!;
      const pause = copier.pauseBefore(entryIndex);
      if (pause !== undefined) {
        await pause;
        if (!shard.leading || shard.isClosed) break;
        [copier, hasWaited] = [newCopier(), true];
        if (!call.hasResponseMemory) allowedBytes = 2 * reservedBytes;
        continue;
      }
      // Without its lease, the message may be gone from the log.
      if (hasWaited && !isLeased(shard, partitionId, messages[sent]!)) {
        messages = messages.toSpliced(sent, 1);
        continue;
      }
      const bytes = copier.sizeOf(offset, entryIndex, position);
      largestBytes = Math.max(largestBytes, bytes);
      if (builder.byteLength + bytes > allowedBytes) break;
      if (!copier.add(builder, offset, deliveryCount, entryIndex, position, bytesMax)) break;
      sent++;
    }
  } catch (error) {
    if (!shard.reportDamage(error)) throw error;
    damage = error;
  }
  const identity = shard.machine.identity(partitionId);
  if (identity !== undefined && largestBytes > 0) lastSizes.set(identity, largestBytes);
  const unsent = messages.slice(sent);
  if (unsent.length > 0) {
    shard.proposeCommand({
      kind: "settle",
      sessionId: 0,
      consumerId: 0,
      partitionId,
      operation: SettleOperation.return,
      offsets: unsent.map(({ offset }) => offset),
      deliveryCounts: unsent.map(({ deliveryCount }) => deliveryCount),
    });
  }
  if (damage !== undefined && sent === 0) return call.rejectDamaged(damage);
  if (largestBytes > 0 && sent === 0) return lease(call, request, largestBytes);
  const deliveries = builder.finish().subarray(frameHeaderBytes);
  const { receiveWaitMs: waitMs = 0 } = identity?.settings ?? {};
  const wait = sent === 0 && waitMs > 0 ? { waitMs } : {};
  call.respond({
    kind: "received",
    endsAtMs: shard.dateOf(endsAtMs),
    deliveries,
    ...wait,
    ...attemptsOf(shard, partitionId, messages.slice(0, sent)),
  });
}

function isLeased(shard: Shard, partitionId: number, one: Received["messages"][number]): boolean {
  const { lease, deliveryCount } = shard.machine.partition(partitionId)?.find(one.offset) ?? {};
  return lease !== undefined && deliveryCount === one.deliveryCount;
}

/**
 * The releases of the messages, and those that one more failure would dead-letter, if there are
 * any.
 */
function attemptsOf(
  { machine }: Shard,
  partitionId: number,
  messages: Received["messages"],
): { lastAttempts?: number[]; releases?: number[] } {
  const identity = machine.identity(partitionId);
  if (identity === undefined || messages.length === 0) return {};
  const { maxDeliveries } = jobSettingsOf(identity.queueName, identity.settings);
  const releases = messages.map(({ offset, deliveryCount }) =>
    deliveryCount === 1 ? 0 : machine.partition(partitionId)?.releasesOf(offset) ?? 0
  );
  const lastAttempts = messages
    .filter(({ deliveryCount }, at) => deliveryCount - releases[at]! >= (maxDeliveries || Infinity))
    .map(({ offset }) => offset);
  return {
    ...(lastAttempts.length > 0 && { lastAttempts }),
    ...(releases.some((count) => count > 0) && { releases }),
  };
}

/** Long poll: responds when one of the partitions has messages. */
function awaitMessages(call: ShardCall, request: RequestOf<"awaitMessages">): void {
  const { link, shard } = call;
  const { waitId, partitions, waitMs, isWorker } = request;
  const { longPolls: waits, uses } = shard.clients;
  for (const id of partitions) uses.record(id);
  call.read(() => {
    if (partitions.some((id) => shard.machine.stats(id) === undefined)) return rejectGone(call);
    // Checked here, because any number of polls can wait for the same read.
    const demands = (partitions.length > 0 ? partitions : [0]).map((id) =>
      call.waitIn(waits, "long polls", id)
    );
    if (!demands.every((demand) => call.admit(demand))) return;
    const demand = demands[0]!;
    waits.add({
      link,
      waitId,
      partitions,
      isWorker,
      hold: () => shard.admission.hold(demand),
      respond(found) {
        // The idle time starts now, even if no check for unused queues has seen the poll.
        for (const id of partitions) uses.record(id);
        call.respond({ kind: "messagesAwaited", partitions: found });
      },
      reject: (why) => why === "gone" ? rejectGone(call) : call.rejectNotLeader(),
    }, waitMs);
  });
}

function endWait(call: ShardCall, { waitId }: RequestOf<"endWait">): void {
  const end = () => call.shard.clients.longPolls.end(call.link, waitId);
  const respond = () => call.respond({ kind: "messagesAwaited", partitions: [] });
  if (end()) return respond();
  // The poll may still wait for its read. It would then stay open, and be woken in place of others.
  call.read(() => {
    end();
    respond();
  });
}

/**
 * Rejects a request for a deleted or moved partition. The client can look up its new location, if
 * any, in the catalog.
 */
function rejectGone(call: ShardCall): void {
  call.reject("partitionNotFound", `The partition is no longer in shard ${call.shard.id}`);
}
