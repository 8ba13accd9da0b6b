/**
 * The interfaces to the outside world: time, randomness, network and files. The executable and the
 * client module pass Deno's implementations. The simulator runs the same code with a virtual clock,
 * network and disk.
 *
 * @module
 */

import type { FileSystem } from "./file_system.ts";
import type { Renewable } from "./renewable.ts";

/** Identifies a timer. */
export type TimerId = number;

/** A source of time and timers. */
export interface Clock {
  /** Milliseconds since the epoch; may jump. */
  now(): number;
  /** Fractional milliseconds since an arbitrary origin. Never decreases. */
  monotonic(): number;
  /** Calls `callback` once, after `ms` milliseconds. Rounding can make it up to 2 ms early. */
  setTimeout(callback: () => void, ms: number): TimerId;
  /** Cancels a timer: its callback never runs, even if it is due. Does nothing after it has run. */
  clearTimeout(id: TimerId): void;
}

/** A host and a TCP port. */
export interface Address {
  /** A name or an IP address. */
  readonly hostname: string;
  /** The port. */
  readonly port: number;
  /** The name that a TLS certificate must match. @default {hostname} */
  readonly serverName?: string;
}

/** An ordered, bidirectional byte stream. */
export interface ByteStream {
  /** Reads up to `buffer.length` bytes; `null` at the end. */
  read(buffer: Uint8Array): Promise<number | null>;
  /** Writes some of the bytes and returns how many. The caller may then reuse the buffer. */
  write(bytes: Uint8Array): Promise<number>;
  /** Closes both directions. A pending read or write ends or rejects. Idempotent. */
  close(): void;
  /** The peer as `host:port`, for log and error messages. */
  readonly remoteAddress: string;
}

/** Opens connections. */
export interface Dialer<Connection = ByteStream> {
  /** Opens a connection. The signal cancels the attempt. */
  connect(address: Address, signal?: AbortSignal): Promise<Connection>;
  /**
   * Whether it can reach only the configured servers, as in a browser, and not the addresses that
   * nodes advertise. Those servers relay requests for other nodes.
   */
  readonly staysWithServers?: boolean;
  /** Whether it connects to the nodes' HTTP ports. */
  readonly isHttp?: boolean;
}

/** TLS settings. Certificates and keys are PEM strings. */
export interface TlsSettings {
  /** CA certificates to trust in addition to the system's. @default {no others} */
  readonly caCerts?: readonly string[] | undefined;
  /** A client certificate, for servers that require mutual TLS. */
  readonly cert?: string | undefined;
  /** The private key of the client certificate. */
  readonly key?: string | undefined;
}

/** The platform services that a client needs. */
export interface ClientRuntime {
  /** The clock and timers. */
  readonly clock: Clock;
  /** Opens plain connections. */
  readonly dialer: Dialer;
  /** Creates a TLS dialer. The server's certificate must match the dialed host. */
  tlsDialer?(settings: TlsSettings): Dialer;
  /** Returns all IP addresses of a name. If omitted, a name counts as one node. */
  lookUp?(hostname: string): Promise<string[]>;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  /** Returns up to 64 KiB of cryptographically secure bytes. @default {those of the process} */
  secureRandom?(length: number): Uint8Array;
  /**
   * Called with `true` when pending work must keep the process alive, and with `false` when none
   * remains. If omitted, connections and timers must keep the process alive themselves.
   */
  readonly keepAlive?: (isNeeded: boolean) => void;
}

/** An incoming connection. */
export interface AcceptedStream extends ByteStream {
  /** The local address that the peer connected to, if known. */
  readonly localAddress?: string;
  /** Whether the listener uses TLS. */
  readonly isTls?: boolean;
  /** Half-closes the stream, if supported. The peer can still send. */
  closeWrite?(): Promise<void>;
}

/** A listening socket. */
export interface Listener {
  /** The bound address, with the system-assigned port if 0 was requested. */
  readonly address: Address;
  /**
   * The next connection, or `null` once the listener is closed. Rejects if the system temporarily
   * cannot accept connections, and with a `RefusedStreamError` for a rejected client. The listener
   * stays usable.
   */
  accept(): Promise<AcceptedStream | null>;
  /** Stops accepting connections. Idempotent. */
  close(): void;
}

/** Listener options that depend on the port's protocol. */
export interface ListenOptions {
  /** The protocols to offer in the TLS handshake, the preferred one first. */
  readonly alpnProtocols?: readonly string[];
  /**
   * Limits the unsent bytes that the kernel buffers for each connection, where the system can do
   * that.
   */
  readonly unsentBytesMax?: number;
  /**
   * Enables TCP keepalive, where the system can do that. Probes start after this idle time, and a
   * dead peer is dropped after three times as long.
   */
  readonly keepAliveSeconds?: number;
  /**
   * The most sockets that the listener may hold outside the caller's connection count: those in a
   * mutual TLS handshake, or being closed.
   */
  readonly uncountedMax?: number;
}

/** A server's TLS settings. Certificates and keys are PEM strings. */
export interface ServerTls {
  readonly cert: string;
  readonly key: string;
  /** When the certificate or one of its CAs expires, in milliseconds since the epoch. */
  readonly endsAtMs: number;
  /** When its renewal becomes overdue. @default {when it expires} */
  readonly overdueAtMs?: number;
  /** Whether these times are those of a CA. @default {false} */
  readonly isCaExpiry?: boolean;
  /**
   * Requires client certificates issued by this CA. @default {no client certificate is required}
   */
  readonly clientCa?: string;
  /** Also accepts connections without TLS, unless `clientCa` is set. @default {false} */
  readonly isOptional?: boolean;
}

/** This thread's end of the channel to another thread of the process. */
export interface ThreadPort {
  /**
   * Sends a copy of a message. The buffers in `given` are transferred instead, which detaches them
   * here.
   */
  post(message: unknown, given?: readonly ArrayBuffer[]): void;
  /**
   * Receives all messages in order, starting with the first. Call it once.
   *
   * @param failed Called with the cause if the other thread ends unexpectedly.
   */
  listen(received: (message: unknown) => void, failed: (error: Error) => void): void;
  /** Terminates the other thread, if this one started it. */
  close(): void;
}

/** The platform services that a node needs. */
export interface NodeRuntime extends ClientRuntime {
  /** @param tls Enables TLS. Renewing it does not affect existing connections. */
  listen(address: Address, tls?: Renewable<ServerTls>, options?: ListenOptions): Listener;
  secureRandom(length: number): Uint8Array;
  readonly files: FileSystem;
  /**
   * Written to the data directory's lock file, so that a second process can name the first in its
   * error.
   */
  readonly processId: number;
  /** Bytes of memory the process holds, for the status page. */
  memoryBytes(): number;
  /** The memory of the process's cgroup, or else of the machine. @default {no limit} */
  readonly memoryBytesMax?: number;
  /** The size of a thread's heap at which the process aborts. @default {no limit} */
  heapBytesMax?(): number;
  /**
   * Runs a full garbage collection in this thread.
   *
   * @param shrinks Also compacts the heap and releases its empty pages, which takes longer.
   */
  collectGarbage?(shrinks?: boolean): void;
  /** Returns free memory, which the allocator keeps for reuse, to the operating system. */
  giveBackMemory?(): void;
  /**
   * Starts a thread that runs a module. The module must listen on its port at startup, or it misses
   * messages. @default {everything runs in one thread}
   */
  startThread?(module: string): ThreadPort;
  /** How many files and connections the process may have open. @default {no limit} */
  readonly openFilesMax?: number;
}
