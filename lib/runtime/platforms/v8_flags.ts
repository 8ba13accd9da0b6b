/**
 * The V8 flags of nodes, tests and tools. The tasks in `deno.json` read them with
 * `packaging/print_v8_flags.ts`.
 *
 * A node's I/O uses single-use buffers of a few hundred kilobytes. V8 tracks them, and runs a full
 * garbage collection after every 12 MiB of them.
 * Under load that happens several times per second, and frees only buffers. {@linkcode v8Flags}
 * raises that threshold.
 *
 * @module
 */

import { HEAP_MIB_MAX } from "./deno_heap.ts";

/**
 * By default, V8 aborts at half of the machine's memory or at 4 GiB. The flag is read before the
 * memory limit is known, so it is high enough for any.
 */
export const heapFlag: string = `--max-old-space-size=${HEAP_MIB_MAX}`;

/** V8 runs no full collection while objects and buffers total fewer MiB than this. */
const heapMiBMin = 96;

/**
 * Above that, V8 collects when the heap has grown by this percentage. By default it allows up to
 * 300%, and memory that is freed only then stays in the process.
 */
const heapGrowthPercent = 50;

/**
 * The size of each half of the young generation. V8's default of 32 MiB saves no measurable CPU
 * time, but 8 MiB doubles the time spent on young collections with many queues.
 */
const semiSpaceMiBMax = 16;

/**
 * If a class's first instances are collected early, V8 stores all fields of later ones outside the
 * object, and beyond this many in a hash table. At the default of 12, they take four times the
 * memory.
 */
const fastFieldsMax = 64;

/**
 * Maglev, the fast optimizing compiler, starts after 100 calls of a function, and 50 calls after
 * its type feedback last changed. With the defaults of 400 and 500, a new node runs unoptimized
 * code for thousands of requests.
 */
const tieringFlags = "--invocation-count-for-maglev=100,--minimum-invocations-after-ic-update=50";

/**
 * The flags of a node, which V8 reads only at process start. `--expose-gc` lets a
 * node near its memory limit collect garbage. `--no-incremental-marking-task` keeps the marking of
 * a full collection off the event loop: Deno runs V8's tasks until none is left, and each marking
 * task posts the next. Pretenuring is off, because one burst of waiting requests would make V8
 * allocate all later ones in old space, where they retain what they refer to until a full
 * collection.
 */
export const v8Flags: string = `--v8-flags=--initial-old-space-size=${heapMiBMin},` +
  `--heap-growing-percent=${heapGrowthPercent},--max-semi-space-size=${semiSpaceMiBMax},--expose-gc,` +
  `--no-incremental-marking-task,--no-allocation-site-pretenuring,` +
  `--fast-properties-soft-limit=${fastFieldsMax},${tieringFlags},${heapFlag}`;

/**
 * For tests and simulations, which share the cores and do not mind pauses. Rare collections on one
 * thread take about a tenth less CPU time in total.
 */
export const BATCH_FLAGS: string = "--v8-flags=--single-threaded-gc,--min-semi-space-size=48," +
  "--max-semi-space-size=64,--initial-old-space-size=384";

/** The type checker ends before the top-tier compiler has repaid its work. */
export const TYPE_CHECK_FLAGS: string = `${BATCH_FLAGS},--no-turbofan`;
