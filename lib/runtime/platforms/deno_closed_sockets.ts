/**
 * Makes sure that closing a TLS connection frees its file descriptor.
 *
 * After `close()`, Deno keeps a TLS socket open until its handshake and final writes complete. A
 * client that stays silent or does not read could therefore hold descriptors that no limit counts.
 * On Linux, such sockets are found by address and shut down.
 *
 * @module
 */

import { denoUnrefClock } from "./deno_client_runtime.ts";
import { canCallLibc, shutDown, socketsOf } from "./deno_libc.ts";
import { formatAddress } from "../address.ts";
import type { Address, TimerId } from "../runtime.ts";

const SWEEP_MS = 250;

/** How long a closed TLS connection may take to send what it has buffered, in milliseconds. */
const TLS_FLUSH_MS = 10_000;

/** The TLS connections of one listener that were closed, and may still have a descriptor. */
export class ClosedSockets {
  readonly #port: number;
  readonly #countMax: number;
  /** The shutdown deadline of each connection by remote address, oldest first. */
  readonly #deadlines = new Map<string, number>();
  #timer: TimerId | undefined;
  #isStopped = false;

  private constructor(port: number, countMax: number) {
    this.#port = port;
    this.#countMax = countMax;
  }

  /** Returns `undefined` if this process cannot call the C library. */
  static of(port: number, countMax: number): ClosedSockets | undefined {
    return canCallLibc() ? new ClosedSockets(port, countMax) : undefined;
  }

  /**
   * Cancels any shutdown deadline for this address, because a new connection may reuse that of a
   * closed one.
   */
  opened(remote: Address): void {
    this.#deadlines.delete(formatAddress(remote));
  }

  /** Schedules the shutdown of a closed connection's socket, in case Deno keeps it open. */
  closed(remote: Address): void {
    this.#deadlines.set(formatAddress(remote), performance.now() + TLS_FLUSH_MS);
    if (this.#deadlines.size >= this.#countMax) this.#sweep();
    this.#sweepLater();
  }

  /** Ends the periodic sweeps. A closed listener accepts no sockets that could accumulate. */
  stop(): void {
    this.#isStopped = true;
    if (this.#timer !== undefined) denoUnrefClock.clearTimeout(this.#timer);
  }

  #sweepLater(): void {
    if (this.#isStopped || this.#timer !== undefined || this.#deadlines.size === 0) return;
    this.#timer = denoUnrefClock.setTimeout(() => {
      this.#timer = undefined;
      if (this.#deadlines.size > 0) this.#sweep();
      this.#sweepLater();
    }, SWEEP_MS);
  }

  #sweep(): void {
    const open = new Map(
      socketsOf(this.#port).map(({ remote, descriptor }) => [formatAddress(remote), descriptor]),
    );
    for (const remote of this.#deadlines.keys()) {
      if (!open.has(remote)) this.#deadlines.delete(remote);
    }
    const nowMs = performance.now();
    for (const [remote, deadlineMs] of this.#deadlines) {
      if (deadlineMs > nowMs && this.#deadlines.size <= this.#countMax / 2) return;
      shutDown(open.get(remote)!);
      this.#deadlines.delete(remote);
    }
  }
}
