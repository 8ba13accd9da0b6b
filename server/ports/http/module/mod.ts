/**
 * Serves the client and the test broker for import by URL. They are public and require no
 * authentication.
 *
 * @module
 */

import { type Handler, type HttpHost, pathOf } from "../common/host.ts";
import { onlyGetAllowed, rejectionResponse } from "../common/problem.ts";
import { EmbeddedArtifact } from "../common/embedded_artifact.ts";
import type { ServedModule } from "../../../../format/release/embedded_files.ts";
import { version } from "../../../../format/release/version.ts";

const client = new EmbeddedArtifact<ServedModule>("$Client$", "client_module.ts");

/** The client finds the node that served it by this form of URL: see `client.ts`. */
const CLIENT_PATH = `client/${version}.js`;

/** The client names its types as `./client.d.ts`, which also holds for a downloaded copy. */
const CLIENT_FILES: readonly string[] = [`/${CLIENT_PATH}`, "/client/client.d.ts", "/client.d.ts"];

/** Creates the request handler. */
export function moduleHandler({ log }: HttpHost): Handler {
  return async (request) => {
    const { method } = request;
    if (method !== "GET" && method !== "HEAD") return onlyGetAllowed();
    const path = pathOf(request);
    if (path === "/client.js") {
      // Relative, because a proxy may mount the port under another path.
      const headers = { location: CLIENT_PATH, "cache-control": "no-store" };
      return new Response(null, { status: 302, headers });
    }
    const isTestBroker = path.startsWith("/testing.");
    if (!isTestBroker && !CLIENT_FILES.includes(path)) return clientNotFound();
    try {
      const artifact = isTestBroker ? (await import("./test_broker.ts")).testBroker : client;
      return fileResponse(path, await artifact.get(log));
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

function clientNotFound(): Response {
  return rejectionResponse(
    404,
    "unknownRequest",
    `Client module not found. This node serves only its own version, ${version}. Download ` +
      "/client.js and /client.d.ts into your project, and import that copy, or import /client.js. " +
      "Then remove the entries of the old URL from deno.lock, and run Deno once with --reload",
  );
}

function fileResponse(path: string, { code, types }: ServedModule): Response {
  const isCode = path.endsWith(".js");
  const type = isCode ? "text/javascript" : "application/typescript";
  const headers = { "content-type": `${type}; charset=utf-8`, "cache-control": "no-cache" };
  return new Response(isCode ? code : types, { headers });
}
