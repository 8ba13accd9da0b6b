/**
 * Sends deliveries to consumers.
 *
 * The state machine assigns messages one at a time. The deliveries of one turn of the shard's loop
 * are grouped by consumer. At the end of the turn each consumer gets one frame, or a few large
 * ones, with the message bytes copied directly from their log entries.
 *
 * @module
 */

import type { Deliveries } from "../../queue/mod.ts";
import type { ConsumerRef } from "../../queue/messages/effects.ts";
import { DeliverBuilder, encodePush } from "../../wire/mod.ts";
import type { ClientLink, SessionBindings } from "../cluster/client_link.ts";
import { WAITING_BYTES_MAX } from "../common/config.ts";
import { type Delivered, DeliveryBatch, SessionBatches } from "./delivery_batch.ts";
import { FramePool } from "./frame_pool.ts";
import { MessageCopier } from "./message_copier.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** A frame that has reached this size is sent and another one begun. */
const FRAME_BYTES_SOFT = 1 << 20;

/**
 * Shared by a thread's shards. Each buffer has slack for a last message that exceeds the soft
 * limit.
 */
const FRAMES = new FramePool(8, FRAME_BYTES_SOFT + (64 << 10));

/** Frames with fewer messages are usually short, so pooling would cost more than it saves. */
const POOLED_COUNT_MIN = 16;

/** How many empty batches are kept for reuse, and the largest batch that is kept. */
const EMPTY_MAX = 64;
const EMPTY_COUNT_MAX = 2_000;

/** How often a delivery from a corrupt segment is retried. */
const STALL_MS = 100;

/** Gathers the deliveries of one shard and sends them at the end of a turn. */
export class DeliverySender {
  readonly #shard: RunningShard;
  readonly #bindings: SessionBindings;
  /** By session. */
  readonly #batches = new Map<number, SessionBatches>();
  /** Batches for reuse. */
  readonly #empty: DeliveryBatch[] = [];
  /** Clients under backpressure: they get no deliveries until their send buffer drains. */
  readonly #slow = new Set<ClientLink>();
  /** Slow clients whose send buffer has drained since the last flush. */
  readonly #caughtUp = new Set<ClientLink>();
  /** Responses for slow clients, which must not overtake earlier deliveries. */
  #heldResponses: { readonly link: ClientLink; readonly send: () => void }[] = [];

  constructor(shard: RunningShard, bindings: SessionBindings) {
    this.#shard = shard;
    this.#bindings = bindings;
  }

  /**
   * Queues the deliveries of one command. Sessions that are not attached here are skipped, because
   * an attach resends all leased messages. A log replay therefore sends no old deliveries.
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

  /** Queues a resend for a consumer that has reattached. */
  addOne(sessionId: number, consumerId: number, partitionId: number, one: Delivered): void {
    const batch = this.#batch(sessionId, consumerId, partitionId);
    batch.repeats = true;
    batch.add(one.offset, one.deliveryCount, one.entryIndex, one.position);
  }

  /** Queues the notice that a draining consumer has received all ready messages. */
  drained(sessionId: number, consumerId: number, partitionId: number): void {
    if (this.#bindings.link(sessionId) === undefined) return;
    this.#batch(sessionId, consumerId, partitionId).drained = true;
  }

  /** Notifies a consumer that a delivery was canceled, and drops the delivery if it is still queued. */
  canceled({ sessionId, consumerId, partitionId }: ConsumerRef, offset: number): void {
    const batch = this.#batches.get(sessionId)?.find(consumerId, partitionId);
    // The notice overtakes queued deliveries, and the client would run one that arrived after it.
    if (batch !== undefined) batch.repeats = true;
    const notice = { kind: "jobCanceled", consumerId, partitionId, offset } as const;
    this.#bindings.link(sessionId)?.send(encodePush(notice, this.#shard.id));
  }

  /** Calls `send` once all earlier deliveries to the client have been sent. */
  respondAfterDeliveries(link: ClientLink, send: () => void): void {
    if (this.#slow.has(link) || this.#caughtUp.has(link)) this.#heldResponses.push({ link, send });
    else send();
  }

  /**
   * Drops the queued deliveries of a session that is reattaching. They are resent when its
   * consumers attach.
   */
  forget(sessionId: number): void {
    this.#batches.delete(sessionId);
  }

  /** Drops all queued deliveries, after a loss of leadership. */
  clear(): void {
    this.#batches.clear();
  }

  /** Sends this turn's deliveries, except to slow clients. */
  flush(): void {
    if (this.#batches.size === 0 && this.#caughtUp.size === 0 && this.#heldResponses.length === 0) {
      return;
    }
    for (const [sessionId, batches] of this.#batches) {
      const link = this.#bindings.link(sessionId);
      // A delivery held back for a slow client may have lost its lease, and its entry may even be
      // compacted. A resend may be stale too: the original may have reached the client during the
      // attach, and been settled in this turn. The client would then mistake the resend for a new
      // delivery.
      const hasWaited = link !== undefined && this.#hasWaited(link);
      for (const batch of batches.all) if (hasWaited || batch.repeats) this.#dropStale(batch);
      if (link === undefined || link.closed) this.#batches.delete(sessionId);
      else if (!this.#sendAll(link, sessionId, batches)) this.#resumeWhenFlushed(link);
    }
    this.#caughtUp.clear();
    if (this.#heldResponses.length === 0) return;
    const responses = this.#heldResponses;
    this.#heldResponses = responses.filter(({ link }) => this.#slow.has(link));
    for (const { link, send } of responses) if (!this.#slow.has(link)) send();
  }

  /** Whether a client was under backpressure, and can accept deliveries again. */
  #hasWaited(link: ClientLink): boolean {
    return this.#caughtUp.has(link) ||
      (this.#slow.has(link) && link.waitingBytes <= WAITING_BYTES_MAX.deliveries);
  }

  /** Returns `false` if the client is slow. Stalled batches stay, and do not delay the others. */
  #sendAll(link: ClientLink, sessionId: number, batches: SessionBatches): boolean {
    let sent = 0;
    let isStalled = false;
    for (const batch of batches.all) {
      if (!this.#send(link, batch)) {
        batches.drop(sent);
        return false;
      }
      if (batch.stalledUntilMs > 0) isStalled = true;
      else this.#recycle(batch);
      sent++;
    }
    if (isStalled) batches.drop(sent);
    else this.#batches.delete(sessionId);
    return true;
  }

  #recycle(batch: DeliveryBatch): void {
    const isKept = this.#empty.length < EMPTY_MAX && batch.count <= EMPTY_COUNT_MAX;
    batch.sibling = undefined;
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

  /** Drops the deliveries that have been settled or whose leases have expired. */
  #dropStale(batch: DeliveryBatch): void {
    const { sessionId, consumerId, partitionId } = batch;
    const partition = this.#shard.machine.partition(partitionId);
    const leases = partition?.leases(sessionId, consumerId) ?? [];
    const held = new Map(leases.map((one) => [one.offset, one.deliveryCount]));
    batch.keepUnsent((offset, deliveryCount) => held.get(offset) === deliveryCount);
    batch.repeats = false;
  }

  #batch(sessionId: number, consumerId: number, partitionId: number): DeliveryBatch {
    let batches = this.#batches.get(sessionId);
    if (batches === undefined) this.#batches.set(sessionId, batches = new SessionBatches());
    const known = batches.find(consumerId, partitionId);
    if (known !== undefined) return known;
    const batch = this.#empty.pop() ?? new DeliveryBatch();
    batch.reset(sessionId, consumerId, partitionId);
    batches.add(batch);
    return batch;
  }

  /** Returns `false` if the client is slow. */
  #send(link: ClientLink, batch: DeliveryBatch): boolean {
    const { consumerId, partitionId } = batch;
    const { id: shard, term } = this.#shard;
    if (batch.stalledUntilMs > 0) {
      if (this.#shard.nowMs < batch.stalledUntilMs) return true;
      batch.stalledUntilMs = 0;
      this.#dropStale(batch);
    }
    while (batch.next < batch.count) {
      if (link.waitingBytes > WAITING_BYTES_MAX.deliveries) return false;
      const count = batch.count - batch.next;
      const memory = link.keepsNoFrames && count >= POOLED_COUNT_MIN ? FRAMES.acquire() : undefined;
      const builder = new DeliverBuilder({ shard, term, consumerId, partitionId }, count, memory);
      const first = batch.next;
      this.#fill(builder, batch);
      if (batch.next > first) link.send(builder.finish());
      if (memory !== undefined) void link.flushed().then(() => FRAMES.release(memory));
      if (batch.stalledUntilMs > 0) return true;
    }
    if (batch.drained) {
      link.send(encodePush({ kind: "drained", term, consumerId, partitionId }, shard));
    }
    return true;
  }

  /** Copies the next messages of a batch into a frame. Stalls the batch at a corrupt one. */
  #fill(builder: DeliverBuilder, batch: DeliveryBatch): void {
    const copier = new MessageCopier(this.#shard);
    try {
      while (batch.next < batch.count && builder.byteLength < FRAME_BYTES_SOFT) {
        const i = batch.next++;
        copier.add(
          builder,
          batch.offset(i),
          batch.deliveryCount(i),
          batch.entryIndex(i),
          batch.position(i),
        );
      }
    } catch (error) {
      if (!this.#shard.reportDamage(error)) throw error;
      batch.next--;
      batch.stalledUntilMs = this.#shard.nowMs + STALL_MS;
    }
  }
}
