/**
 * The world outside, as the rest of the code sees it: time, chance, connections and files. The
 * executable and the client module pass Deno's; the simulator passes a virtual clock, network and
 * disk, and runs the same code.
 *
 * @module
 */

import type { FileSystem } from "./file_system.ts";
import type { Renewable } from "./renewable.ts";

/** Names a timer. */
export type TimerId = number;

/** Time. */
export interface Clock {
  /** Milliseconds since the epoch; may jump. */
  now(): number;
  /** Milliseconds since some moment, with fractions; never goes back. */
  monotonic(): number;
  /** Calls `callback` once, after `ms` milliseconds. */
  setTimeout(callback: () => void, ms: number): TimerId;
  /** Forgets a timer; nothing happens if it has fired already. */
  clearTimeout(id: TimerId): void;
}

/** A host and a TCP port. */
export interface Address {
  /** A name or an IP address. */
  readonly hostname: string;
  /** The port. */
  readonly port: number;
}

/** A connection: bytes both ways, in order. */
export interface ByteStream {
  /** Reads up to `buffer.length` bytes; `null` at the end. */
  read(buffer: Uint8Array): Promise<number | null>;
  /** Writes some of the bytes, and says how many. After that the caller may change them. */
  write(bytes: Uint8Array): Promise<number>;
  /** Ends both directions; a read or write under way ends or rejects. May be called again. */
  close(): void;
  /** The other end, as `host:port`, for messages to people. */
  readonly remoteAddress: string;
}

/** Makes connections. */
export interface Dialer<Connection = ByteStream> {
  /** Opens a connection; the signal gives up. */
  connect(address: Address, signal?: AbortSignal): Promise<Connection>;
  /**
   * Whether it reaches only the servers that the caller named, as from a browser, and not the addresses that nodes tell.
   * These servers relay what is for others.
   */
  readonly staysWithServers?: boolean;
  /** Whether it goes to the HTTP ports of nodes. */
  readonly isHttp?: boolean;
}

/** How connections are encrypted. Certificates and keys are texts in PEM. */
export interface TlsSettings {
  /** Authorities whose certificates count, too, beside those that the system knows. @default {no others} */
  readonly caCerts?: readonly string[] | undefined;
  /** A certificate of this side, for a server that asks for one. */
  readonly cert?: string | undefined;
  /** The key of that certificate. */
  readonly key?: string | undefined;
}

/** What a client needs. */
export interface ClientRuntime {
  /** Time. */
  readonly clock: Clock;
  /** Connections. */
  readonly dialer: Dialer;
  /** Makes encrypted connections, to servers whose certificate names the host that is dialled. */
  tlsDialer?(settings: TlsSettings): Dialer;
  /** Chance: a number from 0 up to but not including 1. */
  readonly random: () => number;
  /** Bytes that nobody can guess. @default {those of the process} */
  secureRandom?(length: number): Uint8Array;
  /**
   * Told when something begins that the process has to live for, and when nothing is under way any more. Where
   * this is left out, connections and timers are to keep it alive by themselves.
   */
  readonly keepAlive?: (isNeeded: boolean) => void;
}

/** A connection that another process has made. */
export interface AcceptedStream extends ByteStream {
  /** The address by which it came to this machine, where that is known. */
  readonly localAddress?: string;
  /** Sends the end of the stream, and lets the other side go on, where the system can do that. */
  closeWrite?(): Promise<void>;
  /** Reports how many bytes the writer has queued for this stream, where that counts against a memory limit. */
  noteBacklog?(bytes: number): void;
}

/** A listening socket. */
export interface Listener {
  /** The address bound, with the port chosen by the system where 0 was asked for. */
  readonly address: Address;
  /**
   * The next connection, or `null` once the listener is closed. Rejects where the system lets this process take
   * none for the moment, and with a `RefusedStreamError` for a connection that is not to be served; the listener goes on.
   */
  accept(): Promise<AcceptedStream | null>;
  /** Takes no more connections. May be called again. */
  close(): void;
}

/** What the protocol of a port needs of its listener. */
export interface ListenOptions {
  /** The protocols to offer in the TLS handshake, the preferred one first. */
  readonly alpnProtocols?: readonly string[];
  /** Limits the unsent bytes that the kernel buffers for each connection, where the system can do that. */
  readonly unsentBytesMax?: number;
  /** How many sockets the listener may have that its caller cannot count: in a mutual TLS handshake, or being closed. */
  readonly uncountedMax?: number;
}

/** What a server encrypts with. Certificates and keys are texts in PEM. */
export interface ServerTls {
  readonly cert: string;
  readonly key: string;
  /** When the certificate ends, in milliseconds since the epoch. */
  readonly endsAtMs: number;
  /** Clients have to show a certificate of this CA. @default {they need none} */
  readonly clientCa?: string;
}

/** This thread's end of the channel to another thread of the process. */
export interface ThreadPort {
  /** Sends a copy of a message. The buffers in `given` move to the other thread instead, and are empty here. */
  post(message: unknown, given?: readonly ArrayBuffer[]): void;
  /**
   * Takes all messages, whole and in order, from the first one on; called once.
   *
   * @param failed Told why the other thread has ended by itself.
   */
  listen(received: (message: unknown) => void, failed: (error: Error) => void): void;
  /** Ends the other thread, if this one has started it. */
  close(): void;
}

/** What a node needs. */
export interface NodeRuntime extends ClientRuntime {
  /** @param tls Encrypts the connections. Those that are there when it is renewed go on as they are. */
  listen(address: Address, tls?: Renewable<ServerTls>, options?: ListenOptions): Listener;
  secureRandom(length: number): Uint8Array;
  readonly files: FileSystem;
  /** Noted in the lock of the data directory: the error of a second process names the first one. */
  readonly processId: number;
  /** Bytes of memory the process holds, for the status page. */
  memoryBytes(): number;
  /** Gives memory back to the system that is free, and is kept for a busy node. */
  giveBackMemory?(): void;
  /** Starts a thread that runs a module, which has to listen at once. @default {all runs in one thread} */
  startThread?(module: string): ThreadPort;
  /** How many files and connections the process may have open. @default {no limit} */
  readonly openFilesMax?: number;
}
