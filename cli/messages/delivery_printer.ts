/**
 * Prints deliveries, and settles each only after its bytes are written, so that a message that was
 * not printed is requeued.
 *
 * Deliveries that arrive during a write are batched into the next one. A busy queue gets large
 * writes, and a slow one is printed immediately.
 *
 * @module
 */

import { concat } from "../terminal/std.ts";

export interface DeliveryPrinterOptions<D> {
  /** Returns the bytes of a delivery, including its line ending. */
  format(delivery: D): readonly Uint8Array[];
  /** Writes all of the bytes. */
  write(bytes: Uint8Array): Promise<void>;
  /** Acks, nacks or rejects a written message. `undefined` leaves messages unsettled. */
  readonly settle?: ((delivery: D) => Promise<unknown>) | undefined;
  /** Called when settling fails, which means that the message may be redelivered. */
  onSettleFailed?(error: unknown): void;
}

export class DeliveryPrinter<D> {
  readonly #options: DeliveryPrinterOptions<D>;
  #waiting: D[] = [];
  #run: Promise<void> | undefined;
  #settling = new Set<Promise<unknown>>();
  #failure: { readonly error: unknown } | undefined;
  readonly #broken = Promise.withResolvers<void>();
  /** Resolves when a write fails. Nothing more is printed, and `finish()` throws the error. */
  readonly broken: Promise<void> = this.#broken.promise;
  /** The number of deliveries written. */
  written = 0;

  constructor(options: DeliveryPrinterOptions<D>) {
    this.#options = options;
  }

  /** The number of written deliveries that are still being settled. */
  get settling(): number {
    return this.#settling.size;
  }

  /** Queues a delivery for printing. Does nothing after a write error. */
  print(delivery: D): void {
    if (this.#failure !== undefined) return;
    this.#waiting.push(delivery);
    this.#run ??= this.#writeAll();
  }

  /** Waits until all deliveries are written and settled. Rethrows a write error. */
  async finish(): Promise<void> {
    await this.#run;
    await Promise.all(this.#settling);
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  async #writeAll(): Promise<void> {
    // Wait one event loop turn, so that deliveries that arrived together share a write.
    await new Promise<void>((resolve) => setTimeout(resolve, 0));
    while (this.#waiting.length > 0 && this.#failure === undefined) {
      const batch = this.#waiting;
      this.#waiting = [];
      try {
        await this.#options.write(
          concat(batch.flatMap((delivery) => this.#options.format(delivery))),
        );
      } catch (error) {
        this.#failure = { error };
        this.#broken.resolve();
        return;
      }
      this.written += batch.length;
      const { settle } = this.#options;
      if (settle !== undefined) { for (const delivery of batch) this.#settle(settle(delivery)); }
    }
    this.#run = undefined;
  }

  #settle(result: Promise<unknown>): void {
    const settling = result.then(
      () => void this.#settling.delete(settling),
      (error) => {
        this.#settling.delete(settling);
        this.#options.onSettleFailed?.(error);
      },
    );
    this.#settling.add(settling);
  }
}
