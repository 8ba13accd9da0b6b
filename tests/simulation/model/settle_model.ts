/**
 * Models acks, nacks, rejections and extensions: only the lease holder can settle a message.
 *
 * @module
 */

import {
  type Command,
  isDeadLetterQueue,
  isReplyQueue,
  type Reply,
  SettleOperation,
  SettleStatus,
  SHARED_CONSUMER_ID,
} from "../../../server/queue/mod.ts";
import { HOMES_MAX, translateId } from "../../../format/rules/foreign_ids.ts";
import type { Entry } from "../../../raft/mod.ts";
import { namesPublishedWith } from "./message_reader.ts";
import type { OutboxModel } from "./outbox_model.ts";
import { isUnsettled, type ModelMessage, nameOfConsumer } from "./message_model.ts";
import type { ModelPartition } from "./partition_model.ts";
import type { ShardHost } from "./shard_host.ts";

type SettleCommand = Command & { kind: "settle" };
type SettleAndPublishCommand = Command & { kind: "settleAndPublish" };
type ProgressCommand = Command & { kind: "reportProgress" };

/**
 * Records the completed acks that also publish messages, to recognize their retries. All shards
 * share it, because sessions move with their partitions.
 */
export class DoneAcks {
  /** The completed acks, as `session/sequence`. */
  readonly posts = new Set<string>();
  /**
   * By session: the sequence number below which the client has received all responses to such acks.
   */
  readonly answeredBelow = new Map<number, number>();
}

/** A session id that is the same in all shards. */
function sessionName(shard: number, id: number): number {
  return translateId(HOMES_MAX - 1, id, shard);
}

/** Checks the settle commands of a shard. */
export class SettleModel {
  readonly #host: ShardHost;
  readonly #outbox: OutboxModel;
  /** Called with the name and entry of each message published with an ack. */
  readonly #onPosted: (name: string, index: number) => void;
  readonly #done: DoneAcks;

  constructor(
    host: ShardHost,
    outbox: OutboxModel,
    done: DoneAcks,
    onPosted: (name: string, index: number) => void,
  ) {
    this.#host = host;
    this.#done = done;
    this.#outbox = outbox;
    this.#onPosted = onPosted;
  }

  settle(entry: Entry, command: SettleCommand, reply: Reply): void {
    if (reply.kind !== "settled") {
      this.#host.violated("a settle returns its statuses", entry, JSON.stringify(reply));
    }
    const partition = this.#host.partition(entry, command.partitionId);
    if (command.operation !== SettleOperation.extend) noteAlive(partition, command);
    command.offsets.forEach((offset, i) => {
      const message = partition.messageAt(offset);
      const isCanceled = reply.statuses[i] === SettleStatus.canceled;
      const wasDelivered = message !== undefined && message.deliveryCount > 0;
      if (isCanceled ? !message?.canceled : wasDelivered && partition.remembersCanceled(offset)) {
        const what = `offset ${offset} got status ${reply.statuses[i]}`;
        this.#host.violated("a settle reports a cancellation", entry, what);
      }
      if (isCanceled) return this.#host.count("queue: settles of canceled messages");
      const isShared = command.sessionId === 0 && command.consumerId === SHARED_CONSUMER_ID;
      const held = isShared ? sharedOf(partition, command, i) : holdsOf(partition, command, i);
      const isDone = endings.has(command.operation) || command.sessionId > 0 &&
          !(command.operation === SettleOperation.extend && partition.hasStrictExtensions);
      const allowed = held !== undefined ||
        message !== undefined && !isUnsettled(message) && isDone;
      const ok = reply.statuses[i] === SettleStatus.ok;
      // Extending an expired lease may be refused while other messages with the same key are in
      // flight.
      const leasesAgain = command.operation === SettleOperation.extend &&
        held !== undefined && held.lease === undefined;
      if (leasesAgain && partition.isAtConcurrencyLimit) {
        if (!ok) return this.#host.count("queue: partitions too busy for an old lease");
        this.#host.violated(
          "a partition respects its concurrency limit",
          entry,
          `offset ${offset}`,
        );
      }
      const mayBeRefused = leasesAgain && partition.keys.areOthersUnderWay(held);
      if (!ok && mayBeRefused) return this.#host.count("queue: keys too busy for an old lease");
      if (ok !== allowed) {
        const { state, deliveryCount, lease } = message ?? {};
        this.#host.violated(
          ok ? "only the lease holder can settle" : "the lease holder can settle",
          entry,
          `offset ${offset} delivery ${command.deliveryCounts[i]} of consumer ` +
            `${command.sessionId}/${command.consumerId} got status ${reply.statuses[i]}; it is ` +
            `${state}, delivered ${deliveryCount} times, held by ` +
            (lease === undefined ? "nobody" : nameOfConsumer(lease.consumer)),
        );
      }
      if (!ok) this.#host.count("queue: settles too late");
      const { operation } = command;
      if (held === undefined && operation === SettleOperation.return && command.sessionId > 0) {
        partition.refundAttempt(offset, command.deliveryCounts[i]!);
      }
      if (held === undefined) return;
      if (failures.has(operation) || operation === SettleOperation.return) {
        partition.leaseEnded(held);
      }
      if (failures.has(operation)) partition.jobs.failed(held, command.reason);
      if (held.lease === undefined) this.#executeLate(partition, held, command);
      else this.#execute(partition, held, command);
    });
  }

  /**
   * Checks an ack that also publishes messages. It applies in full if the sender holds all its
   * leases, and otherwise not at all.
   *
   * @param storeReplies Returns whether the messages have bypassed the outbox.
   */
  settleAndPublish(
    entry: Entry,
    command: SettleAndPublishCommand,
    reply: Reply,
    storeReplies: () => boolean,
  ): void {
    if (reply.kind !== "settled") {
      this.#host.violated("a settle returns its statuses", entry, JSON.stringify(reply));
    }
    const isOk = reply.statuses.every((status) => status === SettleStatus.ok);
    const { sequence, targets } = command;
    const { posts, answeredBelow: answered } = this.#done;
    const sessionId = sessionName(this.#host.shard, command.sessionId);
    const name = `${sessionId}/${sequence}`;
    // The response to a late duplicate may already be forgotten, because the client has it.
    const answeredBelow = Math.max(
      answered.get(sessionId) ?? 0,
      command.answeredBelow,
    );
    answered.set(sessionId, answeredBelow);
    if (command.sessionId > 0 && posts.has(name)) {
      if (!isOk && sequence >= answeredBelow) {
        this.#host.violated("a retried ack gets the same response", entry, name);
      }
      return this.#host.count("queue: acks that publish repeated");
    }
    const partition = this.#host.partition(entry, command.partitionId);
    const isShared = command.sessionId === 0 && command.consumerId === SHARED_CONSUMER_ID;
    const leasedOf = isShared ? sharedOf : holdsOf;
    const isHeld = command.offsets.every((_, i) => leasedOf(partition, command, i) !== undefined);
    if (isOk !== isHeld) {
      const what = `${command.offsets} of ${partition.queue} got ${reply.statuses}`;
      this.#host.violated("only the lease holder can ack and publish", entry, what);
    }
    if (!isOk) return this.#host.count("queue: acks that publish too late");
    posts.add(name);
    noteAlive(partition, command);
    for (const offset of command.offsets) ack(partition, partition.messageAt(offset)!, command);
    if (storeReplies()) return this.#host.count("queue: replies stored directly");
    const comesBack = isDeadLetterQueue(partition.queue, partition.settings);
    for (const [position, id] of namesPublishedWith(entry, targets.length).entries()) {
      // Replies need not arrive, because the requester and its reply queue may no longer exist.
      if (!isReplyQueue(targets[position]!.queue)) this.#onPosted(id, entry.index);
      this.#outbox.post(entry.index, position, id, targets[position]!, comesBack);
    }
    this.#host.count("queue: acks that publish");
  }

  /** Stores the progress of the jobs whose leases the sender holds. */
  reportProgress(entry: Entry, command: ProgressCommand): void {
    const partition = this.#host.partition(entry, command.partitionId);
    for (const [at, progress] of command.values.entries()) {
      const held = holdsOf(partition, command, at);
      if (held !== undefined) {
        partition.jobs.annotate(held, { progress }, partition.reservesProgress);
      }
    }
  }

  saveCheckpoint(entry: Entry, command: Command & { kind: "saveCheckpoint" }, reply: Reply): void {
    const { partitionId, offset, deliveryCount, sequence, value } = command;
    const lease = { ...command, offsets: [offset], deliveryCounts: [deliveryCount] };
    const held = holdsOf(this.#host.partition(entry, partitionId), lease, 0);
    if (reply.kind !== "settled" || (reply.statuses[0] === 0) !== (held !== undefined)) {
      this.#host.violated("only the lease holder saves a checkpoint", entry, JSON.stringify(reply));
    }
    this.#host.count(`queue: checkpoints ${held === undefined ? "without a lease" : "saved"}`);
    const last = held?.checkpoints?.at(-1);
    if (held === undefined || last?.deliveryCount === deliveryCount && last.sequence > sequence) {
      return;
    }
    (held.checkpoints ??= []).push({
      json: new TextDecoder().decode(value),
      deliveryCount,
      sequence,
    });
  }

  /** Applies a settle whose lease has expired while no other consumer has leased the message. */
  #executeLate(partition: ModelPartition, waiting: ModelMessage, command: SettleCommand): void {
    const { operation, delayMs, leaseMs } = command;
    this.#host.count("queue: messages settled with an expired lease");
    if (operation === SettleOperation.ack) return partition.ack(waiting);
    if (operation === SettleOperation.reject) return partition.reject(waiting, command.blocksKey);
    if (operation === SettleOperation.extend) return partition.leaseAgain(waiting, leaseMs);
    const waitMs = operation === SettleOperation.return ? delayMs ?? 0 : delayMs;
    if (waitMs !== undefined) partition.postpone(waiting, waitMs);
  }

  #execute(partition: ModelPartition, held: ModelMessage, command: SettleCommand): void {
    switch (command.operation) {
      case SettleOperation.ack:
        return ack(partition, held, command);
      case SettleOperation.nack:
        this.#host.count("queue: messages nacked");
        return partition.fail(held, command.delayMs);
      case SettleOperation.reject:
        return partition.reject(held, command.blocksKey);
      case SettleOperation.extend: {
        this.#host.count("queue: leases extended");
        const { lease } = held;
        if (command.sessionId === 0) return partition.extendLoose(lease!, command.leaseMs);
        lease!.deadlineMs = this.#host.nowMs + partition.leaseMsOf(lease!.consumer);
        return;
      }
      case SettleOperation.return:
        this.#host.count(
          `queue: messages released${command.sessionId === 0 ? "" : " by consumers"}`,
        );
        return partition.giveBack(held, command.delayMs);
      default:
        return command.operation satisfies never;
    }
  }
}

function noteAlive(
  partition: ModelPartition,
  sender: SettleCommand | SettleAndPublishCommand,
): void {
  const consumer = partition.consumers.get(nameOfConsumer(sender));
  if (consumer !== undefined) consumer.unresponsive = false;
}

/** Acks a message for its lease holder. */
function ack(
  partition: ModelPartition,
  held: ModelMessage,
  { sessionId }: SettleCommand | SettleAndPublishCommand,
): void {
  if (sessionId > 0) partition.jobs.annotate(held, { ackedDelivery: held.deliveryCount });
  partition.ack(held);
}

/** The operations whose reason becomes the job's error. */
const failures: ReadonlySet<SettleOperation> = new Set([
  SettleOperation.nack,
  SettleOperation.reject,
]);

/** The operations that put a message in a terminal state. */
const endings: ReadonlySet<SettleOperation> = new Set([
  SettleOperation.ack,
  SettleOperation.reject,
]);

/**
 * The message that a settle of a shared lease refers to, if it is live and either not leased or
 * under a shared lease.
 */
function sharedOf(
  partition: ModelPartition,
  { offsets, deliveryCounts }: SettleCommand | SettleAndPublishCommand,
  at: number,
): ModelMessage | undefined {
  const message = partition.messageAt(offsets[at]!);
  const count = deliveryCounts[at]!;
  if (message === undefined || !isUnsettled(message)) return undefined;
  const isFree = message.lease === undefined || message.lease.consumer === partition.sharedHolder;
  return isFree && count > 0 && count <= message.deliveryCount ? message : undefined;
}

/** The message that a settle command refers to, if the sender holds its lease. */
function holdsOf(
  partition: ModelPartition,
  { sessionId = 0, consumerId, offsets, deliveryCounts }:
    | SettleCommand
    | SettleAndPublishCommand
    | Omit<ProgressCommand, "kind" | "values">,
  at: number,
): ModelMessage | undefined {
  const message = partition.messageAt(offsets[at]!);
  const consumer = message?.lease?.consumer;
  // A sessionless sender holds any sessionless lease, shared or not, whose delivery count it names.
  const holds = consumer?.sessionId === sessionId &&
    (consumer.consumerId === consumerId || sessionId === 0) &&
    message!.deliveryCount === deliveryCounts[at];
  return holds ? message : undefined;
}
