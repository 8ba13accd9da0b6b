/**
 * The history checker for tests with real processes. Publishers and consumers record what they
 * observe, and the checker verifies that it is allowed. Each body contains its publisher and
 * sequence number, so every delivery can be traced.
 *
 * Invariants:
 *
 * - a confirmed message is delivered, and is not redelivered after its ack was confirmed;
 * - every delivered message was published, was not rejected, and has an unchanged body;
 * - a message's receipt and deliveries have the same position, and no other message has it;
 * - a publisher's messages are stored in publish order;
 * - a consumer gets first deliveries in partition order.
 *
 * The order and fairness of deliveries across consumers are not checked.
 *
 * @module
 */

/** The position of a message. */
export interface MessagePosition {
  readonly partition: number;
  readonly offset: number;
}

/** The fields of a delivery that are checked. */
export interface SeenDelivery extends MessagePosition {
  readonly deliveryCount: number;
  readonly body: string;
}

export interface Totals {
  readonly published: number;
  readonly confirmed: number;
  /** Publishes that failed. */
  readonly unconfirmed: number;
  /** Distinct messages that were delivered. */
  readonly delivered: number;
  /** Deliveries after a message's first, even if the first was not observed. */
  readonly redelivered: number;
  readonly acked: number;
  readonly ackFailures: number;
}

/** Maximum number of violations to report. */
const violationsMax = 20;
/** Shorter gaps between confirmations are not recorded. */
const gapMsMin = 20;

/** Packs two numbers into one map key: partition and offset, or publisher and message. */
const stride = 2 ** 40;

function placeKey({ partition, offset }: MessagePosition): number {
  return partition * stride + offset;
}

function formatPlace(key: number): string {
  return `offset ${key % stride} of partition ${Math.floor(key / stride)}`;
}

function formatName(key: number): string {
  return `${Math.floor(key / stride)}:${key % stride}`;
}

/** The outcome of a publish. */
type Fate = "pending" | "confirmed" | "unknown" | "refused";

/** The recorded outcome of one message. */
interface MessageJson {
  fate: Fate;
  /** Its packed partition and offset, from the receipt or the first delivery. */
  place: number | undefined;
  deliveries: number;
  isAcked: boolean;
}

/** The history of a run. */
export class History {
  readonly #messages: MessageJson[][] = [];
  /** Messages by position. */
  readonly #owners = new Map<number, number>();
  /** The size of every body, in bytes. */
  readonly bodyBytes: number;
  readonly #violations: string[] = [];
  #violationCount = 0;
  #consumers = 0;
  #published = 0;
  #confirmed = 0;
  #unconfirmed = 0;
  #delivered = 0;
  #redelivered = 0;
  #acked = 0;
  #ackFailures = 0;
  #lastConfirmationMs: number | undefined;
  readonly #gaps: { readonly startMs: number; readonly endMs: number }[] = [];
  /** The first publish or ack error, for failure messages. */
  firstError: unknown;

  /** `bodyBytes` is the size of every body, and must fit the name of a message. */
  constructor(bodyBytes = 256) {
    this.bodyBytes = bodyBytes;
  }

  /** Adds a publisher. */
  publisher(): PublisherLog {
    return new PublisherLog(this, this.#messages.push([]) - 1);
  }

  /** Adds a consumer. */
  consumer(): ConsumerLog {
    return new ConsumerLog(this, ++this.#consumers);
  }

  get totals(): Totals {
    return {
      published: this.#published,
      confirmed: this.#confirmed,
      unconfirmed: this.#unconfirmed,
      delivered: this.#delivered,
      redelivered: this.#redelivered,
      acked: this.#acked,
      ackFailures: this.#ackFailures,
    };
  }

  /** The number of confirmed messages that have not been delivered. */
  get lost(): number {
    return this.#messages.flat()
      .filter(({ fate, deliveries }) => fate === "confirmed" && deliveries === 0).length;
  }

  /** Whether every publish has a response, and every confirmed message is acked. */
  get isComplete(): boolean {
    return this.#published === this.#confirmed + this.#unconfirmed &&
      this.#acked >= this.#confirmed;
  }

  /** The longest time without a confirmation that ended after `sinceMs`, in milliseconds. */
  longestGapMs(sinceMs = 0): number {
    let longest = 0;
    for (const { startMs, endMs } of this.#gaps) {
      if (endMs > sinceMs) longest = Math.max(longest, endMs - startMs);
    }
    return longest;
  }

  /** @returns A description of each violation. */
  check(): string[] {
    for (const [publisher, messages] of this.#messages.entries()) {
      const last = new Map<number, number>();
      for (const [number, message] of messages.entries()) {
        const name = `message ${publisher}:${number}`;
        if (message.fate === "confirmed" && message.deliveries === 0) {
          this.violation(`${name} was confirmed at ${formatPlace(message.place!)} and never came`);
        }
        if (message.place === undefined) continue;
        const partition = Math.floor(message.place / stride);
        const before = last.get(partition) ?? -1;
        if (message.place <= before) {
          this.violation(
            `${name} is at ${formatPlace(message.place)}, before one that was published earlier`,
          );
        }
        last.set(partition, message.place);
      }
    }
    const more = this.#violationCount - this.#violations.length;
    return more > 0 ? [...this.#violations, `and ${more} more`] : [...this.#violations];
  }

  /** A one-line summary. */
  summary(): string {
    const { published, confirmed, delivered, redelivered, acked } = this.totals;
    const gapMs = Math.round(this.longestGapMs());
    return `${published} published, ${confirmed} confirmed, ${delivered} delivered ` +
      `(${redelivered} again), ${acked} acked; longest publish pause ` +
      (gapMs === 0 ? `below ${gapMsMin} ms` : `${gapMs} ms`);
  }

  /** Records a violation. */
  violation(text: string): void {
    this.#violationCount++;
    if (this.#violations.length < violationsMax) this.#violations.push(text);
  }

  /** Records that a publisher passed a message to its client. @returns The message's number. */
  publish(publisher: number): number {
    this.#published++;
    const message: MessageJson = {
      fate: "pending",
      place: undefined,
      deliveries: 0,
      isAcked: false,
    };
    return this.#messages[publisher]!.push(message) - 1;
  }

  /** Records a receipt. */
  confirm(publisher: number, number: number, place: MessagePosition): void {
    const now = performance.now();
    const before = this.#lastConfirmationMs;
    if (before !== undefined && now - before > gapMsMin) {
      this.#gaps.push({ startMs: before, endMs: now });
    }
    this.#lastConfirmationMs = now;
    this.#confirmed++;
    const message = this.#messages[publisher]![number]!;
    if (message.fate !== "pending") {
      this.violation(`message ${publisher}:${number} was confirmed twice`);
    }
    message.fate = "confirmed";
    this.#locate(message, publisher * stride + number, placeKey(place));
  }

  /** Records a publish error. */
  fail(publisher: number, number: number, maybeApplied: boolean, error: unknown): void {
    this.#unconfirmed++;
    this.firstError ??= error;
    const message = this.#messages[publisher]![number]!;
    message.fate = maybeApplied ? "unknown" : "refused";
    if (!maybeApplied && message.deliveries > 0) {
      this.violation(`message ${publisher}:${number} came and was refused`);
    }
  }

  /** Records a delivery. @returns The message, if it is known. */
  deliver(
    publisher: number,
    number: number,
    place: MessagePosition,
    deliveryCount: number,
  ): MessageJson | undefined {
    const message = this.#messages[publisher]?.[number];
    if (message === undefined) {
      this.violation(`a message came from ${formatPlace(placeKey(place))} that nobody published`);
      return undefined;
    }
    const name = `${publisher}:${number}`;
    if (message.fate === "refused") this.violation(`message ${name} was refused and came`);
    if (message.isAcked) this.violation(`message ${name} came after its ack was confirmed`);
    if (message.deliveries > 0 || deliveryCount > 1) this.#redelivered++;
    if (message.deliveries++ === 0) this.#delivered++;
    this.#locate(message, publisher * stride + number, placeKey(place));
    return message;
  }

  /** Records a confirmed ack. */
  ack(message: MessageJson): void {
    if (message.isAcked) return;
    message.isAcked = true;
    this.#acked++;
  }

  /** Records a failed ack. */
  ackFailed(error: unknown): void {
    this.#ackFailures++;
    this.firstError ??= error;
  }

  #locate(message: MessageJson, name: number, key: number): void {
    if (message.place === undefined) {
      message.place = key;
      const owner = this.#owners.get(key);
      if (owner !== undefined && owner !== name) {
        this.violation(
          `messages ${formatName(owner)} and ${formatName(name)} are both at ${formatPlace(key)}`,
        );
      }
      this.#owners.set(key, name);
    } else if (message.place !== key) {
      this.violation(
        `message ${formatName(name)} is stored twice: at ${formatPlace(message.place)} and ` +
          formatPlace(key),
      );
    }
  }
}

/** Records the operations of one publisher. */
export class PublisherLog {
  readonly #history: History;
  readonly #number: number;
  readonly #padding: string;

  /** Created by {@linkcode History.publisher}. */
  constructor(history: History, number: number) {
    this.#history = history;
    this.#number = number;
    this.#padding = ".".repeat(history.bodyBytes);
  }

  /** Records that a message is passed to the client. @returns Its number and body. */
  publish(): { readonly number: number; readonly body: string } {
    const number = this.#history.publish(this.#number);
    return { number, body: bodyOf(this.#number, number, this.#padding) };
  }

  /** Records a receipt. */
  confirm(number: number, place: MessagePosition): void {
    this.#history.confirm(this.#number, number, place);
  }

  /** Records a publish error. */
  fail(number: number, error: unknown): void {
    const maybeApplied = (error as { maybeApplied?: boolean }).maybeApplied ?? true;
    this.#history.fail(this.#number, number, maybeApplied, error);
  }
}

/** Records the operations of one consumer. */
export class ConsumerLog {
  readonly #history: History;
  readonly #number: number;
  readonly #last = new Map<number, number>();

  /** Created by {@linkcode History.consumer}. */
  constructor(history: History, number: number) {
    this.#history = history;
    this.#number = number;
  }

  /** Records a delivery. @returns The value to pass to `ack()`. */
  deliver(delivery: SeenDelivery): MessageJson | undefined {
    const { partition, offset, deliveryCount, body } = delivery;
    if (deliveryCount === 1) {
      const before = this.#last.get(partition) ?? -1;
      if (offset <= before) {
        this.#history.violation(
          `consumer ${this.#number} got offset ${offset} of partition ${partition} after ${before}`,
        );
      }
      this.#last.set(partition, offset);
    }
    const match = /^(\d+):(\d+) \.*$/.exec(body);
    if (match === null || body.length !== this.#history.bodyBytes) {
      this.#history.violation(`offset ${offset} of partition ${partition} has a damaged body`);
      return undefined;
    }
    const [publisher, number] = [Number(match[1]), Number(match[2])];
    return this.#history.deliver(publisher, number, delivery, deliveryCount);
  }

  /** Records a confirmed ack. */
  ack(message: MessageJson | undefined): void {
    if (message !== undefined) this.#history.ack(message);
  }

  /** Records a failed ack. */
  ackFailed(error: unknown): void {
    this.#history.ackFailed(error);
  }
}

/** A fixed-size body that identifies its publisher and message. */
function bodyOf(publisher: number, number: number, padding: string): string {
  const name = `${publisher}:${number} `;
  return name + padding.slice(name.length);
}
