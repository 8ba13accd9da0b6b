/**
 * Serves the repository checkout as static files over HTTP on loopback.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";

export interface CheckoutServer extends AsyncDisposable {
  readonly url: string;
  /** The requested paths. */
  readonly requested: ReadonlySet<string>;
}

export function serveCheckout(): CheckoutServer {
  const requested = new Set<string>();
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { pathname } = new URL(request.url);
    requested.add(pathname);
    try {
      const text = await Deno.readTextFile(repositoryRoot + pathname.slice(1));
      const type = pathname.endsWith(".js") ? "text/javascript" : "application/typescript";
      return new Response(text, { headers: { "content-type": type } });
    } catch {
      return new Response("not found", { status: 404 });
    }
  });
  return {
    url: `http://127.0.0.1:${server.addr.port}`,
    requested,
    [Symbol.asyncDispose]: () => server.shutdown(),
  };
}
