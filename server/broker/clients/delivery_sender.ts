/**
 * Sends deliveries to consumers.
 *
 * The state machine assigns messages one at a time. The deliveries of one turn of the shard's loop
 * are grouped by consumer. At the end of the turn each consumer gets one frame, or a few large
 * ones, with the message bytes copied directly from their log entries. A large message gets its own
 * frame, and is sent without a copy.
 *
 * Deliveries stay in the log while their client has no credit, while its token has used up its time
 * on the disk, and behind a corrupt message. That need not be the client's fault, so their leases
 * are extended meanwhile.
 *
 * @module
 */

import { type Deliveries, SettleOperation } from "../../queue/mod.ts";
import type { ConsumerRef } from "../../queue/messages/effects.ts";
import {
  DeliverBuilder,
  encodeCommand,
  encodePush,
  frameBytesMax,
  settleCountMax,
} from "../../../lib/wire/mod.ts";
import type { ClientLink, SessionBindings } from "../cluster/client_link.ts";
import { WAITING_BYTES_MAX } from "../common/config.ts";
import { DeliveryBatch, SessionBatches } from "./delivery_batch.ts";
import { FramePool } from "./frame_pool.ts";
import { LeaseNotices } from "./lease_notices.ts";
import { MessageCopier } from "./message_copier.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { SilentConsumers } from "./silent_consumers.ts";
import { READ_SLICE_MS } from "../common/message_reader.ts";
import { TimeShares } from "../common/slices.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { ReceivedMessage } from "../../../format/replies.ts";

/** A frame that has reached this size is sent and another one begun. */
const FRAME_BYTES_SOFT = 1 << 20;

/** More than the headers of a frame and of one delivery. */
const FRAMING_BYTES = 128;

/**
 * Shared by a thread's shards. Each buffer has slack for a last message that exceeds the soft
 * limit.
 */
const FRAMES = new FramePool(8, FRAME_BYTES_SOFT + (64 << 10));

/** Frames with fewer messages are usually short, so pooling would cost more than it saves. */
const POOLED_COUNT_MIN = 16;

/** A smaller message is copied, because it can share a write and a pooled buffer with others. */
const UNCOPIED_BYTES_MIN = 256 << 10;

/**
 * A withheld delivery's lease is extended after a third of it, and before the shard can quiesce.
 */
const EXTEND_AFTER_MS_MAX = 5_000;

/** How many empty batches are kept for reuse, and the largest batch that is kept. */
const EMPTY_MAX = 64;
const EMPTY_COUNT_MAX = 2_000;

/** How often a delivery from a corrupt segment is retried. */
const STALL_MS = 100;

/** A response for a slow client, which must not overtake earlier deliveries. */
interface Barrier {
  readonly link: ClientLink;
  readonly send: () => void;
  /** The epoch that it ends, and the client's sessions that had deliveries then. */
  readonly epoch: number;
  readonly sessionIds: readonly number[];
}

/** Gathers the deliveries of one shard and sends them at the end of a turn. */
export class DeliverySender {
  readonly leaseNotices: LeaseNotices;
  readonly #shard: RunningShard;
  readonly #bindings: SessionBindings;
  readonly #silent: SilentConsumers;
  /** By token: the time spent reading messages from the disk. */
  readonly #readTimes: TimeShares<string | undefined>;
  /** By session. */
  readonly #batches = new Map<number, SessionBatches>();
  /** Batches for reuse. */
  readonly #empty: DeliveryBatch[] = [];
  /** Clients under backpressure: they get no deliveries until their send buffer drains. */
  readonly #slow = new Set<ClientLink>();
  /** Clients that wait for credit, or for their turn to read from the disk. */
  readonly #withheld = new Set<ClientLink>();
  /** Slow clients whose send buffer has drained since the last flush. */
  readonly #caughtUp = new Set<ClientLink>();
  readonly #barriers: Barrier[] = [];
  /** The number of barriers so far. */
  #epoch = 0;

  constructor(
    shard: RunningShard,
    bindings: SessionBindings,
    clock: Clock,
    silent: SilentConsumers,
  ) {
    this.#silent = silent;
    this.#readTimes = new TimeShares(clock, READ_SLICE_MS);
    this.#shard = shard;
    this.#bindings = bindings;
    this.leaseNotices = new LeaseNotices(shard);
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
      batch.add(offset[i]!, deliveryCount[i]!, entryIndex[i]!, position[i]!, this.#epoch);
    }
  }

  /** Queues a resend for a consumer that has reattached. */
  addOne(sessionId: number, consumerId: number, partitionId: number, one: ReceivedMessage): void {
    const batch = this.#batch(sessionId, consumerId, partitionId);
    batch.repeats = true;
    batch.add(one.offset, one.deliveryCount, one.entryIndex, one.position, this.#epoch);
  }

  /** Queues the notice that a draining consumer has received all ready messages. */
  drained(sessionId: number, consumerId: number, partitionId: number): void {
    if (this.#bindings.link(sessionId) === undefined) return;
    this.#batch(sessionId, consumerId, partitionId).drained = true;
  }

  /**
   * Notifies a consumer that a delivery was canceled, and drops the delivery if it is still queued.
   */
  canceled({ sessionId, consumerId, partitionId }: ConsumerRef, offset: number): void {
    const batch = this.#batches.get(sessionId)?.find(consumerId, partitionId);
    // The notice overtakes queued deliveries, and the client would run one that arrived after it.
    if (batch !== undefined) batch.repeats = true;
    const notice = { kind: "jobCanceled", consumerId, partitionId, offset } as const;
    this.#bindings.link(sessionId)?.send(encodePush(notice, this.#shard.id));
  }

  /** Calls `send` once all earlier deliveries to the client have been sent. */
  respondAfterDeliveries(link: ClientLink, send: () => void): void {
    if (!this.#isWaiting(link) && !this.#caughtUp.has(link)) return send();
    const sessionIds = [...this.#batches.keys()].filter((id) => this.#bindings.link(id) === link);
    this.#barriers.push({ link, send, epoch: this.#epoch++, sessionIds });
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
    if (this.#batches.size === 0 && this.#caughtUp.size === 0 && this.#barriers.length === 0) {
      return;
    }
    for (const [sessionId, batches] of this.#batches) {
      const link = this.#bindings.link(sessionId);
      if (link !== undefined && !link.closed && this.#withheld.has(link)) continue;
      // A delivery held back for a slow client may have lost its lease, and its entry may even be
      // compacted. A resend may be stale too: the original may have reached the client during the
      // attach, and been settled in this turn. The client would then mistake the resend for a new
      // delivery.
      const hasWaited = link !== undefined && this.#hasWaited(link);
      // Checking is wasted on a client that would wait again at once.
      if (hasWaited && this.#withhold(link, this.#readTimes.of(link.tokenHash).pause())) continue;
      if (hasWaited) { for (const batch of batches.all) this.#refundUnsent(batch); }
      for (const batch of batches.all) if (hasWaited || batch.repeats) this.#dropStale(batch);
      if (link === undefined || link.closed) this.#batches.delete(sessionId);
      else if (!this.#sendAll(link, sessionId, batches) && !this.#withheld.has(link)) {
        this.#resumeAfter(this.#slow, link, () => link.flushed());
      }
    }
    this.#caughtUp.clear();
    if (this.#barriers.length === 0) return;
    for (const barrier of this.#barriers.splice(0)) {
      if (this.#isBlocked(barrier)) this.#barriers.push(barrier);
      else barrier.send();
    }
  }

  /**
   * Extends the leases of deliveries that wait for credit or for a repair, because a client cannot
   * extend what it has not received. Call periodically.
   */
  extendWithheld(): void {
    this.#readTimes.sweep();
    if (this.#batches.size === 0 || !this.#shard.leading) return;
    for (const [id, batches] of this.#batches) {
      const link = this.#bindings.link(id);
      if (link === undefined) continue;
      const isWithheld = this.#withheld.has(link);
      for (const batch of batches.all) {
        if (isWithheld || batch.stalledUntilMs > 0) this.#extend(batch);
      }
    }
  }

  #isWaiting(link: ClientLink): boolean {
    return this.#slow.has(link) || this.#withheld.has(link);
  }

  /** Later deliveries do not count, because a busy client may always have some waiting. */
  #isBlocked({ link, epoch, sessionIds }: Barrier): boolean {
    return this.#isWaiting(link) &&
      sessionIds.some((id) => this.#batches.get(id)?.all.some((batch) => batch.precedes(epoch)));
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
      const { next } = batch;
      if (!this.#send(link, batch)) {
        batches.drop(sent);
        // A busy consumer's batch may never end, so the others get the next credit.
        if (batch.next !== next) batches.moveToEnd(batch);
        // Likewise, the other sessions get the next time on the disk.
        if ((sent > 0 || batch.next !== next) && this.#withheld.has(link)) {
          this.#batches.delete(sessionId);
          this.#batches.set(sessionId, batches);
        }
        return false;
      }
      if (batch.stalledUntilMs > 0) {
        isStalled = true;
        this.#notifyIfCorrupt(link, batch);
      } else this.#recycle(batch);
      sent++;
    }
    if (isStalled) batches.drop(sent);
    else this.#batches.delete(sessionId);
    return true;
  }

  /** A draining consumer must not wait for a repair that has failed. */
  #notifyIfCorrupt(link: ClientLink, batch: DeliveryBatch): void {
    const { consumerId, partitionId, next } = batch;
    if (next === batch.count || batch.corruptOffset === batch.offset(next)) return;
    const { machine, repair } = this.#shard;
    const checkpoint = machine.checkpointsOf(partitionId)?.get(batch.offset(next));
    if (
      ![batch.entryIndex(next), checkpoint?.entryIndex ?? 0].some((one) => repair.hasFailedFor(one))
    ) return;
    const offset = batch.corruptOffset = batch.offset(next);
    const notice = { kind: "deliveryCorrupt", consumerId, partitionId, offset } as const;
    link.send(encodePush(notice, this.#shard.id));
  }

  #recycle(batch: DeliveryBatch): void {
    const isKept = this.#empty.length < EMPTY_MAX && batch.count <= EMPTY_COUNT_MAX;
    batch.sibling = undefined;
    if (isKept) this.#empty.push(batch);
  }

  /** Withholds a client's deliveries during a pause. Returns whether there is one. */
  #withhold(link: ClientLink, pause: Promise<void> | undefined): boolean {
    if (pause !== undefined) this.#resumeAfter(this.#withheld, link, () => pause);
    return pause !== undefined;
  }

  /** Keeps a client among the `waiting` until `wait` resolves. */
  #resumeAfter(waiting: Set<ClientLink>, link: ClientLink, wait: () => Promise<void>): void {
    if (waiting.has(link)) return;
    waiting.add(link);
    void wait().then(() => {
      waiting.delete(link);
      this.#caughtUp.add(link);
      this.#shard.wake();
    });
  }

  #extend(batch: DeliveryBatch): void {
    const { sessionId, consumerId, partitionId } = batch;
    const { machine, nowMs } = this.#shard;
    const partition = machine.partition(partitionId);
    let offsets: number[] = [];
    let deliveryCounts: number[] = [];
    const propose = (): void => {
      const operation = SettleOperation.extend;
      const consumer = { sessionId, consumerId, partitionId };
      this.#shard.propose(
        encodeCommand({ kind: "settle", ...consumer, operation, offsets, deliveryCounts }),
      );
      [offsets, deliveryCounts] = [[], []];
    };
    for (let i = batch.next; i < batch.count; i++) {
      const { lease, deliveryCount } = partition?.find(batch.offset(i)) ?? {};
      if (lease === undefined || deliveryCount !== batch.deliveryCount(i)) continue;
      const afterMs = Math.min((lease.endsAtMs - lease.sinceMs) / 3, EXTEND_AFTER_MS_MAX);
      // Later leases are newer, so an idle check does not visit them.
      if (offsets.length === 0 && nowMs - lease.sinceMs < afterMs) return;
      offsets.push(batch.offset(i));
      deliveryCounts.push(deliveryCount);
      if (offsets.length === settleCountMax) propose();
    }
    if (offsets.length > 0) propose();
  }

  /**
   * Releases the deliveries whose leases expired before they were sent, so that they use no
   * attempt.
   */
  #refundUnsent(batch: DeliveryBatch): void {
    const { sessionId, consumerId, partitionId } = batch;
    const partition = this.#shard.machine.partition(partitionId);
    const offsets: number[] = [];
    const deliveryCounts: number[] = [];
    for (let i = batch.next; i < batch.count; i++) {
      if (!partition?.isRefundable(batch.offset(i), batch.deliveryCount(i))) continue;
      offsets.push(batch.offset(i));
      deliveryCounts.push(batch.deliveryCount(i));
    }
    if (offsets.length === 0) return;
    const leases = { sessionId, consumerId, partitionId, offsets, deliveryCounts };
    const operation = SettleOperation.return;
    this.#shard.propose(encodeCommand({ kind: "settle", operation, ...leases }));
  }

  /** Drops the deliveries that have been settled or whose leases have expired. */
  #dropStale(batch: DeliveryBatch): void {
    const { sessionId, consumerId, partitionId } = batch;
    const partition = this.#shard.machine.partition(partitionId);
    const leases = partition?.leases(sessionId, consumerId) ?? [];
    const held = new Map(leases.map((one) => [one.offset, one.deliveryCount]));
    batch.keepUnsent((offset, deliveryCount) => held.get(offset) === deliveryCount);
    batch.repeats = batch.isInLeaseOrder = false;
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
    if (this.#silent.withdraw(link, batch)) return true;
    while (batch.next < batch.count) {
      if (link.waitingBytes > WAITING_BYTES_MAX.deliveries) return false;
      const copier = new MessageCopier(
        this.#shard,
        partitionId,
        this.#readTimes.of(link.tokenHash),
      );
      if (this.#withhold(link, copier.pauseBefore(batch.entryIndex(batch.next)))) return false;
      const firstBytes = this.#sizeOfNext(batch, copier);
      if (firstBytes === undefined) return true;
      const { credit } = link;
      const bytesMax = Math.min(
        credit?.bytesFor(firstBytes) ?? Infinity,
        frameBytesMax - FRAMING_BYTES,
      );
      if (bytesMax === 0) {
        this.#resumeAfter(this.#withheld, link, () => credit!.whenAvailable(firstBytes));
        return false;
      }
      // The frame's buffer is sized for this count, and must not be much larger than the credit.
      const fitting = Math.max(1, Math.floor(bytesMax / (firstBytes + 1)));
      const isLarge = firstBytes >= UNCOPIED_BYTES_MIN;
      const count = isLarge ? 1 : Math.min(batch.count - batch.next, fitting);
      const memory = link.keepsNoFrames && count >= POOLED_COUNT_MIN ? FRAMES.acquire() : undefined;
      const builder = new DeliverBuilder({ shard, term, consumerId, partitionId }, count, memory);
      const first = batch.next;
      const record = isLarge ? copier.addHead(builder, batch.deliveryCount(first)) : undefined;
      if (record === undefined) this.#fill(builder, batch, copier, count, bytesMax);
      else batch.next++;
      if (batch.next > first) {
        this.leaseNotices.sending(link, batch, first);
        link.send(builder.finish(record?.length), record);
      }
      if (memory !== undefined) void link.flushed().then(() => FRAMES.release(memory));
      if (batch.stalledUntilMs > 0) return true;
    }
    if (batch.drained) {
      link.send(encodePush({ kind: "drained", term, consumerId, partitionId }, shard));
    }
    return true;
  }

  /** The size of a batch's next message; `undefined` if it is corrupt. */
  #sizeOfNext(batch: DeliveryBatch, copier: MessageCopier): number | undefined {
    try {
      const { next } = batch;
      return copier.sizeOf(batch.offset(next), batch.entryIndex(next), batch.position(next));
    } catch (error) {
      return void this.#stall(batch, error);
    }
  }

  /** Stalls a batch at a corrupt message. Rethrows any other error. */
  #stall(batch: DeliveryBatch, error: unknown): void {
    if (!this.#shard.reportDamage(error)) throw error;
    batch.stalledUntilMs = this.#shard.nowMs + STALL_MS;
  }

  /** Copies up to `count` messages of a batch into a frame. The first may exceed `bytesMax`. */
  #fill(
    builder: DeliverBuilder,
    batch: DeliveryBatch,
    copier: MessageCopier,
    count: number,
    bytesMax: number,
  ): void {
    const first = batch.next;
    try {
      while (batch.next < first + count && builder.byteLength < FRAME_BYTES_SOFT) {
        const i = batch.next;
        if (i > first && copier.pauseBefore(batch.entryIndex(i)) !== undefined) return;
        const isAdded = copier.add(
          builder,
          batch.offset(i),
          batch.deliveryCount(i),
          batch.entryIndex(i),
          batch.position(i),
          i === first ? Infinity : bytesMax,
        );
        if (!isAdded) return;
        batch.next++;
      }
    } catch (error) {
      this.#stall(batch, error);
    }
  }
}
