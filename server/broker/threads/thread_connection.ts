/**
 * Carries frames between two threads of a node.
 *
 * Everything sent in one turn of the event loop is copied once into a block, which the other thread
 * reads in place. Each message also acknowledges the bytes received, so that both sides know how
 * much is in flight.
 *
 * @module
 */

import type { ThreadPort } from "../../../lib/runtime/runtime.ts";
import { concatBytes, Frame, readU32 } from "../../../lib/wire/mod.ts";
import type { RelayEnds } from "../connections/relay_host.ts";

export interface FramesMessage {
  readonly kind: "frames";
  /** Complete frames, concatenated. */
  readonly block: ArrayBuffer;
  /** The total bytes received from the other thread. */
  readonly taken: number;
}

/** The most bytes that may be received without an acknowledgment. */
const UNACKED_BYTES_MAX = 64 << 10;

/** One end of the connection. */
export class ThreadConnection {
  readonly #port: Pick<ThreadPort, "post">;
  readonly #receive: (frame: Frame) => void;
  #waiting: Uint8Array[] = [];
  #isScheduled = false;
  /** Total bytes sent, and total bytes acknowledged by the other thread. */
  #sentBytes = 0;
  #ackedByPeerBytes = 0;
  /** Total bytes received, and total bytes acknowledged to the other thread. */
  #receivedBytes = 0;
  #ackedBytes = 0;
  /** In order, each with the acknowledged byte count that it waits for. */
  readonly #flushWaiters: { readonly atBytes: number; readonly resolve: () => void }[] = [];

  /** @param receive Handles frames from the other thread. */
  constructor(port: Pick<ThreadPort, "post">, receive: (frame: Frame) => void) {
    this.#port = port;
    this.#receive = receive;
  }

  /** Sends whole frames, in any number of parts, which must not change before the turn is over. */
  send(parts: readonly Uint8Array[]): void {
    for (const part of parts) {
      this.#waiting.push(part);
      this.#sentBytes += part.length;
    }
    this.#schedule();
  }

  /** The approximate number of bytes in flight. */
  get waitingBytes(): number {
    return Math.max(0, this.#sentBytes - this.#ackedByPeerBytes - UNACKED_BYTES_MAX);
  }

  /** Resolves when the other thread has received approximately everything sent so far. */
  flushed(): Promise<void> {
    const atBytes = this.#sentBytes - UNACKED_BYTES_MAX;
    if (atBytes <= this.#ackedByPeerBytes) return Promise.resolve();
    return new Promise((resolve) => this.#flushWaiters.push({ atBytes, resolve }));
  }

  /** Handles a message from the other thread. */
  received({ block, taken }: FramesMessage): void {
    this.#ackedByPeerBytes = taken;
    while (this.#flushWaiters.length > 0 && this.#flushWaiters[0]!.atBytes <= taken) {
      this.#flushWaiters.shift()!.resolve();
    }
    const bytes = new Uint8Array(block);
    for (let start = 0; start < bytes.length;) {
      const end = start + 4 + readU32(bytes, start);
      this.#receive(new Frame(bytes, start, end));
      start = end;
    }
    this.#receivedBytes += bytes.length;
    if (this.#receivedBytes - this.#ackedBytes >= UNACKED_BYTES_MAX) this.#schedule();
  }

  /** Sends the buffered frames now, so that they precede the next posted message. */
  flush(): void {
    if (!this.#isScheduled) return;
    this.#isScheduled = false;
    // A new buffer, which can be transferred.
    const block = concatBytes(this.#waiting).buffer as ArrayBuffer;
    this.#waiting = [];
    this.#ackedBytes = this.#receivedBytes;
    const message: FramesMessage = { kind: "frames", block, taken: this.#receivedBytes };
    this.#port.post(message, [block]);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => this.flush());
  }
}

/** Relay ends for other threads, which are always connected and run the same version. */
export function betweenThreads(
  connectionTo: (thread: number) => ThreadConnection,
): Omit<RelayEnds, "isLastHop"> {
  return {
    connections: {
      connected: () => true,
      hasIncoming: () => true,
      send(thread, parts) {
        connectionTo(thread).send(parts);
        return true;
      },
      flushed: (thread) => connectionTo(thread).flushed(),
      waitingBytes: (thread) => connectionTo(thread).waitingBytes,
    },
  };
}
