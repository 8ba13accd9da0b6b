import { Buffer } from "node:buffer";
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import HttpParser from "npm:bare-http-parser@2.1.4";
import { httpLimits } from "../common/limits.ts";
import { parseCommonHead, type ParsedHead } from "./common_head.ts";
import { headerMap } from "./exchange.ts";

const HEAD = "POST /v1/queues/q/messages?key=a HTTP/1.1\r\nHost: node:7401\r\n" +
  "Content-Length: 12\r\nUser-Agent: sdk/1.0 (linux)\r\n\r\n";

interface LibraryHead extends Pick<ParsedHead, "method" | "version"> {
  readonly url: string;
  readonly headers: Record<string, string>;
}

function parseWithLibrary(bytes: Buffer): ParsedHead {
  const parser = new HttpParser({ maxHeadersCount: httpLimits.headersMax });
  const { method, url, version, headers } = (parser.push(bytes) as Iterator<unknown>).next()
    .value as LibraryHead;
  return { method, target: url, version, headers: headerMap(headers) };
}

/** Returns whether the head is a common one. */
function assertAgreesWithLibrary(text: string): boolean {
  const bytes = Buffer.from(text, "latin1");
  const head = parseCommonHead(bytes);
  if (head !== undefined) assertEquals(head, parseWithLibrary(bytes), JSON.stringify(text));
  return head !== undefined;
}

Deno.test("an ordinary head is parsed without the library", () => {
  assert(assertAgreesWithLibrary(HEAD));
});

Deno.test("a head with one changed byte is parsed as by the library, or left to it", () => {
  for (let at = 0; at < HEAD.length; at++) {
    for (const byte of ["", ..."\0\t\n\r :,+-_0A\x7f\x80\xff", "\xc3\xa9", "\xef\xbb\xbf"]) {
      assertAgreesWithLibrary(HEAD.slice(0, at) + byte + HEAD.slice(at));
      assertAgreesWithLibrary(HEAD.slice(0, at) + byte + HEAD.slice(at + 1));
    }
  }
});

Deno.test("any combination of headers is parsed as by the library, or left to it", async () => {
  const header = fc.tuple(
    fc.constantFrom(
      ...["Host", "host", "Content-Length", "Transfer-Encoding", "Cookie", "Set-Cookie"],
      ...["X-A", "Constructor", "prototype", "__proto__"],
    ),
    fc.constantFrom("1", "007", "1, 1", "+1", "1e3", "9".repeat(16), "chunked", "a b", "a ", ""),
  ).map(([name, value]) => `${name}: ${value}\r\n`);
  const version = fc.constantFrom("1.0", "1.1", "1.2");
  await fc.assert(
    fc.property(version, fc.array(header, { maxLength: 4 }), (version, headers) => {
      assertAgreesWithLibrary(`POST / HTTP/${version}\r\n${headers.join("")}\r\n`);
    }),
    { numRuns: 5_000 },
  );
});

Deno.test("a head with too many headers is left to the library", () => {
  const headers = Array.from({ length: httpLimits.headersMax }, (_, i) => `h${i}: v\r\n`);
  const head = (lines: string[]) => `GET / HTTP/1.1\r\nHost: node\r\n${lines.join("")}\r\n`;
  assert(assertAgreesWithLibrary(head(headers.slice(1))));
  assert(!assertAgreesWithLibrary(head(headers)));
});
