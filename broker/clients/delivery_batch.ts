/**
 * The deliveries that one consumer of one partition is about to be sent. They are kept in parallel arrays, which cost
 * no object for each delivery, and are used again for other consumers.
 *
 * @module
 */

/** One delivery of a consumer. */
export interface Delivered {
  readonly offset: number;
  readonly deliveryCount: number;
  readonly entryIndex: number;
  readonly position: number;
}

/** Deliveries in the order in which they are sent. */
export class DeliveryBatch {
  sessionId = 0;
  consumerId = 0;
  partitionId = 0;
  /** The consumer asked to drain, and gets word after these messages that no more are ready. */
  drained = false;
  /** Some deliveries may have been sent before: only those are sent that the consumer still holds. */
  repeats = false;
  /** How many deliveries there are; the arrays may be longer. */
  count = 0;
  /** The first delivery that has not been sent. */
  next = 0;
  readonly offset: number[] = [];
  readonly deliveryCount: number[] = [];
  readonly entryIndex: number[] = [];
  readonly position: number[] = [];

  /** Begins anew, for another consumer. */
  reset(sessionId: number, consumerId: number, partitionId: number): void {
    this.sessionId = sessionId;
    this.consumerId = consumerId;
    this.partitionId = partitionId;
    this.drained = false;
    this.repeats = false;
    this.count = 0;
    this.next = 0;
  }

  isFor(sessionId: number, consumerId: number, partitionId: number): boolean {
    return this.sessionId === sessionId && this.consumerId === consumerId &&
      this.partitionId === partitionId;
  }

  /** Adds a delivery at the end. */
  add(offset: number, deliveryCount: number, entryIndex: number, position: number): void {
    const at = this.count++;
    this.offset[at] = offset;
    this.deliveryCount[at] = deliveryCount;
    this.entryIndex[at] = entryIndex;
    this.position[at] = position;
  }

  /** Drops deliveries that have not been sent. */
  keepUnsent(isKept: (offset: number, deliveryCount: number) => boolean): void {
    const { offset, deliveryCount, entryIndex, position, next, count } = this;
    this.next = 0;
    this.count = 0;
    for (let i = next; i < count; i++) {
      if (!isKept(offset[i]!, deliveryCount[i]!)) continue;
      this.add(offset[i]!, deliveryCount[i]!, entryIndex[i]!, position[i]!);
    }
  }
}
