/**
 * Sends deliveries to consumers.
 *
 * The queue machine decides about each message by itself. The deliveries of one turn of a shard's loop are gathered
 * by consumer. At its end each consumer gets one frame, or a few large ones, with the bytes of the messages copied
 * straight from the entries that they were published in.
 *
 * @module
 */

import type { Deliveries } from "../../queue/mod.ts";
import { DeliverBuilder, encodePush } from "../../wire/mod.ts";
import type { ClientLink, SessionBindings } from "../cluster/client_link.ts";
import { WAITING_BYTES_MAX } from "../common/config.ts";
import { type Delivered, DeliveryBatch } from "./delivery_batch.ts";
import { FramePool } from "./frame_pool.ts";
import { MessageCopier } from "./message_copier.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** A frame that has reached this size is sent and another one begun. */
const FRAME_BYTES_SOFT = 1 << 20;

/** For all shards of a thread. A buffer has room for a last message that goes beyond that size. */
const FRAMES = new FramePool(8, FRAME_BYTES_SOFT + (64 << 10));

/** Frames with fewer messages are mostly short: the pool would cost more than it saves. */
const POOLED_COUNT_MIN = 16;

/** How many empty batches are kept to be used again, and how many deliveries such a batch may have held. */
const EMPTY_MAX = 64;
const EMPTY_COUNT_MAX = 2_000;

/** Gathers the deliveries of one shard and sends them at the end of a turn. */
export class DeliverySender {
  readonly #shard: RunningShard;
  readonly #bindings: SessionBindings;
  /** By session, then consumer, then partition. */
  readonly #batches = new Map<number, DeliveryBatch[]>();
  /** To be used again. */
  readonly #empty: DeliveryBatch[] = [];
  /** Clients that get no more deliveries until they have taken the bytes that wait for them. */
  readonly #slow = new Set<ClientLink>();
  /** Clients that were slow, and have taken everything since the last flush. */
  readonly #caughtUp = new Set<ClientLink>();
  /** Answers for slow clients, which must not overtake the deliveries before them. */
  #answers: { readonly link: ClientLink; readonly send: () => void }[] = [];

  constructor(shard: RunningShard, bindings: SessionBindings) {
    this.#shard = shard;
    this.#bindings = bindings;
  }

  /**
   * Takes the deliveries that one command caused. Those of sessions that are not attached here are left out: a
   * session gets all that it holds when it attaches. So a node that applies its log anew sends no old deliveries.
   */
  add(deliveries: Deliveries): void {
    const { count, sessionId, consumerId, partitionId } = deliveries;
    const { offset, deliveryCount, entryIndex, position } = deliveries;
    let batch: DeliveryBatch | undefined;
    for (let i = 0; i < count; i++) {
      if (!batch?.isFor(sessionId[i]!, consumerId[i]!, partitionId[i]!)) {
        if (this.#bindings.link(sessionId[i]!) === undefined) continue;
        batch = this.#batch(sessionId[i]!, consumerId[i]!, partitionId[i]!);
      }
      batch.add(offset[i]!, deliveryCount[i]!, entryIndex[i]!, position[i]!);
    }
  }

  /** Takes one delivery of a consumer that has attached again. */
  addOne(sessionId: number, consumerId: number, partitionId: number, one: Delivered): void {
    const batch = this.#batch(sessionId, consumerId, partitionId);
    batch.repeats = true;
    batch.add(one.offset, one.deliveryCount, one.entryIndex, one.position);
  }

  /** A draining consumer has got all messages that were ready. */
  drained(sessionId: number, consumerId: number, partitionId: number): void {
    if (this.#bindings.link(sessionId) === undefined) return;
    this.#batch(sessionId, consumerId, partitionId).drained = true;
  }

  /** Calls `send` to answer a client, once all deliveries were sent that it should have had before. */
  answerBehind(link: ClientLink, send: () => void): void {
    if (this.#slow.has(link) || this.#caughtUp.has(link)) this.#answers.push({ link, send });
    else send();
  }

  /** Forgets the deliveries of a session: it attaches anew, and gets all that it holds then. */
  forget(sessionId: number): void {
    this.#batches.delete(sessionId);
  }

  /** Forgets all deliveries: this node does not lead any more. */
  clear(): void {
    this.#batches.clear();
  }

  /** Sends all that was gathered in this turn, except to clients that are slow. */
  flush(): void {
    if (this.#batches.size === 0 && this.#caughtUp.size === 0 && this.#answers.length === 0) return;
    for (const [sessionId, batches] of this.#batches) {
      const link = this.#bindings.link(sessionId);
      // A delivery that has waited may have ended by now, and its entry may not even be in the log any more. A
      // delivery that is sent again may have ended, too: the first one can have crossed the attach, and been settled
      // in this turn. The client has forgotten it then, and would take it for a new delivery.
      const hasWaited = link !== undefined && this.#hasWaited(link);
      for (const batch of batches) if (hasWaited || batch.repeats) this.#dropEnded(batch);
      if (link === undefined || link.closed || this.#sendAll(link, batches)) {
        this.#batches.delete(sessionId);
      } else {
        this.#resumeWhenFlushed(link);
      }
    }
    this.#caughtUp.clear();
    if (this.#answers.length === 0) return;
    const answers = this.#answers;
    this.#answers = answers.filter(({ link }) => this.#slow.has(link));
    for (const { link, send } of answers) if (!this.#slow.has(link)) send();
  }

  /** Whether a client was too slow for some deliveries, and can take them now. */
  #hasWaited(link: ClientLink): boolean {
    return this.#caughtUp.has(link) ||
      (this.#slow.has(link) && link.waitingBytes <= WAITING_BYTES_MAX.deliveries);
  }

  /** Returns whether everything was sent; if not, the client is slow. */
  #sendAll(link: ClientLink, batches: DeliveryBatch[]): boolean {
    while (batches.length > 0) {
      if (!this.#send(link, batches[0]!)) return false;
      this.#keepEmpty(batches.shift()!);
    }
    return true;
  }

  #keepEmpty(batch: DeliveryBatch): void {
    const isKept = this.#empty.length < EMPTY_MAX && batch.count <= EMPTY_COUNT_MAX;
    if (isKept) this.#empty.push(batch);
  }

  #resumeWhenFlushed(link: ClientLink): void {
    if (this.#slow.has(link)) return;
    this.#slow.add(link);
    void link.flushed().then(() => {
      this.#slow.delete(link);
      this.#caughtUp.add(link);
      this.#shard.wake();
    });
  }

  /** Takes out the deliveries that the consumer does not hold any more: they were settled, or their leases ended. */
  #dropEnded(batch: DeliveryBatch): void {
    const { sessionId, consumerId, partitionId } = batch;
    const partition = this.#shard.machine.partition(partitionId);
    const leases = partition?.leases(sessionId, consumerId) ?? [];
    const held = new Map(leases.map((one) => [one.offset, one.deliveryCount]));
    batch.keepUnsent((offset, deliveryCount) => held.get(offset) === deliveryCount);
    batch.repeats = false;
  }

  #batch(sessionId: number, consumerId: number, partitionId: number): DeliveryBatch {
    let batches = this.#batches.get(sessionId);
    if (batches === undefined) this.#batches.set(sessionId, batches = []);
    for (const batch of batches) if (batch.isFor(sessionId, consumerId, partitionId)) return batch;
    const batch = this.#empty.pop() ?? new DeliveryBatch();
    batch.reset(sessionId, consumerId, partitionId);
    batches.push(batch);
    return batch;
  }

  /** Returns whether all of the batch was sent. */
  #send(link: ClientLink, batch: DeliveryBatch): boolean {
    const { consumerId, partitionId } = batch;
    const { id: shard, term } = this.#shard;
    while (batch.next < batch.count) {
      if (link.waitingBytes > WAITING_BYTES_MAX.deliveries) return false;
      const count = batch.count - batch.next;
      const memory = link.keepsNoFrames && count >= POOLED_COUNT_MIN ? FRAMES.take() : undefined;
      const builder = new DeliverBuilder({ shard, term, consumerId, partitionId }, count, memory);
      this.#fill(builder, batch);
      link.send(builder.finish());
      if (memory !== undefined) void link.flushed().then(() => FRAMES.giveBack(memory));
    }
    if (batch.drained) {
      link.send(encodePush({ kind: "drained", term, consumerId, partitionId }, shard));
    }
    return true;
  }

  /** Copies the next messages of a batch into a frame. */
  #fill(builder: DeliverBuilder, batch: DeliveryBatch): void {
    const { offset, deliveryCount, entryIndex, position } = batch;
    const copier = new MessageCopier(this.#shard);
    while (batch.next < batch.count && builder.byteLength < FRAME_BYTES_SOFT) {
      const i = batch.next++;
      copier.add(builder, offset[i]!, deliveryCount[i]!, entryIndex[i]!, position[i]!);
    }
  }
}
