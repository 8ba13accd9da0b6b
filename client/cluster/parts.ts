/**
 * The publishers, consumers and workers of a client. A sweep visits only those that are awake, so
 * idle ones cost almost nothing.
 *
 * @module
 */

/**
 * A part of the client with pending requests, such as a publisher, a consumer or a named producer.
 */
export interface ClientPart {
  /** Whether it has pending work, which keeps the process alive. */
  isBusy(): boolean;
  /** Handles timeouts. Runs ten times per second, or rarely while `isDormant`. */
  sweep(nowMs: number): void;
  /**
   * The part sets this when no timeout is pending, and must call `Parts.wake` before one can be
   * again.
   */
  isDormant?: boolean;
  /**
   * Workers only: shuts down gracefully. This is the first step of closing the client, so running
   * jobs can still publish and ack.
   *
   * @param timeoutMs How long until the client abandons the worker; may be `Infinity`.
   */
  shutDown?(timeoutMs: number): Promise<void>;
  /** Waits for pending responses while the client closes. */
  finish(): Promise<void>;
  /** Fails whatever is still pending. */
  abandon(): void;
}

/**
 * One in this many sweeps includes the dormant parts. That removes unused publishers, and turns a
 * missed `wake` into a delay rather than a hang.
 */
const FULL_SWEEP_RATIO = { few: 10, many: 100 } as const;

const FEW_PARTS_MAX = 100;

export class Parts implements Iterable<ClientPart> {
  readonly #all = new Set<ClientPart>();
  /** May include parts that have become dormant since the last sweep. */
  readonly #awake = new Set<ClientPart>();
  /** Checked first, because a consumer that waits for messages usually stays busy. */
  #lastBusy: ClientPart | undefined;
  #sweepCount = 0;

  [Symbol.iterator](): Iterator<ClientPart> {
    return this.#all.values();
  }

  get size(): number {
    return this.#all.size;
  }

  add(part: ClientPart): void {
    this.#all.add(part);
    this.#awake.add(part);
  }

  delete(part: ClientPart): void {
    this.#all.delete(part);
    this.#awake.delete(part);
    if (this.#lastBusy === part) this.#lastBusy = undefined;
  }

  /** Resumes the sweeps of a dormant part. */
  wake(part: ClientPart): void {
    if (!part.isDormant) return;
    part.isDormant = false;
    if (this.#all.has(part)) this.#awake.add(part);
  }

  sweep(nowMs: number): void {
    const ratio = FULL_SWEEP_RATIO[this.#all.size > FEW_PARTS_MAX ? "many" : "few"];
    const isFull = ++this.#sweepCount % ratio === 0;
    if (!isFull && this.#awake.size === 0) return;
    for (const part of [...isFull ? this.#all : this.#awake]) {
      if (isFull || !part.isDormant) part.sweep(nowMs);
      if (part.isDormant) this.#awake.delete(part);
      else if (isFull && this.#all.has(part)) this.#awake.add(part);
    }
  }

  /** Whether any part has pending work. */
  isBusy(): boolean {
    if (this.#lastBusy?.isBusy()) return true;
    for (const part of this.#all) {
      if (!part.isBusy()) continue;
      this.#lastBusy = part;
      return true;
    }
    return false;
  }
}
