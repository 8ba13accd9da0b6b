/**
 * Node sockets as byte streams.
 *
 * @module
 */

import type { OnReadOpts, Socket } from "node:net";
import type { ByteStream } from "../runtime.ts";

type Read = ByteStream["read"];

/** Node passes the bytes on before it reads again, so all sockets can share one buffer. */
let sharedBuffer: Uint8Array | undefined;

/**
 * Reads a TCP socket through its `onread` option. Without that, Node allocates 64 KiB for each read
 * and passes it through a readable stream, which costs more than the system call.
 */
export class DirectReader implements OnReadOpts {
  readonly buffer: Uint8Array = sharedBuffer ??= new Uint8Array(64 * 1024);
  #socket: Socket | undefined;
  /** The bytes that no read had space for. The socket is paused until they are read. */
  #unread: Uint8Array | undefined;
  #pending: {
    readonly target: Uint8Array;
    readonly resolve: (count: number | null) => void;
    readonly reject: (error: unknown) => void;
  } | undefined;
  #end: { readonly error?: unknown } | undefined;

  /** Call with the socket that has this reader as its `onread` option. */
  attach(socket: Socket): void {
    this.#socket = socket;
    socket.on("end", () => this.#finish({}));
    socket.on("error", (error) => this.#finish({ error }));
    socket.on("close", () => this.#finish({ error: new Error("The connection was closed") }));
  }

  /** Returns `false` to pause the socket. */
  readonly callback = (length: number): boolean => {
    const pending = this.#pending;
    this.#pending = undefined;
    const count = Math.min(length, pending?.target.length ?? 0);
    pending?.target.set(this.buffer.subarray(0, count));
    pending?.resolve(count);
    if (count < length) this.#unread = this.buffer.slice(count, length);
    return count === length;
  };

  readonly read: Read = (target) => {
    const unread = this.#unread;
    if (unread === undefined) {
      return new Promise((resolve, reject) => {
        this.#pending = { target, resolve, reject };
        if (this.#end !== undefined) this.#finish(this.#end);
      });
    }
    const count = Math.min(unread.length, target.length);
    target.set(unread.subarray(0, count));
    this.#unread = count < unread.length ? unread.subarray(count) : undefined;
    if (this.#unread === undefined) this.#socket!.resume();
    return Promise.resolve(count);
  };

  #finish(end: { readonly error?: unknown }): void {
    this.#end ??= end;
    if ("error" in this.#end) this.#pending?.reject(this.#end.error);
    else this.#pending?.resolve(null);
    this.#pending = undefined;
  }
}

function streamReader(socket: Socket): Read {
  const chunks = socket.iterator({ destroyOnReturn: false });
  let unread = new Uint8Array();
  return async (buffer) => {
    if (unread.length === 0) {
      const { value, done } = await chunks.next();
      if (done) return null;
      unread = value;
    }
    const count = Math.min(unread.length, buffer.length);
    buffer.set(unread.subarray(0, count));
    unread = unread.subarray(count);
    return count;
  };
}

/** Wraps a socket in a byte stream, which takes ownership of it. */
export function nodeByteStream(
  socket: Socket,
  remoteAddress: string,
  read: Read = streamReader(socket),
): ByteStream {
  return {
    remoteAddress,
    read,
    write(bytes) {
      return new Promise((resolve, reject) => {
        socket.write(bytes, (error) => error ? reject(error) : resolve(bytes.length));
      });
    },
    close: () => void socket.destroy(),
  };
}
