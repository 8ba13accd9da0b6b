/**
 * Serves the client module for import by URL. It is public and requires no authentication.
 *
 * @module
 */

import { type Handler, type HttpHost, pathOf } from "../common/host.ts";
import { rejectionResponse } from "../common/problem.ts";
import { clientModules } from "./versions.ts";
import type { ClientModules } from "../../../../format/release/embedded_files.ts";

/** Creates the request handler. */
export function moduleHandler({ log }: HttpHost): Handler {
  return async (request) => {
    const { method } = request;
    if (method !== "GET" && method !== "HEAD") {
      const allow = { allow: "GET, HEAD" };
      return rejectionResponse(
        405,
        "unknownRequest",
        "Only GET and HEAD are allowed for this path",
        allow,
      );
    }
    let modules: ClientModules;
    try {
      modules = await clientModules(log);
    } catch (error) {
      const { message: reason } = error as Error;
      log.warn("Cannot build the client module", { reason });
      return rejectionResponse(
        503,
        "overloaded",
        "This node runs from source, and failed to build the client module. See its log for the " +
          "cause, or use an executable from `deno task compile`, which includes the module",
      );
    }
    const { newest, versions } = modules;
    const path = pathOf(request);
    if (path === "/client.js") {
      // Relative, because a proxy may mount the port under another path.
      const headers = { location: `client/${newest}.js`, "cache-control": "no-store" };
      return new Response(null, { status: 302, headers });
    }
    const [, version = "", kind] = /^\/client\/(\d.*?)\.(js|d\.ts)$/.exec(path) ?? [];
    const found = Object.hasOwn(versions, version) ? versions[version] : undefined;
    if (found === undefined) {
      const known = Object.keys(versions).map((version) => `/client/${version}.js`).join(", ");
      const detail = `Client module not found. This node serves ${known}; /client.js is the latest`;
      return rejectionResponse(404, "unknownRequest", detail);
    }
    const type = kind === "js" ? "text/javascript" : "application/typescript";
    return new Response(kind === "js" ? found.code : found.types, {
      headers: {
        "content-type": `${type}; charset=utf-8`,
        "cache-control": found.isReleased ? "public, max-age=31536000, immutable" : "no-cache",
      },
    });
  };
}
