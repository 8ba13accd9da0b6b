/**
 * A memory budget for large incoming frames, shared by all clients of a node.
 *
 * A frame of a few hundred kilobytes fits into each connection's own buffer. A larger one reserves
 * memory before the rest of it is read, and holds it until the frame is complete. When the budget
 * is exhausted, further connections queue and are not read. {@linkcode ClientConnection}
 * disconnects a client that sends nothing while it holds memory that others are waiting for.
 *
 * The frames count toward the node's buffers. One frame is always admitted, so that publishers
 * continue while slow consumers hold the buffers.
 *
 * @module
 */

import { type BufferAccount, BufferPool } from "../listeners/buffer_pool.ts";

/** The largest budget. */
const LONG_FRAMES_BYTES_MAX: number = 256 << 20;

interface Waiting {
  readonly bytes: number;
  readonly owner: string | undefined;
  readonly resolve: () => void;
}

export class FrameBudget {
  readonly #pool: BufferPool;
  readonly #reservations = new Map<
    object,
    { readonly bytes: number; readonly account: BufferAccount }
  >();
  /** In FIFO order. */
  readonly #waiting = new Map<object, Waiting>();

  constructor(bytesMax = Infinity, buffers?: BufferPool) {
    this.#pool = new BufferPool(Math.min(bytesMax, LONG_FRAMES_BYTES_MAX), buffers);
  }

  /** Whether any connection is waiting for memory. */
  get hasWaiters(): boolean {
    return this.#waiting.size > 0;
  }

  isReservedBy(connection: object): boolean {
    return this.#reservations.has(connection);
  }

  isAwaitedBy(connection: object): boolean {
    return this.#waiting.has(connection);
  }

  /**
   * Reserves memory for an incoming frame; 0 releases the previous reservation. Returns `undefined`
   * if reading can continue now, or a promise that resolves when it can or the connection is
   * closed.
   *
   * @param owner The connection's user, whose further frames wait while it exceeds its share.
   */
  reserve(connection: object, bytes: number, owner?: string): Promise<void> | undefined {
    const reservedBytes = this.#reservations.get(connection)?.bytes ?? 0;
    if (bytes === reservedBytes) return undefined;
    if (reservedBytes > 0) this.release(connection);
    if (bytes === 0) return undefined;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#waiting.set(connection, { bytes, owner, resolve });
    this.#admit();
    return this.#reservations.has(connection) ? undefined : promise;
  }

  /** Releases a connection's reservation, or cancels its wait. */
  release(connection: object): void {
    this.#reservations.get(connection)?.account.close()?.then(() => this.#admit());
    this.#reservations.delete(connection);
    this.#waiting.get(connection)?.resolve();
    this.#waiting.delete(connection);
    this.#admit();
  }

  #admit(): void {
    const pool = this.#pool;
    let isFull = false;
    for (const [connection, { bytes, owner, resolve }] of this.#waiting) {
      if (owner !== undefined && pool.bytesOf(owner) > 0 && bytes > pool.availableTo(owner)) {
        continue;
      }
      // Borrowers wait in order, or small frames would starve a large one.
      if (owner === undefined || pool.bytesOf(owner) + bytes > pool.quotaOf(owner)) {
        isFull ||= this.#reservations.size > 0 && bytes > pool.freeBytes;
        if (isFull) continue;
      }
      const account = pool.open();
      account.owner = owner ?? "";
      account.set(bytes);
      this.#waiting.delete(connection);
      this.#reservations.set(connection, { bytes, account });
      resolve();
    }
  }
}
