/**
 * The URL under which a client reaches this port, directly or through a reverse proxy.
 *
 * @module
 */

import type { HttpRequest, RequestHeaders } from "./host.ts";

/** The base URL without a trailing slash, as in `https://example.com/flowmq`. */
export function publicUrlOf({ url, headers }: HttpRequest): string {
  const { protocol, host } = new URL(url);
  const scheme = forwarded(headers, "proto") ?? protocol.slice(0, -1);
  const name = forwarded(headers, "host") ?? host;
  const port = forwarded(headers, "port") ?? "";
  // Ports 80 and 443 are never added: behind a TLS terminator, a proxy reports port 80 for a
  // request that the client sent to 443.
  const needsPort = /^(?!80$|443$)\d+$/.test(port) && !/:\d+$/.test(name);
  return `${scheme}://${name}${needsPort ? `:${port}` : ""}${pathPrefixOf(headers)}`;
}

/** Whether a reverse proxy has identified itself. */
export function isProxied(headers: RequestHeaders): boolean {
  return ["x-forwarded-proto", "x-forwarded-for", "x-forwarded-host", "forwarded", "via"]
    .some((name) => headers.has(name));
}

/** The path prefix that a proxy has removed, without a trailing slash; empty if there is none. */
export function pathPrefixOf(headers: RequestHeaders): string {
  const prefix = forwarded(headers, "prefix") ?? "";
  return /^\/[^?#]*$/.test(prefix) ? prefix.replace(/\/$/, "") : "";
}

/**
 * Reads `X-Forwarded-NAME`, or else that parameter of `Forwarded` (RFC 7239). Each proxy may append
 * its own value. The first is the client's.
 */
export function forwarded(
  headers: RequestHeaders,
  name: "proto" | "host" | "port" | "prefix",
): string | undefined {
  const value = /^[^,\s]+/.exec(headers.get(`x-forwarded-${name}`) ?? "")?.[0];
  if (value !== undefined) return value;
  const pair = headers.get("forwarded")?.split(",", 1)[0]?.split(";").map((one) => one.trim())
    .find((one) => one.toLowerCase().startsWith(`${name}=`));
  return pair?.slice(name.length + 1).replaceAll('"', "") || undefined;
}
