/**
 * Limits the memory that the requests of the HTTP port hold together. Bytes count from when they
 * arrive or are produced until they are released. The limit is lower while other ports hold the
 * node's buffers.
 *
 * @module
 */

import type { BufferAccount, BufferPool } from "../../../broker/mod.ts";
import { FairShare, type Holder, isStalled } from "../../../../lib/runtime/fair_share.ts";
import type { Clock } from "../../../../lib/runtime/runtime.ts";
import { LimitError } from "../common/problem.ts";

/**
 * A request can always hold this much, so small ones such as `/livez` are never rejected. The
 * connection limit bounds the total.
 */
const EXEMPT_BYTES = 8 * 1024;

/** Responses that have begun may exceed the limits by this factor before they are cut off. */
const OVERDRAFT = 1.25;

/**
 * Large uploads get this fraction of their user's limit, so that a worker can still drain the full
 * queue that blocks them.
 */
const UPLOAD_FRACTION = 5 / 6;

/**
 * The purpose of an allocation. A `begun response` may exceed the limit, because it can no longer
 * be rejected with a status. A `patient upload` is a large upload that has only just started
 * waiting for memory: it evicts no response that is still being read.
 */
export type Claim = "request" | "begun response" | "upload" | "patient upload";

/** The owner of all unauthenticated requests. */
const ANONYMOUS = "";

/** Followed by a user's name: the owner of requests that claim to be that user's. */
export const UNVERIFIED = "unverified ";

/** The memory of one port. */
export class MemoryLimit {
  /** Also holds the unsent frames of WebSockets. */
  readonly pool: BufferPool;
  /** When a large upload last got its memory, on the monotonic clock. */
  uploadAdmittedAtMs = -Infinity;
  readonly #clock: Clock;
  readonly #accounts = new FairShare<MemoryAccount>();

  constructor(pool: BufferPool, clock: Clock) {
    this.pool = pool;
    this.#clock = clock;
  }

  get bytes(): number {
    return this.pool.bytes;
  }

  get bytesMax(): number {
    return this.pool.bytesMax;
  }

  /** Whether the port holds more than is left for it. */
  get isCongested(): boolean {
    return this.bytes > this.pool.freeBytes;
  }

  /**
   * Whether optional memory, such as a larger read buffer, leaves half of the limit or of a quota
   * free.
   */
  hasSpare(bytes: number, owner: string): boolean {
    const { pool } = this;
    return pool.freeBytes - bytes >= this.bytesMax / 2 ||
      owner !== ANONYMOUS && pool.bytesOf(owner) + bytes <= pool.quotaOf(owner) / 2;
  }

  /** @param evict Aborts the holder, which must then release its memory. */
  open(evict: (error: LimitError) => void): MemoryAccount {
    return new MemoryAccount(this, evict);
  }

  /**
   * Records the new size of an account. If it does not fit, first evicts other accounts that are
   * blocked on their clients.
   *
   * @returns Whether it fits. If not, the account keeps its old size.
   */
  resize(account: MemoryAccount, bytes: number, claim: Claim): boolean {
    const accounts = this.#accounts;
    const { owner } = account;
    const growth = bytes - (account.bytes > EXEMPT_BYTES ? account.bytes : 0);
    const capacity = Math.max(0, accounts.total + this.pool.freeBytes);
    const isUpload = claim === "upload" || claim === "patient upload";
    const factor = isUpload ? UPLOAD_FRACTION : claim === "begun response" ? OVERDRAFT : 1;
    const limitBeside = (othersBytes: number): number =>
      Math.max(this.pool.quotaOf(owner), factor * this.pool.limitFor(owner, othersBytes, capacity));
    const canEvict = (other: MemoryAccount) =>
      other !== account && other.waitingSinceMs !== undefined &&
      (claim !== "patient upload" || !other.isResponding ||
        isStalled(other, this.#clock.monotonic()));
    while (growth > 0 && bytes > EXEMPT_BYTES) {
      const wanted = accounts.totalOf(owner) + growth;
      if (wanted <= limitBeside(accounts.total - accounts.totalOf(owner))) break;
      const nowMs = this.#clock.monotonic();
      const victim = wanted > limitBeside(0)
        ? accounts.stalledOf(owner, nowMs, canEvict)
        : accounts.victimFor(owner, wanted, nowMs, canEvict);
      if (victim === undefined) return false;
      victim.close();
      victim.evict(this.fullError(victim.owner));
    }
    if (isUpload && growth > 0) this.uploadAdmittedAtMs = this.#clock.monotonic();
    if (bytes > EXEMPT_BYTES) accounts.set(account, owner, bytes);
    else accounts.delete(account);
    account.pooled.owner = owner;
    account.pooled.set(bytes > EXEMPT_BYTES ? bytes : 0);
    return true;
  }

  fullError(owner: string): LimitError {
    const name = owner.startsWith(UNVERIFIED) ? "this access key's user" : owner;
    return new LimitError(
      "memory",
      `The HTTP requests of ${name || "anonymous clients"} hold ${this.#accounts.totalOf(owner)} ` +
        `bytes, and have used up their share of the node's ${this.bytesMax} bytes of buffers: ` +
        "retry, send fewer large requests at once, or raise --http-buffer-bytes",
    );
  }
}

/** The memory of one request or WebSocket. */
export class MemoryAccount implements Holder {
  waitingSinceMs: number | undefined;
  isResponding = false;
  readonly evict: (error: LimitError) => void;
  readonly #limit: MemoryLimit;
  #pooled: BufferAccount | undefined;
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

  /** The pool of the port. */
  get pool(): BufferPool {
    return this.#limit.pool;
  }

  /** Its account in that pool, which small requests never need. */
  get pooled(): BufferAccount {
    return this.#pooled ??= this.pool.open();
  }

  get owner(): string {
    return this.#owner;
  }

  /** Charges the account's memory to another user. */
  set owner(owner: string) {
    if (owner === this.#owner) return;
    this.#owner = owner;
    if (this.#bytes > EXEMPT_BYTES) this.#limit.resize(this, this.#bytes, "request");
  }

  /**
   * Adjusts the account by `bytes`, which may be negative.
   *
   * @throws {LimitError} If an increase does not fit.
   */
  hold(bytes: number, claim?: Claim): void {
    if (!this.tryHold(bytes, claim)) throw this.#limit.fullError(this.#owner);
  }

  /** Like `hold()`, but returns whether the bytes fit. */
  tryHold(bytes: number, claim: Claim = this.isResponding ? "begun response" : "request"): boolean {
    if (this.#isClosed) return true;
    const size = this.#bytes + bytes;
    const isCounted = size > EXEMPT_BYTES || this.#bytes > EXEMPT_BYTES;
    if (isCounted && !this.#limit.resize(this, size, claim)) return false;
    this.#bytes = size;
    return true;
  }

  /** Releases everything, and counts nothing from now on. */
  close(): void {
    this.hold(-this.#bytes);
    this.#isClosed = true;
  }
}
