/**
 * A listener for mutual TLS, or for optional TLS. It uses `node:tls`, because Deno's own listeners
 * can neither request a client certificate nor start TLS on an accepted connection.
 *
 * @module
 */

import type { Server, Socket } from "node:net";
import { formatAddress } from "../address.ts";
import { tuneListener } from "./deno_libc.ts";
import { nodeByteStream } from "./node_stream.ts";
import type { Renewable } from "../renewable.ts";
import { RefusedStreamError } from "../refused_stream.ts";
import type { AcceptedStream, Address, Listener, ListenOptions, ServerTls } from "../runtime.ts";

/** The TLS handshake timeout in milliseconds. */
const HANDSHAKE_MS_MAX = 10_000;

const HANDSHAKES_MAX = 1_000;

/** Listens for clients with a certificate issued by `clientCa`, or else for any client. */
export function listenWithSockets(
  requested: Address,
  tls: Renewable<ServerTls>,
  options: ListenOptions,
): Listener {
  // Fail at once if the address is in use. The server would report it only later.
  const probe = Deno.listen({ hostname: requested.hostname, port: requested.port });
  const { hostname, port } = probe.addr;
  probe.close();
  const address = { hostname, port };
  const closing = new AbortController();
  let streams = acceptSockets(address, tls, options, closing.signal);
  return {
    address,
    async accept() {
      let next;
      try {
        next = (await streams.next()).value;
      } catch (error) {
        streams = acceptSockets(address, tls, options, closing.signal);
        throw error;
      }
      if (next instanceof RefusedStreamError) throw next;
      return next ?? null;
    },
    close: () => closing.abort(),
  };
}

async function* acceptSockets(
  { hostname, port }: Address,
  tls: Renewable<ServerTls>,
  options: ListenOptions,
  signal: AbortSignal,
): AsyncGenerator<AcceptedStream | RefusedStreamError, undefined> {
  // Imported lazily: they are slow to load, and few nodes need them.
  const [{ EventEmitter }, net, { createServer }] = await Promise.all([
    import("node:events"),
    import("node:net"),
    import("node:tls"),
  ]);
  const isMutual = tls.current.clientCa !== undefined;
  const context = () => {
    const { cert, key, clientCa } = tls.current;
    return { cert, key, ...(isMutual && { ca: clientCa! }) };
  };
  // By default the server drops clients without a valid certificate. Accept them here to tell them
  // why they are rejected.
  const clientAuthOptions = {
    requestCert: isMutual,
    rejectUnauthorized: false,
    ...(options.alpnProtocols && { ALPNProtocols: [...options.alpnProtocols] }),
  };
  const server = createServer({ ...context(), ...clientAuthOptions });
  const unwatch = tls.watch(() => server.setSecureContext(context()));
  const handshakes = new Map<string, Socket>();
  const listener = isMutual
    ? server
    : net.createServer({ allowHalfOpen: true }, (socket) => detectTls(socket, server));
  listener.on("connection", (socket: Socket) => {
    const client = formatSocketAddress(socket.remoteAddress, socket.remotePort);
    handshakes.set(client, socket);
    // The server's own `handshakeTimeout` does not close the connection.
    const deadline = setTimeout(() => handshakes.has(client) && socket.destroy(), HANDSHAKE_MS_MAX);
    socket.once("close", () => {
      clearTimeout(deadline);
      handshakes.delete(client);
    });
    if (handshakes.size <= Math.min(HANDSHAKES_MAX, options.uncountedMax ?? Infinity)) return;
    const [name, oldest] = handshakes.entries().next().value!;
    handshakes.delete(name);
    oldest.destroy();
  });
  try {
    if (!isMutual) listener.on("error", (error) => server.emit("error", error));
    listener.listen({ host: hostname, port }, () => tuneListener(port, options));
    for await (const [socket] of EventEmitter.on(server, "secureConnection", { signal })) {
      // Node exits on an unhandled `error` event. Reads and writes also reject with the error.
      socket.on("error", () => {});
      socket.setNoDelay(true);
      const { remoteAddress, remotePort, localAddress, localPort } = socket;
      handshakes.delete(formatSocketAddress(remoteAddress, remotePort));
      const stream: AcceptedStream = {
        ...nodeByteStream(socket, formatSocketAddress(remoteAddress, remotePort)),
        localAddress: formatSocketAddress(localAddress, localPort),
        isTls: socket.encrypted === true,
        closeWrite: () => new Promise((resolve) => socket.end(resolve)),
      };
      if (!isMutual) {
        yield stream;
        continue;
      }
      const certificate = socket.getPeerCertificate();
      // TLS does not verify the certificate again when it resumes a session, so check the expiry
      // here.
      const hasExpired = Date.parse(certificate?.valid_to) < Date.now();
      yield socket.authorized === true && !hasExpired
        ? stream
        : new RefusedStreamError(stream, rejectionReason(certificate));
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    unwatch();
    listener.close();
    for (const socket of handshakes.values()) socket.destroy();
  }
}

/** Passes a connection to the TLS server: for a handshake, or as ready if it is plaintext. */
function detectTls(socket: Socket, server: Server): void {
  socket.on("error", () => {});
  socket.once("readable", () => {
    const bytes: Uint8Array | null = socket.read();
    if (bytes === null) return void socket.destroy();
    socket.unshift(bytes);
    // A handshake record has a version from 3.1 on. As the length of a frame, these bytes would
    // exceed the limit of a hello.
    const isTls = bytes[0] === 0x16 && (bytes[1] ?? 3) === 3 && bytes[2] !== 0;
    server.emit(isTls ? "connection" : "secureConnection", socket);
  });
}

/** Deno reports the same error for every invalid certificate, so derive the reason here. */
function rejectionReason(
  certificate: { valid_from?: string; valid_to?: string } | undefined,
): string {
  const { valid_from: from, valid_to: to } = certificate ?? {};
  if (from === undefined || to === undefined) {
    return "The node requires a client certificate: set --tls-cert and --tls-key";
  }
  const nowMs = Date.now();
  const reason = Date.parse(to) < nowMs
    ? "has expired, or the node's clock is wrong"
    : Date.parse(from) > nowMs
    ? "is not valid yet, or the node's clock is wrong"
    : "was not issued by the node's client CA (--tls-client-ca), or is not an X.509 v3 client " +
      "certificate";
  return `The node rejected the client certificate: it ${reason}`;
}

function formatSocketAddress(hostname = "", port = 0): string {
  return formatAddress({ hostname: hostname.replace(/^::ffff:(?=[\d.]+$)/, ""), port });
}
