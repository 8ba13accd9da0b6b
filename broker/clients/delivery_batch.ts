/**
 * The pending deliveries of one consumer of one partition. Parallel arrays avoid an allocation per
 * delivery, and batches are reused.
 *
 * @module
 */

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
  /** The consumer requested a drain, so a `drained` notice follows these messages. */
  drained = false;
  /** Some deliveries may be resends, so only those that are still leased are sent. */
  repeats = false;
  /** How many deliveries there are; the arrays may be longer. */
  count = 0;
  /** The first delivery that has not been sent. */
  next = 0;
  readonly offset: number[] = [];
  readonly deliveryCount: number[] = [];
  readonly entryIndex: number[] = [];
  readonly position: number[] = [];

  /** Reuses the batch for another consumer. */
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

  add(offset: number, deliveryCount: number, entryIndex: number, position: number): void {
    const at = this.count++;
    this.offset[at] = offset;
    this.deliveryCount[at] = deliveryCount;
    this.entryIndex[at] = entryIndex;
    this.position[at] = position;
  }

  /** Keeps only the unsent deliveries that pass `isKept`. */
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
