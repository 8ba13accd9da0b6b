/**
 * Node sockets as byte streams.
 *
 * @module
 */

import type { Socket } from "node:net";
import type { ByteStream } from "../runtime.ts";

/** Wraps a socket in a byte stream, which takes ownership of it. */
export function nodeByteStream(socket: Socket, remoteAddress: string): ByteStream {
  const chunks = socket.iterator({ destroyOnReturn: false });
  let unread = new Uint8Array();
  return {
    remoteAddress,
    async read(buffer) {
      if (unread.length === 0) {
        const { value, done } = await chunks.next();
        if (done) return null;
        unread = value;
      }
      const count = Math.min(unread.length, buffer.length);
      buffer.set(unread.subarray(0, count));
      unread = unread.subarray(count);
      return count;
    },
    write(bytes) {
      return new Promise((resolve, reject) => {
        socket.write(bytes, (error) => error ? reject(error) : resolve(bytes.length));
      });
    },
    close: () => void socket.destroy(),
  };
}
