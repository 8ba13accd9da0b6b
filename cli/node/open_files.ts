/**
 * How many files and connections this process may have open.
 *
 * Systems start programs with a soft limit, often 1,024, far below the hard one, up to which a program
 * may raise it by itself. That takes a call of the C library, which Deno does not make for compiled
 * programs.
 *
 * @module
 */

/** Enough for a node with 10,000 clients on each of its ports and as many shards as there may be. */
export const openFilesWanted = 32_768;

/** Some versions of macOS take no more, whatever the hard limit says (setrlimit(2)). */
const openFilesOfDarwin = 10_240;

/** The numbers are the same on all processors that Deno supports. Both glibc and musl answer to this name. */
const systems = {
  linux: { library: "libc.so.6", resource: 7 },
  darwin: { library: "/usr/lib/libSystem.B.dylib", resource: 8 },
} as const;

const functions = {
  getrlimit: { parameters: ["i32", "buffer"], result: "i32" },
  setrlimit: { parameters: ["i32", "buffer"], result: "i32" },
} as const;

/** Raises the soft limit as far as a node needs it and the hard limit allows. A failure changes nothing. */
export function raiseOpenFilesMax(): void {
  const { os } = Deno.build;
  if (os !== "linux" && os !== "darwin") return;
  // Do not ask for the permission: a node works without it.
  if (Deno.permissions.querySync({ name: "ffi" }).state !== "granted") return;
  const { library, resource } = systems[os];
  try {
    const { symbols, close } = Deno.dlopen(library, functions);
    const limits = new BigUint64Array(2);
    symbols.getrlimit(resource, limits);
    const [soft, hard] = [Number(limits[0]), Number(limits[1])];
    for (const wanted of [openFilesWanted, openFilesOfDarwin]) {
      const next = Math.min(wanted, hard);
      if (next <= soft) break;
      limits[0] = BigInt(next);
      if (symbols.setrlimit(resource, limits) === 0) break;
    }
    close();
  } catch {
    // A system with another C library.
  }
}
