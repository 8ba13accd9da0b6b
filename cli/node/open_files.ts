/**
 * Raises the limit on open files and connections.
 *
 * Processes usually start with a soft limit, often 1,024, far below the hard limit up to which they
 * may raise it. That takes a C library call, which Deno does not make for compiled programs.
 *
 * @module
 */

/** Enough for 10,000 clients on each port and the maximum number of shards. */
export const openFilesWanted = 32_768;

/** Some versions of macOS reject a higher value, regardless of the hard limit (setrlimit(2)). */
const darwinOpenFilesMax = 10_240;

/**
 * The C library of each OS, and its value of `RLIMIT_NOFILE`, which is the same on all
 * architectures that Deno supports. Both glibc and musl load as `libc.so.6`.
 */
const systems = {
  linux: { library: "libc.so.6", resource: 7 },
  darwin: { library: "/usr/lib/libSystem.B.dylib", resource: 8 },
} as const;

const functions = {
  getrlimit: { parameters: ["i32", "buffer"], result: "i32" },
  setrlimit: { parameters: ["i32", "buffer"], result: "i32" },
} as const;

/** Raises the soft limit to what a node needs, capped by the hard limit. Failures are ignored. */
export function raiseOpenFilesMax(): void {
  const { os } = Deno.build;
  if (os !== "linux" && os !== "darwin") return;
  // Do not prompt for the permission, because a node works without it.
  if (Deno.permissions.querySync({ name: "ffi" }).state !== "granted") return;
  const { library, resource } = systems[os];
  try {
    const libc = Deno.dlopen(library, functions);
    using _ = { [Symbol.dispose]: () => libc.close() };
    const { symbols } = libc;
    const limits = new BigUint64Array(2);
    symbols.getrlimit(resource, limits);
    const [soft, hard] = [Number(limits[0]), Number(limits[1])];
    for (const wanted of [openFilesWanted, darwinOpenFilesMax]) {
      const next = Math.min(wanted, hard);
      if (next <= soft) break;
      limits[0] = BigInt(next);
      if (symbols.setrlimit(resource, limits) === 0) break;
    }
  } catch {
    // The system has a different C library.
  }
}
