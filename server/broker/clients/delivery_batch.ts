/**
 * The pending deliveries of one consumer of one partition. One flat array avoids an allocation per
 * delivery, and batches are reused.
 *
 * @module
 */

/** The numbers per delivery: those of `ReceivedMessage`, in that order, and its epoch. */
const FIELDS = 5;

/** Deliveries in the order in which they are sent. */
export class DeliveryBatch {
  sessionId = 0;
  consumerId = 0;
  partitionId = 0;
  /** The consumer requested a drain, so a `drained` notice follows these messages. */
  drained = false;
  /** Some deliveries may be resends, so only those that are still leased are sent. */
  repeats = false;
  /** No lease ends before the first one. Resends and extensions break that order. */
  isInLeaseOrder = true;
  /** If the next message is in a corrupt segment, the log time of the next attempt. Otherwise 0. */
  stalledUntilMs = 0;
  /** The offset at which the consumer was last notified of a failed repair, or -1. */
  corruptOffset = -1;
  /** How many deliveries there are; the array may be longer. */
  count = 0;
  /** The first delivery that has not been sent. */
  next = 0;
  /** The batch of another of the session's consumers of this partition. */
  sibling: DeliveryBatch | undefined = undefined;
  readonly #fields: number[] = [];

  /** Reuses the batch for another consumer. */
  reset(sessionId: number, consumerId: number, partitionId: number): void {
    this.sessionId = sessionId;
    this.consumerId = consumerId;
    this.partitionId = partitionId;
    this.drained = false;
    this.repeats = false;
    this.isInLeaseOrder = true;
    this.corruptOffset = -1;
    this.count = 0;
    this.next = 0;
  }

  isFor(sessionId: number, consumerId: number, partitionId: number): boolean {
    return this.sessionId === sessionId && this.consumerId === consumerId &&
      this.partitionId === partitionId;
  }

  /** @param epoch The number of barriers that precede the delivery. */
  add(
    offset: number,
    deliveryCount: number,
    entryIndex: number,
    position: number,
    epoch = 0,
  ): void {
    const fields = this.#fields;
    const at = FIELDS * this.count++;
    fields[at] = offset;
    fields[at + 1] = deliveryCount;
    fields[at + 2] = entryIndex;
    fields[at + 3] = position;
    fields[at + 4] = epoch;
  }

  offset(i: number): number {
    return this.#fields[FIELDS * i]!;
  }

  deliveryCount(i: number): number {
    return this.#fields[FIELDS * i + 1]!;
  }

  entryIndex(i: number): number {
    return this.#fields[FIELDS * i + 2]!;
  }

  position(i: number): number {
    return this.#fields[FIELDS * i + 3]!;
  }

  epoch(i: number): number {
    return this.#fields[FIELDS * i + 4]!;
  }

  /** Whether it has something to send before the barrier that ends an epoch. */
  precedes(epoch: number): boolean {
    return this.drained || this.next < this.count && this.epoch(this.next) <= epoch;
  }

  /** Keeps only the unsent deliveries that pass `isKept`. */
  keepUnsent(isKept: (offset: number, deliveryCount: number) => boolean): void {
    const { next, count } = this;
    this.next = 0;
    this.count = 0;
    for (let i = next; i < count; i++) {
      if (!isKept(this.offset(i), this.deliveryCount(i))) continue;
      this.add(
        this.offset(i),
        this.deliveryCount(i),
        this.entryIndex(i),
        this.position(i),
        this.epoch(i),
      );
    }
  }
}

/** The batches of one session, in the order of their turns. */
export class SessionBatches {
  readonly all: DeliveryBatch[] = [];
  /** The newest batch of each partition. Its siblings are the others. */
  readonly #byPartition = new Map<number, DeliveryBatch>();

  find(consumerId: number, partitionId: number): DeliveryBatch | undefined {
    let batch = this.#byPartition.get(partitionId);
    while (batch !== undefined && batch.consumerId !== consumerId) batch = batch.sibling;
    return batch;
  }

  add(batch: DeliveryBatch): void {
    batch.sibling = this.#byPartition.get(batch.partitionId);
    this.#byPartition.set(batch.partitionId, batch);
    this.all.push(batch);
  }

  moveToEnd(batch: DeliveryBatch): void {
    this.all.push(...this.all.splice(this.all.indexOf(batch), 1));
  }

  /** Removes the first `count` batches, except those that are stalled. */
  drop(count: number): void {
    if (count === 0) return;
    this.#byPartition.clear();
    for (const [i, batch] of this.all.splice(0).entries()) {
      if (i >= count || batch.stalledUntilMs > 0) this.add(batch);
    }
  }
}
