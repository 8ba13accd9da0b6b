/**
 * The load of `http_abuse.ts`: abuses the HTTP ports of a local test cluster in every way at once,
 * for a limited time.
 *
 * Arguments: seconds, a token that may use the queues `big` and `abuse`, and the URLs of the ports.
 *
 * @module
 */

import { RawHttp, WEB_SOCKET_HEAD } from "../cluster/raw_http.ts";

const [seconds, token, ...urls] = Deno.args as [string, string, ...string[]];
const MIB = 1 << 20;
const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

function head(line: string, headers = "", as = token): string {
  return `${line} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${as}\r\n${headers}\r\n`;
}

const PUBLISH = "POST /v1/queues/abuse/messages";
const LINES = "Content-Type: application/jsonl\r\n";
const longHeader = encode(`GET /livez HTTP/1.1\r\nX: ${"x".repeat(120_000)}`);
const mostOfBody = encode("x".repeat(900_000));
const rejectedLines = encode('{"level":"info"}\n'.repeat(100_000));
const continuation = new Uint8Array(14 + MIB);
continuation.set([0, 255, 0, 0, 0, 0, 0, 16]);

/**
 * For each kind of abuse: the number of connections per port, and what each does until the node
 * closes it.
 */
const ABUSES: Record<string, [number, (raw: RawHttp) => Promise<unknown>]> = {
  "idle connections": [1_200, (raw) => raw.readToEnd()],
  "unfinished headers": [100, (raw) => raw.send(longHeader).then(() => raw.readToEnd())],
  "wrong tokens": [
    100,
    (raw) => raw.send(head(PUBLISH, "", crypto.randomUUID())).then(() => raw.readHead()),
  ],
  "endless WebSocket messages": [2, async (raw) => {
    await raw.send(WEB_SOCKET_HEAD);
    await raw.readHead();
    for (let i = 0; i < 1_000; i++) await raw.send(continuation);
  }],
  "unread lists": [
    150,
    (raw) => raw.send(head("GET /v1/queues/big/messages")).then(() => sleep(40_000)),
  ],
  "unfinished uploads": [100, async (raw) => {
    await raw.send(head(PUBLISH, "Content-Length: 1000000\r\n"));
    await raw.send(mostOfBody);
    await raw.readToEnd();
  }],
  "unfinished lines": [100, async (raw) => {
    await raw.send(`${head(PUBLISH, `${LINES}Transfer-Encoding: chunked\r\n`)}100000\r\n`);
    await raw.send(mostOfBody);
    await raw.readToEnd();
  }],
  "rejected lines": [2, async (raw) => {
    await raw.send(head(PUBLISH, `${LINES}Content-Length: ${rejectedLines.length}\r\n`));
    await raw.send(rejectedLines);
    await raw.readHead();
  }],
};

const counts: Record<string, number> = {};
setTimeout(() => {
  console.log(JSON.stringify(counts));
  Deno.exit();
}, Number(seconds) * 1_000);

async function repeat(
  url: string,
  name: string,
  abuse: (raw: RawHttp) => Promise<unknown>,
): Promise<void> {
  for (;;) {
    await sleep(Math.random() * 10_000);
    try {
      using raw = await RawHttp.open(url);
      counts[name] = (counts[name] ?? 0) + 1;
      await abuse(raw);
    } catch {
      // The node has ended the connection.
    }
  }
}

for (const url of urls) {
  for (const [name, [count, abuse]] of Object.entries(ABUSES)) {
    for (let i = 0; i < count; i++) void repeat(url, name, abuse);
  }
}
