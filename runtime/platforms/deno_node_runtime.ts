/**
 * The runtime of a real node, made of what Deno offers.
 *
 * @module
 */

import { denoClientRuntime, denoClock, denoDialers, denoTcp } from "./deno_client_runtime.ts";
import { denoFileSystem } from "./deno_file_system.ts";
import { giveBackMemory } from "./deno_libc.ts";
import { denoListen } from "./deno_listener.ts";
import { startThread } from "./deno_threads.ts";
import { nameDialer } from "./name_dialer.ts";
import type { NodeRuntime } from "../runtime.ts";

/** Makes the runtime of a real node. */
export function denoNodeRuntime(): NodeRuntime {
  const files = openFilesMax();
  // `connectionsMax()` keeps this much for each of the three ports.
  const uncountedMax = (files.openFilesMax ?? 32_768) / 32;
  return {
    ...denoClientRuntime(),
    ...denoDialers(nameDialer(denoTcp, lookUp, denoClock)),
    files: denoFileSystem(),
    processId: Deno.pid,
    listen: (address, tls, options) => denoListen(address, tls, { uncountedMax, ...options }),
    secureRandom: (length) => crypto.getRandomValues(new Uint8Array(length)),
    startThread,
    memoryBytes: () => Deno.memoryUsage().rss,
    ...(Deno.build.os === "linux" && { giveBackMemory }),
    ...files,
  };
}

async function lookUp(hostname: string): Promise<string[]> {
  // Loaded when it is needed: most clusters are configured with addresses, and not with names. On Deno 2.6, the same
  // function of node:dns/promises warns of punycode.
  const { lookup } = await import("node:dns");
  return await new Promise((resolve, reject) => {
    lookup(hostname, { all: true }, (error, found) => {
      if (!error) resolve(found.map(({ address }) => address));
      else if (error.code === "ENOTFOUND") resolve([]);
      else reject(error);
    });
  });
}

/** How many files the system lets this process open, if it says so. */
function openFilesMax(): { openFilesMax?: number } {
  try {
    const limits = Deno.readTextFileSync("/proc/self/limits");
    const count = Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1]);
    return count > 0 ? { openFilesMax: count } : {};
  } catch {
    return {};
  }
}
