/**
 * `fetch()` through `node:http`, whose agent can supply the connections. It neither follows
 * redirects nor decompresses.
 *
 * @module
 */

import { type Agent, type IncomingMessage, request } from "node:http";
import { Readable } from "node:stream";

const STATUSES_WITHOUT_BODY: ReadonlySet<number> = new Set([204, 205, 304]);

export async function fetchThrough(
  agent: Agent,
  input: RequestInfo | URL,
  init?: RequestInit,
): Promise<Response> {
  const asked = new Request(input, init);
  const { url, method } = asked;
  const signal = init?.signal ?? asked.signal;
  const isStreamed = init?.body instanceof ReadableStream;
  const bytes = isStreamed || asked.body === null ? undefined : await asked.bytes();
  signal.throwIfAborted();
  const headers = {
    accept: "*/*",
    ...Object.fromEntries(asked.headers),
    ...(bytes && { "content-length": bytes.length }),
  };
  const incoming = await new Promise<IncomingMessage>((resolve, reject) => {
    const outgoing = request(url, { agent, method, headers }, resolve);
    outgoing.on("error", (cause) => reject(new TypeError("fetch failed", { cause })));
    signal.addEventListener("abort", () => {
      reject(signal.reason);
      outgoing.destroy();
    });
    if (!isStreamed) return void outgoing.end(bytes);
    outgoing.flushHeaders();
    Readable.from(asked.body!).pipe(outgoing);
  });
  const status = incoming.statusCode!;
  const hasBody = method !== "HEAD" && !STATUSES_WITHOUT_BODY.has(status);
  if (!hasBody) incoming.resume();
  return new Response(hasBody ? Readable.toWeb(incoming) as ReadableStream : null, {
    status,
    headers: Object.entries(incoming.headersDistinct)
      .flatMap(([name, values]) => values!.map((value) => [name, value])),
  });
}
