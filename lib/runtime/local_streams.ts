/**
 * An in-process connection: bytes written at one end are read at the other.
 *
 * @module
 */

import type { ByteStream, Dialer } from "./runtime.ts";

/** One unbuffered direction. A write waits for a read, and a read for a write. */
class Direction {
  #bytes: Uint8Array | undefined;
  #written: ((count: number) => void) | undefined;
  #buffer: Uint8Array | undefined;
  #read: ((count: number | null) => void) | undefined;
  #isClosed = false;

  write(bytes: Uint8Array): Promise<number> {
    if (this.#isClosed) return Promise.reject(new Error("Cannot write: the connection is closed"));
    const buffer = this.#buffer;
    if (buffer !== undefined) {
      const read = this.#read!;
      this.#buffer = this.#read = undefined;
      const count = copy(bytes, buffer);
      read(count);
      return Promise.resolve(count);
    }
    this.#bytes = bytes;
    return new Promise((resolve) => this.#written = resolve);
  }

  read(buffer: Uint8Array): Promise<number | null> {
    const bytes = this.#bytes;
    if (bytes !== undefined) {
      const count = copy(bytes, buffer);
      this.#written?.(count);
      this.#written = undefined;
      this.#bytes = this.#isClosed && count < bytes.length ? bytes.subarray(count) : undefined;
      return Promise.resolve(count);
    }
    if (this.#isClosed) return Promise.resolve(null);
    this.#buffer = buffer;
    return new Promise((resolve) => this.#read = resolve);
  }

  /** Ends the stream. A pending write completes, and its bytes can still be read. */
  close(): void {
    this.#isClosed = true;
    this.#bytes &&= new Uint8Array(this.#bytes);
    this.#written?.(this.#bytes!.length);
    this.#read?.(null);
    this.#buffer = this.#read = this.#written = undefined;
  }
}

function copy(bytes: Uint8Array, buffer: Uint8Array): number {
  const count = Math.min(bytes.length, buffer.length);
  buffer.set(count === bytes.length ? bytes : bytes.subarray(0, count));
  return count;
}

/**
 * Creates both ends of a connection.
 *
 * @param name The `remoteAddress` of both ends, used in log and error messages.
 */
export function localStreams(name: string): [ByteStream, ByteStream] {
  const outbound = new Direction();
  const inbound = new Direction();
  const end = (own: Direction, other: Direction): ByteStream => ({
    read: (buffer) => own.read(buffer),
    write: (bytes) => other.write(bytes),
    close() {
      own.close();
      other.close();
    },
    remoteAddress: name,
  });
  return [end(inbound, outbound), end(outbound, inbound)];
}

/**
 * Connects a client to a node in this process, which relays its requests to the leaders.
 *
 * @param name See {@linkcode localStreams}.
 * @param serve Receives the node's end of each connection.
 */
export function localDialer(name: string, serve: (stream: ByteStream) => void): Dialer {
  return {
    staysWithServers: true,
    connect() {
      const [ours, theirs] = localStreams(name);
      serve(theirs);
      return Promise.resolve(ours);
    },
  };
}
