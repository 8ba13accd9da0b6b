/**
 * The client runtime for platforms that have only WebSockets: browsers and edge runtimes.
 *
 * @module
 */

import { webSocketStream } from "../message_stream.ts";
import type { Address, ByteStream, ClientRuntime } from "../runtime.ts";
import { untilAborted } from "../waiting.ts";
import { systemClock, unrefRuntime } from "./deno_client_runtime.ts";

/** @param urlAt Returns the WebSocket URL for an address. */
export function webClientRuntime(urlAt: (address: Address) => URL): ClientRuntime {
  const connect = (address: Address, signal?: AbortSignal) => dial(urlAt(address), signal);
  // Each client has its own clock, because in Cloudflare Workers a timer ends with its request.
  return unrefRuntime({ dialer: { isHttp: true, connect } }, systemClock());
}

async function dial(url: URL, signal?: AbortSignal): Promise<ByteStream> {
  signal?.throwIfAborted();
  const socket = new WebSocket(url.href.replace(/^http/, "ws"));
  const ready = new Promise<void>((resolve, reject) => {
    socket.addEventListener("open", () => resolve());
    socket.addEventListener("error", () => {
      // Browsers do not expose the cause.
      reject(
        new Error("no WebSocket endpoint, or --http-origin does not allow this page's origin"),
      );
    });
  });
  try {
    await untilAborted(ready, signal);
  } catch (error) {
    socket.close();
    throw error;
  }
  return webSocketStream(socket, url.host);
}
