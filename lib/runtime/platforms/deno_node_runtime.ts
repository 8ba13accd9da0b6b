/**
 * The runtime of a real node, built on Deno's API.
 *
 * @module
 */

import { denoClientRuntime, denoClock, denoDialers, denoTcp } from "./deno_client_runtime.ts";
import { denoFileSystem } from "./deno_file_system.ts";
import { collectGarbage, heapBytesMax } from "./deno_heap.ts";
import { giveBackMemory } from "./deno_libc.ts";
import { denoListen } from "./deno_listener.ts";
import { startThread } from "./deno_threads.ts";
import { nameDialer } from "./name_dialer.ts";
import type { NodeRuntime } from "../runtime.ts";
import { memoryLimit } from "./deno_memory_limit.ts";

export function denoNodeRuntime(): NodeRuntime {
  const files = openFilesMax();
  // `connectionsMax()` reserves this many descriptors on each of the client, peer and HTTP ports,
  // for sockets that are in a handshake or being closed.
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
    memoryBytesMax: memoryLimit(),
    heapBytesMax,
    collectGarbage,
    ...(Deno.build.os === "linux" && { giveBackMemory }),
    ...files,
  };
}

async function lookUp(hostname: string): Promise<string[]> {
  // Imported lazily, because most clusters are configured with IP addresses.
  const { lookup } = await import("node:dns/promises");
  try {
    return (await lookup(hostname, { all: true })).map(({ address }) => address);
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOTFOUND") return [];
    throw error;
  }
}

/** The process's open file limit, if the system reports it. */
function openFilesMax(): { openFilesMax?: number } {
  try {
    const limits = Deno.readTextFileSync("/proc/self/limits");
    const count = Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1]);
    return count > 0 ? { openFilesMax: count } : {};
  } catch {
    return {};
  }
}
