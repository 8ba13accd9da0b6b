/**
 * Sends batches to one partition, in order, each stored exactly once.
 *
 * **Sequence numbers.** A session's messages to a partition are numbered from 0 without gaps. The
 * broker accepts a batch only if it starts with the next number, and responds to a duplicate with
 * the original result. After any failure, the producer resends all unconfirmed batches, oldest
 * first (go-back-N). They are pipelined behind the request that attaches the session.
 *
 * **Added partitions.** The broker rejects a batch if the queue has more partitions than the
 * producer knew. Neither that batch nor any later one is stored, so their numbers can be reused.
 * The producer waits for the responses to earlier batches, and the publisher then redistributes the
 * rest.
 *
 * **Timeouts.** A batch that times out while it may be stored breaks the sequence. The producer is
 * then retired: it finishes its sent batches under the old session. A successor with a new session
 * takes the unsent batches, and waits for the retired producer to finish, because the broker does
 * not order two sessions. The timed-out batch is still resent while a later batch has time left:
 * omitting it would leave a gap, and renumbering the later batch could store that one twice. It
 * therefore fails with `maybeApplied`, even if every attempt so far was rejected. If all later
 * batches were rejected too, their numbers can be reused, and the timed-out batch is dropped and
 * definitely not stored.
 *
 * **Rejected batches.** A permanent rejection leaves a gap, so the producer is retired. The broker
 * reports that gap for the batches behind it, which proves that they are not stored, and the
 * successor sends them.
 *
 * **Moved partitions.** The old shard forwards requests, and the responses name the new shard. The
 * producer is then retired, with a successor in the new shard.
 *
 * **Deleted queues.** Batches that are definitely not stored return to the publisher, for the next
 * queue with that name. Batches that may be stored may also have been consumed, so they fail with
 * `maybeApplied`. The response does not prove a deletion: a partition is also "not found" while the
 * user has no permission on its queue. So the next queue may be the same one.
 *
 * @module
 */

import {
  COMMAND_BOUNDS,
  decodePublished,
  ErrorCode,
  type Frame,
  PublishArena,
  type Published,
  ReplyType,
  RequestType,
} from "../../lib/wire/mod.ts";
import type { ClientRuntime } from "../../lib/runtime/runtime.ts";
import { Batch, queueFullError } from "./batch.ts";
import type { Completion } from "./completions.ts";
import { type Connection, expectError, type ReplyHandler } from "../cluster/connection.ts";
import {
  ConnectionLostError,
  FlowMQError,
  needsAttach,
  QueueNotFoundError,
  QueueSizeLimitError,
  withMaybeApplied,
} from "../common/errors.ts";
import { clientLimits } from "../common/options.ts";
import type { PartitionLocation } from "../cluster/partitions.ts";
import type { Session, SessionMember } from "../cluster/session.ts";
import { type ErrorOfMessage, largerThan, unsupportedDebounce } from "./rejected_messages.ts";
import { isTemporaryRejection, SendBackoff } from "./send_backoff.ts";
import { TOPIC_PREFIX } from "../../format/topic.ts";
import { SendWindow } from "./send_window.ts";
import { atEndOfTurn } from "../common/turn.ts";

/** Callbacks from a producer to its owner, a publisher or a named producer. */
export interface ProducerEvents {
  /**
   * Called when this many bytes were confirmed or failed, so they no longer count toward
   * `windowBytes`.
   */
  released(bytes: number): void;
  /**
   * Called when a batch is closed to further messages. Messages without a key may then go to the
   * next partition.
   */
  sealed(producer: PartitionProducer): void;
  /** Called when the producer is retired. `unsent` are the batches for its successor, in order. */
  retired(producer: PartitionProducer, unsent: Batch[]): void;
  /**
   * Called when the partition was or may have been deleted. The producer sends nothing new, and the
   * owner collects the rest with `takeUnsent`.
   */
  partitionLost(producer: PartitionProducer): void;
  /** Called when the queue has gained partitions. The producer sends nothing new until `resume`. */
  queueGrown(producer: PartitionProducer): void;
  /** Called while the producer is on hold, once every sent batch is confirmed or has failed. */
  allCompleted(): void;
  /**
   * Called when the partition has moved to another shard. The old shard forwards requests, so the
   * producer can continue, or the owner can call `retireForMove` or `follow`.
   */
  moved(producer: PartitionProducer, shard: number): void;
  /** Called when a batch was rejected because of a halted shard or a quarantine. */
  checkQuarantine?(): void;
}

/** One attempt to send a batch. */
class Attempt implements ReplyHandler {
  readonly #resetCount: number;

  constructor(
    readonly producer: PartitionProducer,
    readonly batch: Batch,
    readonly connection: Connection,
    /**
     * The send window's epoch at the time of sending; see `SendWindow`. Errors from earlier epochs
     * are ignored.
     */
    readonly epoch: number,
  ) {
    this.#resetCount = batch.resetCount;
  }

  /**
   * Whether the batch was reset since this attempt, and so may have another sequence number now.
   */
  get isObsolete(): boolean {
    return this.#resetCount !== this.batch.resetCount;
  }

  replied(frame: Frame): void {
    if (frame.type === ReplyType.published) {
      this.producer.confirmed(this, decodePublished(frame.payload), frame.shard);
      return;
    }
    this.producer.attemptFailed(this, expectError(frame, "publish"));
  }

  lost(error: FlowMQError): void {
    this.producer.attemptFailed(this, error);
  }
}

export class PartitionProducer implements SessionMember {
  partition: PartitionLocation;
  /** The session that scopes its sequence numbers. */
  session: Session;
  readonly #events: ProducerEvents;
  readonly #runtime: ClientRuntime;
  readonly #arena = new PublishArena();
  readonly #window: SendWindow;
  readonly #backoff: SendBackoff;
  #open: Batch | undefined;
  /**
   * While the session is attaching: the lowest sequence number that was not sent before the attach
   * request. Otherwise `Infinity`.
   */
  #firstBehindAttach = Infinity;
  #isRetired = false;
  /** The retired producer that this one waits for. */
  #predecessor: PartitionProducer | undefined;
  #successor: PartitionProducer | undefined;
  #isFlushing = false;
  /** The partition count that keys were hashed with; 0 if this producer has a fixed partition. */
  #partitionCount: number;
  /** While set, the producer is on hold: it only resends batches and sends no new ones. */
  #isSuspended = false;
  /** Set after "not found", which may or may not have consumed the batch's sequence numbers. */
  #isSequenceUnknown = false;
  readonly #batchCountSoft: number;

  /**
   * Creates a producer. The caller must pass it to `session.add`.
   *
   * @param partitionCount The queue's partition count, if keys select the partition.
   */
  constructor(
    partition: PartitionLocation,
    session: Session,
    runtime: ClientRuntime,
    events: ProducerEvents,
    partitionCount = 0,
  ) {
    this.#partitionCount = partitionCount;
    this.partition = partition;
    // Smaller batches do no harm to a plain queue that has the prefix.
    this.#batchCountSoft = partition.queue.startsWith(TOPIC_PREFIX)
      ? COMMAND_BOUNDS.topicBatchCountMax
      : clientLimits.batchCountSoft;
    this.session = session;
    this.#window = new SendWindow(session.takeSequence(partition.partitionId));
    this.#runtime = runtime;
    this.#events = events;
    this.#backoff = new SendBackoff(runtime);
  }

  /** Whether no message waits to be sent or confirmed. */
  get isIdle(): boolean {
    return this.#window.batches.length === 0 && this.#open === undefined;
  }

  /** The last temporary rejection, while messages wait. */
  get rejection(): FlowMQError | undefined {
    return this.isIdle ? undefined : this.#backoff.rejection;
  }

  /** The broker's error, while messages wait for disk space or memory. */
  get diskRejection(): FlowMQError | undefined {
    const { rejection } = this;
    return rejection?.code === ErrorCode.diskFull ? rejection : undefined;
  }

  /**
   * Returns the batch for the next messages, which the caller must add synchronously. The batch is
   * sent at the end of this event loop turn.
   *
   * @param count The number of messages to add. They stay in one batch.
   * @param bytes Their approximate size.
   * @param leftMs The remaining timeout, which is shorter than the call's if the messages had to
   *   wait.
   */
  begin(count: number, bytes: number, call: Completion, leftMs = call.timeoutMs): Batch {
    const { timeoutMs, create } = call;
    const open = this.#open;
    if (
      open !== undefined &&
      (open.timeoutMs !== timeoutMs || open.leftMs !== leftMs || open.create !== create ||
        open.messages.failsWhenFull !== call.failsWhenFull ||
        open.messages.bytes + bytes > clientLimits.batchBytesSoft ||
        open.messages.count + count > this.#batchCountSoft)
    ) {
      this.#seal();
      this.#pump();
    }
    const batch = this.#open ??= new Batch(
      this.#arena,
      timeoutMs,
      leftMs,
      this.#runtime.clock.monotonic(),
      create,
    );
    if (!this.#isFlushing) {
      this.#isFlushing = true;
      atEndOfTurn(this.#gathered, this.#flush);
    }
    return batch;
  }

  readonly #gathered = (): number => this.#open?.messages.count ?? 0;

  /** Runs at the end of the turn in which the open batch was filled. */
  readonly #flush = (): void => {
    this.#isFlushing = false;
    // While the window is full, messages accumulate in the open batch, so batches grow with the
    // load.
    if (this.#canSend()) this.#seal();
    this.#pump();
  };

  /**
   * Takes over the unsent batches of a retired producer, and sends them when that one has finished.
   */
  takeOverFrom(predecessor: PartitionProducer, unsent: readonly Batch[]): void {
    this.#window.batches.push(...unsent);
    if (!predecessor.isIdle) {
      this.#predecessor = predecessor;
      predecessor.#successor = this;
    }
    this.#pump();
  }

  attaching(): void {
    this.#firstBehindAttach = this.#window.nextSequence;
    this.#sendMore();
  }

  ready(): void {
    this.#firstBehindAttach = Infinity;
    this.#sendMore();
  }

  down(): void {
    this.#window.rewind();
  }

  sessionExpired(error: FlowMQError): void {
    const sent = this.#window.takeSent();
    this.#window.nextSequence = 0;
    const first = sent.findIndex(({ baseSequence }) => baseSequence >= this.#firstBehindAttach);
    // The broker does not know the session, so it rejected every batch first sent after the attach
    // request.
    const rejected = first === -1 ? [] : sent.splice(first);
    for (const batch of rejected) batch.baseSequence = -1;
    this.#window.batches.unshift(...rejected.filter((batch) => !batch.isAbandoned));
    for (const batch of sent) {
      this.#fail(
        batch,
        new FlowMQError(
          "The message may or may not have been published: the session has expired",
          { code: ErrorCode.sessionNotFound, maybeApplied: true, cause: error },
        ),
      );
    }
    // This may be a new cluster, where the partition id belongs to another queue.
    this.#isSuspended = true;
    this.#events.partitionLost(this);
    this.#pump();
  }

  denied(error: FlowMQError): void {
    this.#seal();
    this.#window.nextSequence = 0;
    for (const batch of this.#window.batches.splice(0)) {
      this.#fail(batch, withMaybeApplied(error, batch.isInDoubt));
    }
    this.#pump();
  }

  clusterReplaced(error: FlowMQError): void {
    this.#handlePartitionLost(
      error,
      Infinity,
      error.message[0]!.toLowerCase() + error.message.slice(1),
    );
  }

  /** Sets the first sequence number. Call it only before anything is sent. */
  startAt(sequence: number): void {
    this.#window.nextSequence = sequence;
  }

  /** Handles the confirmation of a batch by `shard`. */
  confirmed(attempt: Attempt, published: Published, shard: number): void {
    const { batch } = attempt;
    if (published.count !== batch.messages.count) {
      throw new ConnectionLostError(
        `Invalid response: ${published.count} messages confirmed, expected ${batch.messages.count}`,
      );
    }
    this.#window.recordResponse(attempt.batch, attempt.epoch);
    const isRecent = attempt.epoch === this.#window.epoch;
    if (!this.#window.remove(batch)) return;
    this.#backoff.reset();
    if (shard !== this.session.shard) {
      if (isRecent && !this.#isRetired) this.#events.moved(this, shard);
    } else if (!published.duplicate) {
      // A duplicate's index may belong to another shard's log, if the partition has moved here
      // since.
      this.session.noteIndex(published.index, published.term);
    }
    if (!batch.isAbandoned) {
      this.#events.released(batch.messages.bytes);
      batch.confirm(this.partition, published);
    }
    // Otherwise a port would keep a large message for each queue that it has published to.
    if (this.isIdle) this.#arena.shrink(batch.messages.bytes);
    this.#sendMore();
  }

  /** Handles an error response or a lost connection. */
  attemptFailed(attempt: Attempt, error: FlowMQError): void {
    this.#window.recordResponse(attempt.batch, attempt.epoch);
    const { batch, connection } = attempt;
    if (!error.maybeApplied && !attempt.isObsolete) batch.attemptsInDoubt--;
    if (attempt.epoch !== this.#window.epoch || !this.#window.batches.includes(batch)) return;
    if (error.code === ErrorCode.sequenceGap) {
      // The broker has not received an earlier batch, so resend all of them. If there is no earlier
      // batch, nothing will fill the gap.
      if (batch !== this.#window.batches[0]) this.#resendAfterBackoff();
      else if (this.#successor !== undefined) this.#handOver(batch, this.#successor);
      else this.#handleSequenceMismatch(error);
    } else if (error.code === ErrorCode.queueGrown) {
      this.#handleQueueGrown(batch);
    } else if (error.code === ErrorCode.debounceUnsupported) {
      this.#rejectBySettings(batch, unsupportedDebounce(error));
    } else if (error instanceof QueueSizeLimitError) {
      const { bytesMax } = error;
      this.#rejectBySettings(batch, largerThan(bytesMax, this.partition.queue), bytesMax);
    } else if (isTemporaryRejection(error)) {
      this.#resendAfterBackoff(error);
    } else if (needsAttach(error)) {
      this.#window.rewind();
      this.session.detached(connection, error);
    } else if (
      error.code === ErrorCode.partitionNotFound || error.code === ErrorCode.queueNotFound
    ) {
      this.#handleNotFound(batch, error);
    } else if (error.code === ErrorCode.permissionDenied && !batch.isInDoubt) {
      this.#failFrom(batch, error);
    } else {
      if (error.code === ErrorCode.shardHalted) this.#events.checkQuarantine?.();
      // A permanent rejection leaves a gap in the sequence, so a successor must continue in a new
      // session.
      this.#window.remove(batch);
      this.#retire();
      this.#fail(batch, withMaybeApplied(error, batch.isInDoubt));
      // A producer that was already retired may be finished now.
      this.#pump();
    }
  }

  /** Whether every sent batch is confirmed or has failed. */
  get isAllCompleted(): boolean {
    return this.#window.isAllCompleted;
  }

  /** Sends nothing new until `resume`. */
  hold(): void {
    this.#isSuspended = true;
  }

  /** Removes and returns the unsent batches, in order. None of them is stored. */
  takeUnsent(): Batch[] {
    this.#seal();
    const unsent = this.#window.takeUnsent();
    if (this.#isRetired) this.#pump();
    return unsent;
  }

  /** Resumes after the queue has grown, with the new partition count. */
  resume(partitionCount: number): void {
    this.#partitionCount = partitionCount;
    this.#isSuspended = false;
  }

  /** Appends batches that the publisher has redistributed to this partition. */
  take(batches: readonly Batch[]): void {
    this.#seal();
    this.#window.batches.push(...batches);
    this.#sendMore();
  }

  /** Finishes the current batches, and accepts no more. */
  finish(): void {
    this.#isRetired = true;
    this.#isSuspended = false;
    this.#seal();
    this.#pump();
  }

  /**
   * After a partition move: finishes the sent batches, and leaves the rest to a successor in
   * `shard`.
   */
  retireForMove(shard: number): void {
    this.partition = { ...this.partition, shard };
    this.#retire();
  }

  /** After a partition move: continues the same sequence in the new shard's session. */
  follow(session: Session): void {
    this.session.remove(this);
    this.partition = { ...this.partition, shard: session.shard };
    this.session = session;
    this.#firstBehindAttach = Infinity;
    this.#window.rewind();
    session.add(this);
  }

  /** Leaves the session while idle. The partition's next producer continues the sequence. */
  leaveSession(): void {
    const next = this.#isSequenceUnknown ? "unknown" : this.#window.nextSequence;
    this.session.saveSequence(this.partition.partitionId, next);
    this.session.remove(this);
  }

  /** Fails batches that have timed out. Runs ten times per second. */
  sweep(nowMs: number, timeoutInShortage?: (timeoutMs: number) => number): void {
    // Close the open batch: it has the deadline of its first message, so later messages would time
    // out too early in it.
    this.#seal();
    this.#failBehindFullQueue();
    const shorten = this.diskRejection && timeoutInShortage;
    const timeoutOf = ({ timeoutMs }: Batch): number => shorten?.(timeoutMs) ?? timeoutMs;
    const deadlineOf = (one: Batch): number => one.deadlineMs - (one.timeoutMs - timeoutOf(one));
    const late = this.#window.batches.filter((one) => !one.isAbandoned && deadlineOf(one) <= nowMs);
    if (late.length === 0) return;
    const rejectedFrom = this.#window.rejectedFrom;
    const isInDoubt = this.#window.batches.indexOf(late[0]!) < rejectedFrom;
    // If rejected batches are being retried right now, wait briefly for the response, which gives a
    // definite outcome.
    const awaitsRetry = this.#backoff.rejection !== undefined &&
      late.every((one) => nowMs - deadlineOf(one) < clientLimits.stallMs);
    if (isInDoubt && awaitsRetry) return;
    for (const batch of late) batch.isAbandoned = true;
    this.#window.renumberFrom(rejectedFrom);
    if (isInDoubt) this.#retire();
    this.#sendMore();
    for (const batch of late) {
      // A batch that is still in the window may be resent, because later batches depend on its
      // sequence number.
      const maybeApplied = batch.isInDoubt || this.#window.batches.includes(batch);
      const what = `publish to queue ${JSON.stringify(this.partition.queue)}`;
      const cause = this.session.lastError;
      this.#reportFailure(
        batch,
        this.#backoff.timeoutError(what, timeoutOf(batch), { maybeApplied, cause }),
      );
    }
  }

  /**
   * Fails batches with `failWhenFull` while an earlier batch waits for capacity. They cannot
   * overtake it, so the broker would not see them until it is stored or has timed out.
   */
  #failBehindFullQueue(): void {
    if (!this.#backoff.isPaused || this.#backoff.rejection?.code !== ErrorCode.queueFull) return;
    const { batches, rejectedFrom } = this.#window;
    const blocked = batches.findIndex((one) => !one.isAbandoned && !one.messages.failsWhenFull);
    if (blocked === -1) return;
    const from = Math.max(rejectedFrom, blocked + 1);
    const failing = batches.slice(from)
      .filter((one) => one.messages.failsWhenFull && !one.isAbandoned);
    if (failing.length === 0) return;
    for (const batch of failing) batch.isAbandoned = true;
    this.#window.renumberFrom(from);
    const error = queueFullError(this.partition);
    for (const batch of failing) this.#reportFailure(batch, error);
  }

  /**
   * Handles a rejection because the queue has grown. Neither this batch nor any later one is
   * stored.
   */
  #handleQueueGrown(first: Batch): void {
    this.#isSuspended = true;
    this.#window.resetFrom(first);
    this.#window.batches = this.#window.batches.filter((batch) =>
      batch.wasSent || !batch.isAbandoned
    );
    this.#events.queueGrown(this);
    this.#pump();
  }

  /**
   * Fails the invalid messages and resends the others. Neither this batch nor any later one was
   * stored. Messages over `bytesMax` first lose their added trace headers.
   */
  #rejectInvalid(first: Batch, errorOf: ErrorOfMessage, bytesMax = Infinity): void {
    const { batches } = this.#window;
    this.#window.resetFrom(first);
    const rejected = batches.splice(batches.indexOf(first)).filter((batch) => !batch.isAbandoned);
    let bytes = 0;
    for (const [i, batch] of rejected.entries()) {
      rejected[i] = batch.fitted(bytesMax);
      const others = rejected[i].without(errorOf);
      if (others.messages.count > 0) batches.push(others);
      bytes += batch.messages.bytes - others.messages.bytes;
    }
    this.#events.released(bytes);
    for (const batch of rejected) batch.failSome(errorOf);
    this.#pump();
  }

  /**
   * Fails the messages that the queue's settings do not allow. If an earlier attempt is in doubt,
   * it may have been stored under other settings. The valid messages are then resent under the
   * batch's first sequence number, and later batches keep theirs, so the broker stores nothing
   * twice: it accepts the shorter batch only if the original is not stored, and the later ones only
   * if it is.
   */
  #rejectBySettings(batch: Batch, errorOf: ErrorOfMessage, bytesMax = Infinity): void {
    if (!batch.isInDoubt) return this.#rejectInvalid(batch, errorOf, bytesMax);
    const fitted = batch.fitted(bytesMax);
    const valid = fitted.without(errorOf);
    valid.baseSequence = batch.baseSequence;
    valid.attemptsInDoubt = batch.attemptsInDoubt;
    const isResent = valid.messages.count > 0 && !batch.isAbandoned;
    const { batches } = this.#window;
    batches.splice(batches.indexOf(batch), 1, ...(isResent ? [valid] : []));
    this.#window.rewind();
    this.#retire();
    if (!batch.isAbandoned) {
      this.#events.released(batch.messages.bytes - (isResent ? valid.messages.bytes : 0));
      fitted.failSome((messages, at) => {
        const error = errorOf(messages, at);
        return error && withMaybeApplied(error, true);
      });
    }
    this.#pump();
  }

  /** Passes all batches to the successor. They are behind a gap, so none of them is stored. */
  #handOver(first: Batch, successor: PartitionProducer): void {
    this.#window.resetFrom(first);
    const batches = this.#window.batches.splice(0).filter((batch) => !batch.isAbandoned);
    // The successor has waited for this producer, so it has sent nothing.
    successor.#window.batches.unshift(...batches);
    this.#pump();
  }

  /** Handles a permission error. Neither this batch nor any later one is stored. */
  #failFrom(first: Batch, error: FlowMQError): void {
    const rejected = this.#window.resetFrom(first);
    for (const batch of rejected) this.#window.remove(batch);
    for (const batch of rejected) this.#fail(batch, error);
    this.#pump();
  }

  /** Fails all batches, for example when the client closes. */
  fail(error: (maybeApplied: boolean) => FlowMQError): void {
    this.#seal();
    for (const batch of this.#window.batches.splice(0)) this.#fail(batch, error(batch.isInDoubt));
    this.#backoff.cancel();
    this.#unblockSuccessor();
  }

  #unblockSuccessor(): void {
    if (this.#successor === undefined || !this.isIdle) return;
    this.#successor.#predecessor = undefined;
    this.#successor.#sendMore();
    this.#successor = undefined;
  }

  #canSend(): boolean {
    return this.#predecessor === undefined && !this.#isSuspended &&
      this.session.publishConnection !== undefined && !this.#backoff.isPaused &&
      !this.#window.isFull;
  }

  /** Closes the open batch. */
  #seal(): void {
    if (this.#open === undefined) return;
    this.#window.batches.push(this.#open);
    this.#open = undefined;
    this.#events.sealed(this);
  }

  /**
   * Sends pending batches up to the in-flight limit. Ends a retired producer that has none left.
   */
  #pump(): void {
    // Drop timed-out batches at the end of the window: no later batch depends on their sequence
    // numbers.
    while (this.#window.batches.at(-1)?.isAbandoned) {
      this.#window.remove(this.#window.batches.at(-1)!);
    }
    if (this.#isRetired && this.#window.batches.length === 0) {
      this.session.remove(this);
      this.#unblockSuccessor();
      if (this.#isSuspended) this.#events.allCompleted();
      return;
    }
    if (this.#predecessor !== undefined) return;
    const connection = this.session.publishConnection;
    if (connection === undefined || this.#backoff.isPaused) return;
    for (;;) {
      const batch = this.#window.next(this.#isSuspended);
      if (batch === undefined) break;
      this.#send(batch, connection);
    }
    if (this.#isSuspended && this.isAllCompleted) this.#events.allCompleted();
  }

  #send(batch: Batch, connection: Connection): void {
    const attempt = new Attempt(this, batch, connection, this.#window.epoch);
    const correlationId = connection.expect(attempt, this.session.shard);
    const head = batch.messages.encodeHead(RequestType.publish, correlationId, {
      shard: this.session.shard,
      sessionId: this.session.id,
      partitionId: this.partition.partitionId,
      baseSequence: batch.baseSequence,
      partitionCount: this.#partitionCount,
    });
    connection.send(head, batch.messages.tail);
  }

  /** Resends all unconfirmed batches after a backoff, on the same connection. */
  #resendAfterBackoff(rejection?: FlowMQError): void {
    this.#window.rewind();
    this.#backoff.begin(() => this.#sendMore(), rejection);
  }

  /** Sends pending batches, including the open batch if its turn has ended. */
  #sendMore(): void {
    if (this.#open !== undefined && !this.#isFlushing && this.#canSend()) this.#seal();
    this.#pump();
  }

  /** Handles a sequence mismatch, after which no sent batch can be confirmed. */
  #handleSequenceMismatch(error: FlowMQError): void {
    const sent = this.#window.takeSent();
    this.#retire();
    for (const batch of sent) this.#fail(batch, withMaybeApplied(error, batch.isInDoubt));
    this.#pump();
  }

  /**
   * Handles "not found". The rejection covers later batches only if it leaves a gap, so behind a
   * batch that may be stored, they wait for their own responses.
   */
  #handleNotFound(batch: Batch, cause: FlowMQError): void {
    const at = this.#window.batches.indexOf(batch);
    if (!batch.isInDoubt || !this.#window.batches[at + 1]?.isInFlight) {
      return this.#handlePartitionLost(cause, at);
    }
    this.#window.remove(batch);
    this.#failInDoubt([batch], cause);
  }

  /**
   * Handles a deleted partition. Earlier batches may have been stored and even consumed. The
   * in-flight attempts from index `rejectedFrom` on were rejected.
   */
  #handlePartitionLost(cause: FlowMQError, rejectedFrom: number, detail?: string): void {
    const sent = this.#window.takeSent();
    const inDoubt = sent.filter(({ attemptsInDoubt, isInFlight }, i) =>
      attemptsInDoubt > Number(isInFlight && i >= rejectedFrom)
    );
    this.#window.rewind();
    for (const batch of sent) batch.reset();
    this.#window.batches.unshift(
      ...sent.filter((one) => !one.isAbandoned && !inDoubt.includes(one)),
    );
    this.#isSuspended = true;
    this.#isSequenceUnknown = true;
    this.#events.partitionLost(this);
    this.#failInDoubt(inDoubt, cause, detail);
    this.#pump();
  }

  /** Fails batches that may have been stored in a partition that is now lost. */
  #failInDoubt(
    inDoubt: readonly Batch[],
    cause: FlowMQError,
    detail = "it was deleted while the message was in flight",
  ): void {
    const error = new QueueNotFoundError(this.partition.queue, {
      maybeApplied: true,
      cause,
      detail,
    });
    if (inDoubt.length > 0) this.session.lossReported();
    for (const batch of inDoubt) this.#fail(batch, error);
  }

  /** Retires this producer: it finishes its sent batches, and a successor takes the unsent ones. */
  #retire(): void {
    if (this.#isRetired) return;
    this.#isRetired = true;
    this.#seal();
    this.#events.retired(this, this.#window.takeUnsent());
    this.#pump();
  }

  /**
   * Fails a batch, unless it has already timed out. The owner may publish reentrantly into the
   * freed space, so the state must be consistent first.
   */
  #fail(batch: Batch, error: FlowMQError): void {
    if (!batch.isAbandoned) this.#reportFailure(batch, error);
  }

  #reportFailure(batch: Batch, error: FlowMQError): void {
    if (this.#open === undefined) this.#arena.shrink(0);
    this.#events.released(batch.messages.bytes);
    batch.fail(error);
  }
}
