/**
 * Parsers for flag values: numbers, sizes, times and addresses.
 *
 * Each parser throws a `SyntaxError` whose message completes "cannot use --flag VALUE: ".
 *
 * @module
 */

import type { ClusterMember } from "../../server/broker/common/config.ts";
import { permissionProblem } from "../../format/rules/permissions.ts";
import { DEFAULT_PORT, formatAddress, parseAddress } from "../../lib/runtime/address.ts";
import type { Address } from "../../lib/runtime/runtime.ts";
import { parseSize, writeSize } from "../../lib/text/sizes.ts";
import {
  isLocalTime,
  parseDuration,
  parsePastTime,
  parseTime,
  writeDuration,
} from "../../lib/text/times.ts";
export { parseRate } from "../../lib/text/rates.ts";
import { localTimeZoneProblem } from "./local_time_zone.ts";
import { exists } from "../terminal/paths.ts";

export interface IntegerBounds {
  readonly minimum: number;
  readonly maximum?: number;
}

/** Parses an integer within bounds. Underscores and commas may group the digits. */
export function parseInteger(text: string, bounds: IntegerBounds): number {
  const { minimum, maximum = Number.MAX_SAFE_INTEGER } = bounds;
  const number = /^\d{1,3}(,\d{3})+$|^\d[\d_]*$/.test(text)
    ? Number(text.replaceAll(/[_,]/g, ""))
    : NaN;
  if (!Number.isSafeInteger(number) || number < minimum || number > maximum) {
    const range = maximum === Number.MAX_SAFE_INTEGER
      ? `of ${minimum} or more`
      : `from ${minimum} to ${maximum}`;
    throw new SyntaxError(`expected an integer ${range}`);
  }
  return number;
}

/** Parses comma-separated integers. */
export function parseIntegers(text: string, bounds: IntegerBounds): readonly number[] {
  return text.split(",").map((part) => parseInteger(part.trim(), bounds));
}

export function parseChoice<C extends string>(text: string, choices: readonly C[]): C {
  const choice = choices.find((one) => one === text);
  if (choice !== undefined) return choice;
  const expected = choices.length > 2 ? `one of ${choices.join(", ")}` : choices.join(" or ");
  throw new SyntaxError(`expected ${expected}`);
}

/** Parses a comma-separated list of choices. */
export function parseChoices<C extends string>(text: string, choices: readonly C[]): readonly C[] {
  return text.split(",").map((word) => {
    const choice = choices.find((one) => one === word.trim());
    if (choice !== undefined) return choice;
    throw new SyntaxError(`expected one or more of ${choices.join(", ")}, separated by commas`);
  });
}

export function parseDurationWithin(
  text: string,
  { minimumMs = 0, maximumMs = Infinity }: {
    readonly minimumMs?: number;
    readonly maximumMs?: number;
  },
): number {
  const ms = parseDuration(text);
  if (ms < minimumMs) throw new SyntaxError(`expected ${writeDuration(minimumMs, text)} or more`);
  if (ms > maximumMs) throw new SyntaxError(`expected ${writeDuration(maximumMs, text)} or less`);
  return ms;
}

/** Parses a point in time. Rejects durations. */
export function parseLocalTime(text: string): Date {
  if (isDuration(text)) {
    throw new SyntaxError("expected a time, such as 18:00; for a duration, use --delay");
  }
  return new Date(parseInLocalZone(text, parseTime));
}

/** Parses a past time, either absolute or as a duration before now. */
export function parsePastLocalTime(text: string): number {
  return parseInLocalZone(text, parsePastTime);
}

function isDuration(text: string): boolean {
  try {
    return parseDuration(text) > 0;
  } catch {
    return false;
  }
}

/**
 * Calls `parse`, but rejects a time without a zone if the machine's time zone cannot be determined.
 */
function parseInLocalZone(text: string, parse: (text: string, nowMs: number) => number): number {
  const now = new Date();
  const problem = isLocalTime(text)
    ? localTimeZoneProblem(Deno.env.get("TZ"), now.getFullYear())
    : undefined;
  if (problem !== undefined) throw new SyntaxError(problem);
  return parse(text, now.getTime());
}

export function parseSizeWithin(
  text: string,
  { minimum, maximum }: { readonly minimum: number; readonly maximum: number },
): number {
  const bytes = parseSize(text);
  if (bytes >= minimum && bytes <= maximum) return bytes;
  throw new SyntaxError(`expected ${writeSize(minimum, text)} to ${writeSize(maximum, text)}`);
}

/** Parses `NAME:VALUE`. */
export function parseHeader(text: string): readonly [string, string] {
  const colon = text.indexOf(":");
  if (colon < 1) throw new SyntaxError("expected NAME:VALUE");
  return [text.slice(0, colon).trim(), text.slice(colon + 1).trimStart()];
}

/**
 * Placeholders that a shell or Kubernetes expands: `$NAME`, `${NAME}`, `$(NAME)`, `%NAME%`, and `~`
 * as a path segment.
 */
const VARIABLE = /\$\{[^}]*\}|\$\([^)]*\)|\$[a-z_]\w*|%[a-z_]\w*%|(?<=^|[/\\])~[\w-]*(?=[/\\]|$)/gi;

/**
 * Finds an unexpanded variable in a path or address. It is ignored if a file or directory with that
 * literal name exists.
 */
export function findUnexpandedVariable(text: string): string | undefined {
  for (const { 0: variable, index } of text.matchAll(VARIABLE)) {
    const [before, after] = [text.slice(0, index), text.slice(index)];
    if (!exists(before + /^[^/\\]*/.exec(after)![0])) return variable;
  }
  return undefined;
}

/** Parses `HOST:PORT`. Port 0 selects a free port, and is allowed only for listen addresses. */
export function parseUsableAddress(
  text: string,
  { allowPortZero = false }: { readonly allowPortZero?: boolean } = {},
): Address {
  const address = parseAddress(text);
  if (address.port !== 0 || allowPortZero) return address;
  throw new SyntaxError(
    `${JSON.stringify(text)} is not a valid address to connect to: its port is 0`,
  );
}

/** Parses server addresses with optional ports: `example.org`, `[::1]`. */
export function parseServers(text: string): readonly string[] {
  return text.split(",").map((part) => {
    const server = part.trim();
    const isHostOnly = /^([^\s:[\]]+|\[[0-9a-fA-F:.]+\])$/.test(server);
    return formatAddress(parseUsableAddress(isHostOnly ? `${server}:${DEFAULT_PORT}` : server));
  });
}

/** Parses a web origin, such as `https://app.example.com`. */
export function parseOrigin(text: string): string {
  const url = URL.parse(text.trim());
  const isOrigin = url !== null && /^https?:$/.test(url.protocol) && `${url.origin}/` === url.href;
  if (isOrigin) return url.origin;
  throw new SyntaxError(
    "expected a web origin, such as https://app.example.com" +
      (text.trim() === "*" ? ": wildcards are not supported, so list each origin" : ""),
  );
}

/**
 * Parses node hosts: `a.example,b.example+10.0.0.2`. Commas separate nodes, and a plus separates
 * the hosts of one node.
 */
export function parseNodeHosts(text: string): readonly (readonly string[])[] {
  return text.split(",").map((node) => node.split("+").map((host) => parseHost(host.trim())));
}

/** Dot-separated labels of letters, digits, dashes and underscores. The first label may be `*`. */
const NAME = /^(\*\.)?([a-z\d_][a-z\d_-]{0,62}(\.(?!$)|$))+$/i;

/** Parses a hostname or IP address. An IPv6 address may be in brackets, as in URLs. */
function parseHost(text: string): string {
  const host = text.replace(/^\[(.*)\]$/, "$1").replace(/(?<=[^.])\.$/, "");
  const isIpv6 = host.includes(":");
  const { hostname = "" } = URL.parse(`http://${isIpv6 ? `[${host}]` : host}`) ?? {};
  // The URL parser also accepts shorthand IPv4 forms, such as 10.1. Reject those.
  const isHost = /^\d[\d.]+$/.test(hostname) ? hostname === host : isIpv6 || NAME.test(host);
  if (isHost && hostname !== "") return host;
  const reason = NAME.test(hostname) && /[^\0-\x7f]/.test(host)
    ? `use its Punycode form, ${hostname}`
    : "expected a hostname or IP address, without a port";
  throw new SyntaxError(`${JSON.stringify(text)} is not a valid host: ${reason}`);
}

/** Parses comma-separated permissions. */
export function parsePermissions(text: string): readonly string[] {
  return text.split(",").map((part) => {
    const permission = part.trim();
    const problem = permissionProblem(permission);
    if (problem !== undefined) throw new SyntaxError(problem);
    return permission;
  });
}

/** Parses a future time, either absolute or as a duration from now. */
export function parseExpiry(text: string): Date {
  const nowMs = Date.now();
  const end = isDuration(text) ? nowMs + parseDuration(text) : parseInLocalZone(text, parseTime);
  if (end > nowMs) return new Date(end);
  throw new SyntaxError("expected a future time, such as 2027-01-31, or 90d for 90 days from now");
}

/** Parses `1=HOST:PORT,2=HOST:PORT,…`, and returns the members sorted by id. */
export function parseCluster(text: string): ClusterMember[] {
  const members = text.split(",").map((part): ClusterMember => {
    const match = /^(\d+)=(.+)$/.exec(part.trim());
    if (match === null) {
      throw new SyntaxError(`${JSON.stringify(part)} is not of the form ID=HOST:PORT`);
    }
    const address = parseAddress(match[2]!);
    if (address.port === 0) {
      throw new SyntaxError(`${JSON.stringify(part)} needs a fixed port, not 0`);
    }
    const id = Number(match[1]);
    if (id < 1 || id > 65_535) {
      throw new SyntaxError(`node IDs must be from 1 to 65535, not ${match[1]}`);
    }
    return { id, peerAddress: address };
  });
  members.sort((a, b) => a.id - b.id);
  for (const [i, member] of members.entries()) {
    for (const other of members.slice(0, i)) {
      if (other.id === member.id) throw new SyntaxError(`node ${member.id} is listed twice`);
      const address = formatAddress(member.peerAddress);
      if (formatAddress(other.peerAddress) === address) {
        throw new SyntaxError(`${address} is listed twice`);
      }
    }
  }
  return members;
}
