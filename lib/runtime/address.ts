/**
 * Parses and formats network addresses: `127.0.0.1:7400`, `example.org:7400`, `[::1]:7400`.
 *
 * @module
 */

import type { Address } from "./runtime.ts";

/** The broker's default port. */
export const DEFAULT_PORT = 7400;

const shape = /^(?:\[(?<v6>[0-9a-fA-F:.%]+)\]|(?<name>[^\s:[\]/@]+)):(?<port>\d{1,5})$/;

/**
 * Parses `HOST:PORT`. An IPv6 host must be in brackets.
 *
 * @throws {SyntaxError} If it is not of that form, or the port is above 65535.
 */
export function parseAddress(text: string): Address {
  const groups = shape.exec(text)?.groups;
  if (groups === undefined) {
    const why = /^:?\d{1,5}$/.test(text)
      ? `the host is missing, as in 127.0.0.1:${text.replace(":", "")}`
      : /^[^:\s]+$/.test(text)
      ? "the port is missing"
      : /^[0-9a-fA-F:.]*::?[0-9a-fA-F:.]*:\d+$/.test(text)
      ? "an IPv6 host must be in brackets, as in [::1]:7400"
      : "expected HOST:PORT";
    throw new SyntaxError(`${JSON.stringify(text)} is not a valid address: ${why}`);
  }
  const port = Number(groups.port);
  if (port > 65_535) {
    throw new SyntaxError(`${JSON.stringify(text)} is not a valid address: the port exceeds 65535`);
  }
  return { hostname: (groups.v6 ?? groups.name)!, port };
}

/** Whether an address means all interfaces of a machine. */
export function isWildcard({ hostname }: Address): boolean {
  return /^[0:.]+$/.test(hostname);
}

/**
 * Whether an address is reachable only from the same machine. Host names other than `localhost` do
 * not count, because they can resolve to any address.
 */
export function isLoopback({ hostname }: Address): boolean {
  return /^(127(\.\d{1,3}){3}|::1|localhost)$/.test(hostname);
}

/**
 * Whether a process at `other` may be able to dial `address`: it has a real host and port, and is
 * loopback only if `other` is too.
 */
export function isReachableFrom(address: Address, other: Address): boolean {
  return address.port > 0 && !isWildcard(address) && (!isLoopback(address) || isLoopback(other));
}

/** The inverse of {@linkcode parseAddress}. */
export function formatAddress({ hostname, port }: Address): string {
  return `${hostname.includes(":") ? `[${hostname}]` : hostname}:${port}`;
}
