/**
 * Deno connections as byte streams.
 *
 * @module
 */

import type { ByteStream } from "../runtime.ts";
import { isDenoBefore } from "./deno_version.ts";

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

/**
 * Makes `close()` reject a blocked write, which Deno 2.6 leaves pending until the peer reads. The
 * bytes may still be sent, so accepted streams, which write pooled buffers, use `ClosedSockets`.
 */
export function withCancelableWrite(stream: ByteStream): ByteStream {
  if (!isDenoBefore("2.9.6")) return stream;
  let cancel: ((error: Error) => void) | undefined;
  return {
    ...stream,
    write: (bytes) =>
      new Promise((resolve, reject) => {
        cancel = reject;
        stream.write(bytes).then(resolve, reject);
      }),
    close() {
      stream.close();
      cancel?.(new Deno.errors.Interrupted("The connection was closed"));
    },
  };
}

/** Waits for a connection. If the signal aborts first, the connection is closed once it opens. */
export function abortableDial<Conn extends Deno.Conn>(
  dial: Promise<Conn>,
  signal: AbortSignal,
): Promise<Conn> {
  return new Promise((resolve, reject) => {
    const onAbort = () => {
      reject(signal.reason);
      dial.then((conn) => conn.close(), () => {});
    };
    signal.addEventListener("abort", onAbort, { once: true });
    dial.then((conn) => {
      signal.removeEventListener("abort", onAbort);
      resolve(conn);
    }, (error) => {
      signal.removeEventListener("abort", onAbort);
      reject(error);
    });
  });
}
