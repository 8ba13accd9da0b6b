/**
 * A program that checks the client's runtime on Node.js. It takes the credentials as JSON.
 *
 * @module
 */

import { on, once } from "node:events";
import net from "node:net";
import tls from "node:tls";
import { nodeUnrefRuntime } from "../../lib/runtime/platforms/node_client_runtime.ts";
import { nodeByteStream } from "../../lib/runtime/platforms/node_stream.ts";
import type { Listener, ServerTls } from "../../lib/runtime/runtime.ts";
import { runAndExit, runtimeChecks } from "./real.ts";

/** FlowMQ has no listener for Node.js. */
async function listen(settings?: ServerTls): Promise<Listener> {
  const server = settings ? tls.createServer(settings) : net.createServer();
  const sockets = on(server, settings ? "secureConnection" : "connection");
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    address: { hostname: "127.0.0.1", port: (server.address() as net.AddressInfo).port },
    async accept() {
      const { value, done } = await sockets.next();
      return done ? null : nodeByteStream(value[0].on("error", () => {}), "client");
    },
    close() {
      server.close();
      void sockets.return!();
    },
  };
}

const credentials = JSON.parse(process.argv[2]!);
await runAndExit(runtimeChecks("Node.js client", await nodeUnrefRuntime(), listen, credentials));
