/**
 * Plain and TLS listeners.
 *
 * @module
 */

import { formatAddress } from "../address.ts";
import { setTcpOption, tuneListener } from "./deno_libc.ts";
import { ClosedSockets } from "./deno_closed_sockets.ts";
import { denoByteStream } from "./deno_stream.ts";
import { tlsByteStream } from "./deno_tls.ts";
import { listenWithSockets } from "./deno_socket_listener.ts";
import type { Renewable } from "../renewable.ts";
import type { AcceptedStream, Address, Listener, ListenOptions, ServerTls } from "../runtime.ts";

/**
 * `accept()` errors that affect only one connection, such as a health check that resets before it
 * is accepted. The next connection may already be waiting. Linux also passes on network errors
 * (accept(2)), and macOS returns EINVAL for the address of a client that has disconnected. Any
 * other error, such as EMFILE, concerns the process or the system.
 */
const perConnectionErrors: ReadonlySet<unknown> = new Set([
  "ENOTCONN",
  "ECONNABORTED",
  "ECONNRESET",
  "EINVAL",
  "EPROTO",
  "EPERM",
  "ETIMEDOUT",
  "ENETDOWN",
  "ENETUNREACH",
  "EHOSTDOWN",
  "EHOSTUNREACH",
  "ENONET",
  "ENOPROTOOPT",
  "EOPNOTSUPP",
]);

const UNCOUNTED_MAX = 1_000;

/** Listens on an address, for plain connections or encrypted ones. */
export function denoListen(
  address: Address,
  tls?: Renewable<ServerTls>,
  options: ListenOptions = {},
): Listener {
  if (tls !== undefined && (tls.current.clientCa !== undefined || tls.current.isOptional)) {
    return listenWithSockets(address, tls, options);
  }
  const { hostname } = address;
  const open = (port: number) => {
    const listener = tls === undefined
      ? Deno.listen({ hostname, port })
      : listenTls({ hostname, port }, tls, options);
    tuneListener((listener.addr as Deno.NetAddr).port, options);
    return listener;
  };
  let listener: Deno.Listener<Deno.TcpConn | Deno.TlsConn> | undefined = open(address.port);
  const bound = listener.addr as Deno.NetAddr;
  const closed = tls && ClosedSockets.of(bound.port, options.uncountedMax ?? UNCOUNTED_MAX);
  let isClosed = false;
  // Deno cannot change a listener's certificate. So a renewal closes the listener, and `accept()`
  // opens a new one. Existing connections are unaffected.
  const unwatch = tls?.watch(() => {
    listener?.close();
    listener = undefined;
  });
  return {
    address: { hostname: bound.hostname, port: bound.port },
    async accept() {
      while (!isClosed) {
        const current = listener ??= open(bound.port);
        try {
          return acceptedStream(await current.accept(), closed);
        } catch (error) {
          if (current !== listener) continue;
          if (!perConnectionErrors.has((error as { code?: unknown }).code)) throw error;
        }
      }
      return null;
    },
    close() {
      if (isClosed) return;
      isClosed = true;
      unwatch?.();
      closed?.stop();
      listener?.close();
      listener = undefined;
    },
  };
}

function listenTls(
  address: Address,
  tls: Renewable<ServerTls>,
  { alpnProtocols = [] }: ListenOptions,
): Deno.TlsListener {
  const { cert, key } = tls.current;
  const listener = Deno.listenTls({ ...address, cert, key, alpnProtocols: [...alpnProtocols] });
  if (Deno.build.os === "linux") setTcpOption((listener.addr as Deno.NetAddr).port, "noDelay", 1);
  return listener;
}

/**
 * @throws The system's error if the client has already disconnected. The connection is then closed.
 */
function acceptedStream(
  conn: Deno.TcpConn | Deno.TlsConn,
  closed: ClosedSockets | undefined,
): AcceptedStream {
  try {
    const isPlain = "setNoDelay" in conn;
    if (isPlain) conn.setNoDelay(true);
    const { hostname, port } = conn.localAddr;
    const { remoteAddr } = conn;
    const stream = isPlain ? denoByteStream(conn) : tlsByteStream(conn);
    const { close } = stream;
    let isOpen = true;
    closed?.opened(remoteAddr);
    return Object.assign(stream, {
      close() {
        close();
        if (isOpen) closed?.closed(remoteAddr);
        isOpen = false;
      },
      // A wildcard socket reports IPv4 addresses in IPv4-mapped IPv6 form.
      localAddress: formatAddress({ hostname: hostname.replace(/^::ffff:(?=[\d.]+$)/, ""), port }),
      isTls: !isPlain,
      closeWrite: () => conn.closeWrite(),
    });
  } catch (error) {
    conn.close();
    throw error;
  }
}
