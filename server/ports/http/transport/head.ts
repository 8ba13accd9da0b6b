/**
 * The request and response header handling that the parser leaves to its caller.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { AcceptedStream } from "../../../../lib/runtime/runtime.ts";
import { newBytes } from "../../../../lib/wire/format/new_bytes.ts";
import { LimitError, TITLES } from "../common/problem.ts";

/** A host name or IP address with an optional port: nothing that would change the path of a URL. */
const AUTHORITY = /^[\w.~%:[\]-]+$/;

let lastValidHost = "";

/**
 * The URL of a request, with its path and query exactly as they were sent.
 *
 * @throws {LimitError} If the host or the target is invalid.
 */
export function requestUrl(
  host: string | undefined,
  target: string,
  { localAddress = "localhost", isTls }: AcceptedStream,
): string {
  if (!target.startsWith("/")) {
    const [, authority, path = "/"] = /^https?:\/\/([^/]+)(\/.*)?$/i.exec(target) ?? [];
    if (authority === undefined) {
      throw new LimitError("malformed", `The request target "${target}" is not a path`);
    }
    [host, target] = [authority, path];
  }
  host ||= localAddress;
  // A URL cannot hold the zone of a link-local IPv6 address.
  if (host.startsWith("[")) host = host.replace(/^([^%]*)%[\w.%-]+\]/, "$1]");
  if (host !== lastValidHost) {
    if (!AUTHORITY.test(host) || !URL.canParse(`http://${host}/`)) {
      throw new LimitError(
        "malformed",
        `Invalid Host header "${host}": expected HOST or HOST:PORT`,
      );
    }
    lastValidHost = host;
  }
  return `${isTls ? "https" : "http"}://${host}${target}`;
}

/**
 * Repairs common mistakes in hand-written requests and health checks that the strict parser
 * rejects: line feeds without carriage returns, no `Host`, the same `Host` or `Content-Length`
 * twice, and unescaped UTF-8 in the URL. None of these makes the length of a body ambiguous.
 */
export function repairHead(bytes: Buffer): Buffer {
  const [first, ...rest] = bytes.toString("latin1").replace(/^\r?\n/, "").split(/\r?\n/);
  const line = first!.replaceAll(
    /[\x80-\xff]/g,
    (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`,
  );
  const firsts = [/^content-length:/i, /^host:/i].map((name) =>
    rest.findIndex((h) => name.test(h))
  );
  const headers = rest.filter((header, i) => !firsts.some((at) => i > at && header === rest[at]));
  const host = rest.some((header) => /^host:/i.test(header)) ? [] : ["host:"];
  return Buffer.from([line, ...host, ...headers].join("\r\n"), "latin1");
}

const encoder = new TextEncoder();

/** Encodes one byte for each character. `Buffer` does that in JavaScript, and is slower. */
export function encodeLatin1(text: string): Uint8Array {
  const bytes = newBytes(text.length);
  // Only ASCII fits into one byte per character as UTF-8.
  return encoder.encodeInto(text, bytes).read === text.length ? bytes : Buffer.from(text, "latin1");
}

const date = { second: 0, text: "" };

/** The first line of a response, and its `Date`. */
export function statusLine(status: number, nowMs: number): string {
  const second = Math.floor(nowMs / 1_000);
  if (second !== date.second) Object.assign(date, { second, text: new Date(nowMs).toUTCString() });
  return `HTTP/1.1 ${status} ${REASONS[status] ?? TITLES[status] ?? ""}\r\ndate: ${date.text}\r\n`;
}

/** The reason phrases of status codes that are not errors. */
const REASONS: Readonly<Record<number, string>> = {
  101: "Switching Protocols",
  200: "OK",
  201: "Created",
  202: "Accepted",
  204: "No Content",
  301: "Moved Permanently",
  302: "Found",
  304: "Not Modified",
  307: "Temporary Redirect",
  308: "Permanent Redirect",
};
