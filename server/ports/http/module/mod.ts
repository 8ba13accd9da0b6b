/**
 * Serves the client and the test broker for import by URL. They are public and require no
 * authentication.
 *
 * @module
 */

import { type Handler, type HttpHost, pathOf } from "../common/host.ts";
import { onlyGetAllowed, rejectionResponse } from "../common/problem.ts";
import { EmbeddedArtifact } from "../common/embedded_artifact.ts";
import type { ClientModules, ServedModule } from "../../../../format/release/embedded_files.ts";

/**
 * This node's version and all earlier releases, so that a cluster upgrade does not affect programs
 * that import one of them.
 */
const clientModules = new EmbeddedArtifact<ClientModules>("$ClientModules$", "client_module.ts");

/** Creates the request handler. */
export function moduleHandler({ log }: HttpHost): Handler {
  return async (request) => {
    const { method } = request;
    if (method !== "GET" && method !== "HEAD") return onlyGetAllowed();
    const path = pathOf(request);
    const isTestBroker = path.startsWith("/testing.");
    try {
      if (!isTestBroker) return clientResponse(path, await clientModules.get(log));
      const { testBroker } = await import("./test_broker.ts");
      return fileResponse(path, await testBroker.get(log), "no-cache");
    } catch (error) {
      const { message: reason } = error as Error;
      const name = isTestBroker ? "test broker" : "client module";
      log.warn(`Cannot build the ${name}`, { reason });
      return rejectionResponse(
        503,
        "overloaded",
        `This node runs from source, and failed to build the ${name}. See its log for the ` +
          "cause, or use an executable from `deno task compile`, which includes the module",
      );
    }
  };
}

function clientResponse(path: string, { newest, versions }: ClientModules): Response {
  if (path === "/client.js") {
    // Relative, because a proxy may mount the port under another path.
    const headers = { location: `client/${newest}.js`, "cache-control": "no-store" };
    return new Response(null, { status: 302, headers });
  }
  const [, version = ""] = /^\/client\/(\d.*?)\.(?:js|d\.ts)$/.exec(path) ?? [];
  const found = Object.hasOwn(versions, version) ? versions[version] : undefined;
  if (found === undefined) {
    const known = Object.keys(versions).map((version) => `/client/${version}.js`).join(", ");
    const detail = `Client module not found. This node serves ${known}; /client.js is the latest`;
    return rejectionResponse(404, "unknownRequest", detail);
  }
  const caching = found.isReleased ? "public, max-age=31536000, immutable" : "no-cache";
  return fileResponse(path, found, caching);
}

function fileResponse(path: string, { code, types }: ServedModule, caching: string): Response {
  const isCode = path.endsWith(".js");
  const type = isCode ? "text/javascript" : "application/typescript";
  const headers = { "content-type": `${type}; charset=utf-8`, "cache-control": caching };
  return new Response(isCode ? code : types, { headers });
}
