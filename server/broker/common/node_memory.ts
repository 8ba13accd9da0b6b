/**
 * Monitors a node's memory, as `disk_space.ts` does its disk.
 *
 * The state of the shards is estimated, and limited to a budget (`server/broker/admission/`). The
 * resident size is the second line of defense: near the limit the node collects garbage, and if
 * that does not help, its memory is low and nothing can be borrowed.
 *
 * @module
 */

import { Tenants } from "../../queue/mod.ts";
import type { Policy } from "../../../format/queue_info.ts";
import { Counts } from "../../queue/structures/counts.ts";
import type { NodeRuntime } from "../../../lib/runtime/runtime.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import type { Logger } from "./logger.ts";
import {
  canConnectionsBorrow,
  COLLECT_FRACTION,
  type MemoryBudgets,
  memoryBudgets,
} from "./memory_budgets.ts";
import { type OwnerUsage, Quotas, type Stated, type Usage } from "./shares.ts";
import { sumOverThreads, threadCountOf } from "./thread_counters.ts";

/** Memory is low from this fraction of the limit on, until it falls below `RECOVERY_FRACTION`. */
const LOW_FRACTION = 0.9;
const RECOVERY_FRACTION = 0.85;

/** After a collection, the next waits for this multiple of its duration, and at least this long. */
const COLLECT_PAUSE_FACTOR = 10;
const COLLECT_PAUSE_MS = 250;

/** The pause shrinks to this fraction if new garbage is about to make the memory low. */
const URGENT_PAUSE_FRACTION = 1 / 5;

/**
 * Unless memory is low, the next collection also waits for this fraction of the limit to be added.
 */
const COLLECT_GROWTH_FRACTION = 0.04;

/**
 * Below this limit, the empty pages that V8 keeps can make the memory low, and the heap is small
 * enough to compact in a short pause.
 */
const SHRINK_LIMIT_BYTES = 512 << 20;

/** Above the budget, small queues may add this fraction of it. */
const MARGIN_FRACTION = 1 / 16;

/** For this long after the margin was lent, all growth counts as its use. */
const LENDING_MS = 2_000;

/** Connections borrow memory only if the resident size was measured this recently. */
const RESIDENT_AGE_MS_MAX = 200;

/** Smaller buffers are not worth measuring the resident size for. */
const LARGE_BUFFER_BYTES = 64 << 10;
const COLLECT_POLL_MS = 20;

/** Returns a promise if a buffer that is no longer used must stay charged until it resolves. */
export type WhenCollected = (bytes: number) => Promise<void> | undefined;

export interface NodeMemoryHost {
  readonly runtime: Pick<
    NodeRuntime,
    "clock" | "memoryBytes" | "heapBytesMax" | "collectGarbage" | "giveBackMemory"
  >;
  readonly limitBytes: number;
  /** The number of this thread. */
  readonly thread: number;
  /** From `threadCounters`, shared by all threads. */
  readonly counters: Float64Array;
  /** The memory of the state of this thread's shards. */
  stateBytes(): number;
  /** The part of it that is a tenant's. */
  tenantBytes(tenants: Tenants, tenant: number): number;
  readonly log: Logger;
  /** Called when `isLow` changes. */
  changed(): void;
}

export class NodeMemory {
  readonly limitBytes: number;
  readonly budgets: MemoryBudgets;
  /** What this thread has admitted and the state does not show: pending proposals, and waits. */
  readonly pending: { bytes: number; readonly byTenant: Counts<number> } = {
    bytes: 0,
    byTenant: new Counts(),
  };
  readonly #host: NodeMemoryHost;
  #stateBytes = 0;
  #tenants = new Tenants([]);
  /** Kept until the next check, because measuring them visits all tenants. */
  #quotas: Quotas | undefined;
  /** The part of the state above the budget that small queues have added. */
  #marginBytes = 0;
  #lendsUntilMs = -Infinity;
  #residentBytes = 0;
  #residentAtMs = -Infinity;
  #isLow = false;
  #collectedAtMs = -Infinity;
  #collectPauseMs = 0;
  /** The lowest resident size since the last collection. */
  #collectedBytes = 0;
  #nextCollection: Promise<void> | undefined;

  constructor(host: NodeMemoryHost) {
    this.#host = host;
    this.limitBytes = host.limitBytes;
    this.budgets = memoryBudgets(
      host.limitBytes,
      threadCountOf(host.counters),
      host.runtime.heapBytesMax?.(),
    );
  }

  /** Whether the process is close to its limit, for any reason. */
  get isLow(): boolean {
    return this.#isLow;
  }

  /** The memory of the state of all shards, when it was last measured. */
  get stateBytes(): number {
    return this.#stateBytes;
  }

  get tenants(): Tenants {
    return this.#tenants;
  }

  /** Called with the policies of this node's replica of shard 0, whenever they change. */
  setPolicies(policies: readonly Policy[]): void {
    this.#tenants = new Tenants(policies);
    this.#quotas = undefined;
  }

  measureState(): number {
    const { counters, thread, runtime } = this.#host;
    const bytes = sumOverThreads(counters, thread, this.#host.stateBytes() + this.pending.bytes);
    const growth = bytes - this.#stateBytes;
    if (growth < 0 || runtime.clock.monotonic() < this.#lendsUntilMs) {
      this.#marginBytes = Math.max(0, this.#marginBytes + growth);
    }
    return this.#stateBytes = bytes;
  }

  /** The memory of one of the `tenants` in all shards. */
  measureTenant(tenant: number): number {
    const { counters, thread } = this.#host;
    const bytes = this.#host.tenantBytes(this.#tenants, tenant) + this.pending.byTenant.of(tenant);
    return sumOverThreads(counters, thread, bytes, tenant);
  }

  /**
   * The hot path: default quotas reserve only half of the budget, so the other half needs no check.
   */
  isPlentiful(budget: number, addedBytes = 0): boolean {
    return !this.#tenants.statesMemory &&
      this.#stateBytes + this.pending.bytes + addedBytes < budget / 2;
  }

  /** The use of the budget, as seen by a queue that has `own` bytes. */
  usage(budget: number, tenant: number | undefined, own: number): Usage {
    return this.#quotasIn(budget).usage(this.measureState(), tenant, own);
  }

  usageOfUser(budget: number, owner: OwnerUsage): Usage {
    const reserved = this.#quotasIn(budget).unused;
    return { capacity: budget, used: this.measureState(), reserved, owner, own: 0 };
  }

  /**
   * Whether a small queue may grow beyond its share. The margin counts only what such queues add,
   * so it is also available after a start far above the budget.
   */
  lendMargin(budget: number, bytes: number): boolean {
    this.#marginBytes = Math.min(this.#marginBytes, Math.max(0, this.#stateBytes - budget));
    const freeBytes = Math.max(0, budget - this.#stateBytes) + MARGIN_FRACTION * budget;
    if (this.#marginBytes + bytes > freeBytes) return false;
    if (bytes > 0) this.#lendsUntilMs = this.#host.runtime.clock.monotonic() + LENDING_MS;
    return true;
  }

  /**
   * Whether connections of this size leave enough for the runtime, the state and all quotas.
   *
   * @param isAdding False for the work of existing connections. Garbage often fills a busy node up
   *   to its next collection, so the resident size slows them only once the memory is low.
   */
  hasSpare(connectionBytes: number, isAdding = true): boolean {
    // Connections alone do not end a node's idle state, in which it rarely checks its memory.
    const ageMs = this.#host.runtime.clock.monotonic() - this.#residentAtMs;
    if (ageMs > RESIDENT_AGE_MS_MAX) this.#measureResident();
    return canConnectionsBorrow(connectionBytes, {
      limitBytes: this.limitBytes,
      residentBytes: isAdding || this.#isLow ? this.#residentBytes : 0,
      stateBytes: this.#stateBytes,
      reservedBytes: this.#quotasIn(this.budgets.stateBytes).unused,
    });
  }

  #quotasIn(budget: number): Quotas {
    if (this.#quotas?.capacity === budget) return this.#quotas;
    const { owners, policies } = this.#tenants;
    const stated = (
      at: number,
    ): Stated => [policies[at]!.memoryQuotaBytes, policies[at]!.maxMemoryBytes];
    return this.#quotas = new Quotas(
      budget,
      owners,
      stated,
      (tenant) => this.measureTenant(tenant),
    );
  }

  /**
   * Near the limit, a large buffer stays charged to its owner until it is collected. One owner
   * could otherwise produce garbage faster than that.
   */
  readonly whenCollected: WhenCollected = (bytes) => {
    const isLarge = bytes >= LARGE_BUFFER_BYTES && this.limitBytes !== Infinity;
    if (!isLarge || !this.#hasGarbage(this.#host.runtime.memoryBytes())) return undefined;
    return this.#nextCollection ??= this.#collectSoon();
  };

  /** It has its own timer, because a node without writes rarely checks its memory. */
  async #collectSoon(): Promise<void> {
    const { runtime } = this.#host;
    do {
      await sleep(runtime.clock, COLLECT_POLL_MS);
    } while (this.#hasGarbage(this.#collect(runtime.memoryBytes())));
    this.#nextCollection = undefined;
  }

  #hasGarbage(residentBytes: number): boolean {
    return residentBytes >= COLLECT_FRACTION * this.limitBytes &&
      residentBytes - this.#collectedBytes >= COLLECT_GROWTH_FRACTION * this.limitBytes;
  }

  /** Called as often as the disk is checked. */
  check(): void {
    const { limitBytes, log, counters } = this.#host;
    const stateBytes = this.measureState();
    this.#quotas = undefined;
    // This publishes the sums for the other threads.
    if (threadCountOf(counters) > 1) this.#tenants.owners.forEach((one) => this.measureTenant(one));
    if (limitBytes === Infinity) return;
    const residentBytes = this.#measureResident();
    const isLow = residentBytes >= (this.#isLow ? RECOVERY_FRACTION : LOW_FRACTION) * limitBytes;
    if (isLow === this.#isLow) return;
    this.#isLow = isLow;
    const fields = { residentBytes, stateBytes, limitBytes };
    if (isLow) log.warn("Memory is nearly full", fields);
    else log.info("Memory recovered", fields);
    this.#host.changed();
  }

  #measureResident(): number {
    const { runtime } = this.#host;
    this.#residentBytes = this.#collect(runtime.memoryBytes());
    this.#residentAtMs = runtime.clock.monotonic();
    return this.#residentBytes;
  }

  /** Collects garbage if that is due, and returns the resident size afterward. */
  #collect(residentBytes: number): number {
    const { runtime, limitBytes } = this.#host;
    this.#collectedBytes = Math.min(this.#collectedBytes, residentBytes);
    const hasGarbage = this.#hasGarbage(residentBytes);
    const isDue = this.#isLow || residentBytes >= LOW_FRACTION * limitBytes || hasGarbage;
    const startMs = runtime.clock.monotonic();
    const isUrgent = hasGarbage && residentBytes >= RECOVERY_FRACTION * limitBytes;
    const pauseMs = this.#collectPauseMs * (isUrgent ? URGENT_PAUSE_FRACTION : 1);
    // A slow collection causes a long pause, in which garbage alone would make the memory low.
    const isOverdue = residentBytes >= LOW_FRACTION * limitBytes &&
      this.#collectedBytes < COLLECT_FRACTION * limitBytes;
    if (!isDue || !isOverdue && startMs < this.#collectedAtMs + pauseMs) return residentBytes;
    runtime.collectGarbage?.();
    runtime.giveBackMemory?.();
    if (
      limitBytes < SHRINK_LIMIT_BYTES && runtime.memoryBytes() >= RECOVERY_FRACTION * limitBytes
    ) {
      runtime.collectGarbage?.(true);
      runtime.giveBackMemory?.();
    }
    const endMs = this.#collectedAtMs = runtime.clock.monotonic();
    this.#collectPauseMs = Math.max(COLLECT_PAUSE_MS, COLLECT_PAUSE_FACTOR * (endMs - startMs));
    return this.#collectedBytes = runtime.memoryBytes();
  }
}
