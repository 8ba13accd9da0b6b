/**
 * Checks each delivery: the message is next in order, its delivery count increases by one, and the
 * consumer is attached and has credit.
 *
 * @module
 */

import type { ReservedEffect } from "../../../server/queue/messages/effects.ts";
import type { Command, CommandOf, Effects, HeldMessage, Reply } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { KeyOrderChecker } from "./key_order_checker.ts";
import {
  type MessageState,
  type ModelConsumer,
  type ModelMessage,
  nameOfConsumer,
} from "../model/message_model.ts";
import type { ModelPartition } from "../model/partition_model.ts";
import type { ShardHost } from "../model/shard_host.ts";
import type { World } from "../world/world.ts";

/** The invariant violated by delivering a message in each state other than ready. */
const UNDELIVERABLE = {
  delayed: "no delivery before the delay ends",
  leased: "a message has one lease holder",
  acked: "no delivery after an ack",
  dead: "no delivery of a dead-lettered message",
  expired: "no delivery of an expired message",
  dropped: "no delivery of a dropped message",
  purged: "no delivery of a purged message",
  repeated: "no delivery of a deduplicated message",
} as const satisfies Record<Exclude<MessageState, "ready">, string>;

/** Reports which sessions are attached. */
export interface SessionLookup {
  isAttached(sessionId: number): boolean;
}

/** Checks the deliveries of a shard. */
export class DeliveryChecker {
  readonly #host: ShardHost;
  readonly #sessions: SessionLookup;
  readonly #keyOrder: KeyOrderChecker;
  readonly #world: World;

  constructor(host: ShardHost, sessions: SessionLookup, keyOrder: KeyOrderChecker, world: World) {
    this.#host = host;
    this.#sessions = sessions;
    this.#keyOrder = keyOrder;
    this.#world = world;
  }

  /** Requeues reserved poison candidates whose consumer is detached or whose queue is paused. */
  withdraw(): void {
    for (const partition of this.#host.partitions.values()) {
      partition.withdraw((one, message) =>
        partition.paused || partition.isCooling(message) || !this.#isReceiving(one)
      );
    }
  }

  /** Checks the deliveries of an entry and records their lease holders. */
  check(entry: Entry, { deliveries, reserved }: Effects): void {
    for (let i = 0; i <= deliveries.count; i++) {
      for (const one of reserved) if (one.after === i) this.#reserve(entry, one);
      if (i === deliveries.count) break;
      const partition = this.#host.partition(entry, deliveries.partitionId[i]!);
      const offset = deliveries.offset[i]!;
      const deliveryCount = deliveries.deliveryCount[i]!;
      const name = `${deliveries.sessionId[i]}/${deliveries.consumerId[i]}`;
      const what = `${partition.queue}/${partition.number} offset ${offset} to ${name}`;
      const lease = partition.messageAt(offset)?.lease;
      if (!partition.paused && lease?.isReserved && nameOfConsumer(lease.consumer) === name) {
        const message = partition.messageAt(offset)!;
        partition.deliverReserved(message);
        this.#checkAlone(entry, message, lease.consumer, what);
        continue;
      }
      const entryIndex = deliveries.entryIndex[i]!;
      const message = this.#checkReady(
        entry,
        partition,
        { offset, deliveryCount, entryIndex },
        what,
      );
      const consumer = partition.consumers.get(name);
      if (consumer === undefined) this.#host.violated("only consumers are served", entry, what);
      if (!consumer.attached || !this.#sessions.isAttached(consumer.sessionId)) {
        this.#host.violated("only attached consumers are served", entry, what);
      }
      if (consumer.unresponsive) {
        this.#host.violated("a consumer gets no message after its lease has expired", entry, what);
      }
      if (partition.settings.singleActiveConsumer && !consumer.stopped) {
        if (consumer !== partition.activeConsumers[0]) {
          this.#host.violated("the single active consumer is the oldest", entry, what);
        }
        if (partition.consumers.size > 1) this.#host.count("queue: deliveries past a standby");
      }
      this.#world.trace(() => `queue: delivery ${deliveryCount} of ${what}`);
      partition.deliver(message, consumer);
      this.#checkAlone(entry, message, consumer, what);
      if (consumer.held > consumer.prefetch) {
        const credit = `it holds ${consumer.held} of ${consumer.prefetch}`;
        this.#host.violated("the prefetch limit is respected", entry, `${what}: ${credit}`);
      }
    }
  }

  /** Checks that a new consumer conflicts with no other. Returns whether it is exclusive. */
  admittedConsumer(
    entry: Entry,
    command: CommandOf<"attachConsumer" | "controlConsumer">,
  ): boolean {
    if (command.kind === "controlConsumer" && command.stopped) return false;
    const exclusive = command.kind === "controlConsumer" && command.exclusive === true;
    if (!this.#host.partition(entry, command.partitionId).admits(exclusive)) {
      this.#host.violated("an exclusive consumer is the only one", entry, nameOfConsumer(command));
    }
    if (exclusive) this.#host.count("queue: exclusive consumers");
    return exclusive;
  }

  /**
   * Checks that a consumer that was rejected for exclusivity is new, and conflicts with another.
   */
  refusedConsumer(entry: Entry, command: Command): void {
    const attach = command as CommandOf<"controlConsumer">;
    const partition = this.#host.partition(entry, attach.partitionId);
    const name = nameOfConsumer(attach);
    if (partition.consumers.has(name) || partition.admits(attach.exclusive === true)) {
      this.#host.violated("only a conflict rejects a consumer", entry, name);
    }
  }

  /** Checks the result of a sessionless receive. */
  received(
    entry: Entry,
    command: CommandOf<"receive">,
    reply: Reply,
  ): void {
    const { partitionId, countMax, leaseMs, shared = false, keyRuns = false } = command;
    const partition = this.#host.partition(entry, partitionId);
    const lastsMs = leaseMs || partition.settings.leaseMs;
    if (reply.kind !== "received" || reply.endsAtMs !== this.#host.nowMs + lastsMs) {
      this.#host.violated("a receive returns its lease expiry", entry, JSON.stringify(reply));
    }
    const { messages } = reply;
    if (messages.length > countMax) {
      this.#host.violated(
        "a receive returns at most the requested count",
        entry,
        `${messages.length}`,
      );
    }
    const together: ModelMessage[] = [];
    for (const received of messages) {
      const what =
        `${partition.queue}/${partition.number} offset ${received.offset} without a consumer`;
      const message = this.#checkReady(entry, partition, received, what, together);
      if (keyRuns) together.push(message);
      if (message.isPoisonCandidate && messages.length > 1) {
        this.#host.violated("a poison candidate is received alone", entry, what);
      }
      partition.receive(message, lastsMs, shared);
    }
    this.#host.count(
      `queue: messages received ${shared ? "with shared leases" : "without a session"}`,
      messages.length,
    );
    if (lastsMs > 1) return;
    // A 1 ms lease expires as soon as the response is sent.
    for (const { offset } of messages) partition.lose(partition.messageAt(offset)!);
    this.#host.count("queue: messages received with a brief lease", messages.length);
  }

  /** Checks that a delivered message was ready and next in order. */
  #checkReady(
    entry: Entry,
    partition: ModelPartition,
    { offset, deliveryCount, entryIndex }: Omit<HeldMessage, "position">,
    what: string,
    together?: readonly ModelMessage[],
  ): ModelMessage {
    const message = partition.messageAt(offset);
    if (message === undefined) this.#host.violated("only messages are delivered", entry, what);
    if (partition.paused) this.#host.violated("a paused queue delivers nothing", entry, what);
    if (message.state !== "ready") {
      const { dueMs, lease } = message;
      const details = lease === undefined
        ? `due at ${dueMs}`
        : `${nameOfConsumer(lease.consumer)} has it`;
      this.#host.violated(UNDELIVERABLE[message.state], entry, `${what}; ${details}`);
    }
    if (deliveryCount !== message.deliveryCount + 1) {
      const counts = `count ${deliveryCount} after ${message.deliveryCount}`;
      this.#host.violated("delivery counts increase by one", entry, `${what}: ${counts}`);
    }
    if (message.index !== entryIndex) {
      this.#host.violated(
        "deliveries reference the right log entry",
        entry,
        `${what}: ${entryIndex}`,
      );
    }
    this.#checkTurn(entry, partition, message, what, together);
    if (partition.allowance-- <= 0) {
      this.#host.violated("a throttle limits deliveries", entry, what);
    }
    const excess = partition.excessOfRate();
    if (partition.settings.ratePerSecond > 0) this.#host.count("queue: rate-limited deliveries");
    if (excess !== undefined) {
      this.#host.violated("a partition respects its rate limit", entry, `${what}: ${excess}`);
    }
    if (deliveryCount > 1) this.#host.count("queue: redeliveries");
    return message;
  }

  /**
   * Reserves a poison candidate for a consumer. It is delivered once that consumer has no other
   * lease.
   */
  #reserve(entry: Entry, { sessionId, consumerId, partitionId, offset }: ReservedEffect): void {
    const partition = this.#host.partition(entry, partitionId);
    const message = partition.messageAt(offset)!;
    const consumer = partition.consumers.get(`${sessionId}/${consumerId}`)!;
    const what = `${partition.queue}/${partition.number} offset ${offset}`;
    if (message.state !== "ready" || !message.isPoisonCandidate || !this.#isReceiving(consumer)) {
      this.#host.violated("only poison candidates wait for an idle consumer", entry, what);
    }
    this.#checkTurn(entry, partition, message, what);
    partition.deliver(message, consumer, true);
    consumer.poisonCandidate = message;
    this.#host.count("queue: poison candidates waiting for an idle consumer");
  }

  /**
   * A poison candidate may have crashed its consumers, so its next consumer must have no other
   * lease.
   */
  #checkAlone(entry: Entry, message: ModelMessage, consumer: ModelConsumer, what: string): void {
    const hasPoisonCandidate = message.isPoisonCandidate ||
      consumer.poisonCandidate?.lease?.consumer === consumer;
    if (hasPoisonCandidate && consumer.held > 1) {
      this.#host.violated("a poison candidate is its consumer's only message", entry, what);
    }
    if (!message.isPoisonCandidate) return;
    consumer.poisonCandidate = message;
    this.#host.count("queue: poison candidates delivered");
  }

  /** Without fair queuing, a keyed message overtakes an unkeyed one only by its priority. */
  #checkMerged(
    entry: Entry,
    partition: ModelPartition,
    message: ModelMessage,
    what: string,
    together?: readonly ModelMessage[],
  ): void {
    partition.hasMergedKeys ||= partition.keys.isUsed;
    const first = partition.ready.first();
    if (first === undefined || !partition.keys.has(message.offset) || together?.length) return;
    const isStarved = partition.settings.starvationLimit > 0 &&
      message.offset < partition.ready.oldest()!.offset;
    if (isStarved || (message.priority - first.priority || first.offset - message.offset) > 0) {
      return;
    }
    this.#host.violated(
      "keys do not delay unkeyed messages",
      entry,
      `${what}; ${first.offset} waits`,
    );
  }

  #isReceiving({ attached, unresponsive, sessionId }: ModelConsumer): boolean {
    return attached && !unresponsive && this.#sessions.isAttached(sessionId);
  }

  /**
   * Checks that the message is next in order. `together` lists the earlier messages of the same
   * receive, if that receive allows several messages per key (`keyRuns`).
   */
  #checkTurn(
    entry: Entry,
    partition: ModelPartition,
    message: ModelMessage,
    what: string,
    together?: readonly ModelMessage[],
  ): void {
    if (partition.unindexed !== undefined) {
      this.#host.violated("nothing overtakes a backlog whose keys are unknown", entry, what);
    }
    if (partition.isCooling(message)) {
      this.#host.violated("a cooldown delivers nothing", entry, what);
    }
    if (partition.isAtConcurrencyLimit) {
      const leased = `${partition.leased.size} are leased`;
      this.#host.violated(
        "a partition respects its concurrency limit",
        entry,
        `${what}: ${leased}`,
      );
    }
    if (partition.settings.maxConcurrency > 0) {
      this.#host.count("queue: deliveries under a concurrency limit");
    }
    if (partition.awaitsGrowth(message)) {
      this.#host.violated("a key that may have moved waits for its older messages", entry, what);
    }
    const disorder = message.deliveryCount > 0
      ? undefined
      : this.#keyOrder.delivered(partition, message);
    if (disorder !== undefined) {
      this.#host.violated("a key's messages are delivered in order", entry, `${what}: ${disorder}`);
    }
    if (partition.mergesKeys) this.#checkMerged(entry, partition, message, what, together);
    if (partition.keys.has(message.offset)) {
      const broken = partition.keys.delivered(message, this.#host.nowMs, together);
      if (together?.at(-1)?.key === message.key) this.#host.count("queue: runs of a key continued");
      if (broken !== undefined) this.#host.violated(broken[0], entry, `${what}: ${broken[1]}`);
      return this.#host.count("queue: round-robin deliveries across keys");
    }
    const { ready, settings: { starvationLimit } } = partition;
    const next = ready.next(starvationLimit)!;
    if (next === message) return;
    // Keyed messages count toward the limit too, in an order that only `model_test.ts` predicts.
    const mayBeStarved = partition.hasMergedKeys && starvationLimit > 0;
    if (mayBeStarved && (message === ready.first() || message === ready.oldest())) return;
    this.#host.violated(
      "in order of priority, then first in, first out",
      entry,
      `${what}; offset ${next.offset} of priority ${next.priority} comes before it`,
    );
  }
}
