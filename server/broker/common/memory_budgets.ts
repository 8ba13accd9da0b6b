/**
 * Divides a node's memory limit between the runtime, the ports and the queues.
 * `docs/internals/design/memory.md` has the reasons.
 *
 * @module
 */

/** The code, the young heap, log caches, entries in flight, and garbage. */
const RUNTIME_BYTES = 192 << 20;

/** The same for each further thread. */
const THREAD_BYTES = 96 << 20;

/**
 * All state may be on the heap of one thread, and twice. From 80% of its limit, V8 aborts if its
 * collections free little.
 */
const HEAP_FRACTION = 0.4;

/** The lowest limit that `--memory-limit` accepts. */
export const MEMORY_LIMIT_MIN: number = 256 << 20;

/** The pool of connections, channels and consumers, as a fraction of the limit. */
export const CONNECTIONS_FRACTION: number = 1 / 3;

/**
 * The memory that connections must leave for the code and V8's young generation. Their own garbage
 * is included in their charge.
 */
const BASE_BYTES = 120 << 20;

/** From this fraction of the limit on, a node collects garbage, and connections cannot borrow. */
export const COLLECT_FRACTION = 0.75;

/** The parts of a memory limit. */
export interface MemoryBudgets {
  /** For the buffers of all client, HTTP and AMQP connections together. */
  readonly portBytes: number;
  /** For the state of all shards. A snapshot, a move or a catch-up may need as much again. */
  readonly stateBytes: number;
}

/** Without limits, all budgets are `Infinity`. */
export function memoryBudgets(
  limitBytes: number,
  threads = 1,
  heapBytesMax = Infinity,
): MemoryBudgets {
  // The heap limit includes the young generation.
  const heapBytes = Math.floor(
    HEAP_FRACTION * Math.max(heapBytesMax - THREAD_BYTES, heapBytesMax / 4),
  );
  if (limitBytes === Infinity) return { portBytes: Infinity, stateBytes: heapBytes };
  const runtimeBytes = Math.min(RUNTIME_BYTES + (threads - 1) * THREAD_BYTES, limitBytes / 2);
  const portBytes = Math.floor(limitBytes / 8);
  const stateBytes = Math.floor((limitBytes - runtimeBytes - portBytes) / 2);
  return { portBytes, stateBytes: Math.min(stateBytes, heapBytes) };
}

/**
 * The most memory that a shard uses for the tables that have a fixed limit instead of a quota
 * (`tests/memory/bounds_test.ts`).
 */
export const SHARD_BOUNDED_BYTES: number = 33 << 20;

/** Returns a warning if the `SHARD_BOUNDED_BYTES` of all shards exceed the budget for state. */
export function shardMemoryWarning(
  shards: number,
  limitBytes: number,
  threads?: number,
): string | undefined {
  const bytes = shards * SHARD_BOUNDED_BYTES;
  let mib = Math.floor(limitBytes / 2 ** 20);
  if (memoryBudgets(limitBytes, threads).stateBytes >= bytes) return undefined;
  while (memoryBudgets(mib * 2 ** 20, threads).stateBytes < bytes) mib++;
  return `The memory limit is low for the shards (${shards}). Their tables of users, deleted ` +
    `queues and publishers can grow to ${bytes / 2 ** 20} MiB: raise --memory-limit to ${mib}MiB`;
}

/** The memory of a node. */
export interface MemoryUse {
  readonly limitBytes: number;
  readonly residentBytes: number;
  readonly stateBytes: number;
  /** The unused quotas of tenants. */
  readonly reservedBytes: number;
}

/**
 * Whether connections with this charge may exceed their share. The resident size lags behind a
 * burst, so the charge must fit too. It is a peak, and is therefore compared with the whole limit.
 */
export function canConnectionsBorrow(connectionBytes: number, use: MemoryUse): boolean {
  const { limitBytes, residentBytes, stateBytes, reservedBytes } = use;
  return residentBytes + 2 * reservedBytes < COLLECT_FRACTION * limitBytes &&
    BASE_BYTES + connectionBytes + 2 * (stateBytes + reservedBytes) < limitBytes;
}
