/**
 * Consumes one partition: the consumer's lifecycle, and its reaction to session events and pushes.
 * `Attachment` registers it in the cluster, and `PartitionLeases` tracks and settles its messages.
 *
 * If the session has expired, all leases are lost and the consumer reattaches under a new id.
 *
 * @module
 */

import { ErrorCode, isFromFormerLeader, type PushOf, type ReplyTo } from "../../lib/wire/mod.ts";
import type { Connection } from "../cluster/connection.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { PartitionLocation } from "../cluster/partitions.ts";
import { ClientClosedError, FlowMQError, LeaseExpiredError } from "../common/errors.ts";
import {
  Attachment,
  type AttachmentOwner,
  type AttachOptions,
  type ConsumerChange,
  type ConsumerShare,
  type ConsumerState,
} from "./attachment.ts";
import type { LeaseWatchingRuntime } from "./lease_holder.ts";
import {
  asQueueError,
  type LeaseEnd,
  type LeaseEvents,
  type LeaseOptions,
  type LeaseOwner,
  PartitionLeases,
} from "./partition_leases.ts";

/** Callbacks from a partition consumer to the queue consumer. */
export interface PartitionConsumerEvents extends LeaseEvents {
  /** Called when the partition has no more ready messages. */
  drained(consumer: PartitionConsumer): void;
  /**
   * Called when the consumer has lost its leases. Those messages are ready again, which cancels an
   * earlier `drained`.
   */
  returned(consumer: PartitionConsumer): void;
  /** Called when the partition can no longer be consumed, for example because it was deleted. */
  failed(consumer: PartitionConsumer, error: FlowMQError): void;
  /** Called when the next message is corrupt. Deliveries resume if it is repaired or removed. */
  corrupt?(consumer: PartitionConsumer, error: FlowMQError): void;
  /** Called when partitions were added to the queue. */
  grown(partitionCount: number): void;
  /** Called when the cluster has confirmed an attach. */
  attached?(): void;
}

export class PartitionConsumer implements AttachmentOwner, LeaseOwner {
  readonly leases: PartitionLeases;
  readonly #attachment: Attachment;
  readonly #events: PartitionConsumerEvents;
  #state: ConsumerState = "open";
  readonly #onClosed: (() => void)[] = [];

  /** The consumer attaches as soon as its session is ready. */
  constructor(
    core: ClientCore,
    partition: PartitionLocation,
    options: AttachOptions & LeaseOptions,
    events: PartitionConsumerEvents,
  ) {
    this.#events = events;
    this.#attachment = new Attachment(core, partition, options, this);
    this.leases = new PartitionLeases(core, this.#attachment, options, this, events);
    this.#attachment.session.add(this);
    const { renewer, renewer: { extendForMs } } = options;
    // An owner without `restored`, such as a reply queue, never claims a delivery and runs no jobs.
    if (extendForMs === 0 || events.restored === undefined) return;
    (core.runtime as LeaseWatchingRuntime).watchLeases?.({
      queue: partition.queue,
      leaseMs: () => renewer.leaseMs,
      extendForMs,
      held: this.leases.held,
      isClosed: () => this.leases.isClosed,
      setLeaseMs: (leaseMs = options.leaseMs) => {
        this.#attachment.setLeaseMs(leaseMs);
        if (!this.leases.isClosed) this.#attachment.reattach();
      },
    });
  }

  get partition(): PartitionLocation {
    return this.#attachment.partition;
  }

  get state(): ConsumerState {
    return this.#state;
  }

  /** False while the shard has no leader or the leader is unreachable. */
  get isConnected(): boolean {
    return this.#attachment.session.connection !== undefined;
  }

  /** Reattaches with a new share of the prefetch. */
  setShare(share: ConsumerShare): void {
    this.leases.adjust(share);
    this.#attachment.setShare(share);
    if (this.#state === "open") this.#attachment.reattach();
  }

  /**
   * Like `setShare()`, but without listing the leases, so its cost does not depend on their number.
   * The share outlasts a failure, but the change is not retried: an attach follows, and resends the
   * deliveries that are still leased.
   *
   * @param flush Whether to wait for all deliveries that were sent before the response.
   * @returns `undefined` after a failure.
   */
  control(
    share: ConsumerShare,
    change: ConsumerChange,
    flush: boolean,
  ): Promise<ReplyTo<"controlConsumer"> | undefined> {
    this.leases.adjust(share, change);
    this.#attachment.setShare(share);
    return this.#attachment.control(change, flush);
  }

  /** Runs ten times per second. */
  sweep(nowMs: number): void {
    this.leases.sweep(nowMs);
  }

  /**
   * Waits for all pending acks, then detaches. Resolves when the cluster confirms or the session
   * expires.
   */
  close(end?: LeaseEnd): Promise<void> {
    if (this.#state === "closed") return Promise.resolve();
    this.leases.end ??= end;
    const closed = new Promise<void>((resolve) => this.#onClosed.push(resolve));
    if (this.#state !== "closing") {
      this.leases.settler.seal();
      this.#state = "closing";
      this.detachIfSettled();
    }
    return closed;
  }

  /**
   * Stops receiving messages, and closes once all leased messages are settled. Resolves when
   * closed.
   */
  linger(): Promise<void> {
    if (this.#state === "open") {
      this.#state = "lingering";
      if (this.leases.held.size === 0) return this.close();
      // Reattach with a prefetch of 1, so that nothing more is delivered while the consumer has a
      // lease.
      this.#attachment.reattach();
    }
    if (this.#state === "closed") return Promise.resolve();
    return new Promise((resolve) => this.#onClosed.push(resolve));
  }

  /** Ends the consumer without notifying the cluster, because the client is closing. */
  abandon(): void {
    this.leases.settler.fail((_offset, maybeApplied) => new ClientClosedError({ maybeApplied }));
    this.finish();
  }

  closeIfLingeringDone(): void {
    if (this.#state === "lingering" && this.leases.held.size === 0) void this.close();
  }

  detachIfSettled(): void {
    if (this.#state === "closing" && this.leases.isSettled) this.#attachment.detach();
  }

  attaching(): void {
    // Nothing to do yet: deliveries arrive on a connection only after the session is attached
    // there.
  }

  ready(): void {
    const connection = this.#attachment.session.connection!;
    this.#attachment.ready(connection);
    this.#keepContact();
    this.leases.jobs.resend();
    // Settles are checked against the leases in the log, so they need not wait for the attach
    // response.
    this.leases.settler.resend(connection);
    this.detachIfSettled();
  }

  down(): void {
    // Nothing to do: unconfirmed batches are resent when the session is ready.
  }

  sessionExpired(error: FlowMQError): void {
    this.#loseLeases(error);
    if (this.#state !== "open") this.finish();
    else void this.#attachment.verifyPartition();
  }

  denied(error: FlowMQError): void {
    this.fail(error);
  }

  clusterReplaced(error: FlowMQError): void {
    this.fail(error);
  }

  consumerLost(error: FlowMQError): void {
    this.#loseLeases(error);
    if (this.#state === "open") this.ready();
    else this.finish();
  }

  delivered(connection: Connection, payload: Uint8Array): void {
    // Drop messages from a connection that another has replaced. They are resent on the new one,
    // and may already be acked. Keep those that arrive before the reattach: if their leases expire,
    // they are not resent, and only this client can have their attempts refunded.
    const { lastConnection } = this.#attachment.session;
    if (lastConnection !== connection) return this.leases.window?.arrived();
    // Drop messages from a leader that was paused and deposed, because it does not know about later
    // acks.
    if (isFromFormerLeader(payload, this.#attachment.session.term)) return;
    // A delivery under a prefetch of 1 proves that the consumer has no other lease, so close now,
    // which releases the message. Messages sent before the prefetch changed prove nothing, and are
    // released later.
    if (this.#state === "lingering" && this.#attachment.isFlushed(connection)) void this.close();
    if (this.#state === "lingering") this.leases.receiveSurplus(payload);
    else if (this.#state === "open") this.leases.receive(payload);
  }

  drained(connection: Connection, { partitionId, term }: PushOf<"drained">): void {
    if (this.#attachment.session.connection !== connection) return;
    if (partitionId !== this.partition.partitionId || term < this.#attachment.session.term) return;
    this.#events.drained(this);
  }

  grown({ partitionId, partitionCount }: PushOf<"queueGrown">): void {
    if (partitionId === this.partition.partitionId) this.#events.grown(partitionCount);
  }

  noticed(notice: PushOf<"jobNotice">): void {
    if (notice.partitionId === this.partition.partitionId) this.leases.noticed(notice);
  }

  leasesNoticed(notice: PushOf<"leaseNotice">): void {
    if (notice.partitionId !== this.partition.partitionId) return;
    this.leases.proofs.noticed(notice);
    if (notice.leaseMs !== undefined) this.#attachment.followLease(notice.leaseMs);
    this.#keepContact();
  }

  /**
   * Starts the probes that lease proofs need. An owner without `restored` never claims a delivery,
   * so it needs no proofs.
   */
  #keepContact(): void {
    const { session } = this.#attachment;
    session.eventLoop.noteLease(this.leases.proofs.durationMs);
    if (this.#events.restored === undefined) return;
    session.keepContact(this.leases.proofs.probeIntervalMs);
  }

  canceled({ partitionId, offset }: PushOf<"jobCanceled">): void {
    if (partitionId === this.partition.partitionId) this.leases.canceled(offset);
  }

  corrupt({ partitionId, offset }: PushOf<"deliveryCorrupt">): void {
    if (partitionId !== this.partition.partitionId || this.#state !== "open") return;
    const { queue, number } = this.partition;
    const message = `Cannot read message ${queue}/${number}/${offset}: its log file is corrupt, ` +
      "and no reachable node has an intact copy. For the fix, run flowmq explain on the queue";
    this.#events.corrupt?.(this, new FlowMQError(message, { code: ErrorCode.messageCorrupt }));
  }

  ended({ partitionId, reason }: PushOf<"consumerEnded">): void {
    if (partitionId !== this.partition.partitionId) return;
    this.fail(
      new FlowMQError(`The partition no longer exists: ${reason}`, {
        code: ErrorCode.partitionNotFound,
      }),
    );
  }

  attached(): void {
    this.#events.attached?.();
  }

  /** Handles a permanent failure of the partition. */
  fail(error: FlowMQError): void {
    if (this.#state === "closed") return;
    const isEndedByUser = this.#state === "closing";
    this.#loseLeases(error);
    this.finish();
    if (!isEndedByUser) this.#events.failed(this, asQueueError(this.partition.queue, error));
  }

  /** Cleans up once the consumer is no longer attached. */
  finish(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    const { queue, number } = this.partition;
    this.leases.settler.fail((offset) => new LeaseExpiredError(queue, number, offset));
    this.#attachment.dispose();
    this.leases.restore();
    for (const resolve of this.#onClosed.splice(0)) resolve();
  }

  /** Starts a new incarnation. The messages that were leased are redelivered. */
  #loseLeases(cause: FlowMQError): void {
    this.leases.startIncarnation();
    this.#attachment.retireId();
    if (this.#state === "open") this.#events.returned(this);
    const { queue, number } = this.partition;
    this.leases.settler.fail((offset, maybeApplied) =>
      new LeaseExpiredError(queue, number, offset, { maybeApplied, cause })
    );
  }
}
