/**
 * What becomes of messages: they wait for their next delivery, or they end: acked, dead, expired,
 * dropped or removed. Each kind but the first is counted.
 *
 * A message that has to go to the dead-letter queue while the outbox is full stays, and goes a
 * little later.
 *
 * When a consumer is lost, or lets its leases run out, it has failed with one of the messages that
 * it held, and nobody knows with which. So each of them counts a failure, but a message dies of it
 * only if it was alone with the consumer. When such failures have brought a message to its last
 * delivery, it is a **suspect**: it is delivered alone, to a consumer that holds nothing else. If
 * that consumer is lost as well, it was this message.
 *
 * @module
 */

import { EVERYBODY, type SettleCommand, SettleOperation } from "../format/commands.ts";
import { backoffMs } from "../messages/backoff.ts";
import type { Consumer } from "../messages/consumer.ts";
import type { Copies } from "./copies.ts";
import { HappeningKind } from "./happenings.ts";
import { invariant } from "../structures/invariant.ts";
import type { PartitionPart } from "../format/machine_snapshot.ts";
import type { MessageLabels } from "../format/feeds.ts";
import type { MessageRanges } from "../messages/message_ranges.ts";
import type { Messages } from "../messages/messages.ts";
import { NO_MAP, NO_SET } from "../structures/nothing.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { FULL_RETRY_MS, type Outbox } from "../tables/outbox.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";
import { deadLetterQueueOf } from "../format/queue_name.ts";
import type { Retention } from "./retention.ts";
import type { Tally } from "./tally.ts";
import type { DeathReason } from "../format/transfer.ts";

/** The partition whose messages these are. */
interface Owner {
  readonly identity: PartitionIdentity;
  /** Whether its queue is for dead letters: nothing dies there. */
  readonly isForDead: boolean;
  /** Whether the machines of all nodes follow the rule about suspects. */
  readonly knowsSuspects: boolean;
  /** Whether dead letters get the stack trace of their error. */
  readonly storesStacks: boolean;
  readonly tally: Tally;
}

/** What it has to do with. */
interface OutcomesTables {
  readonly ranges: MessageRanges;
  readonly messages: Messages;
  readonly retention: Retention;
}

/** A settle command, without what only routes it. Session 0 settles sessionless leases. */
export type SettleRequest =
  & Omit<SettleCommand, "kind" | "partitionId" | "sessionId" | "consumerId">
  & Partial<Pick<SettleCommand, "sessionId" | "consumerId">>;

/** Why a consumer lost a message that it did not settle. */
export type Failure = "leaseExpired" | "sessionTimedOut";

/** The fields of the partition's own part of a snapshot that are about failures and ended messages. */
type OutcomesPart = Pick<
  PartitionPart,
  "unfailed" | "dead" | "expired" | "dropped" | "purged" | "repeated" | "suspects"
>;

/** How a message ends. */
export type Ending = "acked" | "dead" | "expired" | "dropped" | "removed";

const NOTHING_ENDED: OutcomesPart = {};

/** What becomes of the messages of one partition. */
export class Outcomes {
  /** Messages that went to the dead-letter queue. */
  dead = 0;
  /** Messages that expired. */
  expired = 0;
  /** Messages for which there was no room, or that were rejected in a dead-letter queue. */
  dropped = 0;
  /** Messages that somebody removed. */
  purged = 0;
  /** Messages that were not stored, as another one with their unique text was alive. */
  repeated = 0;
  /** Messages that are delivered alone. */
  suspects: Set<number> = NO_SET;
  /**
   * By message: deliveries that ended without a failure, because the consumer ended in good order.
   * Few have any.
   */
  #unfailed: Map<number, number> = NO_MAP;

  readonly #partition: Owner;
  readonly #ranges: MessageRanges;
  readonly #messages: Messages;
  readonly #retention: Retention;
  readonly #outbox: Pick<Outbox, "bury">;

  constructor(partition: Owner, tables: OutcomesTables, outbox: Pick<Outbox, "bury">) {
    this.#partition = partition;
    this.#ranges = tables.ranges;
    this.#messages = tables.messages;
    this.#retention = tables.retention;
    this.#outbox = outbox;
  }

  /**
   * Ends a message, whatever it does. All messages end here, but for those that a purge removes. The history gets
   * to know who did it, and the delivery that it was about.
   */
  end(
    offset: number,
    how: Ending,
    by?: Consumer,
    deliveryCount?: number,
    detail?: string,
  ): void {
    this.#retention.history?.note(HappeningKind[how], offset, by, deliveryCount, detail);
    if (how === "acked") this.#partition.tally.acked++;
    else if (how === "removed") this.purged++;
    else {
      this[how]++;
      this.#partition.tally[how]++;
    }
    this.#messages.end(offset);
    if (this.#unfailed.size > 0) this.#unfailed.delete(offset);
    if (this.suspects.size > 0) this.suspects.delete(offset);
  }

  /** Sends copies of the newest messages to other queues. With `feedsOnly`, those that some queue gets end here. */
  copy(copies: Copies, firstOffset: number, entryIndex: number, labels: MessageLabels): void {
    const { feedsOnly } = this.#partition.identity.settings;
    for (let offset = firstOffset; offset < this.#messages.nextOffset; offset++) {
      // It is not stored, as another one has its unique text.
      if (!this.#messages.has(offset)) continue;
      const isTaken = copies.copy({ offset, entryIndex, position: offset - firstOffset }, labels);
      if (isTaken && feedsOnly) this.#handOn(offset);
    }
  }

  /** Ends a new message that other queues get. It counts as acked, but no history brings it back. */
  #handOn(offset: number): void {
    this.#retention.history?.noteAll(HappeningKind.acked, offset, 1);
    this.#partition.tally.acked++;
    this.#messages.end(offset);
  }

  /** Ends all messages but those that consumers hold, and counts them. */
  purge(): number {
    const messages = this.#messages;
    const count = messages.endWaiting();
    for (const offset of this.#unfailed.keys()) {
      if (!messages.has(offset)) this.#unfailed.delete(offset);
    }
    for (const offset of this.suspects) if (!messages.has(offset)) this.suspects.delete(offset);
    this.purged += count;
    return count;
  }

  /** Settles a message for its lease holder, with or without a session. */
  settle(
    offset: number,
    holder: Consumer,
    deliveryCount: number,
    { operation, delayMs, reason, stack, leaseMs }: SettleRequest,
    nowMs: number,
  ): void {
    switch (operation) {
      case SettleOperation.ack:
        return this.end(offset, "acked", holder, deliveryCount);
      case SettleOperation.nack:
        return this.nack(offset, holder, nowMs, reason, delayMs, stack);
      case SettleOperation.extend:
        return this.#messages.leases.extend(this.#messages.leaseOf(offset), nowMs, leaseMs);
      case SettleOperation.reject:
        return this.reject(offset, holder, nowMs, reason, stack);
      case SettleOperation.return:
        return this.return(offset, holder, nowMs, reason, delayMs);
    }
  }

  /**
   * Settles a delivery whose lease has no session. Returns `false` if the lease is lost.
   *
   * A shared lease accepts any past delivery count, and stays valid after it expires, unless the message is leased in
   * another way by then.
   */
  settleSessionless(
    offset: number,
    deliveryCount: number,
    request: SettleRequest,
    nowMs: number,
  ): boolean {
    const messages = this.#messages;
    const { consumerId, operation } = request;
    const isFinal = operation === SettleOperation.ack || operation === SettleOperation.reject;
    if (messages.hasEnded(offset)) return isFinal;
    if (offset >= messages.nextOffset) return false;
    const { everybody } = messages.leases;
    const lease = messages.leaseOf(offset);
    const holder = lease === NO_SLOT ? undefined : messages.leases.holderAt(lease);
    const newest = messages.deliveryCountOf(offset);
    const isTheirs = consumerId === EVERYBODY
      ? deliveryCount > 0 && deliveryCount <= newest && (holder ?? everybody) === everybody
      : deliveryCount === newest && holder?.sessionId === 0;
    if (!isTheirs) return false;
    if (holder === undefined && !isFinal) return this.#settleWaiting(offset, request, nowMs);
    this.settle(offset, holder ?? everybody, newest, request, nowMs);
    return true;
  }

  /**
   * Extends, nacks or releases an expired shared lease. Its delivery is not counted a second time. An extension fails
   * while the message's key is busy.
   */
  #settleWaiting(offset: number, request: SettleRequest, nowMs: number): boolean {
    const messages = this.#messages;
    const { everybody } = messages.leases;
    const { operation, delayMs, reason, leaseMs = this.#partition.identity.settings.leaseMs } =
      request;
    if (operation === SettleOperation.extend) {
      if (messages.keyed?.mayLeaseAgain(offset) === false) return false;
      messages.makeReady(offset, messages.deliveryCountOf(offset) - 1);
      messages.lease(offset, everybody, nowMs, leaseMs);
      this.#note(HappeningKind.leased, offset, everybody);
      return true;
    }
    const isNack = operation === SettleOperation.nack;
    this.#note(isNack ? HappeningKind.nacked : HappeningKind.returned, offset, everybody, reason);
    // A nack without a delay keeps the backoff that began when the lease expired.
    if (!isNack || delayMs !== undefined) this.#wait(offset, nowMs, delayMs ?? 0);
    return true;
  }

  /** Takes a message from a consumer that has not failed with it. */
  return(offset: number, consumer: Consumer, nowMs: number, detail?: string, delayMs = 0): void {
    this.#note(HappeningKind.returned, offset, consumer, detail);
    this.#setUnfailed(offset, (this.#unfailed.get(offset) ?? 0) + 1);
    this.#wait(offset, nowMs, delayMs);
  }

  /** Takes a message from a consumer that never got it. */
  withdraw(offset: number, nowMs: number): void {
    this.comeBack(offset, this.#messages.deliveryCountOf(offset) - 1, nowMs);
  }

  /** Makes a message ready again that was leased or delayed, unless it has expired. */
  comeBack(offset: number, deliveryCount: number, nowMs: number): void {
    if (this.#ranges.isExpired(offset, nowMs)) this.#expire(offset, deliveryCount, nowMs);
    else this.#messages.requeue(offset, deliveryCount, nowMs);
  }

  /** Takes a message from a consumer that says that it failed with it. */
  nack(
    offset: number,
    consumer: Consumer,
    nowMs: number,
    detail?: string,
    delayMs?: number,
    stack?: string,
  ): void {
    this.#note(HappeningKind.nacked, offset, consumer, detail);
    this.#fail(offset, nowMs, detail, delayMs, false, stack);
  }

  /**
   * Takes a message from a consumer that was lost, or let its lease run out. It may have failed with another one of its
   * messages.
   */
  lose(
    offset: number,
    consumer: Consumer,
    nowMs: number,
    failure: Failure,
    delayMs?: number,
  ): void {
    this.#note(HappeningKind[failure], offset, consumer);
    this.#fail(offset, nowMs, failure, delayMs, true);
  }

  /** Ends a message that a consumer has rejected. If the outbox is full, it waits instead. */
  reject(offset: number, consumer: Consumer, nowMs: number, detail?: string, stack?: string): void {
    this.#note(HappeningKind.rejected, offset, consumer, detail);
    if (this.#partition.isForDead) return this.end(offset, "dropped");
    const deliveryCount = this.#messages.deliveryCountOf(offset);
    if (this.#bury(offset, deliveryCount, "rejected", detail, nowMs, stack)) return;
    this.#messages.delay(offset, nowMs + FULL_RETRY_MS, deliveryCount);
  }

  /** Ends a message that waits and has expired. */
  expireWaiting(offset: number, nowMs: number): void {
    // A delayed message tries again when it is due, at the latest.
    const isDelayed = this.#messages.table.dueMsOf(offset) !== undefined;
    if (this.#letExpire(offset, 0, nowMs) || isDelayed) return;
    this.#messages.delay(offset, nowMs + FULL_RETRY_MS, 0, 0);
  }

  /** Its fields in the partition's own part of a snapshot: those that are not 0. */
  get part(): OutcomesPart {
    const { dead, expired, dropped, purged, repeated, suspects } = this;
    const unfailed = this.#unfailed;
    const ended = dead + expired + dropped + purged + repeated;
    if (ended + unfailed.size + suspects.size === 0) return NOTHING_ENDED;
    return {
      ...(unfailed.size === 0 ? {} : { unfailed: pairsOf(unfailed) }),
      ...(dead === 0 ? {} : { dead }),
      ...(expired === 0 ? {} : { expired }),
      ...(dropped === 0 ? {} : { dropped }),
      ...(purged === 0 ? {} : { purged }),
      ...(repeated === 0 ? {} : { repeated }),
      ...(suspects.size === 0 ? {} : { suspects: Float64Array.from(suspects).sort() }),
    };
  }

  /** Takes over the fields of the partition's own part of a snapshot. */
  restore(part: OutcomesPart): void {
    const { dead = 0, expired = 0, dropped = 0, purged = 0, repeated = 0, suspects = [] } = part;
    const { unfailed = [] } = part;
    for (let at = 0; at < unfailed.length; at += 2) {
      this.#setUnfailed(unfailed[at]!, unfailed[at + 1]!);
    }
    for (const offset of suspects) this.#suspect(offset);
    this.dead = dead;
    this.expired = expired;
    this.dropped = dropped;
    this.purged = purged;
    this.repeated = repeated;
  }

  /** Checks that it knows of nothing that has ended. */
  checkInvariants(isAlive: (offset: number) => boolean): void {
    for (const offset of this.#unfailed.keys()) {
      invariant(isAlive(offset), "Only of live messages it is known who failed");
    }
    for (const offset of this.suspects) {
      invariant(isAlive(offset), "Only live messages are suspects");
    }
  }

  /** Notes in the history what happens to a message that a consumer holds. */
  #note(kind: HappeningKind, offset: number, consumer: Consumer, detail?: string): void {
    const { history } = this.#retention;
    history?.note(kind, offset, consumer, this.#messages.deliveryCountOf(offset), detail);
  }

  #setUnfailed(offset: number, count: number): void {
    if (this.#unfailed === NO_MAP) this.#unfailed = new Map();
    this.#unfailed.set(offset, count);
  }

  #suspect(offset: number): void {
    if (this.suspects === NO_SET) this.suspects = new Set();
    this.suspects.add(offset);
  }

  /** Makes a message wait for its next delivery. */
  #wait(offset: number, nowMs: number, delayMs: number): void {
    const deliveryCount = this.#messages.deliveryCountOf(offset);
    if (delayMs > 0 && !this.#ranges.isExpired(offset, nowMs)) {
      this.#messages.delay(offset, nowMs + delayMs, deliveryCount);
    } else this.comeBack(offset, deliveryCount, nowMs);
  }

  /** The same after a failure, or sends it to the dead-letter queue. */
  #fail(
    offset: number,
    nowMs: number,
    detail: string | undefined,
    delayMs: number | undefined,
    isLost: boolean,
    stack?: string,
  ): void {
    const { id, settings } = this.#partition.identity;
    const deliveryCount = this.#messages.deliveryCountOf(offset);
    if (this.#ranges.isExpired(offset, nowMs)) return this.#expire(offset, deliveryCount, nowMs);
    const { maxDeliveries } = settings;
    const failures = deliveryCount - (this.#unfailed.get(offset) ?? 0);
    let waitMs = delayMs ?? backoffMs(settings, id, offset, failures);
    const isMortal = maxDeliveries > 0 && !this.#partition.isForDead;
    // With a single delivery there is no second one, in which the message could be alone.
    const isUnclear = isLost && isMortal && maxDeliveries > 1 && this.#partition.knowsSuspects;
    const isSpared = isUnclear && !this.suspects.has(offset);
    if (isUnclear && failures >= maxDeliveries - 1) this.#suspect(offset);
    if (isMortal && failures >= maxDeliveries && !isSpared) {
      if (this.#bury(offset, deliveryCount, "maxDeliveries", detail, nowMs, stack)) return;
      waitMs = FULL_RETRY_MS;
    }
    if (waitMs > 0) this.#messages.delay(offset, nowMs + waitMs, deliveryCount);
    else this.#messages.requeue(offset, deliveryCount, nowMs);
  }

  /** Ends an expired message that was leased or delayed. */
  #expire(offset: number, deliveryCount: number, nowMs: number): void {
    if (this.#letExpire(offset, deliveryCount, nowMs)) return;
    // It will not be delivered any more: when it is due, it is still expired.
    this.#messages.delay(offset, nowMs + FULL_RETRY_MS, deliveryCount, 0);
  }

  /** Ends an expired message. Gives `false` where it has to stay, as the outbox is full. */
  #letExpire(offset: number, deliveryCount: number, nowMs: number): boolean {
    const { isForDead, identity: { settings } } = this.#partition;
    if (settings.deadLetterExpired && !isForDead) {
      return this.#bury(offset, deliveryCount, "expired", undefined, nowMs);
    }
    this.end(offset, "expired");
    return true;
  }

  /**
   * Sends a message to the dead-letter queue. Gives `false` where it has to stay, as the outbox is
   * full.
   */
  #bury(
    offset: number,
    deliveryCount: number,
    reason: DeathReason,
    detail: string | undefined,
    atMs: number,
    stack?: string,
  ): boolean {
    const { queueName: queue, number: partition, settings } = this.#partition.identity;
    const { batches } = this.#ranges;
    batches.locate(offset);
    const { entryIndex, position } = batches;
    const isTaken = this.#outbox.bury({
      queue,
      partition,
      offset,
      entryIndex,
      position,
      deliveryCount,
      reason,
      ...(detail === undefined ? {} : { detail }),
      ...(stack === undefined || !this.#partition.storesStacks ? {} : { stack }),
      atMs,
    }, deadLetterQueueOf(queue, settings));
    if (isTaken) this.end(offset, "dead", undefined, deliveryCount, reason);
    return isTaken;
  }
}

/** Keys and values, in turns: one array, as a million small ones would be slow. */
function pairsOf(map: ReadonlyMap<number, number>): Float64Array {
  const pairs = new Float64Array(2 * map.size);
  let at = 0;
  for (const [key, value] of map) {
    pairs[at++] = key;
    pairs[at++] = value;
  }
  return pairs;
}
