/**
 * Restricts browser access to the port's own origin and the origins in `--http-origin`.
 *
 * Any web page can make a browser send requests, even to a node on a private network, and a cluster
 * without users would execute them. Browsers identify the page with `Origin` and `Sec-Fetch-Site`,
 * which a page cannot forge. Two gaps remain:
 *
 * - Over plain HTTP, images, frames and followed links arrive without either header. The response
 *   headers prevent the page from reading the result, and such a request must never change state
 *   (`sqs/protocol/caller.ts`).
 * - DNS rebinding: the owner of a domain can point it at this node, which gives their page the
 *   port's origin. A browser must therefore use an IP address or a known host name of the node,
 *   unless authentication is required anyway.
 *
 * Other clients send neither header and can use any host name.
 *
 * @module
 */

import type { HttpRequest, RequestHeaders } from "./common/host.ts";
import { rejectionResponse } from "./common/problem.ts";
import type { HttpResponse } from "./common/response.ts";

/** The node settings that the guard needs. */
export interface GuardHost {
  /** The values of `--http-origin`. */
  readonly origins: readonly string[];
  /** The host names of this node. */
  readonly names: readonly string[];
  /** Whether the cluster allows access without authentication. */
  isOpen(): boolean;
}

/**
 * Hosts that DNS rebinding cannot use: IP addresses, `localhost`, and names without a dot, which
 * cannot be registered publicly.
 */
const OWN_HOST = /^(\d+\.\d+\.\d+\.\d+|\[.*\]|([^.]+\.)*localhost|[^.]*)$/;

/** Rejects cross-origin browser requests unless `--http-origin` allows the origin. */
export class OriginGuard {
  readonly #isOpen: () => boolean;
  readonly #origins: ReadonlySet<string>;
  readonly #names: ReadonlySet<string>;

  constructor({ origins, names, isOpen }: GuardHost) {
    this.#isOpen = isOpen;
    this.#origins = new Set(origins);
    const named = origins.map((origin) => new URL(origin).hostname);
    this.#names = new Set([...names, ...named].map((name) => name.toLowerCase()));
  }

  /** Calls `next` unless the request comes from a disallowed web page. */
  handle<Result extends HttpResponse>(
    request: HttpRequest,
    next: () => Promise<Result>,
  ): Promise<Result | Response> {
    const { headers } = request;
    const isBrowser = headers.has("origin") || headers.has("sec-fetch-site") ||
      isPlainHttpBrowser(headers);
    return isBrowser ? this.#handleBrowser(request, next) : next();
  }

  async #handleBrowser<Result extends HttpResponse>(
    request: HttpRequest,
    next: () => Promise<Result>,
  ): Promise<Result | Response> {
    const origin = request.headers.get("origin");
    const site = request.headers.get("sec-fetch-site");
    const rejection = this.#rejection(request, origin, site);
    if (rejection !== undefined) return rejection;
    const isAllowedOrigin = origin !== null && this.#origins.has(origin);
    const response = isAllowedOrigin && preflight(request) || await next();
    // A WebSocket handshake response is not a document, so it needs none of these headers.
    if (response.status === 101) return response;
    for (const [name, value] of isAllowedOrigin ? corsHeaders(origin) : SAME_ORIGIN_HEADERS) {
      response.headers.set(name, value);
    }
    return response;
  }

  #rejection(
    { headers, method, url }: HttpRequest,
    origin: string | null,
    site: string | null,
  ): Response | undefined {
    const { protocol, host, hostname } = new URL(url);
    // Over HTTPS, the certificate verifies the host name.
    const isOwnName = protocol === "https:" || OWN_HOST.test(hostname) || this.#names.has(hostname);
    if (!isOwnName && this.#isOpen()) {
      return rejectOrigin(origin ?? `http://${host}`, "this is not a known host name of the node");
    }
    if (site === "same-origin" || site === "none") return undefined;
    if (origin !== null) {
      // The HTTPS origin also counts as this port's own, because a proxy may have terminated TLS.
      const isOwn = origin === `https://${host}` || origin === `${protocol}//${host}`;
      return isOwn || this.#origins.has(origin) ? undefined : rejectOrigin(origin);
    }
    // Allow top-level navigation, so that a user can follow a link from another site to this port.
    const isVisit = method === "GET" && headers.get("sec-fetch-mode") === "navigate" &&
      headers.get("sec-fetch-dest") === "document";
    return site === null || isVisit ? undefined : rejectOrigin("another origin");
  }
}

/** These headers prevent other origins from reading or embedding a response. */
const SAME_ORIGIN_HEADERS = [
  ["cross-origin-resource-policy", "same-origin"],
  ["x-content-type-options", "nosniff"],
  ["x-frame-options", "SAMEORIGIN"],
] as const;

function corsHeaders(origin: string): [string, string][] {
  return [
    ["access-control-allow-origin", origin],
    ["access-control-expose-headers", "*"],
    ["vary", "origin"],
  ];
}

/** Responds to a CORS preflight request. */
function preflight({ headers, method }: HttpRequest): Response | undefined {
  const requestedMethod = headers.get("access-control-request-method");
  if (method !== "OPTIONS" || requestedMethod === null) return undefined;
  return new Response(null, {
    status: 204,
    headers: {
      "access-control-allow-methods": requestedMethod,
      "access-control-allow-headers": headers.get("access-control-request-headers") ?? "",
      "access-control-max-age": "600",
    },
  });
}

/**
 * Detects a browser request over plain HTTP, which has no `Origin` or `Sec-Fetch-Site`. A page can
 * change `Accept-Language` but cannot remove it. Node.js and Deno send it too, but with
 * `Sec-Fetch-Mode` or Brotli in `Accept-Encoding`, which browsers omit over plain HTTP.
 */
function isPlainHttpBrowser(headers: RequestHeaders): boolean {
  return headers.has("accept-language") && !headers.has("sec-fetch-mode") &&
    !/\bbr\b/.test(headers.get("accept-encoding") ?? "");
}

function rejectOrigin(page: string, reason = "the origin is not allowed"): Response {
  const named = page.startsWith("http") ? page : "https://app.example.com";
  return rejectionResponse(
    403,
    "permissionDenied",
    `Rejected a browser request from ${page}: ${reason}. ` +
      `To allow it, start the node with --http-origin ${named}`,
  );
}
