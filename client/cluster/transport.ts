/**
 * Selects the client's transport: TCP or WebSocket, with or without TLS.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { normalizeCertificates } from "../../lib/runtime/pem.ts";
import { denoUnrefRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { webClientRuntime } from "../../lib/runtime/platforms/web_client_runtime.ts";
import type { Address, ClientRuntime, Dialer } from "../../lib/runtime/runtime.ts";
import { untilAborted } from "../../lib/runtime/waiting.ts";
import { openWebSocket } from "../../lib/runtime/web_socket.ts";
import type { ConnectOptions } from "../common/options.ts";
import type { Server } from "./servers.ts";

/**
 * Builds the runtime for a client.
 *
 * @throws {TypeError} when no supported transport matches the addresses and options.
 */
export async function runtimeFor(
  servers: readonly Server[],
  { runtime, tls = false }: Pick<ConnectOptions, "runtime" | "tls">,
): Promise<ClientRuntime> {
  const [protocol, ...others] = new Set(servers.map(({ url }) => url?.protocol));
  if (others.length > 0) {
    throw argumentTypeError("Cannot use a mix of http://, https:// and plain server addresses");
  }
  if (protocol === "http:" && tls !== false) {
    throw argumentTypeError("Cannot use the tls option with an http:// address: use https://");
  }
  const isHttp = protocol !== undefined;
  const urls = new Map(servers.map((server) => [formatAddress(server), server.url]));
  const urlAt = (address: Address) => {
    const place = formatAddress(address);
    return urls.get(place) ?? new URL(`${protocol}//${place}/v1/socket`);
  };
  if (isHttp && runtime === undefined && !hasTcpSockets()) {
    if (typeof tls === "object") {
      throw argumentTypeError(
        "Cannot use custom certificates in this runtime: it trusts only the system's CAs",
      );
    }
    return webClientRuntime(urlAt);
  }
  const own = runtime ?? await platformRuntime(servers);
  const isPlain = protocol === "http:" || !isHttp && tls === false;
  const dialer = isPlain ? own.dialer : tlsDialerOf(own, tls);
  return { ...own, dialer: isHttp ? webSocketDialer(dialer, urlAt) : dialer };
}

/** Layers WebSocket over another dialer. */
function webSocketDialer(dialer: Dialer, urlAt: (address: Address) => URL): Dialer {
  return {
    isHttp: true,
    async connect(address, signal) {
      const stream = await dialer.connect(address, signal);
      try {
        return await untilAborted(openWebSocket(stream, urlAt(address)), signal);
      } catch (error) {
        stream.close();
        throw error;
      }
    },
  };
}

function tlsDialerOf({ tlsDialer }: ClientRuntime, tls: ConnectOptions["tls"]): Dialer {
  if (tlsDialer === undefined) {
    throw argumentTypeError("Cannot use the tls option with a runtime that has no tlsDialer");
  }
  const { caCerts, ...own } = typeof tls === "object" ? tls : {};
  const trusted = caCerts === undefined ? {} : { caCerts: caCerts.map(normalizeCertificates) };
  return tlsDialer({ ...own, ...trusted });
}

/**
 * Whether this is Deno or a runtime with Node's modules. Cloudflare Workers have some of them, but
 * their own WebSockets work better.
 */
function hasTcpSockets(): boolean {
  if ("Deno" in globalThis) return true;
  const { process, navigator } = globalThis as {
    process?: { versions?: { node?: string } };
    navigator?: { userAgent?: string };
  };
  return process?.versions?.node !== undefined && navigator?.userAgent !== "Cloudflare-Workers";
}

async function platformRuntime(servers: readonly Server[]): Promise<ClientRuntime> {
  if ("Deno" in globalThis) return denoUnrefRuntime(servers);
  const { nodeUnrefRuntime } = await import("../../lib/runtime/platforms/node_client_runtime.ts");
  try {
    return await nodeUnrefRuntime();
  } catch (error) {
    const { hostname } = servers[0]!;
    const example = `http://${hostname}:7401`;
    throw argumentTypeError(
      `Cannot connect over TCP in this runtime: use a node's HTTP port, such as ${example}`,
      { cause: error },
    );
  }
}
