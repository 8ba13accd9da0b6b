/**
 * The limit and the garbage collector of V8's heap, with or without the flags of
 * `lib/runtime/platforms/v8_flags.ts`. Every thread has its own heap, with the same limit.
 *
 * @module
 */

/** The heap limit that the flags set. It reserves no memory. */
export const HEAP_MIB_MAX = 1_000_000;

const scope = globalThis as unknown as {
  gc?(options?: object): void;
  readonly process: {
    getBuiltinModule(name: "v8"): {
      getHeapStatistics(): Record<"heap_size_limit", number>;
      setFlagsFromString(flags: string): void;
    };
    getBuiltinModule(name: "vm"): { runInNewContext(code: string): (options?: object) => void };
  };
};

let collect = scope.gc;

export function heapBytesMax(): number {
  // The executable's flags are fixed, and loading `node:v8` takes 25 ms and 4 MB.
  if (Deno.build.standalone && scope.gc !== undefined) return HEAP_MIB_MAX * 2 ** 20;
  return scope.process.getBuiltinModule("v8").getHeapStatistics().heap_size_limit;
}

export function collectGarbage(shrinks = false): void {
  if (collect === undefined) {
    // The flag now applies only to new contexts.
    scope.process.getBuiltinModule("v8").setFlagsFromString("--expose-gc");
    collect = scope.process.getBuiltinModule("vm").runInNewContext("globalThis.gc");
  }
  if (shrinks) collect({ type: "major", execution: "sync", flavor: "last-resort" });
  else collect();
}
