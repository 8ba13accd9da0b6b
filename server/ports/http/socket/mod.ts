/**
 * The protocol of the client port over WebSocket: docs/internals/protocol.md.
 *
 * @module
 */

import { acceptWebSocket } from "../../../../lib/runtime/web_socket.ts";
import type { Handler, HttpHost } from "../common/host.ts";
import { batchWithOtherRequests } from "../common/request_batching.ts";
import { rejectionResponse } from "../common/problem.ts";

/** From RFC 6455, section 4.2.2. */
const ACCEPT_SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/** The read buffers of a WebSocket. From its login on, they are charged with the connection. */
const CONNECTION_BYTES = 32 * 1024;

const UPGRADE = { connection: "upgrade", upgrade: "websocket" } as const;

/** Creates the request handler. */
export function socketHandler({ node }: HttpHost): Handler {
  return async ({ method, headers }, from) => {
    const key = headers.get("sec-websocket-key");
    const isUpgrade = headers.get("upgrade")?.toLowerCase() === "websocket" &&
      /\bupgrade\b/i.test(headers.get("connection") ?? "");
    if (!isUpgrade || key === null || headers.get("sec-websocket-version") !== "13") {
      const text = "FlowMQ clients connect here by WebSocket, version 13. A proxy must forward " +
        "the Upgrade and Connection headers.\n";
      return new Response(text, {
        status: 426,
        headers: { ...UPGRADE, "sec-websocket-version": "13" },
      });
    }
    if (method !== "GET") {
      const detail = `Cannot open a WebSocket with ${method}: use GET`;
      return rejectionResponse(405, "unknownRequest", detail, { allow: "GET" });
    }
    from.upgrade = async (stream, memory, connection) => {
      let anonymousBytes = CONNECTION_BYTES;
      memory.hold(anonymousBytes);
      const socket = acceptWebSocket(stream, (bytes) => {
        // The client logs in after the upgrade, so charge the memory to its user as soon as that is
        // known.
        if (connection.owner !== undefined) {
          memory.hold(-anonymousBytes);
          anonymousBytes = 0;
          memory.owner = connection.owner;
        }
        memory.hold(bytes);
      });
      await node.serveClient(socket, connection, memory.pool);
      // Wait one turn of the event loop so that the close frame is sent. Waiting for the write
      // itself could hang on a client that does not read.
      await batchWithOtherRequests();
    };
    const digest = await crypto.subtle.digest(
      "SHA-1",
      new TextEncoder().encode(key + ACCEPT_SUFFIX),
    );
    const accept = new Uint8Array(digest).toBase64();
    return new Response(null, {
      status: 101,
      headers: { ...UPGRADE, "sec-websocket-accept": accept },
    });
  };
}
