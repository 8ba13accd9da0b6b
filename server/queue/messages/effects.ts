/**
 * The side effects of a command, which the broker performs. Deliveries are parallel arrays that
 * every `apply` reuses, so a delivery allocates no object.
 *
 * @module
 */

import type { Consumer } from "./consumer.ts";

/** Identifies a consumer. */
export interface ConsumerRef {
  readonly sessionId: number;
  readonly consumerId: number;
  readonly partitionId: number;
}

/**
 * A poison candidate (see `lifecycle.ts`) that is reserved for a consumer until it has settled
 * everything else. The broker ignores this effect; tests use it to check the dispatch order.
 */
export interface ReservedEffect extends ConsumerRef {
  readonly offset: number;
  /** How many deliveries of the same command came before it. */
  readonly after: number;
}

/** A delivery whose message was canceled. */
export interface CanceledDelivery extends ConsumerRef {
  readonly offset: number;
}

/**
 * Clients to disconnect: those of `user` or, without it, those that connected before authentication
 * was required.
 */
export interface RevokedLogins {
  readonly user?: string;
}

/** A buffer as its readers see it. */
type ReadonlyView<Buffer> = { readonly [Name in keyof Buffer]: Readonly<Buffer[Name]> };

/**
 * The messages handed to consumers by one `apply`, as parallel arrays: delivery `i` is message
 * `position[i]` of the publish command at log index `entryIndex[i]`. The arrays are reused and may
 * be longer than `count`.
 */
export type Deliveries = ReadonlyView<DeliveryBuffer>;

/**
 * What the leader does after an `apply`; followers discard it. After a crash, an effect may be
 * performed twice or never, so all essential state is in the machine.
 */
export type Effects = ReadonlyView<
  Omit<EffectBuffer, "hasClients" | "deliveries" | "clear" | "reserve" | "deliver"> & {
    deliveries: Deliveries;
  }
>;

/** Arrays longer than this are not reused. */
const DELIVERIES_KEPT = 100_000;

class DeliveryBuffer {
  count = 0;
  readonly sessionId: number[] = [];
  readonly consumerId: number[] = [];
  readonly partitionId: number[] = [];
  readonly offset: number[] = [];
  readonly deliveryCount: number[] = [];
  readonly entryIndex: number[] = [];
  readonly position: number[] = [];
}

/** The effects of one `apply`, valid until the next. */
export class EffectBuffer {
  /** Whether there are clients to deliver to. If not, log locations are not looked up. */
  hasClients = true;
  deliveries = new DeliveryBuffer();
  readonly reserved: ReservedEffect[] = [];
  /**
   * Consumers that asked to be notified when no message is ready (`drain`), and for which none is.
   */
  readonly drained: ConsumerRef[] = [];
  /**
   * Sessions that timed out, or lost their producer name to another session. Their clients are
   * notified.
   */
  readonly sessionsEnded: { readonly sessionId: number }[] = [];
  /**
   * Sessions with a consumer of a partition that has moved to another shard. If their clients
   * attach the consumers again, they are relayed there.
   */
  readonly sessionsMoved: { readonly sessionId: number }[] = [];
  /** Consumers whose partition was deleted. Their clients are notified. */
  readonly consumersEnded: ConsumerRef[] = [];
  /** Consumers of a queue that gained partitions. Their clients are notified. */
  readonly queuesGrown: ConsumerRef[] = [];
  /**
   * Consumers that became unresponsive. After a short delay, the leader probes those that have not
   * recovered.
   */
  readonly unresponsive: Readonly<Pick<Consumer, "sessionId" | "isUnresponsive">>[] = [];
  /** Deliveries that were canceled. Their consumers are notified. */
  readonly canceled: CanceledDelivery[] = [];
  /** Consumers of a queue whose `JobSettings` changed. Their clients are notified. */
  readonly jobSettingsChanged: ConsumerRef[] = [];
  /** Consumers of a queue whose `leaseMs` changed. */
  readonly leaseChanged: ConsumerRef[] = [];
  /**
   * Pairs of a partition id and the offset of a job that finished, or `ANY_JOB`. Only for queues
   * with job records.
   */
  readonly jobsEnded: number[] = [];
  /** Partitions that have messages for `Dispatcher.receive`, or were removed. */
  readonly available: number[] = [];
  /** Clients that lost access. Every node disconnects them, not only the leader. */
  readonly loginsEnded: RevokedLogins[] = [];

  clear(): void {
    if (this.deliveries.count > DELIVERIES_KEPT) this.deliveries = new DeliveryBuffer();
    this.deliveries.count = 0;
    // Hot path: reading a length is cheaper than setting it.
    if (this.reserved.length > 0) this.reserved.length = 0;
    if (this.drained.length > 0) this.drained.length = 0;
    if (this.sessionsEnded.length > 0) this.sessionsEnded.length = 0;
    if (this.sessionsMoved.length > 0) this.sessionsMoved.length = 0;
    if (this.consumersEnded.length > 0) this.consumersEnded.length = 0;
    if (this.queuesGrown.length > 0) this.queuesGrown.length = 0;
    if (this.unresponsive.length > 0) this.unresponsive.length = 0;
    if (this.canceled.length > 0) this.canceled.length = 0;
    if (this.jobSettingsChanged.length > 0) this.jobSettingsChanged.length = 0;
    if (this.leaseChanged.length > 0) this.leaseChanged.length = 0;
    if (this.jobsEnded.length > 0) this.jobsEnded.length = 0;
    if (this.available.length > 0) this.available.length = 0;
    if (this.loginsEnded.length > 0) this.loginsEnded.length = 0;
  }

  /** Records a reserved poison candidate. */
  reserve({ sessionId, consumerId, partitionId }: Consumer, offset: number): void {
    const after = this.deliveries.count;
    this.reserved.push({ sessionId, consumerId, partitionId, offset, after });
  }

  deliver(
    consumer: Consumer,
    offset: number,
    deliveryCount: number,
    entryIndex: number,
    position: number,
  ): void {
    const deliveries = this.deliveries;
    const at = deliveries.count++;
    deliveries.sessionId[at] = consumer.sessionId;
    deliveries.consumerId[at] = consumer.consumerId;
    deliveries.partitionId[at] = consumer.partitionId;
    deliveries.offset[at] = offset;
    deliveries.deliveryCount[at] = deliveryCount;
    deliveries.entryIndex[at] = entryIndex;
    deliveries.position[at] = position;
  }
}
