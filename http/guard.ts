/**
 * Which pages of browsers may use the port: its own, and those of the origins that `--http-origin` names.
 *
 * A browser sends what any page tells it to, also to a node on a private network, which the page could not reach by
 * itself. Without users the node would do all of it. A browser says where a page is from, by headers that no page can
 * change: `Origin` and `Sec-Fetch-Site`. There are two gaps.
 *
 * - Over plain HTTP, a page can have an image or a frame loaded from here without either header, and people follow
 *   links. It cannot look into them, as the answer forbids that, and nothing must change by such a request
 *   (`sqs/protocol/caller.ts`).
 * - Whoever has a domain can make its name point to this node. Then a page of theirs has the origin of this port. So a
 *   browser has to call the node by an address or by a name that it has, unless everybody needs a login anyway.
 *
 * Programs other than browsers send neither header, and may call the node what they like.
 *
 * @module
 */

import type { HttpRequest, RequestHeaders } from "./common/host.ts";
import { refusal } from "./common/problem.ts";

/** What the guard knows of its node. */
export interface GuardHost {
  /** What `--http-origin` names. */
  readonly origins: readonly string[];
  /** What others call the machine of this node. */
  readonly names: readonly string[];
  /** Whether nobody needs a login. */
  isOpen(): boolean;
}

/** Without a dot, a name is not one that anybody can buy. */
const OWN_HOST = /^(\d+\.\d+\.\d+\.\d+|\[.*\]|([^.]+\.)*localhost|[^.]*)$/;

/** See the module comment. */
export class Guard {
  readonly #isOpen: () => boolean;
  readonly #origins: ReadonlySet<string>;
  readonly #names: ReadonlySet<string>;

  constructor({ origins, names, isOpen }: GuardHost) {
    this.#isOpen = isOpen;
    this.#origins = new Set(origins);
    const named = origins.map((origin) => new URL(origin).hostname);
    this.#names = new Set([...names, ...named].map((name) => name.toLowerCase()));
  }

  /** Has a request answered, unless it is of a page that gets nothing. */
  async answer(request: HttpRequest, answer: () => Promise<Response>): Promise<Response> {
    const { headers } = request;
    const origin = headers.get("origin");
    const site = headers.get("sec-fetch-site");
    if (origin === null && site === null && !isPlainlyOfBrowser(headers)) return await answer();
    const refused = this.#refusal(request, origin, site);
    if (refused !== undefined) return refused;
    const isNamed = origin !== null && this.#origins.has(origin);
    const response = isNamed && preflight(request) || await answer();
    // The answer to a WebSocket is no page.
    if (response.status === 101) return response;
    for (const [name, value] of isNamed ? sharedWith(origin) : KEPT) {
      response.headers.set(name, value);
    }
    return response;
  }

  #refusal(
    { headers, method, url }: HttpRequest,
    origin: string | null,
    site: string | null,
  ): Response | undefined {
    const { protocol, host, hostname } = new URL(url);
    // A certificate says whose name it is.
    const isOwnName = protocol === "https:" || OWN_HOST.test(hostname) || this.#names.has(hostname);
    if (!isOwnName && this.#isOpen()) {
      return refuse(origin ?? `http://${host}`, "the node does not know that it is called so");
    }
    if (site === "same-origin" || site === "none") return undefined;
    if (origin !== null) {
      // A proxy may have encrypted what comes here in plain text.
      const isOwn = origin === `https://${host}` || origin === `${protocol}//${host}`;
      return isOwn || this.#origins.has(origin) ? undefined : refuse(origin);
    }
    // Somebody may have followed a link to this port.
    const isVisit = method === "GET" && headers.get("sec-fetch-mode") === "navigate" &&
      headers.get("sec-fetch-dest") === "document";
    return site === null || isVisit ? undefined : refuse("another origin");
  }
}

/** Other pages may neither look into an answer nor show it as a part of themselves. */
const KEPT = [
  ["cross-origin-resource-policy", "same-origin"],
  ["x-content-type-options", "nosniff"],
  ["x-frame-options", "SAMEORIGIN"],
] as const;

function sharedWith(origin: string): [string, string][] {
  return [
    ["access-control-allow-origin", origin],
    ["access-control-expose-headers", "*"],
    ["vary", "origin"],
  ];
}

/** Answers a browser that asks whether a page may send a request. */
function preflight({ headers, method }: HttpRequest): Response | undefined {
  const asked = headers.get("access-control-request-method");
  if (method !== "OPTIONS" || asked === null) return undefined;
  return new Response(null, {
    status: 204,
    headers: {
      "access-control-allow-methods": asked,
      "access-control-allow-headers": headers.get("access-control-request-headers") ?? "",
      "access-control-max-age": "600",
    },
  });
}

/**
 * Whether a request without `Origin` and `Sec-Fetch-Site` is of a browser: over plain HTTP they are left out. A page can
 * change the languages, but not leave them out. Node.js and Deno send some as well, and besides what a browser does not
 * send over plain HTTP.
 */
function isPlainlyOfBrowser(headers: RequestHeaders): boolean {
  return headers.has("accept-language") && !headers.has("sec-fetch-mode") &&
    !/\bbr\b/.test(headers.get("accept-encoding") ?? "");
}

function refuse(page: string, reason = "the node was not told to"): Response {
  const named = page.startsWith("http") ? page : "https://app.example.com";
  return refusal(
    403,
    "permissionDenied",
    `Cannot answer a page of ${page} as ${reason}: start the node with --http-origin ${named} to change that`,
  );
}
