/**
 * Parses the request heads that ordinary clients send. The library takes a step for each byte,
 * which would be the largest cost of a small request.
 *
 * This parser rejects nothing. It accepts a subset of what the library accepts, with the same
 * result, and leaves every other head to it.
 *
 * @module
 */

import { httpLimits } from "../common/limits.ts";

/** A request line, and the headers by their names in lower case. */
export interface ParsedHead {
  readonly method: string;
  readonly target: string;
  readonly version: string;
  readonly headers: ReadonlyMap<string, string>;
}

/** A part of the head, such as a token, keeps all of it in memory for as long as it is cached. */
const BYTES_MAX = 4 * 1024;

const REQUEST_LINE = /(GET|POST|PUT|PATCH|DELETE|HEAD) ([!-~]+) (HTTP\/1\.[01])\r\n/y;
const HEADER_LINE = /([A-Za-z\d-]+): ([!-~](?:[ -~]*[!-~])?)\r\n/y;
const CONTENT_LENGTH = /^\d{1,15}$/;

/** The headers for which the library has rules of its own. */
const SPECIAL: readonly string[] = ["transfer-encoding", "constructor", "prototype"];

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Returns `undefined` unless the head is printable ASCII, has a `Host`, repeats no header, and has
 * no `Transfer-Encoding`.
 */
export function parseCommonHead(bytes: Uint8Array): ParsedHead | undefined {
  if (bytes.length > BYTES_MAX) return undefined;
  const text = decoder.decode(bytes);
  REQUEST_LINE.lastIndex = 0;
  const line = REQUEST_LINE.exec(text);
  if (line === null) return undefined;
  const headers = new Map<string, string>();
  const end = text.length - "\r\n".length;
  for (HEADER_LINE.lastIndex = REQUEST_LINE.lastIndex; HEADER_LINE.lastIndex < end;) {
    const header = HEADER_LINE.exec(text);
    if (header === null) return undefined;
    const name = header[1]!.toLowerCase();
    if (headers.has(name) || SPECIAL.includes(name)) return undefined;
    headers.set(name, header[2]!);
  }
  const isCommon = HEADER_LINE.lastIndex === end && text.endsWith("\r\n") && headers.has("host") &&
    headers.size <= httpLimits.headersMax &&
    CONTENT_LENGTH.test(headers.get("content-length") ?? "0");
  return isCommon ? { method: line[1]!, target: line[2]!, version: line[3]!, headers } : undefined;
}
