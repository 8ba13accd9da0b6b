/**
 * The connection between two threads of a node, on which frames go.
 *
 * All that is sent in one turn of the event loop goes over as one block, which is the only copy that is made: the other
 * thread reads the frames where they lie. Each message also says how much has arrived from the other side, so that both
 * know how much is under way.
 *
 * @module
 */

import { FEATURE_LEVEL } from "../../queue/mod.ts";
import type { ThreadPort } from "../../runtime/runtime.ts";
import { Frame, readU32 } from "../../wire/mod.ts";
import type { RelayEnds } from "../connections/relay_host.ts";

/** A message that has frames in it. */
export interface FramesMessage {
  readonly kind: "frames";
  /** Whole frames, one behind the other. */
  readonly block: ArrayBuffer;
  /** How many bytes have come from the other thread so far. */
  readonly taken: number;
}

/** So much may have been taken without a word. */
const UNTOLD_BYTES_MAX = 64 << 10;

/** One end of the connection. */
export class ThreadConnection {
  readonly #port: Pick<ThreadPort, "post">;
  readonly #receive: (frame: Frame) => void;
  #waiting: Uint8Array[] = [];
  #isScheduled = false;
  /** All bytes that were ever sent, and those that the other thread says it has taken. */
  #sentBytes = 0;
  #takenBytes = 0;
  /** All bytes that have ever come, and those that the other thread knows of. */
  #receivedBytes = 0;
  #toldBytes = 0;
  /** In order, each with how much has to be taken first. */
  readonly #flushWaiters: { readonly atBytes: number; readonly resolve: () => void }[] = [];

  /** @param receive Takes the frames of the other thread. */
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

  /** About how many bytes the other thread has not taken yet. */
  get waitingBytes(): number {
    return Math.max(0, this.#sentBytes - this.#takenBytes - UNTOLD_BYTES_MAX);
  }

  /** Resolves when the other thread has taken about all that was sent so far. */
  flushed(): Promise<void> {
    const atBytes = this.#sentBytes - UNTOLD_BYTES_MAX;
    if (atBytes <= this.#takenBytes) return Promise.resolve();
    return new Promise((resolve) => this.#flushWaiters.push({ atBytes, resolve }));
  }

  /** Takes a message of the other thread. */
  received({ block, taken }: FramesMessage): void {
    this.#takenBytes = taken;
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
    if (this.#receivedBytes - this.#toldBytes >= UNTOLD_BYTES_MAX) this.#schedule();
  }

  /** Sends what waits now: what is posted next comes behind it. */
  flush(): void {
    if (!this.#isScheduled) return;
    this.#isScheduled = false;
    let length = 0;
    for (const part of this.#waiting) length += part.length;
    const block = new Uint8Array(length);
    let at = 0;
    for (const part of this.#waiting) {
      block.set(part, at);
      at += part.length;
    }
    this.#waiting = [];
    this.#toldBytes = this.#receivedBytes;
    const message: FramesMessage = {
      kind: "frames",
      block: block.buffer,
      taken: this.#receivedBytes,
    };
    this.#port.post(message, [block.buffer]);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => this.flush());
  }
}

/** For relays to other threads: these are always there, and have the same version. */
export function betweenThreads(
  connectionTo: (thread: number) => ThreadConnection,
): Omit<RelayEnds, "isLastHop"> {
  return {
    connections: {
      connected: () => true,
      hears: () => true,
      send(thread, parts) {
        connectionTo(thread).send(parts);
        return true;
      },
      flushed: (thread) => connectionTo(thread).flushed(),
      waitingBytes: (thread) => connectionTo(thread).waitingBytes,
    },
    levels: { of: () => FEATURE_LEVEL },
  };
}
