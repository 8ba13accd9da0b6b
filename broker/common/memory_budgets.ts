/**
 * Divides a node's memory limit between the runtime, the ports and the queues, and the part for the
 * queues between them. `docs/design/memory.md` has the reasons.
 *
 * @module
 */

/** The code, the young heap, log caches, entries in flight, and garbage. */
const RUNTIME_BYTES = 192 << 20;

/** The same for each further thread. */
const THREAD_BYTES = 96 << 20;

/** The lowest limit that `--memory-limit` accepts. */
export const MEMORY_LIMIT_MIN: number = 256 << 20;

/** The parts of a memory limit. */
export interface MemoryBudgets {
  /** For the buffers of all client, HTTP and AMQP connections together. */
  readonly portBytes: number;
  /** For the state of all shards. A snapshot, a move or a catch-up may need as much again. */
  readonly stateBytes: number;
}

/** Without a limit, all budgets are `Infinity`. */
export function memoryBudgets(limitBytes: number, threads = 1): MemoryBudgets {
  if (limitBytes === Infinity) return { portBytes: Infinity, stateBytes: Infinity };
  const runtimeBytes = Math.min(RUNTIME_BYTES + (threads - 1) * THREAD_BYTES, limitBytes / 2);
  const portBytes = Math.floor(limitBytes / 8);
  return { portBytes, stateBytes: Math.floor((limitBytes - runtimeBytes - portBytes) / 2) };
}

/** The part of the budget for state that other tenants cannot take from a tenant. */
export function guaranteedBytes(stateBytesMax: number, tenantCount: number): number {
  return stateBytesMax / (2 * tenantCount);
}

/** With this factor, a single owner can use 91% of the capacity. */
const SHARE_FACTOR = 128;

/**
 * The most that one owner may have of a resource. It shrinks with the square of what is free, so
 * the largest owners wait first, and any number of them leaves some for the others.
 */
export function fairShare(used: number, capacity: number): number {
  const free = Math.max(0, capacity - used);
  return SHARE_FACTOR * free * (free / capacity);
}

/**
 * The size at which one owner reaches `shares` times its {@linkcode fairShare}, if the others stay
 * as they are.
 */
export function ownerCapacity(usedByOthers: number, capacity: number, shares = 1): number {
  const available = Math.max(0, capacity - usedByOthers);
  const factor = shares * SHARE_FACTOR;
  const root = Math.sqrt(1 + 4 * factor * available / capacity);
  return available - capacity * (root - 1) / (2 * factor);
}
