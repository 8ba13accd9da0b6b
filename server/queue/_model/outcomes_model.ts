/**
 * The outcomes of unacked messages in the reference model: failure, retry, dead-lettering and
 * expiry.
 *
 * @module
 */

import { backoffMs } from "../messages/backoff.ts";
import { HistoryEventKind } from "../features/history_events.ts";
import type { PartialEvent } from "./history_model.ts";
import type { KeyModel } from "./key_model.ts";
import { isParked, type ModelMessage } from "./message_model.ts";
import type { ModelShard } from "./model_shard.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import type { DeathCause } from "../../../format/transfer.ts";
import type { JobsModel } from "./jobs_model.ts";
import { isDeadLetterQueue } from "../../../format/queue_name.ts";

export interface OwnerModel {
  readonly id: number;
  readonly queueName: string;
  readonly number: number;
  readonly settings: QueueSettings;
  readonly messages: readonly ModelMessage[];
  readonly keys: KeyModel;
  readonly jobs: JobsModel;
  bytesOf(message: ModelMessage): number;
  note(kind: HistoryEventKind, event: PartialEvent): void;
}

export class OutcomesModel {
  readonly #owner: OwnerModel;
  readonly #shard: ModelShard;
  /**
   * The messages that were parked, by cause. Runs are too short to reach a second block of offsets,
   * or the limit on groups.
   */
  #parked: { readonly cause: DeathCause; readonly messages: ModelMessage[] }[] = [];

  constructor(owner: OwnerModel, shard: ModelShard) {
    this.#owner = owner;
    this.#shard = shard;
  }

  /** Removes a message from its current state, which may unblock its key. */
  takeOut(message: ModelMessage): void {
    message.holder = undefined;
    message.state = "out";
    this.#owner.keys.leaveRun(message);
    this.wakeKey(message);
  }

  requeue(message: ModelMessage): void {
    this.#owner.jobs.dropStart(message.offset);
    message.state = "ready";
    this.#owner.keys.joinRun(this.#owner.messages, message);
    this.wakeKey(message);
  }

  /** Requeues a delayed or leased message without a failure. */
  return(message: ModelMessage, delayMs = 0): void {
    this.takeOut(message);
    if (this.isLate(message)) this.expire(message, message.deliveryCount);
    else if (delayMs > 0) this.#delay(message, delayMs);
    else this.requeue(message);
  }

  /** Releases a message that was never delivered. */
  withdraw(message: ModelMessage): void {
    message.deliveryCount--;
    message.isPending = false;
    this.#owner.jobs.dropStart(message.offset);
    this.return(message);
  }

  /** Counts a lost lease as a release, once. */
  refundAttempt(offset: number, deliveryCount: number): void {
    const message = this.#owner.messages[offset];
    if (message?.lostLease !== deliveryCount) return;
    message.lostLease = undefined;
    message.unfailed = (message.unfailed ?? 0) + 1;
  }

  /** Handles a lost lease. Another message may have caused the failure. */
  failLease(message: ModelMessage, how: string, delayMs?: number): void {
    const { maxDeliveries } = this.#owner.settings;
    const failures = message.deliveryCount - (message.unfailed ?? 0);
    if (this.#shard.level >= 6 && message.holder!.sessionId !== 0) {
      message.lostLease = message.deliveryCount;
    }
    const wasAlone = message.isPoisonCandidate === true;
    const canTryAlone = this.#shard.level >= 1 && maxDeliveries > 1 && !this.#isDeadLetterQueue;
    if (canTryAlone && failures >= maxDeliveries - 1) message.isPoisonCandidate = true;
    this.fail(message, how, delayMs, canTryAlone && !wasAlone);
  }

  /**
   * Retries or dead-letters a message after a failed delivery. With `isSpared`, it is not
   * dead-lettered for this failure.
   */
  fail(message: ModelMessage, detail?: string, delayMs?: number, isSpared = false): void {
    const { id, settings } = this.#owner;
    // A key that is blocked at once must not join the line in between.
    const { turns } = this.#owner.keys;
    const turnCount = turns.length;
    this.takeOut(message);
    const { offset, deliveryCount, unfailed = 0 } = message;
    if (this.isLate(message)) return this.expire(message, deliveryCount);
    const failures = deliveryCount - unfailed;
    const isLast = settings.maxDeliveries > 0 && failures >= settings.maxDeliveries &&
      !this.#isDeadLetterQueue && !isSpared;
    if (!isLast) {
      this.#delay(message, delayMs ?? backoffMs(settings, id, offset, failures, this.#shard.level));
    } else if (!this.#deadLetter(message, deliveryCount, "maxDeliveries", detail)) {
      this.#delay(message, 1_000);
    } else if (this.#block(message)) turns.length = turnCount;
  }

  reject(message: ModelMessage, detail?: string, isBlocking = false): void {
    const isKept = this.#shard.level >= 7 && !this.#owner.settings.discardDeadLetters;
    if (this.#isDeadLetterQueue && isKept) return this.fail(message, detail);
    const blocksKey = isBlocking && this.#shard.level >= 7;
    const { turns } = this.#owner.keys;
    const turnCount = turns.length;
    this.takeOut(message);
    if (this.#isDeadLetterQueue) {
      message.state = "dropped";
      this.#owner.note(HistoryEventKind.dropped, message);
    } else if (!this.#deadLetter(message, message.deliveryCount, "rejected", detail, blocksKey)) {
      this.#delay(message, 1_000);
    } else if (blocksKey && this.#block(message)) turns.length = turnCount;
  }

  /** Dead-letters the completion job of a batch that did not complete. */
  rejectGated(message: ModelMessage, error: string): void {
    if (this.#isDeadLetterQueue) return this.requeue(message);
    this.takeOut(message);
    this.#owner.jobs.annotate(message.offset, { error });
    this.#deadLetter(message, 0, "rejected", error);
  }

  expire(message: ModelMessage, deliveryCount: number): void {
    if (!this.#owner.settings.deadLetterExpired || this.#isDeadLetterQueue) {
      message.state = "expired";
      this.#owner.note(HistoryEventKind.expired, message);
    } else if (!this.#deadLetter(message, deliveryCount, "expired")) {
      message.deliveryCount = deliveryCount;
      message.priority = 0;
      this.#delay(message, 1_000);
    }
  }

  /** Drops or dead-letters a ready message of a full queue. */
  overflow(message: ModelMessage): void {
    const { deadLetterOverflow } = this.#owner.settings;
    if (deadLetterOverflow && !this.#isDeadLetterQueue && this.#canSend(false)) {
      return this.#send(message, message.deliveryCount, { reason: "overflow" });
    }
    message.state = "dropped";
    this.#owner.note(HistoryEventKind.dropped, message);
  }

  #canSend(canWait = true): boolean {
    const { outbox, level } = this.#shard;
    return this.#owner.settings.discardDeadLetters ||
      (level < 3
        ? outbox.hasCapacityFor(1)
        : outbox.takesDeadLetter(this.#deadLetterQueue, canWait));
  }

  /** Sends parked messages while the outbox has capacity, and returns their number. */
  sendParked(discardedMax: number): number {
    let count = 0;
    for (const { cause, messages } of this.#parked) {
      for (const message of messages.filter(isParked).sort((a, b) => a.offset - b.offset)) {
        const isSliceFull = this.#owner.settings.discardDeadLetters && count >= discardedMax;
        if (isSliceFull || !this.#canSend()) return count;
        const { turns } = this.#owner.keys;
        const turnCount = turns.length;
        this.takeOut(message);
        this.#send(message, message.deliveryCount, cause);
        if (isBlockingCause(cause) && this.#block(message)) turns.length = turnCount;
        count++;
      }
    }
    return count;
  }

  #blockTokenOf({ key, offset }: ModelMessage): string | undefined {
    const { id, settings: { order, deadLetterTopic, deadLetterForward } } = this.#owner;
    const blocks = this.#shard.level >= 7 && order === "key" && key !== undefined &&
      !deadLetterTopic && !deadLetterForward;
    return blocks ? `flowmq-blocks-key/${id}/${offset}/${this.#shard.nowMs}` : undefined;
  }

  /** Blocks the key of a message whose dead letter has left for its queue. */
  #block(message: ModelMessage): boolean {
    const token = this.#blockTokenOf(message);
    if (token === undefined || message.state !== "dead") return false;
    this.#owner.keys.blockers.push({ token, key: message.key!, offset: message.offset });
    return true;
  }

  wakeKey({ key }: ModelMessage): void {
    this.#owner.keys.wake(this.#owner.messages, key);
  }

  get #isDeadLetterQueue(): boolean {
    const { queueName, settings } = this.#owner;
    return isDeadLetterQueue(queueName, settings);
  }

  isLate({ expiresAtMs }: ModelMessage): boolean {
    return expiresAtMs <= this.#shard.nowMs;
  }

  #delay(message: ModelMessage, waitMs: number): void {
    message.dueMs = this.#shard.nowMs + waitMs;
    message.isDated = false;
    this.#owner.jobs.dropStart(message.offset);
    if (waitMs <= 0) return this.requeue(message);
    message.state = "delayed";
    this.#owner.keys.joinRun(this.#owner.messages, message);
  }

  get #deadLetterQueue(): string {
    const { deadLetterTopic, deadLetterForward, deadLetterQueue } = this.#owner.settings;
    if (deadLetterTopic !== "") return `topic:${deadLetterTopic}`;
    return deadLetterForward || deadLetterQueue || `${this.#owner.queueName}.dead`;
  }

  /** Dead-letters or parks a message. Returns `false` if it must be retried. */
  #deadLetter(
    message: ModelMessage,
    deliveryCount: number,
    reason: DeathCause["reason"],
    detail?: string,
    blocksKey = false,
  ): boolean {
    const cause = {
      reason,
      ...(detail === undefined ? {} : { detail }),
      ...blocksKey && { blocksKey },
    };
    this.#parked = this.#parked.filter(({ messages }) => messages.some(isParked));
    if (this.#parked.length === 0 && this.#canSend()) {
      this.#send(message, deliveryCount, cause);
      return true;
    }
    if (this.#shard.level < 3) return false;
    message.deliveryCount = deliveryCount;
    this.#delay(message, Infinity);
    this.#owner.jobs.annotate(message.offset, { reason });
    const group = this.#parked.find(({ cause }) =>
      cause.reason === reason && cause.detail === detail && !!cause.blocksKey === blocksKey
    );
    if (group === undefined) this.#parked.push({ cause, messages: [message] });
    else group.messages.push(message);
    return true;
  }

  #send(message: ModelMessage, deliveryCount: number, cause: DeathCause): void {
    const { offset, entryIndex, position, checkpoint } = message;
    const { outbox, nowMs: atMs } = this.#shard;
    const { queueName: queue, number: partition, settings } = this.#owner;
    if (settings.discardDeadLetters) {
      message.state = cause.reason === "expired" ? "expired" : "dropped";
      return this.#owner.note(HistoryEventKind[message.state], message);
    }
    const { deadLetterTopic, deadLetterForward, deadLetterRoutingKey: routingKey } = settings;
    const route = {
      ...(routingKey === "{routingKey}" ? {} : { routingKey }),
      ...(deadLetterForward.endsWith("{routingKey}") ? { byKey: true as const } : {}),
    };
    const { blocksKey: _, ...recorded } = cause;
    const blockToken = isBlockingCause(cause) ? this.#blockTokenOf(message) : undefined;
    outbox.put({
      target: { queue: this.#deadLetterQueue, partition: 0 },
      entryIndex,
      position,
      ...message.publishedBy,
      death: {
        queue,
        partition,
        offset,
        deliveryCount,
        ...recorded,
        ...(deadLetterTopic || deadLetterForward ? { route } : {}),
        atMs,
        ...this.#owner.jobs.originOf(offset),
        ...checkpoint && { checkpointIndex: checkpoint.entryIndex },
        ...blockToken && { blockToken },
      },
    }, this.#owner.bytesOf(message) + (checkpoint?.bytes ?? 0));
    this.#owner.note(HistoryEventKind.dead, { offset, deliveryCount, detail: cause.reason });
    message.state = "dead";
  }
}

function isBlockingCause({ reason, blocksKey }: DeathCause): boolean {
  return reason === "maxDeliveries" || blocksKey === true;
}
