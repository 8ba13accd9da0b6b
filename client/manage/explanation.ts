/**
 * Explains in one sentence why a message is not being delivered. It works only from the leader's
 * reports on the message and its partition, and sends no requests.
 *
 * @module
 */

import type {
  ConsumerReport,
  KeyBlockReport,
  NodeInfo,
  PartitionCounts,
  PartitionInspection,
} from "../../lib/wire/mod.ts";
import { jobMemoryWarnings } from "../../lib/health/job_memory.ts";
import { electorateOf, marginOf, type Replica } from "../../lib/health/quorum.ts";
import type { MessageReport } from "./message_by_id.ts";
import { formatMessageId } from "../common/message_id.ts";
import type { PeekedMessage } from "./peek.ts";
import type { Resource, Verdict } from "../../format/resources.ts";
import { LOST_MESSAGE_CAUSE } from "../../format/job_status.ts";
import { describeName } from "../../format/topic.ts";

/**
 * - `empty`: there is nothing to deliver;
 * - `unpublished`: the message does not exist yet;
 * - `gone`: the message was acked, or left the queue in another way;
 * - `leased`: a consumer has leased it;
 * - `delayed`: it is not due yet, or waits for its dead-letter queue to accept it;
 * - `paused`: the queue is paused;
 * - `noConsumer`: its partition has no consumer;
 * - `consumersAway`: the consumers of its partition are disconnected or unresponsive;
 * - `keyLeased`: its key has as many leased messages as the queue allows;
 * - `keyReturned`: an earlier message with its key is waiting for a retry;
 * - `keyDeadLetter`: an earlier message with its key has run out of attempts;
 * - `keyRate`: its key has reached the per-key rate limit;
 * - `queueRate`: its partition has reached its share of the queue's rate limit;
 * - `keyCooldown`, `queueCooldown`: its key, or its queue, is paused until a time;
 * - `queueConcurrency`: its partition has reached its share of the queue's concurrency limit;
 * - `queueGrowing`: the queue is adding partitions, and another partition may have older messages
 *   with its key;
 * - `noCredit`: every consumer is busy: it has reached its prefetch limit, or has yet to send its
 *   next receive request;
 * - `heldBack`: key order or a rate limit holds it back; only for users who may not read the
 *   message;
 * - `underWay`: it is being delivered right now;
 * - `noSubscription`, `copiesBlocked`: a topic has no subscriptions, or a queue rejects its copies;
 * - `targetBlocked`: another queue rejects messages from this one, such as those that its acks
 *   publish;
 * - `memoryFull`: publishes wait, because the queue has reached its share of memory;
 * - `diskFull`: publishes wait, because the disks are nearly full;
 * - `queueFull`: publishes wait, because the queue has reached a size limit;
 * - `limitReached`: publishes wait for another resource, which `verdict` names;
 * - `jobRecordsFull`: reserved, and never reported;
 * - `jobRecordsNearlyFull`: a warning about the memory for job records, which delays nothing yet;
 * - `corrupt`: a log file is corrupt, and no reachable node has an intact copy;
 * - `quarantined`: a partition is out of service after a bug;
 * - `noQuorum`: the shard has lost its quorum;
 * - `noLeader`: a quorum is reachable, but the shard has no leader.
 */
export type ExplanationReason =
  | "empty"
  | "unpublished"
  | "gone"
  | "leased"
  | "delayed"
  | "paused"
  | "noConsumer"
  | "consumersAway"
  | "keyLeased"
  | "keyReturned"
  | "keyDeadLetter"
  | "keyRate"
  | "queueRate"
  | "keyCooldown"
  | "queueCooldown"
  | "queueConcurrency"
  | "queueGrowing"
  | "noCredit"
  | "heldBack"
  | "underWay"
  | "targetBlocked"
  | "memoryFull"
  | "diskFull"
  | "queueFull"
  | "limitReached"
  | "jobRecordsFull"
  | "jobRecordsNearlyFull"
  | "noSubscription"
  | "copiesBlocked"
  | "corrupt"
  | "quarantined"
  | "noQuorum"
  | "noLeader";

/** Why a message is not being delivered. */
export interface Explanation {
  /** The machine-readable reason. */
  readonly reason: ExplanationReason;
  /** The human-readable explanation. */
  readonly sentence: string;
  /** The id of the message. */
  readonly id?: string;
  /** The shard, if its availability or memory is the reason. */
  readonly shard?: number;
  /** If publishes wait: the resource, its owner and the limit. */
  readonly verdict?: Verdict;
}

/** The maximum number of consumers or nodes that a sentence names. */
const NAMES_MAX = 3;

const QUARANTINED = "is in a quarantined partition. For instructions, run: flowmq cluster status";

/** Explains why a message is not being delivered. */
export function explainMessage(report: MessageReport, partition: PartitionInspection): Explanation {
  const { id, state, nextOffset, nowMs, message } = report;
  if (state === "unpublished") {
    const why = report.offset < nextOffset
      ? `does not exist: ${LOST_MESSAGE_CAUSE}`
      : `has not been published: the next offset in its partition is ${nextOffset}`;
    return because("unpublished", id, why);
  }
  if (message === undefined) {
    return { reason: "gone", sentence: explainGone(report), id };
  }
  if (message.state === "acked") {
    const history = `the history of ${JSON.stringify(message.queue)}`;
    return because("gone", id, `was acked. It is retained in ${history} and can be replayed`);
  }
  if (partition.isQuarantined) return because("quarantined", id, QUARANTINED);
  if (message.state === "leased") return explainLease(message, nowMs);
  if (message.state === "delayed") {
    const why = `is delayed until ${at(message.dueAtMs!, nowMs)}`;
    const { parked } = partition;
    // The leader reports a parked dead letter like a delayed message.
    const unless = parked === undefined
      ? ""
      : `, unless it is a dead letter: ${describeParked(parked)}`;
    return because("delayed", id, why + unless);
  }
  return explainReady(message, partition, nowMs);
}

/** An explanation whose sentence begins with the id of the message. */
function because(reason: ExplanationReason, id: string, why: string): Explanation {
  return { reason, sentence: `${id} ${why}`, id };
}

/** Explains a message that has left its queue. A dead letter may still be in transit. */
export function explainGone({ id, departure }: Pick<MessageReport, "id" | "departure">): string {
  if (departure === undefined) {
    return `${id} is no longer in the queue: it was acked or otherwise removed`;
  }
  const { queue, reason, detail, obstacle } = departure;
  const why = detail === undefined ? reason : `${reason}: ${JSON.stringify(detail)}`;
  return `${id} was dead-lettered (${why}) and is in transit to ${JSON.stringify(queue)}` +
    (obstacle === undefined ? "" : `, but the transfer is blocked: ${obstacle}`);
}

/** Explains the dead letters that wait in a partition; `undefined` if there are none. */
export function explainParked(
  queue: string,
  { partition, parked }: Pick<PartitionInspection, "parked"> & { readonly partition: number },
): Explanation | undefined {
  return parked &&
    { reason: "delayed", sentence: `In ${queue}/${partition}, ${describeParked(parked)}` };
}

/** Reports the jobs of a queue that wait for another attempt, if there are any. */
export function explainRetries(
  queue: string,
  partitions: readonly Pick<PartitionInspection, "retrying">[],
): Explanation[] {
  const count = partitions.reduce((sum, { retrying = 0 }) => sum + retrying, 0);
  const sentence = `${count === 1 ? "1 job is" : `${count} jobs are`} retrying. ` +
    `For details, run: flowmq job ls ${queue} --state retrying`;
  return count === 0 ? [] : [{ reason: "delayed", sentence }];
}

function describeParked(
  { count, queue, obstacle }: NonNullable<PartitionInspection["parked"]>,
): string {
  const waiting = count === 1 ? "1 dead letter is waiting" : `${count} dead letters are waiting`;
  const target = `dead-letter ${describeName(queue)}`;
  return obstacle === undefined
    ? `${waiting} behind earlier transfers to ${target}`
    : `${waiting} because ${target} accepts no messages: ${obstacle}`;
}

/** Explains the problems with the memory for job records in a partition's shard. */
export function explainJobMemory(
  { shard, jobMemory }: Pick<PartitionInspection, "jobMemory"> & { readonly shard: number },
): Explanation[] {
  return jobMemoryWarnings(shard, jobMemory)
    .map((sentence) => ({ reason: "jobRecordsNearlyFull", sentence, shard }));
}

const REFUSAL_REASONS: { readonly [Name in Resource]?: ExplanationReason } = {
  memory: "memoryFull",
  disk: "diskFull",
  queue: "queueFull",
};

/** Explains why publishes to a queue wait, in any of its partitions: once for each reason. */
export function explainShortages(
  partitions: readonly (PartitionInspection & { readonly shard: number })[],
): Explanation[] {
  const found = new Map<ExplanationReason, Explanation>();
  for (const { shard, refusal: verdict, isQuarantined } of partitions) {
    if (verdict === undefined) continue;
    const { resource, problem, fix } = verdict;
    const reason = isQuarantined ? "quarantined" : REFUSAL_REASONS[resource] ?? "limitReached";
    const sentence = `Publishes ${isQuarantined ? "fail" : "wait"}. ${problem}. ${fix}.`;
    if (!found.has(reason)) found.set(reason, { reason, sentence, shard, verdict });
  }
  return [...found.values()];
}

/** Explains a queue that has no messages. */
export function explainEmpty(name: string): Explanation {
  return {
    reason: "empty",
    sentence: `${name} is empty: it has no ready, delayed or leased messages`,
  };
}

/** A node and its replica of a shard. `shard` is `undefined` if the node does not respond. */
export interface ReplicaView extends Replica, Pick<NodeInfo, "address"> {}

/**
 * Explains an unresponsive shard.
 *
 * @param connectionErrors The connection errors that the nodes report about each other.
 */
export function explainShard(
  shard: number,
  replicas: readonly ReplicaView[],
  connectionErrors: readonly string[] = [],
): Explanation {
  const unreachable = replicas.filter((replica) => replica.shard === undefined);
  const electorate = electorateOf(replicas);
  const { voters, available, needed } = electorate;
  const missing = formatList(
    unreachable.map(({ id, address }) => `node ${id} (${address ?? "address unknown"})`),
  );
  const errorNotes = connectionErrors.map((one) => `; ${one[0]!.toLowerCase()}${one.slice(1)}`)
    .join("");
  if (marginOf(electorate) < 0) {
    const learners =
      replicas.filter(({ id, shard }) => voters.includes(id) && shard?.role === "learner").length;
    const sentence =
      `no quorum on shard ${shard}: ${available} of ${voters.length} voters available, ${needed} ` +
      "needed" + (unreachable.length === 0 ? "" : `; ${missing} unreachable`) +
      (learners === 0 ? "" : `; ${learners} still catching up`) + errorNotes;
    return { reason: "noQuorum", sentence, shard };
  }
  const leader = replicas.find((replica) => replica.shard?.role === "leader");
  const known = leader === undefined
    ? `shard ${shard} has no leader: ${available} of ${voters.length} voters are available, ` +
      "and an election is pending"
    : `shard ${shard} is not responding: its leader, node ${leader.id}, is overloaded or ` +
      "partitioned from the other nodes";
  return {
    reason: "noLeader",
    sentence: known + (unreachable.length === 0 ? "" : `; ${missing} unreachable`) + errorNotes,
    shard,
  };
}

function explainLease({ id, deliveryCount, lease }: PeekedMessage, nowMs: number): Explanation {
  const { consumer, sinceMs, endsAtMs } = lease!;
  const times = deliveryCount === 1 ? "" : ` (delivery ${deliveryCount})`;
  return because(
    "leased",
    id,
    `is leased to ${nameOf(consumer)}${times}, last delivered or extended at ${
      at(sinceMs, nowMs)
    }, ` +
      `until ${at(endsAtMs, nowMs)}${disconnectionNote(consumer, nowMs)}`,
  );
}

function explainBlock(
  { id, queue, partition }: PeekedMessage,
  block: KeyBlockReport,
  nowMs: number,
): Explanation {
  if (block.by === "rate") {
    const until = at(block.untilMs, nowMs);
    if (block.isCooldown) {
      const paused = block.ofQueue ? "queue" : "key";
      const why = `is ready, but its ${paused} is in a cooldown until ${until}. ` +
        `To end it, see: flowmq queue cooldown ${queue}`;
      return because(`${paused}Cooldown`, id, why);
    }
    return block.ofQueue
      ? because("queueRate", id, `is ready, but its queue is rate limited until ${until}`)
      : because("keyRate", id, `is ready, but its key is rate limited until ${until}`);
  }
  if (block.by === "growing") {
    return because(
      "queueGrowing",
      id,
      `is ready, but ${JSON.stringify(queue)} is adding partitions: to preserve key order, it ` +
        "waits until the older messages in the other partitions are acked. " +
        `If a cooldown pauses them, see: flowmq queue cooldown ${queue}`,
    );
  }
  const other = formatMessageId({ queue, partition, offset: block.offset });
  if (block.by === "returned" && block.isDeadLetter) {
    const why = `is ready, but ${other} has the same key and has run out of attempts. ` +
      `Redrive or delete its dead letter. To list it, run: flowmq queue dlq ls ${queue}`;
    return because("keyDeadLetter", id, why);
  }
  if (block.by === "returned") {
    const until = at(block.untilMs, nowMs);
    const why = `is ready, but ${other} has the same key and must be retried first, at`;
    return because("keyReturned", id, `${why} ${until}`);
  }
  const { consumer, sinceMs } = block.lease;
  return because(
    "keyLeased",
    id,
    `is ready, but ${other} has the same key and is leased to ${nameOf(consumer)}, ` +
      `last delivered or extended at ${at(sinceMs, nowMs)}${disconnectionNote(consumer, nowMs)}`,
  );
}

function explainReady(
  message: PeekedMessage,
  partition: PartitionInspection,
  nowMs: number,
): Explanation {
  const { id, block } = message;
  // `receivers` is an estimate, but a sessionless lease proves that there is one.
  const isReceived = block?.by === "leased" && block.lease.consumer.sessionId === 0;
  const { reason, why } = waitReasonOf(
    isReceived ? { ...partition, receivers: 1, pollingWorkers: 0 } : partition,
    nowMs,
  );
  const isBlocked = block !== undefined && reason !== "paused" &&
    (block.by === "growing" || block.by === "rate" && block.isCooldown || reason === "noCredit" ||
      reason === "underWay" || block.by === "returned" && block.isDeadLetter);
  return isBlocked ? explainBlock(message, block, nowMs) : because(reason, id, why);
}

/**
 * Explains a partition by its counts, for users who may not read its messages; `undefined` if it is
 * empty.
 */
export function explainCounts(
  queue: string,
  partition: PartitionInspection & { readonly partition: number; readonly nowMs: number },
  { ready, leased, delayed }: Pick<PartitionCounts, "ready" | "leased" | "delayed">,
): Explanation | undefined {
  const explain = (reason: ExplanationReason, why: string): Explanation => ({
    reason,
    sentence: `The next message of ${queue}/${partition.partition} ${why}`,
  });
  if (partition.isQuarantined && ready + leased + delayed > 0) {
    return explain("quarantined", QUARANTINED);
  }
  const cooldown = partition.cooldowns?.find(({ key }) => key === undefined);
  if (ready > 0 && cooldown !== undefined) {
    const until = at(cooldown.untilMs, partition.nowMs);
    return explain("queueCooldown", `is ready, but its queue is in a cooldown until ${until}`);
  }
  if (ready > 0) {
    const { reason, why } = waitReasonOf(partition, partition.nowMs);
    // A consumer with capacity gets a ready message at once, so a message that is still ready must
    // be held back.
    return reason === "underWay"
      ? explain("heldBack", "is ready, but is held back by key order, a rate limit or a cooldown")
      : explain(reason, why);
  }
  if (leased > 0) return explain("leased", "is leased to a consumer");
  return delayed > 0 ? explain("delayed", "is delayed") : undefined;
}

/**
 * Explains why a ready message waits, from the pause flag, concurrency limit and consumers of its
 * partition alone.
 */
function waitReasonOf(
  { paused, consumerCount, consumers, receivers = 0, pollingWorkers = 0, concurrency }:
    PartitionInspection,
  nowMs: number,
): { reason: ExplanationReason; why: string } {
  if (paused) return { reason: "paused", why: "is ready, but its queue is paused" };
  if (concurrency !== undefined && concurrency.leased >= concurrency.share) {
    const { leased, share } = concurrency;
    const why = share === 0
      ? "is ready, but its partition is new, and gets its share of the queue's concurrency " +
        "limit when jobs in the older partitions finish"
      : "is ready, but its partition has reached its share of the queue's concurrency limit " +
        `(maxConcurrency): ${leased} of ${share} leased`;
    return { reason: "queueConcurrency", why };
  }
  const present = consumers.filter(({ receiving }) => receiving);
  if (present.length === 0 && receivers > 0) {
    const why = pollingWorkers >= receivers
      ? "is ready and waiting for a worker to have a free slot"
      : "is ready and waiting for the next receive request (HTTP, SQS or receive())";
    return { reason: "noCredit", why };
  }
  if (consumerCount === 0) {
    return { reason: "noConsumer", why: "is ready, but its partition has no consumer" };
  }
  if (present.length === 0) {
    const names = formatList(
      consumers.map((one) => describeDisconnected(one, nowMs)),
      consumerCount,
    );
    const why = `is ready, but all consumers of its partition are disconnected: ${names}`;
    return { reason: "consumersAway", why };
  }
  const free = present.find(({ held, prefetch }) => held < prefetch);
  if (free !== undefined) {
    return { reason: "underWay", why: `is being delivered to ${nameOf(free)}` };
  }
  const byAge = present.toSorted((a, b) => (a.heldSinceMs ?? nowMs) - (b.heldSinceMs ?? nowMs));
  const busyConsumers = byAge.map((one) =>
    one.prefetch + one.held === 0
      ? `${nameOf(one)} is paused or on standby`
      : `${nameOf(one)} has ${one.held} of ${one.prefetch} in flight, each delivered or ` +
        "extended since " +
        at(one.heldSinceMs ?? nowMs, nowMs)
  );
  const why = `is ready, but all consumers are busy (at their prefetch limit): ${
    formatList(busyConsumers)
  }`;
  return { reason: "noCredit", why };
}

function nameOf({ clientName, address }: ConsumerReport): string {
  const name = clientName === "" ? "an unnamed client" : clientName;
  // An AMQP connection is named after its address.
  return address === null || name.startsWith(address) ? name : `${name} (${address})`;
}

function describeDisconnected(consumer: ConsumerReport, nowMs: number): string {
  const { sessionEndsAtMs } = consumer;
  return sessionEndsAtMs === undefined
    ? `${nameOf(consumer)} ${describeAbsence(consumer)}`
    : `the session of ${nameOf(consumer)} expires at ${at(sessionEndsAtMs, nowMs)}`;
}

/** Why a consumer gets no messages although its session is not about to expire. */
function describeAbsence({ address }: ConsumerReport): string {
  return address === null
    ? "is reconnecting"
    : "is unresponsive after an expired lease, or is reconnecting";
}

function disconnectionNote(consumer: ConsumerReport, nowMs: number): string {
  const { receiving, sessionEndsAtMs } = consumer;
  if (receiving) return "";
  return sessionEndsAtMs === undefined
    ? `; that consumer ${describeAbsence(consumer)}`
    : `; that consumer is disconnected, and its session expires at ${at(sessionEndsAtMs, nowMs)}`;
}

/** Joins up to `NAMES_MAX` items for a sentence. */
function formatList(items: readonly string[], count = items.length): string {
  const shown = items.slice(0, NAMES_MAX);
  if (count > shown.length) shown.push(`${count - shown.length} more`);
  return shown.length < 2 ? shown.join("") : `${shown.slice(0, -1).join("; ")} and ${shown.at(-1)}`;
}

/** Formats a time, with its distance from now. */
function at(ms: number, nowMs: number): string {
  const away = Math.abs(ms - nowMs);
  const span = away < 60_000
    ? `${(away / 1_000).toFixed(1)} s`
    : away < 3_600_000
    ? `${Math.round(away / 60_000)} min`
    : away < 172_800_000
    ? `${Math.round(away / 3_600_000)} h`
    : `${Math.round(away / 86_400_000)} d`;
  return `${new Date(ms).toISOString()} (${ms > nowMs ? `in ${span}` : `${span} ago`})`;
}
