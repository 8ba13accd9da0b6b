/**
 * Parses server addresses from users and nodes.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";
import { DEFAULT_PORT, parseAddress } from "../../lib/runtime/address.ts";
import type { Address } from "../../lib/runtime/runtime.ts";

export interface Server extends Address {
  /** The WebSocket URL, with `http:` or `https:`, if the server is reached that way. */
  readonly url?: URL;
}

/**
 * Parses `HOST`, `HOST:PORT`, `[IPV6]:PORT`, or an HTTP address such as `http://HOST:PORT`. Without
 * a scheme, the port defaults to 7400.
 *
 * @throws {TypeError} when the format is invalid, or the port is out of range.
 */
export function parseServer(text: string): Server {
  const trimmed = text.trim();
  if (/^(http|ws)s?:/i.test(trimmed)) return parseUrl(trimmed);
  const hasPort = /^[^[].*:|\]:/.test(trimmed);
  try {
    const address = parseAddress(hasPort ? trimmed : `${trimmed}:${DEFAULT_PORT}`);
    if (address.port > 0) return address;
  } catch {
    // The error below shows the expected format.
  }
  throw argumentTypeError(
    `Invalid server address "${text}": expected HOST:PORT, such as 127.0.0.1:7400`,
  );
}

function parseUrl(text: string): Server {
  const address = text.replace(/^ws/i, "http");
  const url = URL.canParse(address) ? new URL(address) : undefined;
  // The URL may contain a secret, so the error does not show it.
  if (url === undefined || url.username + url.password + url.search + url.hash !== "") {
    throw argumentTypeError(
      "Invalid server URL: expected the form http://127.0.0.1:7401, without credentials, " +
        "query or fragment. Pass a token in the token option",
    );
  }
  return {
    hostname: url.hostname.replace(/^\[(.*)\]$/, "$1"),
    port: Number(url.port) || (url.protocol === "https:" ? 443 : 80),
    url: new URL(`${url.pathname.replace(/\/$/, "")}/v1/socket`, url),
  };
}

/**
 * Parses the servers given to `connect()`: one address, a comma-separated string, or an array.
 *
 * @throws {TypeError} when there is no address, or one is invalid.
 */
export function parseServers(servers: string | readonly string[]): Server[] {
  const texts = typeof servers === "string" ? servers.split(",") : servers;
  if (!Array.isArray(texts) || texts.some((text) => typeof text !== "string")) {
    // The value may be an options object with a token, so the error does not show it.
    throw argumentTypeError(
      "Cannot connect: the first argument must be an address or an array of addresses, " +
        'as in connect("127.0.0.1:7400", options)',
    );
  }
  const addresses = texts.filter((text) => text.trim() !== "").map(parseServer);
  if (addresses.length === 0) {
    throw argumentTypeError(
      `Cannot connect without a server address: current value is "${servers}"`,
    );
  }
  return addresses;
}
