/**
 * The sessions of a shard, and their lifecycle:
 *
 * ```text
 *            open                lost connection, new leader
 *   (none) ───────▶ attached ───────────────────────────────▶ detached
 *                    ▲  ▲ attach                                │ │
 *                    │  └───────────────────────────────────────┘ │ timeout: leases are released
 *                    │ attach                                     ▼
 *                    └───────────────────────────────────────── ended ───▶ (none)
 *                                                                     retention over
 * ```
 *
 * A client that closes its session deletes it immediately, in any state. Only a named producer's
 * session becomes `ended` instead, to keep its producer windows for the next session of that name.
 * An ended session keeps only its producer windows, so a publisher that was disconnected for a long
 * time can still learn which of its messages were stored.
 *
 * @module
 */

import { type Consumer, CONSUMER_BYTES } from "../messages/consumer.ts";
import { DeadlineHeap } from "../structures/deadline_heap.ts";
import { NO_MAP } from "../structures/empty_collections.ts";
import { isForeign } from "../../../format/rules/foreign_ids.ts";
import { invariant, unreachable } from "../structures/invariant.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import type { SessionSnapshot, SessionState } from "../../../format/machine_snapshot.ts";
import { SettleWindow } from "./settle_window.ts";
import { Counts } from "../structures/counts.ts";

/** The memory of a session without its names. */
const SESSION_BYTES = 500;
/** The memory of an ended session, which has neither a connection nor a table of consumers. */
const ENDED_SESSION_BYTES = 300;

/** An amount for each user; `undefined` stands for clients without authentication. */
type ByUser = Counts<string | undefined>;

/** A description of a session, for the broker and for display. */
export interface SessionInfo
  extends Omit<SessionSnapshot, "deadlineMs" | "attachIndex" | "settles"> {
  /** When a detached session ends, or an ended one is deleted. */
  readonly deadlineMs?: number;
  /** The number of consumers: one for each partition that it consumes from. */
  readonly consumers: number;
  /** The number of partitions that it publishes to. */
  readonly producers: number;
}

/** A client's session in this shard. `SessionTable` changes its fields. */
export class Session {
  readonly id: number;
  readonly clientName: string;
  readonly timeoutMs: number;
  /** Its producer name, if any. */
  readonly producer: string | undefined;
  /** The user who opened it; `undefined` without authentication. */
  readonly user: string | undefined;
  state: SessionState = "attached";
  deadlineMs = 0;
  /** The memory that the session's user is charged for the session. */
  chargedBytes = 0;
  /** The log index of the last command that opened or attached it. */
  attachIndex: number;
  /** The ack-and-publish commands that the client may still retry. */
  readonly settles = new SettleWindow();
  /** By partition: its only consumer, as is usual, or a map by consumer id. */
  #consumers: Map<number, Consumer | Map<number, Consumer>> = NO_MAP;
  #consumerCount = 0;
  readonly #consumersByUser: ByUser;

  /** Creates an attached session. */
  constructor(
    id: number,
    clientName: string,
    timeoutMs: number,
    producer: string | undefined,
    user: string | undefined,
    attachIndex: number,
    consumersByUser: ByUser,
  ) {
    this.id = id;
    this.clientName = clientName;
    this.timeoutMs = timeoutMs;
    this.producer = producer;
    this.user = user;
    this.attachIndex = attachIndex;
    this.#consumersByUser = consumersByUser;
  }

  /** Without its consumers and producer windows. A character takes up to two bytes. */
  get memoryBytes(): number {
    const { clientName, producer = "", user = "" } = this;
    const bytes = this.state === "ended" ? ENDED_SESSION_BYTES : SESSION_BYTES;
    return bytes + this.settles.memoryBytes +
      2 * (clientName.length + producer.length + user.length);
  }

  get consumerCount(): number {
    return this.#consumerCount;
  }

  consumer(consumerId: number, partitionId: number): Consumer | undefined {
    const found = this.#consumers.get(partitionId);
    if (found instanceof Map) return found.get(consumerId);
    return found?.consumerId === consumerId ? found : undefined;
  }

  /** Yields its consumers. The current one may be removed during iteration. */
  *consumers(): IterableIterator<Consumer> {
    for (const found of this.#consumers.values()) {
      if (found instanceof Map) yield* found.values();
      else yield found;
    }
  }

  /** Adds a consumer, which must be new. */
  addConsumer(consumer: Consumer): void {
    const { consumerId, partitionId } = consumer;
    invariant(
      this.consumer(consumerId, partitionId) === undefined,
      "A consumer is attached to a partition once",
    );
    if (this.#consumers === NO_MAP) this.#consumers = new Map();
    const found = this.#consumers.get(partitionId);
    if (found === undefined) this.#consumers.set(partitionId, consumer);
    else if (found instanceof Map) found.set(consumerId, consumer);
    else {
      const both = new Map([[found.consumerId, found], [consumerId, consumer]]);
      this.#consumers.set(partitionId, both);
    }
    this.#consumerCount++;
    this.#consumersByUser.add(this.user, 1);
  }

  removeConsumer(consumer: Consumer): void {
    const { consumerId, partitionId } = consumer;
    invariant(
      this.consumer(consumerId, partitionId) === consumer,
      "Only a consumer of the session is removed",
    );
    const found = this.#consumers.get(partitionId);
    if (found instanceof Map && found.size > 1) found.delete(consumerId);
    else this.#consumers.delete(partitionId);
    if (--this.#consumerCount === 0) this.#consumers = NO_MAP;
    this.#consumersByUser.add(this.user, -1);
  }

  /** `producers` is the number of partitions that it publishes to. */
  info(producers: number): SessionInfo {
    return {
      sessionId: this.id,
      clientName: this.clientName,
      ...(this.producer === undefined ? {} : { producer: this.producer }),
      ...(this.user === undefined ? {} : { user: this.user }),
      timeoutMs: this.timeoutMs,
      state: this.state,
      ...(this.state === "attached" ? {} : { deadlineMs: this.deadlineMs }),
      consumers: this.#consumerCount,
      producers,
    };
  }
}

/** All sessions of a shard. */
export class SessionTable {
  readonly #limits: MachineLimits;
  /** By id, in order of opening or arrival. */
  readonly #sessions = new Map<number, Session>();
  readonly #deadlines = new DeadlineHeap();
  /** The newest session of each named producer. */
  readonly #named = new Map<string, Session>();
  /** The number of sessions of each user. */
  readonly byUser: ByUser = new Counts();
  readonly #namedBytes: ByUser = new Counts();
  readonly #unnamedBytes: ByUser = new Counts();
  readonly #consumers: ByUser = new Counts();

  constructor(limits: MachineLimits) {
    this.#limits = limits;
  }

  /** The number of sessions, including ended ones. */
  get size(): number {
    return this.#sessions.size;
  }

  /** The number of users that have sessions. Clients without authentication count as one. */
  get userCount(): number {
    return this.byUser.size;
  }

  /**
   * An estimate, without consumers and producer windows, which their partitions are charged for.
   */
  get memoryBytes(): number {
    return this.#namedBytes.total + this.#unnamedBytes.total;
  }

  consumersOf(user: string): number {
    return this.#consumers.of(user);
  }

  /** The memory of a user's named producers, or of its other sessions and all its consumers. */
  bytesOf(user: string | undefined, isNamed: boolean): number {
    if (isNamed) return this.#namedBytes.of(user);
    return this.#unnamedBytes.of(user) + this.#consumers.of(user) * CONSUMER_BYTES;
  }

  /** When the next session ends or is deleted, if ever. */
  get firstDeadlineMs(): number | undefined {
    return this.#deadlines.firstDeadlineMs;
  }

  get(id: number): Session | undefined {
    return this.#sessions.get(id);
  }

  /** The sessions in order of opening or arrival. */
  values(): IterableIterator<Session> {
    return this.#sessions.values();
  }

  /**
   * Opens a session, unless the table is full. Its id is the index of the entry that opens it,
   * except for a session that was first opened in another shard.
   */
  open(
    id: number,
    clientName: string,
    timeoutMs: number,
    producer?: string,
    user?: string,
    attachIndex = id,
  ): Session | undefined {
    // A returning named producer replaces its last session, so the limit does not apply to it.
    const isReturning = producer !== undefined && this.#named.has(producer);
    if (!isReturning && this.#sessions.size >= this.#limits.sessions) return undefined;
    return this.#add(
      new Session(id, clientName, timeoutMs, producer, user, attachIndex, this.#consumers),
    );
  }

  /** The session of a named producer. */
  named(producer: string): Session | undefined {
    return this.#named.get(producer);
  }

  /** Call after a session's settle window has changed. */
  recharge(session: Session): void {
    this.#charge(session, session.memoryBytes);
  }

  /** Marks a session as connected. */
  attach(session: Session, index: number): void {
    session.attachIndex = index;
    this.#setState(session, "attached");
    session.deadlineMs = 0;
    this.#deadlines.delete(session.id);
  }

  /** Starts or restarts the timeout of a session, unless it has ended. */
  detach(session: Session, nowMs: number): void {
    if (session.state === "ended") return;
    this.#setState(session, "detached");
    this.#schedule(session, nowMs + session.timeoutMs);
  }

  /** Ends a session. Only its producer windows are kept, for the retention period. */
  end(session: Session, nowMs: number): void {
    invariant(session.consumerCount === 0, "An ended session has no consumers");
    this.#setState(session, "ended");
    const { producerRetentionMs, namedProducerRetentionMs } = this.#limits;
    // The client of a session from another shard may still be connected to that shard, and merely
    // not have published here recently.
    const isKeptLong = session.producer !== undefined || isForeign(session.id);
    this.#schedule(session, nowMs + (isKeptLong ? namedProducerRetentionMs : producerRetentionMs));
  }

  /** Deletes a session. */
  delete(session: Session): void {
    invariant(session.consumerCount === 0, "A deleted session has no consumers");
    this.#deadlines.delete(session.id);
    this.#sessions.delete(session.id);
    this.byUser.add(session.user, -1);
    this.#charge(session, 0);
    const { producer } = session;
    if (producer !== undefined && this.#named.get(producer) === session) {
      this.#named.delete(producer);
    }
  }

  /** A session whose deadline has passed, if any. */
  due(nowMs: number): Session | undefined {
    const deadlineMs = this.#deadlines.firstDeadlineMs;
    if (deadlineMs === undefined || deadlineMs > nowMs) return undefined;
    return this.#sessions.get(this.#deadlines.firstId!);
  }

  /** Copies the sessions, in order of opening or arrival. */
  capture(): SessionSnapshot[] {
    return Array.from(this.#sessions.values(), snapshotOfSession);
  }

  /**
   * Imports a session of a partition that is moving to this shard. If the session exists here,
   * their settle windows are merged. A session that is added or revived gets its full timeout to
   * attach.
   */
  adopt(saved: SessionSnapshot, nowMs: number): void {
    const isEnded = saved.state === "ended";
    const deadlineMs = isEnded ? saved.deadlineMs : nowMs + saved.timeoutMs;
    const known = this.#sessions.get(saved.sessionId);
    if (known === undefined) {
      return this.restore({ ...saved, state: isEnded ? "ended" : "detached", deadlineMs });
    }
    if (saved.settles !== undefined) known.settles.merge(saved.settles);
    this.recharge(known);
    if (known.state !== "ended" || isEnded) return;
    // Revive the session: its consumers arrive with the partition, and an ended session cannot have
    // any.
    this.#setState(known, "detached");
    this.#schedule(known, deadlineMs);
  }

  /** Restores a session from a snapshot. Sessions must be restored in snapshot order. */
  restore(saved: SessionSnapshot): void {
    const { sessionId, clientName, timeoutMs, producer, user, attachIndex } = saved;
    const session = this.#add(
      new Session(sessionId, clientName, timeoutMs, producer, user, attachIndex, this.#consumers),
    );
    if (saved.settles !== undefined) session.settles.restore(saved.settles);
    this.#setState(session, saved.state);
    if (saved.state !== "attached") this.#schedule(session, saved.deadlineMs);
  }

  /** Checks every session against its state. */
  checkInvariants(): void {
    this.#deadlines.checkInvariants();
    let scheduled = 0;
    let named = 0;
    for (const [id, session] of this.#sessions) {
      invariant(session.id === id, "A session is indexed by its id");
      session.settles.checkInvariants();
      const { producer } = session;
      if (producer !== undefined) {
        invariant(
          this.#named.get(producer) === session,
          "A producer name has one session",
        );
        named++;
      }
      switch (session.state) {
        case "attached":
          invariant(session.deadlineMs === 0, "An attached session has no deadline");
          break;
        case "detached":
        case "ended":
          invariant(this.#deadlines.has(session.id), "A detached or ended session has a deadline");
          scheduled++;
          break;
        default:
          unreachable(session.state);
      }
    }
    invariant(
      scheduled === this.#deadlines.size,
      "Only detached and ended sessions have a deadline",
    );
    invariant(named === this.#named.size, "Every producer name belongs to a session");
  }

  #add(session: Session): Session {
    this.#sessions.set(session.id, session);
    this.byUser.add(session.user, 1);
    this.recharge(session);
    if (session.producer !== undefined) this.#named.set(session.producer, session);
    return session;
  }

  #setState(session: Session, state: SessionState): void {
    session.state = state;
    this.recharge(session);
  }

  #charge(session: Session, bytes: number): void {
    const charges = session.producer === undefined ? this.#unnamedBytes : this.#namedBytes;
    charges.add(session.user, bytes - session.chargedBytes);
    session.chargedBytes = bytes;
  }

  #schedule(session: Session, deadlineMs: number): void {
    session.deadlineMs = deadlineMs;
    this.#deadlines.set(session.id, deadlineMs);
  }
}

/** Copies a session, without its consumers and producer windows. */
export function snapshotOfSession(session: Session): SessionSnapshot {
  const settles = session.settles.capture();
  return {
    sessionId: session.id,
    clientName: session.clientName,
    timeoutMs: session.timeoutMs,
    state: session.state,
    deadlineMs: session.deadlineMs,
    attachIndex: session.attachIndex,
    ...(session.producer === undefined ? {} : { producer: session.producer }),
    ...(session.user === undefined ? {} : { user: session.user }),
    ...(settles === undefined ? {} : { settles }),
  };
}
