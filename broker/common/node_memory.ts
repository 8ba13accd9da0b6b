/**
 * Monitors a node's memory, as `disk_space.ts` does its disk.
 *
 * The state of the shards is estimated, and limited to a budget (`backpressure.ts`). The resident
 * size is the second line of defense: near the limit the node collects garbage, and if that does not
 * help, its memory is low and no queue may grow.
 *
 * @module
 */

import { Tenants } from "../../queue/mod.ts";
import type { Policy } from "../../queue/format/queue_info.ts";
import type { NodeRuntime } from "../../runtime/runtime.ts";
import type { Logger } from "./logger.ts";
import { guaranteedBytes, type MemoryBudgets, memoryBudgets } from "./memory_budgets.ts";
import { sumOverThreads, threadCountOf } from "./thread_counters.ts";

/** From this fraction of the limit on, the node collects garbage. */
const COLLECT_FRACTION = 0.75;

/** From this fraction on, its memory is low, until it falls below the second. */
const LOW_FRACTION = 0.9;
const RECOVERY_FRACTION = 0.85;

/** After a collection, the next waits for this multiple of its duration, and at least this long. */
const COLLECT_PAUSE_FACTOR = 10;
const COLLECT_PAUSE_MS = 250;

/** Unless memory is low, the next collection also waits for this fraction of the limit to be added. */
const COLLECT_GROWTH_FRACTION = 0.04;

export interface NodeMemoryHost {
  readonly runtime: Pick<
    NodeRuntime,
    "clock" | "memoryBytes" | "collectGarbage" | "giveBackMemory"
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
  /** The memory that the messages in this thread's pending proposals may add. */
  pendingBytes = 0;
  readonly #host: NodeMemoryHost;
  #stateBytes = 0;
  #tenants = new Tenants([]);
  /** The unused guarantees. Kept until the next check, because measuring them visits all tenants. */
  #unused: { readonly total: number; readonly byTenant: ReadonlyMap<number, number> } | undefined;
  #isLow = false;
  #collectAtMs = -Infinity;
  /** The lowest resident size since the last collection. */
  #collectedBytes = 0;

  constructor(host: NodeMemoryHost) {
    this.#host = host;
    this.limitBytes = host.limitBytes;
    this.budgets = memoryBudgets(host.limitBytes, threadCountOf(host.counters));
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
    this.#unused = undefined;
  }

  measureState(): number {
    const { counters, thread } = this.#host;
    return this.#stateBytes = sumOverThreads(counters, thread, this.#host.stateBytes());
  }

  /** The memory of one of the `tenants` in all shards. */
  measureTenant(tenant: number): number {
    const { counters, thread } = this.#host;
    return sumOverThreads(counters, thread, this.#host.tenantBytes(this.#tenants, tenant), tenant);
  }

  /** The memory that is guaranteed to the other tenants, and that they do not use. */
  reservedForOthers(tenant: number, stateBytesMax: number): number {
    if (this.#unused === undefined) {
      const { owners } = this.#tenants;
      const guarantee = guaranteedBytes(stateBytesMax, owners.length);
      const byTenant = new Map(
        owners.map((one) => [one, Math.max(0, guarantee - this.measureTenant(one))]),
      );
      this.#unused = { total: byTenant.values().reduce((sum, bytes) => sum + bytes, 0), byTenant };
    }
    return this.#unused.total - (this.#unused.byTenant.get(tenant) ?? 0);
  }

  /** Publishes the memory of all tenants, while leaders on other threads may need it. */
  #publishTenants(stateBytesMax: number): void {
    const { counters, thread } = this.#host;
    if (threadCountOf(counters) === 1) return;
    const isNeeded = this.#stateBytes >= stateBytesMax / 4;
    for (const tenant of this.#tenants.policies.keys()) {
      if (isNeeded) this.measureTenant(tenant);
      else sumOverThreads(counters, thread, 0, tenant);
    }
  }

  /**
   * Called as often as the disk is checked.
   *
   * @param stateBytesMax The budget that applies to the cluster.
   */
  check(stateBytesMax: number): void {
    const { runtime, limitBytes, log } = this.#host;
    const stateBytes = this.measureState();
    this.#unused = undefined;
    this.#publishTenants(stateBytesMax);
    if (limitBytes === Infinity) return;
    const residentBytes = this.#collect(runtime.memoryBytes());
    const isLow = residentBytes >= (this.#isLow ? RECOVERY_FRACTION : LOW_FRACTION) * limitBytes;
    if (isLow === this.#isLow) return;
    this.#isLow = isLow;
    const fields = { residentBytes, stateBytes, limitBytes };
    if (isLow) log.warn("Memory is nearly full", fields);
    else log.info("Memory recovered", fields);
    this.#host.changed();
  }

  /** Collects garbage if that is due, and returns the resident size afterward. */
  #collect(residentBytes: number): number {
    const { runtime, limitBytes } = this.#host;
    this.#collectedBytes = Math.min(this.#collectedBytes, residentBytes);
    const hasGrown = residentBytes - this.#collectedBytes >= COLLECT_GROWTH_FRACTION * limitBytes;
    const isDue = this.#isLow || residentBytes >= LOW_FRACTION * limitBytes ||
      hasGrown && residentBytes >= COLLECT_FRACTION * limitBytes;
    const startMs = runtime.clock.monotonic();
    if (!isDue || startMs < this.#collectAtMs) return residentBytes;
    runtime.collectGarbage?.();
    runtime.giveBackMemory?.();
    const endMs = runtime.clock.monotonic();
    this.#collectAtMs = endMs +
      Math.max(COLLECT_PAUSE_MS, COLLECT_PAUSE_FACTOR * (endMs - startMs));
    return this.#collectedBytes = runtime.memoryBytes();
  }
}
