/**
 * Preloaded into the nodes and the long-lived client, so that the product needs no switches for
 * tests. It advances the clocks and timers of the main thread, and measures memory.
 *
 * @module
 */

import { cpuUsage } from "node:process";
import { getHeapSpaceStatistics } from "node:v8";
import { serveCommands, SOCKET_VARIABLE } from "./control.ts";
import { setDatesAhead } from "./dates.ts";

type Handle = ReturnType<typeof setTimeout>;

interface Timer {
  readonly callback: () => void;
  readonly ms: number;
  readonly dueMs: number;
  /** Replaced whenever the clock is advanced. */
  real: Handle;
}

/** Shorter timers are not held, because a response can depend on them. */
const HELD_MS_MIN = 100;

const real = { setTimeout, clearTimeout, now: performance.now.bind(performance) };
const timers = new Map<Handle, Timer>();
const initialMs = Number(Deno.env.get("STEADY_STATE_AHEAD_MS") ?? 0);
let aheadMs = 0;
let isHeld = false;

function fire(handle: Handle): void {
  const timer = timers.get(handle);
  if (timer === undefined || isHeld && timer.ms >= HELD_MS_MIN) return;
  timers.delete(handle);
  timer.callback();
}

setDatesAhead(initialMs);
performance.now = () => real.now() + aheadMs;
Object.assign(globalThis, {
  setTimeout(run: (...args: unknown[]) => void, ms = 0, ...args: unknown[]): Handle {
    const handle: Handle = real.setTimeout(() => fire(handle), ms);
    timers.set(handle, {
      callback: () => run(...args),
      ms,
      dueMs: performance.now() + ms,
      real: handle,
    });
    return handle;
  },
  clearTimeout(handle: Handle): void {
    real.clearTimeout(timers.get(handle)?.real ?? handle);
    timers.delete(handle);
  },
});

const libc = Deno.dlopen("libc.so.6", {
  mallinfo2: { parameters: [], result: { struct: Array<"usize">(10).fill("usize") } },
  malloc_trim: { parameters: ["usize"], result: "i32" },
}).symbols;

/** The positions of `hblkhd` and `uordblks` in the result of mallinfo2(3). */
const ALLOCATED_FIELDS = [4, 7];

/** Compiled code is left out, because it grows until every function has been optimized. */
export interface Memory {
  readonly resident: number;
  /** Objects and buffers. */
  readonly heap: number;
  /** The bytes that the C library has allocated, except for buffers. */
  readonly native: number;
}

const COMMANDS = {
  /**
   * Advances the clocks, and holds the timers until `resume()`. Clients can ping meanwhile, so that
   * a node does not close their connections as silent.
   */
  advance(ms: number): void {
    isHeld = true;
    aheadMs += ms;
    setDatesAhead(initialMs + aheadMs);
  },

  resume(): void {
    isHeld = false;
    for (const [handle, timer] of timers) {
      real.clearTimeout(timer.real);
      const leftMs = Math.max(0, timer.dueMs - performance.now());
      Deno.unrefTimer(timer.real = real.setTimeout(() => fire(handle), leftMs));
    }
  },

  /** Waits for this many timers in a row, which a busy machine delays as much as any others. */
  async tick(count: number, ms: number): Promise<void> {
    while (count-- > 0) await new Promise((resolve) => real.setTimeout(resolve, ms));
  },

  async memory(): Promise<Memory> {
    const { gc } = globalThis as unknown as { gc(options: object): void };
    // Finalizers run between the two collections. The last one also shrinks the young generation.
    for (const flavor of ["regular", "last-resort"]) {
      gc({ type: "major", execution: "sync", flavor });
      await new Promise((resolve) => real.setTimeout(resolve, 50));
    }
    libc.malloc_trim(0n);
    const { rss, external } = Deno.memoryUsage();
    const allocator = new BigUint64Array((libc.mallinfo2() as Uint8Array).buffer);
    let [resident, heap] = [rss, external];
    for (const space of getHeapSpaceStatistics()) {
      if (/code|trusted/.test(space.space_name)) resident -= space.physical_space_size;
      else heap += space.space_used_size;
    }
    const allocated = ALLOCATED_FIELDS.reduce((sum, at) => sum + Number(allocator[at]), 0);
    return { resident, heap, native: allocated - external };
  },

  cpuMs(): number {
    const { user, system } = cpuUsage();
    return (user + system) / 1_000;
  },
};

export type ProbeCommands = typeof COMMANDS;

const path = Deno.env.get(SOCKET_VARIABLE)!;
// A restarted node finds the socket of its last process.
await Deno.remove(path).catch(() => {});
void serveCommands(path, COMMANDS);
