/**
 * The line that a node prints on stdout when it is ready. Programs that start nodes parse it,
 * because with port 0 only the node knows its address.
 *
 * @module
 */

import type { WebUrls } from "../ports/http_port.ts";

export interface ReadyLine {
  readonly version: string;
  readonly nodeId: number;
  readonly clientAddress: string;
  readonly peerAddress: string;
  readonly dataDirectory: string;
}

/** @param urls Each continues the line on a further one. */
export function formatReadyLine(ready: ReadyLine, urls?: WebUrls): string {
  return `flowmq ${ready.version} ready: node ${ready.nodeId}, clients ${ready.clientAddress}, ` +
    `peers ${ready.peerAddress}, data ${ready.dataDirectory}` +
    (urls === undefined ? "" : `\n  dashboard: ${urls.dashboard}\n  client:    ${urls.client}`);
}

/**
 * Parses a ready line. Returns `undefined` for any other line.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const ready = {
 *   version: "1.2.3",
 *   nodeId: 1,
 *   clientAddress: "[::1]:7400",
 *   peerAddress: "[::1]:7402",
 *   dataDirectory: "/srv/my data",
 * };
 * assertEquals(parseReadyLine(formatReadyLine(ready)), ready);
 * ```
 */
export function parseReadyLine(line: string): ReadyLine | undefined {
  const match = /^flowmq (\S+) ready: node (\d+), clients (\S+), peers (\S+), data (.+)$/.exec(
    line,
  );
  if (match === null) return undefined;
  return {
    version: match[1]!,
    nodeId: Number(match[2]),
    clientAddress: match[3]!,
    peerAddress: match[4]!,
    dataDirectory: match[5]!,
  };
}
