/**
 * Deno TLS connections, for both clients and servers.
 *
 * @module
 */

import { abortableDial, denoByteStream } from "./deno_stream.ts";
import type { Address, ByteStream, Dialer, TlsSettings } from "../runtime.ts";
import { tlsFailure } from "../tls_failure.ts";

/** Wraps a TLS connection in a byte stream, which takes ownership of it. */
export function tlsByteStream(conn: Deno.TlsConn, hostname = ""): ByteStream {
  return {
    ...denoByteStream(conn),
    // The peer's rejection of the handshake may surface only on the first read, so translate TLS
    // errors here too.
    read: (buffer) =>
      conn.read(buffer).catch((error) => {
        // Treat a missing `close_notify`, as from a killed process, as the end of the stream. That
        // is safe because frames are length-prefixed, so truncation cannot go unnoticed.
        if (error instanceof Deno.errors.UnexpectedEof) return null;
        throw tlsFailure(error, hostname);
      }),
  };
}

/** Opens a TLS connection without waiting for the handshake. */
export async function startTls(
  tcp: Dialer<Deno.TcpConn>,
  { hostname, port, serverName = hostname }: Address,
  { caCerts = [], cert, key }: TlsSettings,
  signal: AbortSignal | undefined,
): Promise<Deno.TlsConn> {
  signal?.throwIfAborted();
  const options = { hostname, caCerts: [...caCerts] };
  if (cert === undefined || key === undefined) {
    const conn = await tcp.connect({ hostname, port }, signal);
    try {
      return await Deno.startTls(conn, { ...options, hostname: serverName });
    } catch (error) {
      // `startTls()` rejects hosts that can be dialed but cannot appear in a certificate, such as
      // an IPv6 address with a zone.
      conn.close();
      throw error;
    }
  }
  // Only `connectTls()` can present a client certificate, and it opens the connection itself.
  const dial = Deno.connectTls({ ...options, port, cert, key });
  try {
    return await (signal === undefined ? dial : abortableDial(dial, signal));
  } catch (error) {
    throw tlsFailure(error, hostname);
  }
}

/** Waits for the TLS handshake, which verifies the server's certificate. */
export async function awaitHandshake(
  conn: Deno.TlsConn,
  hostname: string,
  signal: AbortSignal | undefined,
): Promise<ByteStream> {
  const stream = tlsByteStream(conn, hostname);
  const onAbort = () => stream.close();
  signal?.addEventListener("abort", onAbort, { once: true });
  try {
    signal?.throwIfAborted();
    await conn.handshake();
    return stream;
  } catch (error) {
    stream.close();
    signal?.throwIfAborted();
    throw tlsFailure(error, hostname);
  } finally {
    signal?.removeEventListener("abort", onAbort);
  }
}
