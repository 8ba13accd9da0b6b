/**
 * Finds the local process behind an address, and reads its resource usage. Linux only, because it
 * relies on `/proc`.
 *
 * @module
 */

import { parseAddress } from "../../lib/runtime/address.ts";

/** The LISTEN state in `/proc/net/tcp`. */
const listening = "0A";

/** The wildcard address in `/proc/net/tcp`. */
const anyIPv4 = "00000000";

/**
 * Returns the process that listens on each address, or `undefined` if any is remote or not visible.
 */
export function processesListeningOn(addresses: readonly string[]): number[] | undefined {
  const local = new Set(["localhost", ...ownHosts()]);
  const pids: number[] = [];
  for (const address of addresses) {
    const { hostname, port } = parseAddress(address);
    // All of 127.0.0.0/8 is local, although the loopback interface lists only one address.
    const isLocal = local.has(hostname) || /^127\.\d+\.\d+\.\d+$/.test(hostname);
    const pid = isLocal ? processListeningOn(hostname, port) : undefined;
    if (pid === undefined) return undefined;
    pids.push(pid);
  }
  return pids;
}

function ownHosts(): string[] {
  try {
    return Deno.networkInterfaces().map(({ address }) => address);
  } catch {
    return [];
  }
}

function processListeningOn(hostname: string, port: number): number | undefined {
  const inodes = listeningInodes(hostname, port);
  if (inodes.size === 0) return undefined;
  for (const { name } of entriesOf("/proc")) {
    if (!/^\d+$/.test(name)) continue;
    for (const descriptor of entriesOf(`/proc/${name}/fd`)) {
      try {
        const link = Deno.readLinkSync(`/proc/${name}/fd/${descriptor.name}`);
        const inode = /^socket:\[(\d+)\]$/.exec(link)?.[1];
        if (inode !== undefined && inodes.has(inode)) return Number(name);
      } catch {
        // The descriptor was just closed.
      }
    }
  }
  return undefined;
}

/**
 * Returns the inodes of the sockets that listen on `port`, at `hostname` or the wildcard address.
 */
function listeningInodes(hostname: string, port: number): Set<string> {
  const inodes = new Set<string>();
  const wanted = hexOfIPv4(hostname);
  for (const file of ["/proc/net/tcp", "/proc/net/tcp6"]) {
    let table;
    try {
      table = Deno.readTextFileSync(file);
    } catch {
      continue; // not Linux, or the protocol is disabled
    }
    for (const line of table.split("\n").slice(1)) {
      const [, local, , state, , , , , , inode] = line.trim().split(/\s+/);
      if (local === undefined || state !== listening || inode === undefined) continue;
      const [at, hexPort] = local.split(":");
      const matchesHost = wanted === undefined || at!.length > 8 || at === wanted || at === anyIPv4;
      if (matchesHost && parseInt(hexPort!, 16) === port) inodes.add(inode);
    }
  }
  return inodes;
}

/** Formats an IPv4 address as in `/proc/net/tcp`. Returns `undefined` for any other host. */
function hexOfIPv4(hostname: string): string | undefined {
  const bytes = /^(\d+)\.(\d+)\.(\d+)\.(\d+)$/.exec(hostname)?.slice(1).reverse();
  return bytes?.map((byte) => Number(byte).toString(16).padStart(2, "0").toUpperCase()).join("");
}

/** Lists a directory. Returns an empty list if it is gone or belongs to another user. */
function entriesOf(path: string): Deno.DirEntry[] {
  try {
    return [...Deno.readDirSync(path)];
  } catch {
    return [];
  }
}

/** Resource usage of one or more processes. */
export interface ProcessUsage {
  readonly cpuSeconds: number;
  readonly memoryBytes: number;
  readonly memoryPeakBytes: number;
}

/** `/proc` reports CPU time in hundredths of a second. */
const ticksPerSecond = 100;

/**
 * Sums the usage of processes since their start. Returns `undefined` if the OS does not report it.
 */
export function processUsage(pids: readonly number[]): ProcessUsage | undefined {
  let cpuSeconds = 0;
  let memoryBytes = 0;
  let memoryPeakBytes = 0;
  for (const pid of pids) {
    try {
      const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
      // The parenthesized name may contain any character. Fields 14 and 15 are user and system
      // time.
      const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
      cpuSeconds += (Number(fields[11]) + Number(fields[12])) / ticksPerSecond;
      const status = Deno.readTextFileSync(`/proc/${pid}/status`);
      memoryBytes += Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1] ?? 0) * 1_024;
      memoryPeakBytes += Number(/^VmHWM:\s+(\d+) kB$/m.exec(status)?.[1] ?? 0) * 1_024;
    } catch {
      return undefined;
    }
  }
  return { cpuSeconds, memoryBytes, memoryPeakBytes };
}
