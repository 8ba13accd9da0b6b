/**
 * Limits the memory that the requests of the HTTP port hold together. Bytes count from when they arrive or are produced
 * until they are released, never by what a request announces.
 *
 * @module
 */

import { FairShare, type Holder } from "../../runtime/fair_share.ts";
import type { Clock } from "../../runtime/runtime.ts";
import { LimitError } from "../common/limit_error.ts";

/** A request may always hold this much, so small ones such as `/livez` are never refused. Connections are limited. */
const EXEMPT_BYTES = 8 * 1024;

/** The part of the limit that one user may hold. The rest is for others, also while nothing can be evicted. */
const USER_SHARE = 0.75;

/** The owner of all requests without a login. */
const ANONYMOUS = "";

/** The memory of one port. */
export class MemoryLimit {
  readonly bytesMax: number;
  readonly #clock: Clock;
  readonly #accounts = new FairShare<MemoryAccount>();

  constructor(bytesMax: number, clock: Clock) {
    this.bytesMax = bytesMax;
    this.#clock = clock;
  }

  get bytes(): number {
    return this.#accounts.total;
  }

  /** Whether an owner can have more while half of the memory stays free. */
  hasSpare(bytes: number): boolean {
    return this.#accounts.total + bytes <= this.bytesMax / 2;
  }

  /** @param evict Ends the holder, which has to release its memory then. */
  open(evict: (error: LimitError) => void): MemoryAccount {
    return new MemoryAccount(this, evict);
  }

  /**
   * Records the new size of an account, and evicts others that wait for their clients if it does not fit.
   *
   * @throws {LimitError} If it still does not fit. The account keeps its old size.
   */
  resize(account: MemoryAccount, bytes: number): void {
    const accounts = this.#accounts;
    if (bytes <= EXEMPT_BYTES) return accounts.delete(account);
    const { owner } = account;
    const growth = bytes - (account.bytes > EXEMPT_BYTES ? account.bytes : 0);
    const canEvict = (other: MemoryAccount) =>
      other !== account && other.waitingSinceMs !== undefined;
    while (growth > 0) {
      const wanted = accounts.totalOf(owner) + growth;
      const isOverShare = wanted > this.bytesMax * USER_SHARE;
      if (!isOverShare && accounts.total + growth <= this.bytesMax) break;
      const nowMs = this.#clock.monotonic();
      const victim = isOverShare
        ? accounts.stalledOf(owner, nowMs, canEvict)
        : accounts.victimFor(owner, wanted, nowMs, canEvict);
      if (victim === undefined) throw this.#full();
      victim.close();
      victim.evict(this.#full());
    }
    accounts.set(account, owner, bytes);
  }

  #full(): LimitError {
    return new LimitError(
      "memory",
      `HTTP requests and responses have used up the node's ${this.bytesMax} bytes of buffers, or this user's ` +
        "share of them: retry, send fewer large requests at once, or raise --http-buffer-bytes",
    );
  }
}

/** The memory of one request or WebSocket. */
export class MemoryAccount implements Holder {
  waitingSinceMs: number | undefined;
  readonly evict: (error: LimitError) => void;
  readonly #limit: MemoryLimit;
  #owner = ANONYMOUS;
  #bytes = 0;
  #isClosed = false;

  constructor(limit: MemoryLimit, evict: (error: LimitError) => void) {
    this.#limit = limit;
    this.evict = evict;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get owner(): string {
    return this.#owner;
  }

  /** Moves what the account holds to a user. */
  set owner(owner: string) {
    if (owner === this.#owner) return;
    this.#owner = owner;
    if (this.#bytes > EXEMPT_BYTES) this.#limit.resize(this, this.#bytes);
  }

  /**
   * Counts more bytes, or fewer.
   *
   * @throws {LimitError} If more do not fit.
   */
  hold(bytes: number): void {
    if (this.#isClosed) return;
    const size = this.#bytes + bytes;
    if (size > EXEMPT_BYTES || this.#bytes > EXEMPT_BYTES) this.#limit.resize(this, size);
    this.#bytes = size;
  }

  /** The same for memory that is optional. Returns whether it fits. */
  tryHold(bytes: number): boolean {
    if (bytes > 0 && !this.#limit.hasSpare(bytes)) return false;
    this.hold(bytes);
    return true;
  }

  /** Releases everything, and counts nothing from now on. */
  close(): void {
    this.hold(-this.#bytes);
    this.#isClosed = true;
  }
}
