/**
 * Keeps the buffers of one AMQP connection within its share of those of the node.
 *
 * A delivery is admitted when it arrives from the cluster. Until it is passed to the socket, it can
 * still be returned to its queue, so that buffer may exceed the share while the client keeps up.
 *
 * @module
 */

import type { BufferAccount } from "../../../broker/mod.ts";
import type { CopyMemory, DeliveryMemory } from "../common/context.ts";
import { amqpLimits } from "./limits.ts";
import type { Output } from "./output.ts";

/**
 * The multiple of the share for buffered deliveries, and for publishes that wait for the cluster.
 */
const TRANSIENT_FACTOR = 8;

/** The multiple for unsent bytes: one buffer is written while the next one fills. */
const UNSENT_FACTOR = 2;

/** The multiple for copies, which are in memory several times on their way to the leader. */
const COPIES_FACTOR = 2;

/**
 * The most that copies may add to their messages, and the same once nothing is charged for them.
 */
const COPY_BYTES_MAX = 16 << 20;
const CLOSED_COPY_BYTES_MAX = 256 << 10;

/** Buffered deliveries are reported in steps of this size, because that is too slow for each. */
const STEP_BYTES = 16 * 1024;

export class ConnectionMemory implements DeliveryMemory, CopyMemory {
  /** Deliveries pause above this many unsent bytes. */
  unsentBytesMax: number = amqpLimits.congestedBytes;
  readonly #account: BufferAccount;
  readonly #output: Output;
  #inboundBytes = 0;
  #copyBytes = 0;
  #bufferedBytes = 0;
  /** The size of the buffered deliveries at the last report. */
  #reportedBytes = 0;
  /** Up to this size, they need no further check before the next report. */
  #admittedBytes = 0;
  /**
   * Set aside for the message that a wait has ended for, so that other waits do not end for the
   * same memory.
   */
  #reservedBytes = 0;
  #hasNewReservation = false;

  constructor(account: BufferAccount, output: Output) {
    this.#account = account;
    this.#output = output;
  }

  get shareBytes(): number {
    return Math.min(this.#account.shareBytes(TRANSIENT_FACTOR), amqpLimits.bufferedBytesMax);
  }

  get isOverShare(): boolean {
    return this.#bufferedBytes > 0 && this.#outboundBytes > this.#account.shareBytes();
  }

  /** Reading pauses above this many received bytes that wait for the cluster. */
  get pendingBytesMax(): number {
    return Math.min(this.#account.shareBytes(TRANSIENT_FACTOR), amqpLimits.pendingBytesMax);
  }

  get hasTooManyCopies(): boolean {
    const bytes = this.#fanOutBytes;
    if (bytes <= STEP_BYTES) return false;
    if (this.#account.isClosed) return bytes > CLOSED_COPY_BYTES_MAX;
    return bytes > Math.min(this.#account.shareBytes(COPIES_FACTOR), COPY_BYTES_MAX);
  }

  addCopy(bytes: number): void {
    const before = Math.floor(this.#fanOutBytes / STEP_BYTES);
    this.#copyBytes += bytes;
    if (Math.floor(this.#fanOutBytes / STEP_BYTES) !== before) this.#report();
  }

  /** The copies beyond one of each received message. */
  get #fanOutBytes(): number {
    return Math.max(0, this.#copyBytes - this.#inboundBytes);
  }

  get #outboundBytes(): number {
    return this.#bufferedBytes + this.#output.unsentBytes;
  }

  admits(bytes: number): boolean {
    if (this.#bufferedBytes + bytes <= this.#admittedBytes || bytes <= this.#reservedBytes) {
      return true;
    }
    if (this.#bufferedBytes > amqpLimits.bufferedBytesMax) return false;
    const capacity = this.#account.capacityFor(bytes, this.#outboundBytes, TRANSIENT_FACTOR);
    this.#admittedBytes = this.#bufferedBytes + Math.min(capacity, STEP_BYTES);
    return capacity > 0;
  }

  whenAdmitted(bytes: number): Promise<void> {
    return this.#account.when(() => {
      if (!this.admits(bytes)) return false;
      this.#reservedBytes = Math.max(this.#reservedBytes, bytes);
      this.#hasNewReservation = true;
      this.#report();
      return true;
    });
  }

  /** Releases a reservation that has not been used since the last call. */
  check(): void {
    if (!this.#hasNewReservation) this.#reservedBytes = 0;
    this.#hasNewReservation = false;
  }

  add(bytes: number): void {
    this.#bufferedBytes += bytes;
    if (bytes > 0) this.#reservedBytes = Math.max(0, this.#reservedBytes - bytes);
    if (Math.abs(this.#bufferedBytes - this.#reportedBytes) > STEP_BYTES) this.#report();
  }

  /** @param inboundBytes The memory of received messages. */
  update(owner: string, inboundBytes: number): void {
    this.#account.owner = owner;
    this.#inboundBytes = inboundBytes;
    this.#report();
    const { scarceBytes, congestedBytes } = amqpLimits;
    const shareBytes = this.#account.shareBytes(UNSENT_FACTOR);
    this.#output.keptBytesMax = shareBytes / UNSENT_FACTOR;
    this.unsentBytesMax = Math.max(
      scarceBytes,
      Math.min(shareBytes, congestedBytes),
    );
  }

  close(): void {
    this.#account.close();
  }

  #report(): void {
    this.#reportedBytes = this.#bufferedBytes;
    this.#admittedBytes = 0;
    const publishedBytes = this.#inboundBytes + this.#fanOutBytes;
    this.#account.set(publishedBytes + this.#outboundBytes + this.#reservedBytes);
  }
}
