/**
 * Makes sure that closing a connection frees its file descriptor.
 *
 * After `close()`, Deno keeps a TLS socket open until its handshake and final writes complete, and
 * Deno 2.6 keeps any socket open while a write is blocked. A client that stays silent or does not
 * read could therefore hold descriptors that no limit counts. On Linux, such sockets are found by
 * address and shut down.
 *
 * @module
 */

import { denoUnrefClock } from "./deno_client_runtime.ts";
import { canCallLibc, shutDown, socketsOf } from "./deno_libc.ts";
import { formatAddress } from "../address.ts";
import type { Address, TimerId } from "../runtime.ts";
import { isDenoBefore } from "./deno_version.ts";

const SWEEP_MS = 250;

/** How long a closed TLS connection may take to send what it has buffered, in milliseconds. */
const TLS_FLUSH_MS = 10_000;

/** The connections of one listener that were closed, and may still have a descriptor. */
export class ClosedSockets {
  readonly #port: number;
  readonly #graceMs: number;
  readonly #countMax: number;
  /** The shutdown deadline of each connection by remote address, oldest first. */
  readonly #deadlines = new Map<string, number>();
  #timer: TimerId | undefined;
  #isStopped = false;

  private constructor(port: number, graceMs: number, countMax: number) {
    this.#port = port;
    this.#graceMs = graceMs;
    this.#countMax = countMax;
  }

  /** Returns `undefined` if `close()` suffices, or if the workaround is unavailable. */
  static of(port: number, isTls: boolean, countMax: number): ClosedSockets | undefined {
    if (!isTls && !isDenoBefore("2.9.6") || !canCallLibc()) return undefined;
    return new ClosedSockets(port, isTls ? TLS_FLUSH_MS : 0, countMax);
  }

  /**
   * Cancels any shutdown deadline for this address, because a new connection may reuse that of a
   * closed one.
   */
  opened(remote: Address): void {
    this.#deadlines.delete(formatAddress(remote));
  }

  /**
   * Schedules the shutdown of a closed connection's socket, in case Deno keeps it open. For a plain
   * connection, pass `lastWrite`: once it settles, the descriptor is free and no shutdown is
   * needed.
   */
  closed(remote: Address, lastWrite?: Promise<unknown>): void {
    const key = formatAddress(remote);
    this.#deadlines.set(key, performance.now() + this.#graceMs);
    const forget = (): void => void this.#deadlines.delete(key);
    lastWrite?.then(forget, forget);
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
