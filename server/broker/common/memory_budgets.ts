/**
 * Divides a node's memory limit between the runtime, the ports and the queues.
 * `docs/internals/design/memory.md` has the reasons.
 *
 * @module
 */

/** The code, the young heap, log caches, entries in flight, and garbage. */
export const RUNTIME_BYTES: number = 192 << 20;

/** The same for each further thread. */
const THREAD_BYTES = 96 << 20;

/**
 * All state may be on the heap of one thread, and twice. From 80% of its limit, V8 aborts if its
 * collections free little.
 */
const HEAP_FRACTION = 0.4;

/** The lowest limit that `--memory-limit` accepts. */
export const MEMORY_LIMIT_MIN: number = 256 << 20;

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
