/**
 * The unsent frames of a client connection, charged to the node's buffers.
 *
 * Deliveries need credit. Responses cannot wait, so too many of them pause reading instead.
 *
 * @module
 */

import { FrameWriter, PushType } from "../../../lib/wire/mod.ts";
import type { ByteStream } from "../../../lib/runtime/runtime.ts";
import type { DeliveryCredit } from "../cluster/client_link.ts";
import { WAITING_BYTES_MAX } from "../common/config.ts";
import { type BufferAccount, EXEMPT_BYTES } from "../listeners/buffer_pool.ts";

/** The offset of the type in a frame. */
const TYPE_AT = 4;

/** Whether a frame carries deliveries. */
export function usesCredit(head: Uint8Array): boolean {
  return head[TYPE_AT] === PushType.deliver;
}

export class SendBuffer implements DeliveryCredit {
  readonly writer: FrameWriter;
  readonly #account: BufferAccount;
  /** At most the unsent bytes of responses: written deliveries reduce it too. */
  #responseBytes = 0;
  /** Granted to other nodes or threads, and not yet received. */
  #reservedBytes = 0;
  #hasNewReservation = false;

  constructor(stream: Pick<ByteStream, "write">, account: BufferAccount, onFailed: () => void) {
    this.#account = account;
    this.writer = new FrameWriter(stream, onFailed, (bytes) => {
      this.#responseBytes = Math.max(0, this.#responseBytes - bytes);
      this.#record();
    });
  }

  /**
   * Whether reading must pause. Deliveries alone never cause that, so acks and pings get through.
   */
  get isFull(): boolean {
    return this.writer.waitingBytes > WAITING_BYTES_MAX.client ||
      this.#responseBytes > EXEMPT_BYTES && this.#responseBytes > this.#account.shareBytes();
  }

  send(head: Uint8Array, body?: Uint8Array): void {
    this.writer.send(head, body);
    const bytes = head.length + (body?.length ?? 0);
    if (!usesCredit(head)) this.#responseBytes += bytes;
    else if (this.#reservedBytes > 0) {
      this.#reservedBytes = Math.max(0, this.#reservedBytes - bytes);
    }
    this.#record();
  }

  bytesFor(messageBytes: number): number {
    const bytes = this.#account.capacityFor(messageBytes, this.writer.waitingBytes);
    return Math.min(bytes, Math.max(messageBytes, WAITING_BYTES_MAX.deliveries));
  }

  async whenAvailable(messageBytes: number): Promise<void> {
    while (!this.#account.isClosed && this.bytesFor(messageBytes) === 0) {
      // The pool does not see the exempt bytes leave.
      if (this.writer.waitingBytes > 0) await this.writer.flushed();
      else await this.#account.whenFreed(() => this.#isWaitOver(messageBytes));
    }
  }

  reserve(bytes: number): void {
    // A new grant replaces the rest of the last one.
    this.#reservedBytes = bytes;
    this.#hasNewReservation = true;
    this.#record();
  }

  /** Releases a reservation that has not been used since the last call. */
  check(): void {
    this.writer.trim();
    if (!this.#hasNewReservation) this.#reservedBytes = 0;
    this.#hasNewReservation = false;
    this.#record();
  }

  #isWaitOver(messageBytes: number): boolean {
    return this.writer.waitingBytes > 0 || this.bytesFor(messageBytes) > 0;
  }

  #record(): void {
    const bytes = this.writer.waitingBytes + this.#reservedBytes;
    this.#account.set(bytes > EXEMPT_BYTES ? bytes : 0);
  }
}
