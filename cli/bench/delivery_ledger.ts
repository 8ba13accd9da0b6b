/**
 * Tracks every message of a run from publish to ack, and reports losses and duplicates. It uses
 * only what a client can observe.
 *
 * @module
 */

/** How far the publish of a message has progressed. It never moves backward. */
const Stage = { none: 0, published: 1, confirmed: 2 } as const;

export interface Verdict {
  /** Messages passed to the client. */
  readonly published: number;
  /** Messages that the cluster confirmed as durable. */
  readonly confirmed: number;
  /** Distinct messages delivered. */
  readonly delivered: number;
  /** Repeat deliveries of unacked messages, which are allowed. */
  readonly redelivered: number;
  /** Distinct messages with a confirmed ack. */
  readonly acked: number;
  /** Confirmed, but never delivered: must be 0. */
  readonly lost: number;
  /** Delivered again after its ack was confirmed: must be 0. */
  readonly duplicated: number;
  /** Delivered with the wrong body, or never published: must be 0. */
  readonly corrupted: number;
  /** True if the run completed and no guarantee was violated. */
  readonly ok: boolean;
}

/** Tracks messages numbered from 0. */
export class DeliveryLedger {
  /** The expected number of messages, if known. */
  readonly #count: number | undefined;
  #stages: Uint8Array;
  /** Delivery count per message, capped at 255. */
  #deliveries: Uint8Array;
  #acked: Uint8Array;
  readonly #totals = { published: 0, confirmed: 0, delivered: 0, redelivered: 0, acked: 0 };
  #duplicated = 0;
  #corrupted = 0;

  constructor(count?: number) {
    this.#count = count;
    const size = count ?? 1_024;
    this.#stages = new Uint8Array(size);
    this.#deliveries = new Uint8Array(size);
    this.#acked = new Uint8Array(size);
  }

  /** Messages confirmed as durable so far. */
  get confirmed(): number {
    return this.#totals.confirmed;
  }

  /** Distinct messages with a confirmed ack. */
  get acked(): number {
    return this.#totals.acked;
  }

  /** Records that a message was passed to the client. */
  publish(number: number): void {
    if (this.#count === undefined && number >= this.#stages.length) this.#grow(number + 1);
    if (this.#stages[number] !== Stage.none) {
      throw new TypeError(`Cannot publish message ${number} as it was published before`);
    }
    this.#stages[number] = Stage.published;
    this.#totals.published++;
  }

  /** Records a publish confirmation. */
  confirm(number: number): void {
    this.#stages[number] = Stage.confirmed;
    this.#totals.confirmed++;
  }

  deliver(number: number, intact: boolean): void {
    if (!Number.isSafeInteger(number) || number < 0 || number >= this.#stages.length) {
      this.#corrupted++;
      return;
    }
    if (!intact || this.#stages[number] === Stage.none) this.#corrupted++;
    if (this.#acked[number] === 1) {
      this.#duplicated++;
    } else if (this.#deliveries[number]! > 0) {
      this.#totals.redelivered++;
    } else {
      this.#totals.delivered++;
    }
    if (this.#deliveries[number]! < 255) this.#deliveries[number]!++;
  }

  /** Records a confirmed ack. */
  ack(number: number): void {
    if (this.#acked[number] === 1) return;
    this.#acked[number] = 1;
    this.#totals.acked++;
  }

  /** True once every message is confirmed and acked. */
  get complete(): boolean {
    const count = this.#count ?? this.#totals.published;
    return this.confirmed === count && this.acked >= count;
  }

  verdict(): Verdict {
    let lost = 0;
    for (let number = 0; number < this.#stages.length; number++) {
      if (this.#stages[number] === Stage.confirmed && this.#deliveries[number] === 0) lost++;
    }
    return {
      ...this.#totals,
      lost,
      duplicated: this.#duplicated,
      corrupted: this.#corrupted,
      ok: this.complete && lost === 0 && this.#duplicated === 0 && this.#corrupted === 0,
    };
  }

  #grow(size: number): void {
    this.#stages = larger(this.#stages, size);
    this.#deliveries = larger(this.#deliveries, size);
    this.#acked = larger(this.#acked, size);
  }
}

/** Returns a larger copy. The size at least doubles, so that resizing is rare. */
function larger(bytes: Uint8Array, size: number): Uint8Array {
  const copy = new Uint8Array(Math.max(size, bytes.length * 2));
  copy.set(bytes);
  return copy;
}
