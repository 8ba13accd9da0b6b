import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { HttpNode } from "../../../../tests/cluster/http_port.ts";
import { RawHttp, WEB_SOCKET_HEAD } from "../../../../tests/cluster/raw_http.ts";
import { until } from "../../../../tests/waiting.ts";

const MIB = 1 << 20;
const PUBLISH = "POST /v1/queues/q/messages HTTP/1.1\r\nHost: node\r\n";
const QUICK = { timeouts: { headMs: 300, stallMs: 300, bodyMs: 1_500, idleMs: 300 } };
/** The memory limit is at least 16 times the largest message. */
const SMALL = { bufferBytes: 1, messageBytesMax: MIB };

async function metric(node: HttpNode, name: string, token?: string): Promise<number> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const lines = (await (await node.ask("GET /metrics", { headers })).text()).split("\n");
  return Number(lines.find((line) => line.startsWith(`flowmq_${name} `))?.split(" ")[1]);
}

const rejections = (node: HttpNode, reason: string) =>
  metric(node, `http_rejections_total{reason="${reason}"}`);

Deno.test("pipelined, chunked and hand-written requests are served", async () => {
  await using node = await HttpNode.startOnSockets();
  using raw = await RawHttp.open(node.url);
  await raw.send(
    `${PUBLISH}Content-Length: 1\r\n\r\na` +
      `${PUBLISH}Transfer-Encoding: chunked\r\n\r\n1\r\nb\r\n2;x=y\r\ncd\r\n0\r\nTrailer: 1\r\n\r\n` +
      "POST /v1/queues/q/messages?key=Müller HTTP/1.1\nContent-Length: 1\n\ne" +
      `HEAD /v1/queues/q/messages HTTP/1.1\r\n${"Host: [fe80::1%eth0]\r\n".repeat(2)}\r\n` +
      "GET /v1/queues/q/messages HTTP/1.0\r\n\r\n",
  );
  const text = await raw.readToEnd();
  assertEquals(text.match(/^HTTP\/1.1 \d+/gm)!.map((line) => line.slice(9)), [
    "201",
    "201",
    "201",
    "200",
    "200",
  ]);
  const { messages } = JSON.parse(text.slice(text.lastIndexOf("\r\n\r\n")));
  assertEquals(messages.map(({ body }: { body: string }) => body), ["a", "bcd", "e"]);
  assertEquals(messages[2].key, "Müller");
});

Deno.test("a head that arrives in parts is joined, and what follows it is kept", async () => {
  await using node = await HttpNode.startOnSockets();
  using raw = await RawHttp.open(node.url);
  const last = `\na${PUBLISH}Connection: close\r\nContent-Length: 1\r\n\r\nb`;
  for (
    const part of [PUBLISH, `X: ${"x".repeat(100_000)}`, "\r\nContent-Length: 1\r\n", "\r", last]
  ) {
    await raw.send(part);
    // Lets the node read each part separately.
    await (await node.ask("GET /livez")).text();
  }
  assertEquals((await raw.readToEnd()).match(/^HTTP\/1.1 201/gm)?.length, 2);
  const { messages } = await node.json("GET /v1/queues/q/messages");
  assertEquals((messages as { body: string }[]).map(({ body }) => body), ["a", "b"]);
});

Deno.test("requests with ambiguous framing or a bad head are rejected, and store nothing", async () => {
  await using node = await HttpNode.startOnSockets();
  for (
    const [request, status] of [
      [`${PUBLISH}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`, 400],
      [`${PUBLISH}Content-Length: -1\r\n\r\n`, 400],
      [`${PUBLISH}Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n`, 400],
      [`${PUBLISH}Transfer-Encoding: chunked\r\n\r\n1\r\na\r\nzz\r\n`, 400],
      ["POST /x HTTP/1.1\r\nHost: a/v1/queues/q/messages?\r\n\r\n", 400],
      ["\x16\x03\x01", 400],
      ["AMQP\0\0\x09\x01", 400],
      [`${PUBLISH}Content-Length: 1\r\nContent-Length: 2\r\n\r\nab`, 400],
      ["HTTP/1.1 200 OK\r\n\r\n", 400],
      [`${PUBLISH}X: ${"x".repeat(200_000)}`, 431],
    ] as const
  ) {
    using raw = await RawHttp.open(node.url);
    await raw.send(request);
    assertMatch(await raw.readToEnd(), new RegExp(`^HTTP/1.1 ${status} `), request.slice(0, 120));
  }
  {
    using raw = await RawHttp.open(node.url);
    await raw.send(`${PUBLISH}Content-Length: 10\r\n\r\nhalf`);
  }
  await until(
    "the disconnect is counted",
    async () => await metric(node, 'http_requests_total{code="499"}') === 1,
  );
  assertEquals((await node.json("GET /v1/queues")).queues, []);
  assertEquals(node.errors, []);
});

Deno.test("the rest of a request that was answered early is not mixed with the next one", async () => {
  await using node = await HttpNode.startOnSockets();
  using raw = await RawHttp.open(node.url);
  const lines = "POST /v1/queues/none/messages?create=false HTTP/1.1\r\nHost: node\r\n" +
    "Content-Type: application/jsonl\r\nTransfer-Encoding: chunked\r\n\r\n";
  await raw.send(`${lines}d\r\n{"body":"a"}\n\r\n`);
  assertMatch(await raw.readHead(), /^HTTP\/1.1 404 /);
  await raw.send(`0\r\n\r\n${PUBLISH}Connection: close\r\nContent-Length: 4\r\n\r\nnext`);
  assertMatch(await raw.readToEnd(), /HTTP\/1.1 201 /);
  const { messages } = await node.json("GET /v1/queues/q/messages");
  assertEquals((messages as { body: string }[]).map(({ body }) => body), ["next"]);
});

Deno.test("a client that sends a whole oversized body before reading gets 413", async () => {
  await using node = await HttpNode.startOnSockets();
  using raw = await RawHttp.open(node.url);
  await raw.send(`${PUBLISH}Content-Length: ${20 * MIB}\r\n\r\n${"x".repeat(20 * MIB)}`);
  assertMatch(await raw.readHead(), /^HTTP\/1.1 413 /);
});

Deno.test("Expect: 100-continue is answered only if the body is wanted", async () => {
  await using node = await HttpNode.startOnSockets();
  using raw = await RawHttp.open(node.url);
  await raw.send(`${PUBLISH}Expect: 100-continue\r\nContent-Length: 1\r\n\r\n`);
  assertMatch(await raw.readHead(), /^HTTP\/1.1 100 /);
  await raw.send(`a${PUBLISH}Expect: 100-continue\r\nContent-Length: ${20 * MIB}\r\n\r\n`);
  assertEquals((await raw.readToEnd()).match(/^HTTP\/1.1 \d+/gm), ["HTTP/1.1 201", "HTTP/1.1 413"]);
});

Deno.test("silent connections, heads, bodies and lines time out, but not a pause between lines", async () => {
  await using node = await HttpNode.startOnSockets({}, QUICK);
  const lines = `${PUBLISH}Content-Type: application/jsonl\r\nTransfer-Encoding: chunked\r\n\r\n`;
  using paused = await RawHttp.open(node.url);
  await paused.send(`${lines}d\r\n{"body":"a"}\n\r\n`);
  const cases = [
    ["", /^$/],
    ["GET /livez HTTP/1.1\r\nHost: node\r\n\r\n", /^HTTP\/1.1 200 [^]*live\n$/],
    ["GET /livez HT", /^HTTP\/1.1 408 /],
    [`${PUBLISH}Content-Length: 10\r\n\r\nhalf`, /^HTTP\/1.1 408 /],
    [`${lines}4\r\n{"bo\r\n`, /"status":408/],
  ] as const;
  await Promise.all(cases.map(async ([request, response]) => {
    using raw = await RawHttp.open(node.url);
    await raw.send(request);
    assertMatch(await raw.readToEnd(), response);
  }));
  await paused.send(`d\r\n{"body":"b"}\n\r\n0\r\n\r\n`);
  assertEquals((await paused.readToEnd()).match(/"offset"/g)?.length, 2);
  assertEquals(
    [await rejections(node, "header_timeout"), await rejections(node, "body_timeout")],
    [1, 2],
  );
});

Deno.test("a proxy that pauses a bulk publish gets no response before the last line", async () => {
  await using node = await HttpNode.startOnSockets();
  using raw = await RawHttp.open(node.url);
  const line = '{"body":"a"}\n';
  await raw.send(
    `${PUBLISH}X-Forwarded-Proto: http\r\nContent-Type: application/jsonl\r\n` +
      `Content-Length: ${line.length + 3}\r\n\r\n${line}`,
  );
  await until("the line is stored", async () => (await node.json("GET /v1/queues/q")).ready === 1);
  await node.cluster.advance(2_200);
  await raw.send("{}\n");
  assertMatch(await raw.readHead(), /^HTTP\/1.1 400 /);
});

Deno.test("a presigned SQS URL without an action is rejected instead of getting the index page", async () => {
  await using node = await HttpNode.startOnSockets();
  for (const query of ["QueueUrl=q&MessageBody=x", "X-Amz-Signature=0"]) {
    const response = await node.ask(`GET /?${query}`);
    assertMatch(`${response.status} ${await response.text()}`, /^40[03] [^]*<ErrorResponse/);
  }
});

Deno.test("a bulk publish that is interrupted by a shutdown is told where to resume", async () => {
  await using node = await HttpNode.startOnSockets();
  using raw = await RawHttp.open(node.url);
  await raw.send(
    `${PUBLISH}Via: proxy\r\nContent-Type: application/jsonl\r\nContent-Length: 999\r\n\r\n{"body":"a"}\n`,
  );
  await until("the line is stored", async () => (await node.json("GET /v1/queues/q")).ready === 1);
  const [, response] = await Promise.all([node.closePorts(), raw.readToEnd()]);
  assertMatch(response, /^HTTP\/1.1 503 [^]*"line":2,"storedLines":\[\]/);
});

Deno.test("unread lists count against the memory limit, and time out", async () => {
  await using node = await HttpNode.startOnSockets({}, { ...SMALL, timeouts: { stallMs: 2_000 } });
  for (let i = 0; i < 10; i++) {
    await node.json("POST /v1/queues/q/messages", { body: "x".repeat(1e6) });
  }
  using readers = new DisposableStack();
  for (let i = 0; i < 20; i++) {
    await readers.use(await RawHttp.open(node.url)).send(
      "GET /v1/queues/q/messages HTTP/1.1\r\nHost: node\r\n\r\n",
    );
  }
  await until("some are refused", async () => await rejections(node, "memory") > 0);
  assert(await metric(node, "http_buffered_bytes") <= 16 * MIB);
  const hasTimedOut = async () => await rejections(node, "write_timeout") > 0;
  await node.cluster.advanceUntil("the others time out", hasTimedOut, 500);
  await node.cluster.advanceUntil(
    "all memory is released",
    async () => await metric(node, "http_buffered_bytes") === 0,
  );
  assertEquals(node.errors, []);
});

Deno.test("one user's unfinished uploads and wrong tokens do not lock out another user", async () => {
  await using node = await HttpNode.startOnSockets({}, SMALL);
  await using admin = await node.cluster.connect();
  const { token } = await admin.users.add("boss", ["admin"]);
  const greedy = await admin.users.add("greedy", ["publish=q"]);
  using open = new DisposableStack();
  const send = async (token: string, rest: string) =>
    await open.use(await RawHttp.open(node.url)).send(
      `${PUBLISH}Authorization: Bearer ${token}\r\n${rest}`,
    );
  for (let i = 0; i < 30; i++) {
    await send(greedy.token, `Content-Length: 1000000\r\n\r\n${"x".repeat(900_000)}`);
  }
  for (let i = 0; i < 100; i++) await send(`wrong${i}`, "Content-Length: 0\r\n\r\n");
  const headers = { authorization: `Bearer ${token}` };
  const response = await node.ask("POST /v1/queues/q/messages", { headers, body: "x".repeat(1e6) });
  assertEquals([response.status, (await response.json()).offset], [201, 0]);
  const rejected = () => metric(node, 'http_rejections_total{reason="memory"}', token);
  await until("the greedy user is refused", async () => await rejected() > 0);
});

Deno.test("a burst of uploads beyond the memory limit is stored, and a refused receive uses up no attempt", async () => {
  await using node = await HttpNode.startOnSockets({}, SMALL);
  await node.json("PUT /v1/queues/q", { body: { maxDeliveries: 1, leaseMs: 600_000 } });
  const body = "x".repeat(1e6);
  const receipts = await Promise.all(
    Array.from({ length: 16 }, () => node.json("POST /v1/queues/q/messages", { body })),
  );
  assertEquals(receipts.filter(({ id }) => id === undefined), []);
  // These uploads hold nearly all of the user's memory share, and cannot be evicted because they
  // are not stalled.
  using uploads = new DisposableStack();
  const all: RawHttp[] = [];
  const trickle = setInterval(() => all.forEach((raw) => raw.send("x").catch(() => {})), 50);
  for (let i = 0; i < 10; i++) {
    const raw = uploads.use(await RawHttp.open(node.url));
    await raw.send(`${PUBLISH}Content-Length: 1000000\r\n\r\n${"x".repeat(80_000)}`);
    all.push(raw);
  }
  uploads.defer(() => clearInterval(trickle));
  await until(
    "the uploads hold memory",
    async () => await metric(node, "http_buffered_bytes") >= 1e7,
  );
  assertEquals((await node.json("POST /v1/queues/q/messages:receive?max=10")).status, 503);
  await until(
    "the messages are ready again",
    async () => (await node.json("GET /v1/queues/q")).ready === 16,
  );
});

Deno.test("SQS uploads leave memory for receives, and a refused response has the SQS error format", async () => {
  await using node = await HttpNode.startOnSockets({}, SMALL);
  await node.json("PUT /v1/queues/q");
  const body = "x".repeat(1e6);
  for (let i = 0; i < 4; i++) await node.json("POST /v1/queues/q/messages", { body });
  const send = "POST / HTTP/1.1\r\nHost: node\r\nX-Amz-Target: AmazonSQS.SendMessage\r\n";
  using uploads = new DisposableStack();
  const all: RawHttp[] = [];
  const trickle = setInterval(() => all.forEach((raw) => raw.send("x").catch(() => {})), 50);
  uploads.defer(() => clearInterval(trickle));
  for (let i = 0; i < 20; i++) {
    const raw = uploads.use(await RawHttp.open(node.url));
    await raw.send(`${send}Content-Length: 1000000\r\n\r\n${"x".repeat(80_000)}`);
    all.push(raw);
  }
  await until(
    "the uploads hold memory",
    async () => await metric(node, "http_buffered_bytes") >= 1e7,
  );
  const receive = (count: number) =>
    node.json("POST /", {
      headers: { "x-amz-target": "AmazonSQS.ReceiveMessage" },
      body: { QueueUrl: `${node.url}/000000000000/q`, MaxNumberOfMessages: count },
    });
  assertEquals(((await receive(1)).Messages as unknown[]).length, 1);
  assertMatch(`${(await receive(3)).__type}`, /^com\.amazonaws\.sqs#/);
});

Deno.test("a receive whose response is cut off for memory uses up no attempt", async () => {
  await using node = await HttpNode.startOnSockets({}, SMALL);
  await node.json("PUT /v1/queues/q", { body: { maxDeliveries: 1, leaseMs: 600_000 } });
  const body = "x".repeat(1e6);
  for (let i = 0; i < 16; i++) await node.json("POST /v1/queues/q/messages", { body });
  using unread = new DisposableStack();
  for (let i = 0; i < 2; i++) {
    const raw = unread.use(await RawHttp.open(node.url));
    await raw.send("POST /v1/queues/q/messages:receive?max=4 HTTP/1.1\r\nHost: node\r\n\r\n");
    await raw.readHead();
  }
  await until("a response is cut off", async () => {
    await Promise.all([1, 2, 3, 4].map(() => node.json("POST /v1/queues/up/messages", { body })));
    return await rejections(node, "memory") > 0;
  });
  await until(
    "its messages are ready",
    async () => (await node.json("GET /v1/queues/q")).ready as number > 8,
  );
});

Deno.test("many tokens do not close the client of a long poll", async () => {
  await using node = await HttpNode.startOnSockets();
  await node.json("PUT /v1/queues/q");
  const as = (i: number) => ({ headers: { authorization: `Bearer token${i}` } });
  const poll = node.ask("POST /v1/queues/q/messages:receive?wait=50s", as(0));
  for (let i = 1; i <= 300; i++) await node.json("GET /v1/whoami", as(i));
  await node.json("POST /v1/queues/q/messages", { body: "late" });
  assertEquals(await (await poll).text(), "late");
});

Deno.test("a WebSocket message without end, and unread pongs, close the connection", async () => {
  await using node = await HttpNode.startOnSockets({}, SMALL);
  const part = new Uint8Array(14 + MIB);
  part.set([0, 255, 0, 0, 0, 0, 0, 16]);
  const pingBytes = 131;
  const pings = new Uint8Array(8_000 * pingBytes);
  for (let at = 0; at < pings.length; at += pingBytes) pings.set([0x89, 128 + 125], at);
  for (const bytes of [part, pings]) {
    using raw = await RawHttp.open(node.url);
    await raw.send(WEB_SOCKET_HEAD);
    assertMatch(await raw.readHead(), /^HTTP\/1.1 101 [^]*s3pPLMBiTxaQ9kYGzzhZRbK\+xOo=/);
    await assertRejects(async () => {
      for (let i = 0; i < 10_000; i++) await raw.send(bytes);
    });
  }
  await until(
    "all memory is released",
    async () => await metric(node, "http_buffered_bytes") === 0,
  );
});

Deno.test("HTTP/2 has the same routes and limits", async () => {
  await using node = await HttpNode.startOnSockets({}, QUICK);
  using client = Deno.createHttpClient({ http1: false, http2: true });
  const publish = (body: BodyInit) =>
    fetch(`${node.url}/v1/queues/q/messages`, { method: "POST", body, client });
  const unfinished = new ReadableStream({ start: (to) => to.enqueue(new Uint8Array(5)) });
  const responses = await Promise.all([
    publish("x".repeat(1e6)),
    publish("x".repeat(2e6)),
    publish(unfinished),
  ]);
  await Promise.all(responses.map((response) => response.text()));
  assertEquals(responses.map(({ status }) => status), [201, 413, 408]);
  const { messages } = await (await fetch(`${node.url}/v1/queues/q/messages`, { client })).json();
  assertEquals(messages.map(({ body }: { body: string }) => body.length), [1e6]);
});

Deno.test("an HTTP/2 connection serves 200 long polls at once", async () => {
  await using node = await HttpNode.startOnSockets();
  await node.json("PUT /v1/queues/q");
  using client = Deno.createHttpClient({ http1: false, http2: true });
  const post = async (path: string, body = "") =>
    await (await fetch(`${node.url}/v1/queues/q/${path}`, { method: "POST", body, client })).text();
  await post("messages:receive");
  const polls = Array.from({ length: 199 }, () => post("messages:receive?wait=50s"));
  // With a lower stream limit, these publishes would wait behind the long polls.
  await Promise.all(polls.map(() => post("messages", "job")));
  assertEquals(new Set(await Promise.all(polls)), new Set(["job"]));
});

Deno.test("at shutdown, the next request of a busy connection gets 503 instead of a reset", async () => {
  await using node = await HttpNode.startOnSockets();
  await node.json("PUT /v1/queues/q");
  const request = `${PUBLISH}Content-Length: 1\r\n\r\na`;
  // Retried, because on a busy machine the connection can go idle, and be closed, between the two
  // requests.
  await until("the second request is refused", async () => {
    using raw = await RawHttp.open(node.open(1));
    await raw.send(request);
    assertMatch(await raw.readHead(), /^HTTP\/1.1 201 /);
    const [, , rest] = await Promise.all([node.closePorts(), raw.send(request), raw.readToEnd()]);
    return /HTTP\/1.1 503 [^]*"shuttingDown"/.test(rest);
  });
});

Deno.test("the access log has a line for each request, without its query", async () => {
  const lines: Record<string, unknown>[] = [];
  const log = {
    debug() {},
    warn() {},
    error() {},
    info: (_: string, fields = {}) => void lines.push(fields),
  };
  await using node = await HttpNode.startOnSockets({}, { hasAccessLog: true, log });
  await node.json("POST /v1/queues/q/messages?key=secret", { body: "x" });
  await until("it is logged", () => lines.length === 1);
  const [{ method, path, status, client }] = lines as [Record<string, string | number>];
  assertEquals([method, path, status], ["POST", "/v1/queues/q/messages", 201]);
  assertMatch(`${client}`, /^127\.0\.0\.1:\d+$/);
});
