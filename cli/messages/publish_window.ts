/**
 * Publishes a stream of messages with a bounded number in flight.
 *
 * @module
 */

/** Limits on messages that are published but not yet confirmed. */
export interface WindowLimits {
  readonly messagesMax: number;
  readonly bytesMax: number;
}

export interface PublishFailure<Message> {
  readonly message: Message;
  /** The position of the message, starting at 1. */
  readonly number: number;
  readonly error: unknown;
}

/** Publishes messages and counts the outcomes. */
export class PublishWindow<Message extends { readonly body: Uint8Array }, Receipt> {
  readonly #publish: (message: Message) => Promise<Receipt>;
  readonly #onConfirmed: (number: number, receipt: Receipt) => void;
  readonly #limits: WindowLimits;
  #inFlight = 0;
  #bytesInFlight = 0;
  #waiter: (() => void) | undefined;
  readonly #failing = Promise.withResolvers<void>();
  /** Resolves at the first failure. */
  readonly failing: Promise<void> = this.#failing.promise;
  /** Messages passed to `add()`. */
  published = 0;
  /** Messages the server has confirmed. */
  confirmed = 0;
  /** Total body size of the confirmed messages. */
  confirmedBytes = 0;
  /** Messages that were rejected or whose outcome is unknown. */
  failed = 0;
  /** The failure with the lowest message number so far. */
  firstFailure: PublishFailure<Message> | undefined;

  constructor(
    publish: (message: Message) => Promise<Receipt>,
    limits: WindowLimits,
    onConfirmed: (number: number, receipt: Receipt) => void = () => {},
  ) {
    this.#publish = publish;
    this.#limits = limits;
    this.#onConfirmed = onConfirmed;
  }

  /**
   * Publishes a message, which must not be modified until it is confirmed. If the window is full,
   * returns a promise that resolves when the next message may be added.
   */
  add(message: Message): Promise<void> | undefined {
    const { body } = message;
    const number = ++this.published;
    this.#inFlight++;
    this.#bytesInFlight += body.length;
    this.#publish(message).then(
      (receipt) => {
        this.confirmed++;
        this.confirmedBytes += body.length;
        this.#onConfirmed(number, receipt);
        this.#release(body.length);
      },
      (error) => {
        this.failed++;
        if (this.firstFailure === undefined || number < this.firstFailure.number) {
          this.firstFailure = { message, number, error };
        }
        this.#failing.resolve();
        this.#release(body.length);
      },
    );
    const { messagesMax, bytesMax } = this.#limits;
    if (this.#inFlight < messagesMax && this.#bytesInFlight < bytesMax) return undefined;
    return this.#wait();
  }

  /** Waits until every message is confirmed or has failed. */
  async drained(): Promise<void> {
    while (this.#inFlight > 0) await this.#wait();
  }

  #wait(): Promise<void> {
    return new Promise((resolve) => this.#waiter = resolve);
  }

  #release(bytes: number): void {
    this.#inFlight--;
    this.#bytesInFlight -= bytes;
    const { messagesMax, bytesMax } = this.#limits;
    // Resume only when the window is half empty. Refilling it one message at a time would produce
    // tiny batches.
    if (this.#inFlight > messagesMax / 2 || this.#bytesInFlight > bytesMax / 2) return;
    this.#waiter?.();
    this.#waiter = undefined;
  }
}
