/**
 * Deno connections as byte streams.
 *
 * @module
 */

import type { ByteStream } from "../runtime.ts";
import { untilAborted } from "../waiting.ts";

/** Wraps a connection in a byte stream, which takes ownership of it. */
export function denoByteStream(conn: Deno.TcpConn | Deno.TlsConn): ByteStream {
  const remote = conn.remoteAddr;
  let isClosed = false;
  return {
    remoteAddress: `${remote.hostname}:${remote.port}`,
    read: (buffer) => conn.read(buffer),
    write: (bytes) => conn.write(bytes),
    close() {
      if (isClosed) return;
      isClosed = true;
      conn.close();
    },
  };
}

/** Waits for a connection. If the signal aborts first, the connection is closed once it opens. */
export function abortableDial<Conn extends Deno.Conn>(
  dial: Promise<Conn>,
  signal: AbortSignal,
): Promise<Conn> {
  return untilAborted(dial, signal).catch((error) => {
    dial.then((conn) => conn.close(), () => {});
    throw error;
  });
}
