/**
 * The memory for the buffers of connections, which the client, HTTP and AMQP ports share.
 *
 * Each port has a pool within that of the node, and each connection an account. Users divide a pool
 * by the rule of `shares.ts`, and a connection gets a fraction of what its user may still add. The
 * connections that hold most therefore wait first, and nothing is taken from them.
 *
 * @module
 */

import { FairShare, type Holder, RESERVES } from "../../../lib/runtime/fair_share.ts";
import { soon } from "../../../lib/runtime/soon.ts";
import type { WhenCollected } from "../common/node_memory.ts";
import { limitOf } from "../common/shares.ts";
import { Counts } from "../../queue/structures/counts.ts";

/**
 * A connection may always hold this much, so consumers of small messages never wait for those of
 * large ones. The connection limit bounds the total.
 */
export const EXEMPT_BYTES: number = 16 * 1024;

/** The quotas of all users together, as a fraction of a pool. */
const QUOTAS_FRACTION = 1 / 4;

/** With these shares, a single borrower leaves exactly that fraction. */
const SHARES = 12 / 128;

/** The quota of each of the `RESERVES`. */
const RESERVE_FRACTION = 1 / 16;

/** A connection's share is this fraction of what its user may still add. */
const CONNECTION_FRACTION = 1 / 32;

/** The size of a pool, for metrics. */
export interface BufferMeasures {
  readonly bytes: number;
  readonly bytesMax: number;
}

interface Waiter {
  readonly account: BufferAccount;
  readonly isAdmitted: () => boolean;
  readonly resolve: () => void;
}

export class BufferPool implements BufferMeasures {
  /** The number of users, each of whom has a quota. Nested pools use that of their parent. */
  userCount = 0;
  /**
   * Keeps released buffers charged while they are garbage. Nested pools use that of their parent.
   */
  whenCollected: WhenCollected | undefined;
  #bytesMax: number;
  readonly #parent: BufferPool | undefined;
  readonly #accounts = new FairShare<BufferAccount>();
  /** Oldest first. All pools of a node use the same set. */
  readonly #waiters: Set<Waiter>;
  #isWakeScheduled = false;
  /**
   * For {@linkcode BufferAccount}: by owner, the connections that wait for others to free memory.
   */
  readonly starved: Counts<string> = new Counts();

  constructor(bytesMax: number, parent?: BufferPool) {
    this.#bytesMax = bytesMax;
    this.#parent = parent;
    this.#waiters = parent === undefined ? new Set() : parent.#waiters;
  }

  get bytes(): number {
    return this.#accounts.total;
  }

  get bytesMax(): number {
    return this.#bytesMax;
  }

  /** Negative above the limit. */
  get freeBytes(): number {
    return Math.min(this.#bytesMax - this.bytes, this.#parent?.freeBytes ?? Infinity);
  }

  /**
   * Creates the pool of a port. This pool grows to its size, so that a port's setting takes effect.
   */
  forPort(bytesMax: number): BufferPool {
    this.#bytesMax = Math.max(this.#bytesMax, bytesMax);
    return new BufferPool(bytesMax, this);
  }

  open(): BufferAccount {
    return new BufferAccount(this);
  }

  bytesOf(owner: string): number {
    return this.#accounts.totalOf(owner);
  }

  /** What an owner may hold whatever the others do. */
  quotaOf(owner: string): number {
    if (owner === RESERVES.operators || owner === RESERVES.files) {
      return this.#bytesMax * RESERVE_FRACTION;
    }
    const { userCount } = this.#parent ?? this;
    return userCount === 0 ? 0 : this.#bytesMax * QUOTAS_FRACTION / userCount;
  }

  /** What an owner may hold of a capacity, of which other owners hold `used`. */
  limitFor(owner: string, used: number, capacity: number): number {
    const usage = { used: 0, quota: this.quotaOf(owner), max: Infinity };
    return limitOf({ capacity, used, reserved: 0, owner: usage, own: 0 }, SHARES);
  }

  /** How many bytes an owner may add. */
  availableTo(owner: string): number {
    const own = this.bytesOf(owner);
    const bytes = this.limitFor(owner, this.bytes - own, this.#bytesMax) - own;
    return Math.min(bytes, this.#parent?.availableTo(owner) ?? Infinity);
  }

  /** For {@linkcode BufferAccount}. */
  record(account: BufferAccount, bytes: number): void {
    const before = this.bytes;
    if (bytes > 0) this.#accounts.set(account, account.owner, bytes);
    else this.#accounts.delete(account);
    if (this.#parent !== undefined) this.#parent.record(account, bytes);
    else if (this.bytes < before) this.wake();
  }

  /**
   * For {@linkcode BufferAccount}. Returns a promise if the bytes stay charged until it resolves.
   */
  chargeGarbage(owner: string, bytes: number): Promise<void> | undefined {
    const collected = (this.#parent ?? this).whenCollected?.(bytes);
    if (collected === undefined) return undefined;
    const garbage = Object.assign(this.open(), { owner });
    this.record(garbage, bytes);
    return collected.then(() => this.record(garbage, 0));
  }

  /** For {@linkcode BufferAccount}. */
  waitFor(account: BufferAccount, isAdmitted: () => boolean): Promise<void> {
    if (account.isClosed || isAdmitted()) return Promise.resolve();
    return new Promise((resolve) => this.#waiters.add({ account, isAdmitted, resolve }));
  }

  /** Ends the waits that are over, once for all changes of the running code. */
  wake(): void {
    if (this.#waiters.size === 0 || this.#isWakeScheduled) return;
    this.#isWakeScheduled = true;
    soon(() => {
      this.#isWakeScheduled = false;
      for (const waiter of this.#waiters) {
        if (!waiter.account.isClosed && !waiter.isAdmitted()) continue;
        this.#waiters.delete(waiter);
        waiter.resolve();
      }
    });
  }
}

/** The buffers of one connection. */
export class BufferAccount implements Holder {
  /** Pools evict nothing. */
  readonly waitingSinceMs = undefined;
  /** The user, or in a cluster without users the host. */
  owner = "";
  readonly #pool: BufferPool;
  #bytes = 0;
  #isClosed = false;

  constructor(pool: BufferPool) {
    this.#pool = pool;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Records all that the connection holds, whether or not it was admitted. */
  set(bytes: number): void {
    void this.#resize(bytes);
  }

  #resize(bytes: number): Promise<void> | undefined {
    const freedBytes = this.#bytes - bytes;
    if (freedBytes === 0 || this.#isClosed) return undefined;
    this.#pool.record(this, this.#bytes = bytes);
    return freedBytes > 0 ? this.#pool.chargeGarbage(this.owner, freedBytes) : undefined;
  }

  /**
   * How many bytes the connection may buffer now.
   *
   * @param factor Above 1 for bytes that can be taken back, or that the cluster will free.
   */
  shareBytes(factor = 1): number {
    if (this.#pool.starved.of(this.owner) > 0) return EXEMPT_BYTES;
    const bytes = this.#pool.availableTo(this.owner) * CONNECTION_FRACTION * factor;
    return Math.max(EXEMPT_BYTES, Math.floor(bytes));
  }

  /**
   * How many bytes may be added to `reservedBytes`; 0 if a message of `bytes` must wait. A message
   * that exceeds the share is admitted alone, if it fits into that of the user.
   */
  capacityFor(bytes: number, reservedBytes: number, factor = 1): number {
    const capacity = this.shareBytes(factor) - reservedBytes;
    if (bytes <= capacity) return capacity;
    if (reservedBytes > EXEMPT_BYTES) return 0;
    const pool = this.#pool;
    // An empty pool admits any message, or one that is larger than the pool would wait forever.
    const isEmpty = pool.bytes === 0 && pool.freeBytes === pool.bytesMax;
    return isEmpty || bytes <= pool.availableTo(this.owner) ? bytes : 0;
  }

  /** Resolves when `isAdmitted()` holds after memory was freed, or the account is closed. */
  when(isAdmitted: () => boolean): Promise<void> {
    return this.#pool.waitFor(this, isAdmitted);
  }

  /**
   * Like `when()`, for a connection that holds nothing. Meanwhile its owner's connections get only
   * the exempt bytes as their share, or they would keep taking the memory that it waits for.
   */
  async whenFreed(isAdmitted: () => boolean): Promise<void> {
    const { owner } = this;
    const { starved } = this.#pool;
    starved.add(owner, 1);
    await this.when(isAdmitted);
    starved.add(owner, -1);
  }

  /**
   * Releases everything, and counts nothing from now on. Returns a promise if that takes a
   * collection.
   */
  close(): Promise<void> | undefined {
    const collected = this.#resize(0);
    this.#isClosed = true;
    this.#pool.wake();
    return collected;
  }
}
