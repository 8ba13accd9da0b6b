/**
 * Allocator and V8 tuning that lets a node reuse freed memory, which saves CPU time.
 *
 * A node's I/O uses single-use buffers of a few hundred kilobytes. The Linux C library maps each
 * such block from the kernel and unmaps it when it is freed, so every buffer costs a page fault per
 * 4 KiB, plus zeroing. Once it has unmapped a block, it serves all smaller ones from its reusable
 * heap instead: see {@linkcode keepFreedMemory}.
 *
 * V8 also tracks these buffers, and runs a full garbage collection after every 12 MiB of them.
 * Under load that happens several times per second, and frees only buffers. {@linkcode v8Flags}
 * raises that threshold.
 *
 * @module
 */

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
 * V8 reads these flags only at process start, so `deno task start` repeats them. `--expose-gc` lets a
 * node near its memory limit collect garbage. `--no-incremental-marking-task` keeps the marking of a
 * full collection off the event loop: Deno runs V8's tasks until none is left, and each marking task
 * posts the next. Pretenuring is off, because one burst of waiting requests would make V8 allocate
 * all later ones in old space, where they retain what they refer to until a full collection.
 */
export const v8Flags: string = `--v8-flags=--initial-old-space-size=${heapMiBMin},` +
  `--heap-growing-percent=${heapGrowthPercent},--max-semi-space-size=${semiSpaceMiBMax},--expose-gc,` +
  "--no-incremental-marking-task,--no-allocation-site-pretenuring";

/** The size of the block to free. It must stay below 32 MiB, or the C library ignores it. */
const keptBytesMax = 24 << 20;

/**
 * Makes the C library retain freed buffers, by freeing one large block. The block is never written,
 * so it uses no physical memory. Has no effect outside Linux.
 */
export function keepFreedMemory(): void {
  new ArrayBuffer(keptBytesMax).transfer(0);
}
