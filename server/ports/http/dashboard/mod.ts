/**
 * Serves the dashboard at `/` to browsers, and a hint to other clients. The static files are
 * public. All data comes from the API, which requires a token if the cluster has users.
 *
 * @module
 */

import { type Handler, type HttpHost, pathOf, type RequestHeaders } from "../common/host.ts";
import { notFound, onlyGetAllowed, rejectionResponse } from "../common/problem.ts";
import { dashboardFiles, type ServedFile } from "./files.ts";

/**
 * The Content Security Policy allows only the dashboard's own script and requests to this node, so
 * message content cannot execute and nothing is sent to another host.
 */
const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join("; ");

const HINT = `This is a FlowMQ node. Open this URL in a browser to see the dashboard.

/openapi.json     API reference (OpenAPI)
/v1/queues        queues and their message counts
/client.js        client library for Deno, with its types in /client.d.ts
/testing.js       in-process broker for Deno tests
/livez /readyz    health checks
/metrics          Prometheus metrics
`;

/** Creates the request handler. */
export function dashboardHandler({ log }: HttpHost): Handler {
  return async (request) => {
    const { method, headers } = request;
    const path = pathOf(request);
    if (method !== "GET" && method !== "HEAD") return onlyGetAllowed();
    if (path === "/" && headers.get("accept")?.includes("text/html") !== true) {
      return new Response(HINT, {
        headers: { "content-type": "text/plain; charset=utf-8", vary: "accept" },
      });
    }
    let files: ReadonlyMap<string, ServedFile>;
    try {
      files = await dashboardFiles(log);
    } catch (error) {
      log.warn("Cannot build the dashboard", { reason: (error as Error).message });
      return rejectionResponse(
        503,
        "overloaded",
        "This node runs from source, and failed to build the dashboard. See its log for the " +
          "cause, or use an executable from `deno task compile`, which includes the dashboard",
      );
    }
    const name = path === "/" ? "page.html" : path.slice("/dashboard/".length);
    const file = name === "page.html" && path !== "/" ? undefined : files.get(name);
    return file === undefined ? notFound(path) : await fileResponse(file, headers);
  };
}

async function fileResponse(
  { type, gzipped, tag }: ServedFile,
  requestHeaders: RequestHeaders,
): Promise<Response> {
  const headers = new Headers({
    "content-type": type,
    "content-security-policy": POLICY,
    "referrer-policy": "no-referrer",
    "cross-origin-opener-policy": "same-origin",
    // An upgrade can change the file, so the browser revalidates it on every load.
    "cache-control": "no-cache",
    etag: tag,
    vary: "accept, accept-encoding",
  });
  if (requestHeaders.get("if-none-match") === tag) {
    return new Response(null, { status: 304, headers });
  }
  if (!/\bgzip\b/.test(requestHeaders.get("accept-encoding") ?? "")) {
    const { gunzipSync } = await import("node:zlib");
    return new Response(new Uint8Array(gunzipSync(gzipped)), { headers });
  }
  headers.set("content-encoding", "gzip");
  return new Response(gzipped, { headers });
}
