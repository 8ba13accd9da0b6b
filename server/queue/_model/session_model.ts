/**
 * The sessions of the reference model, which keep every batch that they ever published.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import type { SessionInfo } from "../sessions/session_table.ts";
import type { ModelConsumer } from "./message_model.ts";
import { type ModelReply, refused } from "./model_reply.ts";
import type { ModelShard } from "./model_shard.ts";
import { byId, type PartitionModel } from "./partition_model.ts";

interface Batch {
  readonly base: number;
  readonly count: number;
  readonly reply: ModelReply;
}

/** The batches that a session published to a partition. */
export class PublishedModel {
  readonly batches: Batch[] = [];
  /** The number of batches that a trim has dropped from the window. */
  #trimmed = 0;

  /** @param next The sequence of the next message. */
  constructor(public next: number) {}

  /** The response to an out-of-sequence or retried batch; `undefined` for the next batch. */
  answer(base: number, count: number, windowBatches: number): ModelReply | undefined {
    if (base > this.next) return refused("sequenceGap");
    if (base === this.next) return undefined;
    const known = this.batches.slice(this.#trimmed).slice(-windowBatches);
    if (!known.some((batch) => batch.base <= base)) return refused("sequenceTooOld");
    const same = known.find((batch) => batch.base === base && batch.count === count);
    if (same === undefined) return refused("invalidArgument");
    return same.reply.kind === "published" ? { ...same.reply, duplicate: true } : same.reply;
  }

  /** Drops the newest old batch before the kept ones, and all earlier batches. */
  trim({ index, nowMs, limits }: ModelShard): void {
    const lastOld = this.batches.slice(0, -limits.windowBatchesKept).findLastIndex(({ reply }) =>
      reply.kind !== "published" || reply.index <= index - limits.windowRecentEntries ||
      reply.publishedAtMs <= nowMs - limits.windowRecentMs
    );
    this.#trimmed = Math.max(this.#trimmed, lastOld + 1);
  }

  /** The other shard of a move may have trimmed the earlier batches, so no step may resend them. */
  forgetAllBut(count: number): void {
    this.batches.splice(0, this.batches.length - count);
    this.#trimmed = 0;
  }

  add(batch: Batch): void {
    this.batches.push(batch);
    this.next += batch.count;
  }
}

export interface ModelSession {
  readonly id: number;
  readonly producer: string | undefined;
  readonly user: string | undefined;
  readonly clientName: string;
  readonly timeoutMs: number;
  state: SessionInfo["state"];
  deadlineMs: number;
  attachIndex: number;
  /** By partition. */
  readonly published: Map<number, PublishedModel>;
  /** The sequence numbers of all applied ack-and-publish commands. */
  readonly settled: Set<number>;
  answeredBelow: number;
}

export class SessionListModel {
  readonly all: ModelSession[] = [];
  readonly #shard: ModelShard;
  readonly #partitions: readonly PartitionModel[];

  constructor(shard: ModelShard, partitions: readonly PartitionModel[]) {
    this.#shard = shard;
    this.#partitions = partitions;
  }

  find(id: number): ModelSession | undefined {
    return this.all.find((session) => session.id === id);
  }

  open(command: CommandOf<"openSession">): ModelReply {
    const { clientName, timeoutMs, producer } = command;
    const { index, clientNames, effects, level, access } = this.#shard;
    const user = level === 0 ? undefined : command.user;
    const before = this.all.find((one) => producer !== undefined && one.producer === producer);
    const owner = before?.user;
    if (owner !== undefined && access.has(owner) && owner !== user && !access.isAdmin(user)) {
      return refused("permissionDenied");
    }
    clientNames.set(index, clientName);
    const session: ModelSession = {
      id: index,
      producer,
      user,
      clientName,
      timeoutMs,
      state: "attached",
      deadlineMs: 0,
      attachIndex: index,
      published: before?.published ?? new Map(),
      settled: new Set(),
      answeredBelow: 0,
    };
    this.all.push(session);
    if (producer === undefined) return { kind: "sessionOpened", sessionId: index };
    if (before !== undefined) {
      if (before.state !== "ended") effects.sessionsEnded.push({ sessionId: before.id });
      this.#endConsumers(before);
      this.#forget(before);
    }
    const producers = [...session.published].map(([partitionId, { next }]) => {
      return { partitionId, nextSequence: next };
    });
    return { kind: "sessionOpened", sessionId: index, producers };
  }

  attach({ sessionId, ifAlive }: CommandOf<"attachSession">): ModelReply {
    const session = this.find(sessionId);
    if (session === undefined) return refused("sessionNotFound");
    if (ifAlive && this.#shard.level >= 3 && session.state !== "attached") {
      const hasExpired = session.state === "ended" || session.deadlineMs <= this.#shard.nowMs;
      if (hasExpired) return refused("sessionNotFound");
    }
    session.state = "attached";
    session.attachIndex = this.#shard.index;
    this.#detachConsumers(session);
    return { kind: "ok" };
  }

  detach({ sessionId, attachIndex }: CommandOf<"detachSession">): void {
    const session = this.find(sessionId);
    if (session?.attachIndex === attachIndex) this.#detach(session);
  }

  close({ sessionId }: CommandOf<"closeSession">): void {
    const session = this.find(sessionId);
    if (session === undefined) return;
    // Decided first, because the end of a consumer can delete a partition (`autoDelete`).
    const isKept = session.producer !== undefined && session.published.size > 0;
    this.#endConsumers(session);
    if (!isKept) this.#forget(session);
    else if (session.state !== "ended") this.#end(session);
  }

  removeProducers({ user }: CommandOf<"removeProducers">): ModelReply {
    const removed = this.all.filter((one) =>
      one.producer !== undefined && one.state === "ended" && one.user === (user ?? one.user)
    );
    for (const session of removed) {
      this.#endConsumers(session);
      this.#forget(session);
    }
    return { kind: "purged", count: removed.length };
  }

  detachAll(): void {
    for (const session of this.all) this.#detach(session);
  }

  /** Trims the windows, if the command after this index and time is due to. */
  trimWindows(previous: Pick<ModelShard, "index" | "nowMs" | "level">): void {
    const { index, nowMs, level, limits: { windowRecentEntries, windowRecentMs } } = this.#shard;
    if (level < 6) return;
    const periodsOf = (at: { index: number; nowMs: number }): number =>
      Math.floor(8 * at.index / windowRecentEntries) + Math.floor(8 * at.nowMs / windowRecentMs);
    const isDue = periodsOf({ index, nowMs }) > periodsOf(previous);
    for (const { state, attachIndex, published } of this.all) {
      const mayResend = state === "detached" ||
        state === "attached" && index - attachIndex < windowRecentEntries / 8;
      if (previous.level >= 6 && (!isDue || mayResend)) continue;
      for (const window of published.values()) window.trim(this.#shard);
    }
  }

  forgetPartition(partitionId: number): void {
    for (const session of this.all) session.published.delete(partitionId);
  }

  advanceTime(): boolean {
    const late = this.all.filter(({ state, deadlineMs }) =>
      state !== "attached" && deadlineMs <= this.#shard.nowMs
    );
    const { level, limits: { dueAtOnce } } = this.#shard;
    let left = level === 0 ? Infinity : dueAtOnce;
    for (const session of late.sort((a, b) => a.deadlineMs - b.deadlineMs || a.id - b.id)) {
      if (left <= 0) return true;
      left -= 1 + this.#endConsumers(session, "sessionTimedOut", left);
      if (this.#consumersOf(session).length > 0) return true;
      if (session.state === "ended") this.#forget(session);
      else {
        this.#end(session);
        this.#shard.effects.sessionsEnded.push({ sessionId: session.id });
      }
    }
    return left <= 0;
  }

  info(session: ModelSession): SessionInfo {
    const { id, clientName, producer, user, timeoutMs, state, deadlineMs } = session;
    return {
      sessionId: id,
      clientName,
      ...(producer === undefined ? {} : { producer }),
      ...(user === undefined ? {} : { user }),
      timeoutMs,
      state,
      ...(state === "attached" ? {} : { deadlineMs }),
      consumers: this.#consumersOf(session).length,
      producers: session.published.size,
    };
  }

  #detach(session: ModelSession): void {
    if (session.state !== "ended") {
      session.state = "detached";
      session.deadlineMs = this.#shard.nowMs + session.timeoutMs;
    }
    this.#detachConsumers(session);
  }

  #detachConsumers(session: ModelSession): void {
    for (const [{ consumers }, consumer] of this.#consumersOf(session)) {
      consumer.attached = false;
      consumers.updateTurn(consumer);
    }
  }

  #end(session: ModelSession): void {
    const { nowMs, limits: { producerRetentionMs, namedProducerRetentionMs } } = this.#shard;
    session.state = "ended";
    this.#shard.deleteOwnedBy(session.id);
    session.deadlineMs = nowMs +
      (session.producer === undefined ? producerRetentionMs : namedProducerRetentionMs);
  }

  #forget(session: ModelSession): void {
    this.all.splice(this.all.indexOf(session), 1);
    this.#shard.deleteOwnedBy(session.id);
  }

  /**
   * Ends a session's consumers, stopping once `heldMax` messages are released. Returns the number
   * released.
   */
  #endConsumers(session: ModelSession, failure?: "sessionTimedOut", heldMax = Infinity): number {
    let held = 0;
    for (const [partition, consumer] of this.#consumersOf(session)) {
      if (held >= heldMax) break;
      if (!this.#partitions.includes(partition)) continue;
      const { length } = partition.consumers.held(consumer);
      const { level, limits: { dueAtOnce } } = this.#shard;
      held += length;
      if (failure !== undefined && level >= 4 && length > dueAtOnce) {
        partition.releaseHeldBy(consumer, failure, dueAtOnce);
        break;
      }
      partition.endConsumer(consumer, failure);
    }
    return held;
  }

  #consumersOf({ id }: ModelSession): (readonly [PartitionModel, ModelConsumer])[] {
    return byId(this.#partitions).flatMap((partition) =>
      partition.consumers.of(id).map((consumer) => [partition, consumer] as const)
    );
  }
}
