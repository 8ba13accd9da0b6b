/**
 * Dialers built on Node's modules.
 *
 * @module
 */

import type { Socket } from "node:net";
import { isIpAddress } from "./happy_eyeballs.ts";
import { DirectReader, nodeByteStream } from "./node_stream.ts";
import type { ClientRuntime, Dialer } from "../runtime.ts";
import { tlsFailure } from "../tls_failure.ts";
import { untilAborted } from "../waiting.ts";

/** Creates the plain and TLS dialers. Their connections do not keep the process alive. */
export async function nodeDialers(): Promise<
  Required<Pick<ClientRuntime, "dialer" | "tlsDialer">>
> {
  // Imported dynamically, because the client is also published as a single file, in which a static
  // import would load them on every platform. Some bundlers support only the default export of
  // these modules.
  const [{ default: net }, { default: tls }] = await Promise.all([
    import("node:net"),
    import("node:tls"),
  ]);
  return {
    dialer: dialerOf("connect", (host, port) => {
      // Other runtimes implement `onread` only in part.
      if (!globalThis.navigator?.userAgent?.startsWith("Node.js")) {
        return { socket: net.connect({ host, port }) };
      }
      const reader = new DirectReader();
      const socket = net.connect({ host, port, onread: reader });
      reader.attach(socket);
      return { socket, reader };
    }),
    tlsDialer({ caCerts, ...own }) {
      // Node's `ca` option replaces the default CAs, while Deno adds to them, so include the
      // defaults.
      const ca = caCerts && [...tls.getCACertificates("default"), ...caCerts];
      let secureContext: ReturnType<typeof tls.createSecureContext> | undefined;
      const { connect } = dialerOf("secureConnect", (host, port, serverName = host) => {
        secureContext ??= tls.createSecureContext({ ...own, ...(ca && { ca }) });
        const name = isIpAddress(serverName) ? {} : { servername: serverName.replace(/\.$/, "") };
        return { socket: tls.connect({ host, port, secureContext, ...name }) };
      });
      return {
        async connect(address, signal) {
          const explain = (error: unknown) => Promise.reject(tlsFailure(error, address.hostname));
          const stream = await connect(address, signal).catch(explain);
          // A server's rejection of the client certificate arrives only on a later read.
          return { ...stream, read: (buffer) => stream.read(buffer).catch(explain) };
        },
      };
    },
  };
}

/**
 * Creates a dialer from a function that opens a Node socket.
 *
 * @param event The event that signals a ready connection.
 */
function dialerOf(
  event: string,
  open: (
    host: string,
    port: number,
    serverName?: string,
  ) => { socket: Socket; reader?: DirectReader },
): Dialer {
  return {
    async connect({ hostname, port, serverName }, signal) {
      signal?.throwIfAborted();
      const { socket, reader } = open(hostname, port, serverName);
      socket.setNoDelay(true);
      socket.unref();
      const ready = new Promise<void>((resolve, reject) => {
        socket.once(event, resolve);
        // Never removed, because Node exits on an unhandled `error` event. Reads and writes also
        // reject with the error.
        socket.on("error", reject);
      });
      try {
        await untilAborted(ready, signal);
      } catch (error) {
        socket.destroy();
        throw error;
      }
      return nodeByteStream(socket, `${hostname}:${port}`, reader?.read);
    },
  };
}
