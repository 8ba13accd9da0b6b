/**
 * Sends batches to one partition, in order, each stored exactly once.
 *
 * **Numbers.** The messages of a session to a partition are numbered from 0 without a gap. The broker takes a
 * batch only if it begins with the number that comes next, and answers a repeated batch with its first
 * result. So after any failure the producer sends all unconfirmed batches again, the oldest first
 * (go-back-N). They go out right behind the request that attaches the session, without waiting for its
 * answer.
 *
 * **A queue that grows.** The broker refuses a batch if the queue has more partitions than the producer knew.
 * Neither that batch nor any behind it is stored, so their numbers are free again. The producer only waits
 * for the answers to the batches before them; the publisher then deals out the rest anew.
 *
 * **Time-outs.** A batch whose time is up while it may be stored breaks the numbering. The producer is then
 * retired: it finishes the batches that it has sent, under the old session. A successor with a new session
 * gets the batches that were never sent, and waits until the retired producer has finished, since the broker
 * does not order two sessions. The late batch is still sent again while a batch behind it has time left:
 * without it there would be a gap, and under a new number the batch behind it might be stored twice. So the
 * late batch fails with `maybeApplied`, even if the broker has refused it each time until then. If all
 * batches behind it were refused, too, their numbers are free: the late batch is dropped, and surely not
 * stored.
 *
 * **A partition that moves.** The old shard passes on what it gets, and the answers say where the partition is.
 * Then the producer is retired, too, and has a successor in the new shard.
 *
 * **A queue that is deleted.** Batches that are surely not stored go back to the publisher, for the next
 * queue of the name. Batches that may be stored may have been consumed as well: they fail with
 * `maybeApplied`.
 *
 * @module
 */

import {
  decodePublished,
  ErrorCode,
  type Frame,
  PublishArena,
  type Published,
  publishUniqueFor,
  ReplyType,
  RequestType,
} from "../../wire/mod.ts";
import type { ClientRuntime } from "../../runtime/runtime.ts";
import { Batch } from "./batch.ts";
import type { Completion } from "./completions.ts";
import { type Connection, expectError, type ReplyHandler } from "../cluster/connection.ts";
import {
  ConnectionLostError,
  FlowMQError,
  needsAttach,
  QueueNotFoundError,
  SmallerLimitError,
  withDoubt,
} from "../common/errors.ts";
import { clientLimits } from "../common/options.ts";
import type { PartitionPlace } from "../cluster/partitions.ts";
import type { Session, SessionMember } from "../cluster/session.ts";
import { type ErrorOfMessage, largerThan, uniqueForTime } from "./refused_messages.ts";
import { canTakeLater, SendPause } from "./send_pause.ts";
import { SendWindow } from "./send_window.ts";
import { atEndOfTurn } from "../common/turn.ts";

/** What a producer tells its owner: the publisher of the queue, or a named producer. */
export interface ProducerEvents {
  /** So many bytes are confirmed or have failed: there is room for more. */
  released(bytes: number): void;
  /** A batch is full or sent: messages without a key may go to the next partition now. */
  sealed(producer: PartitionProducer): void;
  /** The producer is retired. `unsent` are the batches for its successor, in order. */
  retired(producer: PartitionProducer, unsent: Batch[]): void;
  /** The partition was deleted, or may be. The producer sends nothing new; `takeUnsent` hands over the rest. */
  partitionLost(producer: PartitionProducer): void;
  /** The queue has more partitions than were known. The producer sends nothing new before `goOn`. */
  queueGrown(producer: PartitionProducer): void;
  /** While the producer sends nothing new: all that it has sent is confirmed or has failed. */
  answered(): void;
  /**
   * The partition lives in another shard by now. The old one passes on what is sent to it, so the producer may go on.
   * Or it is told to `giveWay`, or to `follow`.
   */
  moved(producer: PartitionProducer, shard: number): void;
}

/** One attempt to send a batch. */
class Attempt implements ReplyHandler {
  readonly #timesTakenBack: number;

  constructor(
    readonly producer: PartitionProducer,
    readonly batch: Batch,
    readonly connection: Connection,
    /** The producer's epoch at that time: errors of an earlier epoch no longer count. */
    readonly epoch: number,
  ) {
    this.#timesTakenBack = batch.timesTakenBack;
  }

  /** Whether the batch was taken back since. */
  get isOver(): boolean {
    return this.#timesTakenBack !== this.batch.timesTakenBack;
  }

  replied(frame: Frame): void {
    if (frame.type === ReplyType.published) {
      this.producer.confirmed(this, decodePublished(frame.payload), frame.shard);
      return;
    }
    this.producer.refused(this, expectError(frame, "publish"));
  }

  lost(error: FlowMQError): void {
    this.producer.refused(this, error);
  }
}

/** See the module comment. */
export class PartitionProducer implements SessionMember {
  /** The partition it sends to. */
  partition: PartitionPlace;
  /** The session that its messages are numbered in. */
  session: Session;
  readonly #events: ProducerEvents;
  readonly #runtime: ClientRuntime;
  readonly #arena = new PublishArena();
  readonly #window: SendWindow;
  readonly #pause: SendPause;
  #open: Batch | undefined;
  /** While the session is being attached: batches from this number on were first sent behind the attach. */
  #firstBehindAttach = Infinity;
  #isRetired = false;
  /** The retired producer that this one waits for. */
  #predecessor: PartitionProducer | undefined;
  #successor: PartitionProducer | undefined;
  #isFlushing = false;
  /** How many partitions the queue had when its keys were placed; 0 if this producer has no choice of partition. */
  #partitionCount: number;
  /** Whether it sends nothing new, only what was sent before. */
  #isHeld = false;

  /**
   * Makes a producer; `session.add` has to be called with it.
   *
   * @param partitionCount How many partitions the queue has, if keys decide which one gets a message.
   */
  constructor(
    partition: PartitionPlace,
    session: Session,
    runtime: ClientRuntime,
    events: ProducerEvents,
    partitionCount = 0,
  ) {
    this.#partitionCount = partitionCount;
    this.partition = partition;
    this.session = session;
    this.#window = new SendWindow(session.takeSequence(partition.partitionId));
    this.#runtime = runtime;
    this.#events = events;
    this.#pause = new SendPause(runtime);
  }

  /** Whether no message waits to be sent or confirmed. */
  get isIdle(): boolean {
    return this.#window.batches.length === 0 && this.#open === undefined;
  }

  /**
   * Opens the batch that the next messages go into. The caller adds them at once; the batch is sent at the
   * end of this turn of the event loop.
   *
   * @param count How many messages the caller adds: they stay in one batch.
   * @param bytes How large they are, about.
   * @param leftMs How much of the time-out is left, if the messages have waited in line.
   */
  begin(count: number, bytes: number, call: Completion, leftMs = call.timeoutMs): Batch {
    const { timeoutMs, create } = call;
    const open = this.#open;
    if (
      open !== undefined &&
      (open.timeoutMs !== timeoutMs || open.leftMs !== leftMs || open.create !== create ||
        open.messages.bytes + bytes > clientLimits.batchBytesSoft ||
        open.messages.count + count > clientLimits.batchCountSoft)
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

  /** The turn in which the open batch was filled is over. */
  readonly #flush = (): void => {
    this.#isFlushing = false;
    // While many batches are in flight, messages gather in the open one: batches grow with the load.
    if (this.#canSend()) this.#seal();
    this.#pump();
  };

  /** Takes over the unsent batches of a retired producer, and sends them when that one has finished. */
  succeed(predecessor: PartitionProducer, unsent: readonly Batch[]): void {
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
    this.#window.goBack();
  }

  forgotten(error: FlowMQError): void {
    const sent = this.#window.takeSent();
    this.#window.nextSequence = 0;
    const first = sent.findIndex(({ baseSequence }) => baseSequence >= this.#firstBehindAttach);
    // The broker does not know the session, so it has refused all that was first sent behind the attach.
    const refused = first === -1 ? [] : sent.splice(first);
    for (const batch of refused) batch.baseSequence = -1;
    this.#window.batches.unshift(...refused.filter((batch) => !batch.isGivenUp));
    for (const batch of sent) {
      this.#fail(
        batch,
        new FlowMQError(
          "Cannot tell whether the message was published as the session is forgotten",
          { code: ErrorCode.sessionNotFound, maybeApplied: true, cause: error },
        ),
      );
    }
    // The cluster may be a new one, in which this number belongs to a partition of another queue.
    this.#isHeld = true;
    this.#events.partitionLost(this);
    this.#pump();
  }

  denied(error: FlowMQError): void {
    this.#seal();
    this.#window.nextSequence = 0;
    for (const batch of this.#window.batches.splice(0)) {
      this.#fail(batch, withDoubt(error, batch.isInDoubt));
    }
    this.#pump();
  }

  outlived(error: FlowMQError): void {
    this.#lose(error, Infinity);
  }

  /** Sets the number of the first message; only before anything is sent. */
  goOnAt(sequence: number): void {
    this.#window.nextSequence = sequence;
  }

  /** A batch is stored, in this shard. */
  confirmed(attempt: Attempt, published: Published, shard: number): void {
    const { batch } = attempt;
    if (published.count !== batch.messages.count) {
      throw new ConnectionLostError(
        `Cannot take a confirmation of ${published.count} messages for ${batch.messages.count}`,
      );
    }
    this.#window.landed(attempt.batch, attempt.epoch);
    const isRecent = attempt.epoch === this.#window.epoch;
    if (!this.#window.remove(batch)) return;
    this.#pause.taken();
    if (shard !== this.session.shard) {
      if (isRecent && !this.#isRetired) this.#events.moved(this, shard);
    } else if (!published.duplicate) {
      // If the partition has moved here since it was stored, the index of a duplicate is one of another log.
      this.session.noteIndex(published.index);
    }
    if (!batch.isGivenUp) {
      this.#events.released(batch.messages.bytes);
      batch.confirm(this.partition, published);
    }
    this.#sendMore();
  }

  /** A batch was refused, or its answer was lost. */
  refused(attempt: Attempt, error: FlowMQError): void {
    this.#window.landed(attempt.batch, attempt.epoch);
    const { batch, connection } = attempt;
    if (!error.maybeApplied && !attempt.isOver) batch.attemptsInDoubt--;
    if (attempt.epoch !== this.#window.epoch || !this.#window.batches.includes(batch)) return;
    if (error.code === ErrorCode.sequenceGap) {
      // A batch before this one was lost. If this is the first one, its number is wrong for good.
      if (batch === this.#window.batches[0]) this.#giveUp(error);
      else this.#sendAgain();
    } else if (error.code === ErrorCode.queueGrown) {
      this.#takeBackFrom(batch);
    } else if (error.code === ErrorCode.unknownRequest && batch.messages.hasTimes) {
      this.#refuseSome(batch, uniqueForTime(error));
    } else if (error instanceof SmallerLimitError && !batch.isInDoubt) {
      this.#refuseSome(batch, largerThan(error.bytesMax, this.partition.queue));
    } else if (canTakeLater(error)) {
      this.#sendAgain(error);
    } else if (needsAttach(error)) {
      this.#window.goBack();
      this.session.detached(connection, error);
    } else if (
      error.code === ErrorCode.partitionNotFound || error.code === ErrorCode.queueNotFound
    ) {
      this.#lose(error, this.#window.batches.indexOf(batch));
    } else if (error.code === ErrorCode.permissionDenied && !batch.isInDoubt) {
      this.#failFrom(batch, error);
    } else {
      // Refused for good: now there is a gap in the numbers.
      this.#window.remove(batch);
      this.#retire();
      this.#fail(batch, withDoubt(error, batch.isInDoubt));
      // If this producer was retired before, it may have finished now.
      this.#pump();
    }
  }

  /** Whether all that was sent is confirmed or has failed. */
  get isAnswered(): boolean {
    return this.#window.isAnswered;
  }

  /** Sends nothing new until `goOn`. */
  hold(): void {
    this.#isHeld = true;
  }

  /** Hands over the batches that were not sent, in order. None of them is stored. */
  takeUnsent(): Batch[] {
    this.#seal();
    const unsent = this.#window.takeUnsent();
    if (this.#isRetired) this.#pump();
    return unsent;
  }

  /** Goes on after a growth of the queue: from now on batches are filled for this number of partitions. */
  goOn(partitionCount: number): void {
    this.#partitionCount = partitionCount;
    this.#isHeld = false;
  }

  /** Takes batches that were filled elsewhere, behind those that it has. */
  take(batches: readonly Batch[]): void {
    this.#seal();
    this.#window.batches.push(...batches);
    this.#sendMore();
  }

  /** Finishes what it has, and takes nothing more. */
  finish(): void {
    this.#isRetired = true;
    this.#isHeld = false;
    this.#seal();
    this.#pump();
  }

  /** The partition has moved: finishes what it has sent, and leaves the rest to a successor in this shard. */
  giveWay(shard: number): void {
    this.partition = { ...this.partition, shard };
    this.#retire();
  }

  /** The partition has moved: goes on with its numbers in the new shard, which knows its session by another one. */
  follow(session: Session): void {
    this.session.remove(this);
    this.partition = { ...this.partition, shard: session.shard };
    this.session = session;
    this.#firstBehindAttach = Infinity;
    this.#window.goBack();
    session.add(this);
  }

  /** Leaves the session while it is idle. The next producer of the partition goes on with its numbers. */
  leave(): void {
    this.session.keepSequence(this.partition.partitionId, this.#window.nextSequence);
    this.session.remove(this);
  }

  /** Fails batches whose time is up; runs ten times a second. */
  sweep(nowMs: number): void {
    // The open batch has the deadline of its first message. Later messages have more time: they need another
    // batch.
    this.#seal();
    const late = this.#window.batches.filter((one) => !one.isGivenUp && one.deadlineMs <= nowMs);
    if (late.length === 0) return;
    // Batches from here on are surely not stored.
    const refusedFrom = this.#window.batches.findLastIndex((one) => one.wasSent && one.isInDoubt) +
      1;
    const isInDoubt = this.#window.batches.indexOf(late[0]!) < refusedFrom;
    // The refused batches are being tried again just now. Wait for that answer: it leaves no doubt.
    const isPatient = this.#pause.refusal !== undefined &&
      late.every(({ deadlineMs }) => nowMs - deadlineMs < clientLimits.stallMs);
    if (isInDoubt && isPatient) return;
    for (const batch of late) batch.isGivenUp = true;
    this.#window.numberAgain(refusedFrom);
    if (isInDoubt) this.#retire();
    this.#sendMore();
    for (const batch of late) {
      // A batch that is still in line may be sent again, as those behind it need its number.
      const maybeApplied = batch.isInDoubt || this.#window.batches.includes(batch);
      const what = `publish to queue ${JSON.stringify(this.partition.queue)}`;
      const cause = this.session.lastError;
      this.#tell(batch, this.#pause.lateError(what, batch.timeoutMs, { maybeApplied, cause }));
    }
  }

  /** The broker refused a batch because the queue has grown: neither it nor any behind it will be stored. */
  #takeBackFrom(first: Batch): void {
    this.#isHeld = true;
    this.#window.takeBackFrom(first);
    this.#window.batches = this.#window.batches.filter((batch) =>
      batch.wasSent || !batch.isGivenUp
    );
    this.#events.queueGrown(this);
    this.#pump();
  }

  /**
   * Fails the messages that something is wrong with. Neither this batch nor any that was sent behind it is stored, so the
   * other messages are sent again.
   */
  #refuseSome(first: Batch, errorOf: ErrorOfMessage): void {
    const { batches } = this.#window;
    this.#window.takeBackFrom(first);
    const refused = batches.splice(batches.indexOf(first)).filter((batch) => !batch.isGivenUp);
    let bytes = 0;
    for (const batch of refused) {
      const others = batch.without(errorOf);
      if (others.messages.count > 0) batches.push(others);
      bytes += batch.messages.bytes - others.messages.bytes;
    }
    this.#events.released(bytes);
    for (const batch of refused) batch.failSome(errorOf);
    this.#pump();
  }

  /** The user may not publish here: neither this batch nor any that was sent behind it will be stored. */
  #failFrom(first: Batch, error: FlowMQError): void {
    const refused = this.#window.takeBackFrom(first);
    for (const batch of refused) this.#window.remove(batch);
    for (const batch of refused) this.#fail(batch, error);
    this.#pump();
  }

  /** Fails all batches: the client is being closed. */
  fail(error: (maybeApplied: boolean) => FlowMQError): void {
    this.#seal();
    for (const batch of this.#window.batches.splice(0)) this.#fail(batch, error(batch.isInDoubt));
    this.#pause.cancel();
    this.#letSuccessorGo();
  }

  #letSuccessorGo(): void {
    if (this.#successor === undefined || !this.isIdle) return;
    this.#successor.#predecessor = undefined;
    this.#successor.#sendMore();
    this.#successor = undefined;
  }

  #canSend(): boolean {
    return this.#predecessor === undefined && !this.#isHeld &&
      this.session.publishConnection !== undefined && !this.#pause.isOn &&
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
   * Sends the batches that are not in flight, as far as the limit allows. If the producer is retired and has
   * none left, it ends.
   */
  #pump(): void {
    // No batch behind these needs their numbers.
    while (this.#window.batches.at(-1)?.isGivenUp) {
      this.#window.remove(this.#window.batches.at(-1)!);
    }
    if (this.#isRetired && this.#window.batches.length === 0) {
      this.session.remove(this);
      this.#letSuccessorGo();
      if (this.#isHeld) this.#events.answered();
      return;
    }
    if (this.#predecessor !== undefined) return;
    const connection = this.session.publishConnection;
    if (connection === undefined || this.#pause.isOn) return;
    for (;;) {
      const batch = this.#window.next(this.#isHeld);
      if (batch === undefined) break;
      this.#send(batch, connection);
    }
    if (this.#isHeld && this.isAnswered) this.#events.answered();
  }

  #send(batch: Batch, connection: Connection): void {
    const attempt = new Attempt(this, batch, connection, this.#window.epoch);
    const correlationId = connection.expect(attempt);
    const type = batch.messages.hasTimes ? publishUniqueFor : RequestType.publish;
    const head = batch.messages.encodeHead(type, correlationId, {
      shard: this.session.shard,
      sessionId: this.session.id,
      partitionId: this.partition.partitionId,
      baseSequence: batch.baseSequence,
      partitionCount: this.#partitionCount,
    });
    connection.send(head, batch.messages.tail);
  }

  /** Sends all unconfirmed batches again after a pause, on the same connection. */
  #sendAgain(refusal?: FlowMQError): void {
    this.#window.goBack();
    this.#pause.begin(() => this.#sendMore(), refusal);
  }

  /** Sends what had to wait until now, with the open batch if its turn is over. */
  #sendMore(): void {
    if (this.#open !== undefined && !this.#isFlushing && this.#canSend()) this.#seal();
    this.#pump();
  }

  /** The shard expects other numbers than ours: no batch that was sent can be confirmed any more. */
  #giveUp(error: FlowMQError): void {
    const sent = this.#window.takeSent();
    this.#retire();
    for (const batch of sent) this.#fail(batch, withDoubt(error, batch.isInDoubt));
    this.#pump();
  }

  /**
   * The partition was deleted. Batches that were sent earlier may have been stored, and even consumed. Those
   * in flight from index `refusedFrom` on are refused.
   */
  #lose(cause: FlowMQError, refusedFrom: number): void {
    const sent = this.#window.takeSent();
    const doubtful = sent.filter(({ attemptsInDoubt, isInFlight }, i) =>
      attemptsInDoubt > Number(isInFlight && i >= refusedFrom)
    );
    this.#window.goBack();
    for (const batch of sent) batch.takeBack();
    this.#window.batches.unshift(
      ...sent.filter((one) => !one.isGivenUp && !doubtful.includes(one)),
    );
    this.#isHeld = true;
    this.#events.partitionLost(this);
    const detail = "as it was removed while the message was on its way";
    const error = new QueueNotFoundError(this.partition.queue, {
      maybeApplied: true,
      cause,
      detail,
    });
    for (const batch of doubtful) this.#fail(batch, error);
    this.#pump();
  }

  /** Retires this producer; see the module comment. */
  #retire(): void {
    if (this.#isRetired) return;
    this.#isRetired = true;
    this.#seal();
    this.#events.retired(this, this.#window.takeUnsent());
    this.#pump();
  }

  /** Fails a batch. That makes room, and the owner may publish more at once: call this when the state is consistent. */
  #fail(batch: Batch, error: FlowMQError): void {
    if (!batch.isGivenUp) this.#tell(batch, error);
  }

  #tell(batch: Batch, error: FlowMQError): void {
    this.#events.released(batch.messages.bytes);
    batch.fail(error);
  }
}
