/**
 * FFI calls into the Linux C library, for what Deno lacks or loads slowly: socket options, free
 * space, the allocator, and notifications to systemd.
 *
 * @module
 */

import type { Address, ListenOptions } from "../runtime.ts";

/** For UNIX datagram sockets, which Deno supports only behind an unstable flag. */
const sockets = {
  unix: 1,
  datagram: 2,
  closeOnExec: 0o2000000,
  noSignal: 0x4000,
  readAndWrite: 2,
} as const;

const levels = { socket: 1, tcp: 6 } as const;
/** The level and number of each option, from socket(7) and tcp(7). */
const tcpOptions = {
  noDelay: [levels.tcp, 1],
  /** `TCP_NOTSENT_LOWAT`. */
  unsentBytesMax: [levels.tcp, 25],
  keepAlive: [levels.socket, 9],
  keepIdle: [levels.tcp, 4],
  keepInterval: [levels.tcp, 5],
  keepCount: [levels.tcp, 6],
} as const;
const KEEP_ALIVE_PROBES = 8;
/** `AF_INET` and `AF_INET6`. Both store the port at the same offset. */
const internetFamilies = [2, 10];

/** The largest block that is reused. It must stay below 32 MiB, or the C library ignores it. */
const KEPT_BYTES_MAX = 24n << 20n;

/** Larger than the struct of 64-bit numbers that `statvfs()` fills in. */
const statvfsBytes = 256;

const symbols = {
  close: { parameters: ["i32"], result: "i32" },
  statvfs: { parameters: ["buffer", "buffer"], result: "i32" },
  socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
  sendto: {
    parameters: ["i32", "buffer", "usize", "i32", "buffer", "u32"],
    result: "isize",
  },
  getsockname: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  getpeername: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  inet_ntop: { parameters: ["i32", "buffer", "buffer", "u32"], result: "pointer" },
  shutdown: { parameters: ["i32", "i32"], result: "i32" },
  setsockopt: { parameters: ["i32", "i32", "i32", "buffer", "u32"], result: "i32" },
  __errno_location: { parameters: [], result: "pointer" },
  malloc: { parameters: ["usize"], result: "pointer" },
  free: { parameters: ["pointer"], result: "void" },
  // Not available in musl.
  malloc_trim: { parameters: ["usize"], result: "i32", optional: true },
} as const;

let library: Deno.DynamicLibrary<typeof symbols>["symbols"] | undefined;

/** The library, loaded when it is first needed. */
function libc(): Deno.DynamicLibrary<typeof symbols>["symbols"] {
  return library ??= Deno.dlopen("libc.so.6", symbols).symbols;
}

function lastError(): number {
  return new Deno.UnsafePointerView(libc().__errno_location()!).getInt32();
}

function toCString(path: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(`${path}\0`);
}

/** The capacity of a file system. */
export interface FileSystemCapacity {
  /** The block size. */
  readonly blockBytes: number;
  /** The blocks available to this user. */
  readonly freeBlocks: number;
  /** The total number of inodes, or 0 if the file system does not count them. */
  readonly files: number;
  readonly freeFiles: number;
}

/** The capacity of the file system that contains a path. */
export function capacityOf(path: string): FileSystemCapacity {
  const status = new BigUint64Array(statvfsBytes / 8);
  if (libc().statvfs(toCString(path), new Uint8Array(status.buffer)) !== 0) {
    throw new Error(`Cannot get the free space of ${path} (os error ${lastError()})`);
  }
  const [, blockBytes, , , freeBlocks, files, freeFiles] = Array.from(status, Number);
  return {
    blockBytes: blockBytes!,
    freeBlocks: freeBlocks!,
    files: files!,
    freeFiles: freeFiles!,
  };
}

/**
 * Makes the allocator reuse freed blocks. By default it maps each block of a few hundred kilobytes,
 * such as an I/O buffer, from the kernel, which costs a page fault per 4 KiB. Once it has
 * unmapped a block, it serves all smaller ones from its heap.
 *
 * Detaching an `ArrayBuffer` would free a block too, but V8 then checks every typed array access.
 */
export function keepFreedMemory(): void {
  if (canCallLibc()) libc().free(libc().malloc(KEPT_BYTES_MAX));
}

/**
 * Returns freed memory to the operating system. The allocator would otherwise keep it for reuse.
 */
export function giveBackMemory(): void {
  libc().malloc_trim?.(0n);
}

/** Sends a datagram to a UNIX socket. A leading `@` denotes an abstract socket (unix(7)). */
export function sendDatagram(socketName: string, text: string): void {
  const address = new TextEncoder().encode(`\x01\0${socketName}`);
  if (socketName.startsWith("@")) address[2] = 0;
  const message = new TextEncoder().encode(text);
  const { unix, datagram, closeOnExec, noSignal } = sockets;
  const descriptor = libc().socket(unix, datagram | closeOnExec, 0);
  const length = BigInt(message.length);
  const sent = libc().sendto(descriptor, message, length, noSignal, address, address.length);
  const error = lastError();
  if (descriptor >= 0) libc().close(descriptor);
  if (sent !== length) throw new Error(`Cannot send to ${socketName} (os error ${error})`);
}

/**
 * Sets a TCP option on all current and future connections to a local port. New ones inherit it from
 * the listening socket. Deno offers only `noDelay`, and only without TLS.
 */
export function setTcpOption(port: number, option: keyof typeof tcpOptions, value: number): void {
  const [level, name] = tcpOptions[option];
  for (const descriptor of descriptorsOf(port)) {
    libc().setsockopt(descriptor, level, name, new Int32Array([value]), 4);
  }
}

/** Whether this module's functions work without a permission prompt. */
export function canCallLibc(): boolean {
  return Deno.build.os === "linux" &&
    Deno.permissions.querySync({ name: "ffi" }).state === "granted";
}

/** Applies the TCP options of a listener on a best-effort basis. */
export function tuneListener(port: number, options: ListenOptions): void {
  const { unsentBytesMax, keepAliveSeconds } = options;
  if ((unsentBytesMax ?? keepAliveSeconds) === undefined || !canCallLibc()) return;
  if (unsentBytesMax !== undefined) setTcpOption(port, "unsentBytesMax", unsentBytesMax);
  if (keepAliveSeconds === undefined) return;
  setTcpOption(port, "keepIdle", keepAliveSeconds);
  setTcpOption(port, "keepInterval", Math.ceil(2 * keepAliveSeconds / KEEP_ALIVE_PROBES));
  setTcpOption(port, "keepCount", KEEP_ALIVE_PROBES);
  setTcpOption(port, "keepAlive", 1);
}

/** This process's connections on a local port. */
export function socketsOf(port: number): { descriptor: number; remote: Address }[] {
  const address = new Uint8Array(128);
  const view = new DataView(address.buffer);
  const length = new Uint32Array(1);
  const text = new Uint8Array(64);
  return descriptorsOf(port).flatMap((descriptor) => {
    length[0] = address.length;
    if (libc().getpeername(descriptor, address, length) !== 0) return [];
    const family = view.getUint16(0, true);
    const host = address.subarray(family === internetFamilies[0] ? 4 : 8);
    libc().inet_ntop(family, host, text, text.length);
    const hostname = String.fromCharCode(...text.subarray(0, text.indexOf(0)));
    return [{ descriptor, remote: { hostname, port: view.getUint16(2) } }];
  });
}

/** Ends both directions of a socket, so that blocked reads and writes return. */
export function shutDown(descriptor: number): void {
  libc().shutdown(descriptor, sockets.readAndWrite);
}

/**
 * The descriptors of this process's sockets on a local port. Empty if they cannot be listed, as
 * when descriptors are exhausted.
 */
function descriptorsOf(port: number): number[] {
  const address = new Uint8Array(128);
  const view = new DataView(address.buffer);
  const length = new Uint32Array(1);
  try {
    return Array.from(Deno.readDirSync("/proc/self/fd"), ({ name }) => Number(name)).filter(
      (descriptor) => {
        length[0] = address.length;
        return libc().getsockname(descriptor, address, length) === 0 &&
          internetFamilies.includes(view.getUint16(0, true)) && view.getUint16(2) === port;
      },
    );
  } catch {
    return [];
  }
}
