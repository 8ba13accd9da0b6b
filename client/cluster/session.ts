/**
 * A client's session in one shard, and the loop that keeps it attached to a connection.
 *
 * ```text
 *            acquire a connection
 *  ┌───────────────┴───────────────┐
 *  │ no id yet: openSession        │ has an id: attachSession
 *  │                               │   ├─ attaching: producers send at once
 *  │                               │   └─ sessionNotFound: members are notified, id is reset
 *  └───────────────┬───────────────┘
 *            ready: members send                   members: producers or consumers of partitions
 *                  │  connection lost, notLeader, sessionEnded …
 *            down: members wait, back to the top
 * ```
 *
 * Producers do not wait for the attach response: a publish sent after the attach also follows it in
 * the log, and only requires that the session exists. Consumers do wait, because the shard delivers
 * on this connection only after the attach is applied.
 *
 * A shard's producers and consumers use separate sessions, so that a publisher that must start a
 * new session does not cost a consumer its leases.
 *
 * When a partition moves, the new shard adopts the sessions of its consumers and named producers
 * under new ids, and those members continue there (`inShard`).
 *
 * @module
 */

import { ErrorCode, isRetryable, type ProducerPosition } from "../../lib/wire/mod.ts";
import {
  addAbortCallback,
  forwardAborts,
  removeAbortCallback,
} from "../../lib/runtime/abort_signals.ts";
import { Backoff, sleep, untilAborted } from "../../lib/runtime/waiting.ts";
import type { Cluster } from "./cluster.ts";
import type { Connection } from "./connection.ts";
import { EventLoop } from "./event_loop.ts";
import type { ElapsedClock } from "../common/elapsed_clock.ts";
import { Deadline } from "../common/deadline.ts";
import { asFlowMQError, FlowMQError, isForbidden, NotLeaderError } from "../common/errors.ts";
import { clientLimits } from "../common/options.ts";

/** A producer or a consumer of one partition. */
export interface SessionMember {
  /**
   * Called when the session has an id and its attach is in flight. The member may send requests
   * that need not wait for the response.
   */
  attaching(): void;
  /**
   * Called when the session is attached. The member sends its pending requests, including
   * unconfirmed ones from an earlier connection.
   */
  ready(): void;
  /** Called when the session is detached, or attaching failed. Nothing can be sent. */
  down(): void;
  /**
   * Called when the session no longer exists in the cluster. A new one will be opened, except for a
   * named producer.
   */
  sessionExpired(error: FlowMQError): void;
  /**
   * Called when the cluster refuses to open a session, for example because it has too many or
   * authentication failed. The session retries after a backoff.
   */
  denied(error: FlowMQError): void;
  /**
   * Called when the cluster was replaced by one without this session and partition. The session has
   * ended.
   */
  clusterReplaced(error: FlowMQError): void;
}

/**
 * Sequence numbers for a session's acks with `publish`. The cluster keeps each result until the
 * client confirms receiving it, so that a retried ack publishes nothing twice.
 */
export class SettleSequence {
  #next = 0;
  readonly #pending = new Set<number>();

  /** All acks below this number are confirmed or abandoned. */
  get answeredBelow(): number {
    for (const oldest of this.#pending) return oldest;
    return this.#next;
  }

  take(): number {
    this.#pending.add(this.#next);
    return this.#next++;
  }

  /** Marks a number as confirmed or abandoned. */
  complete(sequence: number): void {
    this.#pending.delete(sequence);
  }
}

/** Called when a session has expired or was denied, before its members are, and its id is reset. */
export type SessionLostListener = (session: Session, error: FlowMQError) => void;

/** An attempt to attach a session. */
interface Attempt {
  readonly connection: Connection;
  /** Whether the session already has an id, so that publishes can be pipelined. */
  readonly hasId: boolean;
  /** Aborted when the client stops waiting for the response. */
  readonly deadline: Deadline;
}

export class Session {
  /**
   * Whether the session exists in several shards because a partition moved. If so, it stays open
   * until the client closes: a shard forwards a close to the shards that its partitions moved to,
   * which would end the session there too.
   */
  isAdoptedElsewhere = false;
  /**
   * If set, the session is never revived after its timeout. A revival would hide that its
   * consumers, leases and temporary queues were lost.
   */
  onLost: SessionLostListener | undefined;
  readonly elapsed: ElapsedClock;
  /**
   * The send time, on `elapsed`, of the newest request that the shard's leader has answered.
   * Responses and deliveries arrive in order, so the leader sent every future delivery after that
   * time.
   */
  contactMs = -Infinity;
  #probeIntervalMs = Infinity;
  /**
   * The connection of the pending probe. A probe on a connection that the session has left may
   * never be answered, so it must not prevent a probe on the new connection.
   */
  #probingOn: Connection | undefined;
  readonly #cluster: Cluster;
  readonly eventLoop: EventLoop;
  readonly #producer: string | undefined;
  readonly #members = new Set<SessionMember>();
  readonly #closing = new AbortController();
  readonly #backoff: Backoff;
  #id = 0;
  #term = 0;
  /** The newest log entry seen in a response, used to detect a replaced or rolled-back cluster. */
  #newestIndex = 0;
  #newestTerm = 0;
  #connection: Connection | undefined;
  /** Like `connection`, but stays set during a reattach. */
  lastConnection: Connection | undefined;
  /** While attached: ends the attachment with an error. */
  #interrupt: ((error: FlowMQError) => void) | undefined;
  #lastError: FlowMQError | undefined;
  /** Set while the session is being attached. */
  #attaching: Attempt | undefined;
  #isRunning = false;
  /** The next sequence numbers of partitions that currently have no producer. */
  readonly #sequences = new Map<number, number | "unknown">();
  /**
   * Set when `#sequences` has overflowed, as it does with deleted partitions. No producer may join
   * afterward: if it started at 0 again, the node would discard its messages as duplicates.
   */
  #hasDroppedSequences = false;
  /** A named producer's next sequence numbers when the session was opened, by partition. */
  #positions: readonly ProducerPosition[] = [];

  /**
   * The session is opened when it gets its first member. `producer` is the name of a named
   * producer.
   */
  constructor(
    readonly shard: number,
    cluster: Cluster,
    producer?: string,
    readonly settles: SettleSequence = new SettleSequence(),
  ) {
    this.#producer = producer;
    this.#cluster = cluster;
    this.eventLoop = EventLoop.of(cluster.runtime.clock);
    this.elapsed = this.eventLoop.elapsed;
    this.#backoff = new Backoff(clientLimits.backoff, cluster.runtime.random);
  }

  /**
   * Creates this session's counterpart in the shard that one of its partitions moved to. `id` is
   * the session's id there.
   */
  inShard(shard: number, id: number): Session {
    const adopted = new Session(shard, this.#cluster, this.#producer, this.settles);
    adopted.#id = id;
    adopted.onLost = this.onLost;
    this.isAdoptedElsewhere = adopted.isAdoptedElsewhere = true;
    return adopted;
  }

  /** The id that the shard assigned, or 0 until then. */
  get id(): number {
    return this.#id;
  }

  /** The Raft term of the leader that last opened or attached the session. */
  get term(): number {
    return this.#term;
  }

  /** The connection, while attached. */
  get connection(): Connection | undefined {
    return this.#connection;
  }

  /** The connection for publishes, which is also available while the attach is in flight. */
  get publishConnection(): Connection | undefined {
    const attempt = this.#attaching;
    if (attempt === undefined || !attempt.hasId) return this.#connection;
    return attempt.deadline.signal.aborted ? undefined : attempt.connection;
  }

  /** The last error, while not attached. */
  get lastError(): FlowMQError | undefined {
    return this.#connection === undefined ? this.#lastError : undefined;
  }

  /** A named producer's next sequence number at the time that the session was opened. */
  nextSequence(partitionId: number): number {
    return this.#positions.find((one) => one.partitionId === partitionId)?.nextSequence ?? 0;
  }

  /** Records a confirmed log entry, so that a later attach can detect that the cluster lost it. */
  noteIndex(index: number, term: number): void {
    if (index <= this.#newestIndex) return;
    this.#newestIndex = index;
    this.#newestTerm = term;
  }

  /** Saves a departing producer's next sequence number for the partition's next producer. */
  saveSequence(partitionId: number, next: number | "unknown"): void {
    this.#hasDroppedSequences ||= this.#sequences.size >= clientLimits.savedSequencesMax;
    if (this.#hasDroppedSequences) this.#sequences.clear();
    else this.#sequences.set(partitionId, next);
  }

  /** Whether a new producer of a partition can continue in this session. */
  knowsSequence(partitionId: number): boolean {
    return !this.#hasDroppedSequences && this.#sequences.get(partitionId) !== "unknown";
  }

  /** Returns the first sequence number for a new producer of a partition. */
  takeSequence(partitionId: number): number {
    const next = this.#sequences.get(partitionId);
    this.#sequences.delete(partitionId);
    return typeof next === "number" ? next : 0;
  }

  get memberCount(): number {
    return this.#members.size;
  }

  /** Adds a member. If the session is attached, `ready` is called synchronously. */
  add(member: SessionMember): void {
    this.#members.add(member);
    if (!this.#isRunning) {
      this.#isRunning = true;
      void this.#run();
    } else if (this.#connection !== undefined) {
      member.ready();
    } else if (this.publishConnection !== undefined) {
      member.attaching();
    }
  }

  remove(member: SessionMember): void {
    this.#members.delete(member);
    if (this.#members.size === 0) this.#probeIntervalMs = Infinity;
  }

  /** Records a response from `shard` to a request that was sent at `sentMs`; see `contactMs`. */
  noteContact(shard: number, sentMs: number): void {
    if (shard === this.shard) this.contactMs = Math.max(this.contactMs, sentMs);
  }

  /** Probes the leader whenever `contactMs` is older than this, while the session has members. */
  keepContact(intervalMs: number): void {
    this.#probeIntervalMs = Math.min(this.#probeIntervalMs, intervalMs);
  }

  /**
   * Refreshes `contactMs` with a request to the leader. A plain ping would prove nothing: a
   * relaying node answers it itself, ahead of the deliveries that it has yet to relay.
   */
  probeIfDue(): void {
    const connection = this.#connection;
    if (this.#probeIntervalMs === Infinity) return;
    const sentMs = this.elapsed.now();
    if (sentMs - this.contactMs < this.#probeIntervalMs) return;
    // Handlers wait for the probe, because unread deliveries may be in the socket, where their
    // leases are not extended.
    this.eventLoop.awaitResponse(this);
    if (!connection || connection === this.#probingOn) return;
    this.#probingOn = connection;
    const answered = () => this.noteContact(this.shard, sentMs);
    connection.request({ kind: "pingLeader" }, this.shard, answered).catch(() => {}).finally(() => {
      if (this.#probingOn === connection) this.#probingOn = undefined;
      // A session that has begun to reattach keeps the handlers waiting, because another block
      // would delay the reattach.
      if (this.#connection !== undefined) this.eventLoop.responded(this);
    });
  }

  /**
   * Reattaches after a short backoff, because a member got an error that affects the whole session.
   * Does nothing if the session has already left that connection.
   */
  reattach(connection: Connection, error: FlowMQError): void {
    if (this.#connection === connection) this.#interrupt?.(error);
  }

  /**
   * Called when the broker stops serving the session on this connection, which may happen before
   * the attach response.
   */
  detached(connection: Connection, error: FlowMQError): void {
    if (this.#attaching?.connection === connection) this.#attaching.deadline.abort(error);
    this.reattach(connection, error);
  }

  /** Reattaches at the shard's new leader. */
  leaderChanged(leader: number): void {
    const connection = this.#connection ?? this.#attaching?.connection;
    if (connection === undefined || connection.welcome.nodeId === leader) return;
    const error = new NotLeaderError(
      `Node ${leader} is now the leader of shard ${this.shard}`,
      leader,
    );
    this.#attaching?.deadline.abort(error);
    this.#interrupt?.(error);
  }

  /**
   * Ends the session because the cluster was replaced. In the new cluster, its id may belong to
   * another client.
   */
  endForNewCluster(error: FlowMQError): void {
    this.#closing.abort();
    this.#connection = undefined;
    for (const member of [...this.#members]) member.clusterReplaced(error);
  }

  /** Closes the session. The cluster releases its leases and discards its sequence numbers. */
  async close(signal: AbortSignal): Promise<void> {
    const connection = this.#connection;
    const id = this.#id;
    this.#closing.abort();
    this.#connection = undefined;
    if (connection === undefined || id === 0 || signal.aborted) return;
    const closed = connection.request({ kind: "closeSession", sessionId: id }, this.shard);
    // If this request is lost, the session expires on its own.
    await untilAborted(closed, signal).catch(() => {});
  }

  async #run(): Promise<void> {
    const ending = new AbortController();
    const unfollow = forwardAborts(ending, this.#closing.signal, this.#cluster.closed);
    await this.#keepAttached(ending.signal);
    unfollow();
  }

  async #keepAttached(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await this.#attach(signal);
      } catch (error) {
        if (signal.aborted) return;
        this.#handleError(asFlowMQError(error));
        try {
          await sleep(this.#cluster.runtime.clock, this.#backoff.next(), signal);
        } catch {
          return;
        }
      }
    }
  }

  /**
   * Connects, opens or attaches the session, and keeps it attached. Never returns: throws when the
   * attempt fails or the attachment ends.
   */
  async #attach(signal: AbortSignal): Promise<never> {
    const connection = await this.#cluster.acquire(this.shard, signal);
    const timedOut = new FlowMQError(`Shard ${this.shard} is not responding`, {
      code: ErrorCode.noLeader,
    });
    const clock = connection.timeoutClock;
    const deadline = new Deadline(clock, clientLimits.attachTimeoutMs, timedOut, signal);
    this.#attaching = { connection, hasId: this.#id !== 0, deadline };
    try {
      const attached = this.#openOrAttach(this.#attaching);
      if (this.#attaching.hasId) { for (const member of [...this.#members]) member.attaching(); }
      await untilAborted(attached, deadline.signal);
      deadline.signal.throwIfAborted();
    } catch (error) {
      for (const member of [...this.#members]) member.down();
      if (asFlowMQError(error).code === ErrorCode.partitionNotFound) this.#confirmedEntryLost();
      throw error;
    } finally {
      this.#attaching = undefined;
      deadline.end();
    }
    return await this.#serve(connection, signal);
  }

  /**
   * Opens or attaches the session. The response must be applied synchronously, because the next
   * frame may concern the session.
   */
  async #openOrAttach({ connection, deadline }: Attempt): Promise<void> {
    const id = this.#id;
    const newestIndex = this.#newestIndex;
    const claim = newestIndex > 0 && { confirmed: { term: this.#newestTerm, index: newestIndex } };
    // Log indexes never decrease, so a lower index means that the cluster was replaced.
    const isSameCluster = (index: number, term: number): boolean => {
      if (index < newestIndex) this.#cluster.resetForNewCluster();
      this.noteIndex(index, term);
      return !this.#closing.signal.aborted;
    };
    if (id !== 0) {
      const request = {
        kind: "attachSession",
        sessionId: id,
        ...(this.onLost && { ifAlive: true }),
        ...claim,
      } as const;
      await connection.request(request, this.shard, ({ term, index }) => {
        if (!deadline.signal.aborted && isSameCluster(index, term)) this.#term = term;
      });
      return;
    }
    const request = {
      kind: "openSession",
      timeoutMs: this.#cluster.settings.sessionTimeoutMs,
      clientName: this.#cluster.settings.name,
      ...(this.#producer === undefined ? {} : { producer: this.#producer }),
      ...claim,
    } as const;
    await connection.request(request, this.shard, (opened) => {
      if (deadline.signal.aborted || !isSameCluster(opened.index, opened.term)) return;
      this.#id = opened.sessionId;
      this.#term = opened.term;
      this.#positions = opened.producers ?? [];
    });
  }

  /** Called when a publish fails because its data is gone. That also reports a rollback. */
  lossReported(): void {
    this.#cluster.unreportedLoss = undefined;
  }

  #confirmedEntryLost(): void {
    this.#newestIndex = 0;
    const reason = `Shard ${this.shard} has lost data that it had confirmed, probably because a ` +
      "disk was rolled back";
    this.#cluster.unreportedLoss = reason;
    this.#cluster.resetForNewCluster(reason);
  }

  /** Lets the members use the connection until it fails. Always throws. */
  async #serve(connection: Connection, signal: AbortSignal): Promise<never> {
    const failure = new Promise<FlowMQError>((resolve) => this.#interrupt = resolve);
    this.#connection = this.lastConnection = connection;
    const watch = connection.whenEnded((error) => this.#interrupt?.(error));
    const stop = () => this.#interrupt?.(asFlowMQError(signal.reason));
    addAbortCallback(signal, stop);
    const { clock } = this.#cluster.runtime;
    const sinceMs = clock.monotonic();
    for (const member of [...this.#members]) member.ready();
    const error = await failure;
    // Keep backing off if every attachment fails immediately.
    if (clock.monotonic() - sinceMs >= clientLimits.backoff.msMax) this.#backoff.reset();
    connection.unwatch(watch);
    removeAbortCallback(signal, stop);
    this.#interrupt = undefined;
    this.#connection = undefined;
    for (const member of [...this.#members]) member.down();
    throw error;
  }

  /** Updates the leader hint and the session state after an error, and notifies the members. */
  #handleError(error: FlowMQError): void {
    this.#lastError = error;
    if (error instanceof NotLeaderError) {
      this.#cluster.leaders.setHint(this.shard, error.leaderHint);
    } else if (error.code === ErrorCode.noLeader || error.code === ErrorCode.leadershipLost) {
      this.#cluster.leaders.setHint(this.shard, 0);
    } else if (error.code === ErrorCode.sessionNotFound && this.#id !== 0) {
      this.onLost?.(this, error);
      this.#id = 0;
      this.#sequences.clear();
      // A named producer's session may have ended because another producer took over the name. Do
      // not open a new session, which would fence that producer off in turn.
      if (this.#producer !== undefined) this.#closing.abort();
      for (const member of [...this.#members]) member.sessionExpired(error);
    } else if (this.#id === 0 && !isRetryable(error.code) || isForbidden(error)) {
      if (this.#id !== 0) this.onLost?.(this, error);
      this.#id = 0;
      this.#sequences.clear();
      for (const member of [...this.#members]) member.denied(error);
    }
  }
}
