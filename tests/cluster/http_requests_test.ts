import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { encodePathSegment } from "../../lib/text/path_segment.ts";
import { HttpNode, type HttpRequestOptions } from "./http_port.ts";

const LINES = { "content-type": "application/jsonl" };

Deno.test("a message published over HTTP keeps its body and metadata", async () => {
  await using node = await HttpNode.start();
  const body = Uint8Array.from({ length: 100_000 }, (_, i) => i % 256);
  const headers = {
    "content-type": "image/png",
    traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
    "ce-specversion": "1.0",
    "ce-type": "photo.taken",
    "x-other": "stays behind",
  };
  await node.json("POST /v1/queues/photos/messages?key=Tisch%207&header=Who:%20me", {
    body,
    headers,
  });
  await using client = await node.cluster.connect();
  await using consumer = client.queue("photos").consume();
  for await (const delivery of consumer) {
    assertEquals(delivery.body, body);
    assertEquals(delivery.key, "Tisch 7");
    const { "x-other": _, ...kept } = headers;
    assertEquals(delivery.headers, { ...kept, Who: "me" });
    await delivery.ack();
    break;
  }
});

Deno.test("a message is received over HTTP as it was published, and settled by its lease", async () => {
  await using node = await HttpNode.start();
  const receive = "POST /v1/queues/photos/messages:receive";
  await node.json("PUT /v1/queues/photos");
  assertEquals((await node.ask(receive)).status, 204);
  assertEquals(await node.json(`${receive}?max=10`), { messages: [] });
  const body = Uint8Array.from({ length: 256 }, (_, i) => i);
  const headers = { "content-type": "image/png", "ce-specversion": "1.0", "ce-id": "a b" };
  const waiting = node.ask(`${receive}?wait=20s`);
  await node.json("POST /v1/queues/photos/messages?key=Ä&header=Wer:Jörg", { body, headers });
  const message = await waiting;
  assertEquals(message.status, 200);
  assertEquals(await message.bytes(), body);
  for (const [name, value] of Object.entries(headers)) {
    assertEquals(message.headers.get(name), value);
  }
  assertEquals(message.headers.get("flowmq-id"), "photos/0/0");
  assertEquals(decodeURIComponent(message.headers.get("flowmq-key")!), "Ä");
  assertEquals(JSON.parse(message.headers.get("flowmq-headers")!), { Wer: "Jörg" });

  const settle = "POST /v1/queues/photos/messages:settle";
  let lease = message.headers.get("flowmq-lease")!;
  await node.json(`${settle}?nack=${lease}&delay=0&reason=blurred`);
  const late = await node.ask(`${settle}?ack=${lease}`);
  assertEquals([late.status, (await late.json()).name], [409, "leaseLost"]);
  const { messages } = await node.json(`${receive}?max=10&wait=20s`) as {
    messages: { leaseId: string; deliveryCount: number; bodyBase64: string }[];
  };
  assertEquals(messages.map(({ deliveryCount }) => deliveryCount), [2]);
  assertEquals(Uint8Array.fromBase64(messages[0]!.bodyBase64), body);
  lease = messages[0]!.leaseId;
  const { results } = await node.json(`${settle}?extend=${lease}&lease=1m`, {
    body: [{ leaseId: lease, operation: "ack" }],
  }) as { results: { status: string }[] };
  assertEquals(results.map(({ status }) => status), ["ok", "ok"]);
  assertEquals((await node.json("GET /v1/queues/photos"))["acked"], 1);
  assertEquals(node.errors, []);
});

Deno.test("a request with an Idempotency-Key executes once, and a retry gets the first response", async () => {
  await using node = await HttpNode.start();
  const path = "POST /v1/queues/orders/messages";
  const headers = { "idempotency-key": "order-17" };
  const ask = (body: string, query = "") => node.ask(path + query, { body, headers });
  const first = await ask("coffee");
  const repeat = await ask("coffee");
  assertEquals([first.status, repeat.status], [201, 201]);
  assertEquals(repeat.headers.get("idempotent-replayed"), "true");
  assertEquals(await repeat.text(), await first.text());
  const other = await ask("tea");
  assertEquals(other.status, 422);
  assertStringIncludes(await other.text(), '"name":"uniqueConflict"');
  const twice = await ask("coffee", "?unique=order-17");
  assertEquals(twice.status, 400);
  assertStringIncludes(await twice.text(), "Idempotency-Key and unique");

  const short = { body: "milk", headers: { "idempotency-key": "order-18" } };
  await node.json(`${path}?unique-for=1ms`, short);
  await node.cluster.advance(20);
  await node.json(`${path}?unique-for=1ms`, short);
  const { ready } = await node.json("GET /v1/queues/orders") as { ready: number };
  assertEquals(ready, 3);
});

Deno.test("a shared lease is settled over HTTP when others have received the message", async () => {
  await using node = await HttpNode.start();
  const receive = "POST /v1/queues/jobs/messages:receive?shared=true";
  await node.json("PUT /v1/queues/jobs", { body: { backoffFirstMs: 0 } });
  await node.json("POST /v1/queues/jobs/messages", { body: "x" });
  const leases: string[] = [];
  for (const lasts of ["1ms", "1h"]) {
    const response = await node.ask(`${receive}&wait=20s&lease=${lasts}`);
    assertEquals(await response.text(), "x");
    leases.push(response.headers.get("flowmq-lease")!);
  }
  const [first, second] = leases;
  const settle = "POST /v1/queues/jobs/messages:settle";
  const { results } = await node.json(`${settle}?ack=${first}&ack=${second}`) as {
    results: { status: string }[];
  };
  assertEquals(results.map(({ status }) => status), ["ok", "ok"]);
  assertEquals((await node.ask(`${settle}?extend=${first}`)).status, 409);
});

Deno.test("a disconnected receiver gets no message", async () => {
  await using node = await HttpNode.start();
  await node.json("PUT /v1/queues/jobs");
  const gone = new AbortController();
  const waiting = node.ask("POST /v1/queues/jobs/messages:receive?wait=30s", {
    signal: gone.signal,
  });
  await node.untilInFlight(1);
  gone.abort();
  await waiting.catch(() => {});
  await node.untilInFlight(0);
  await node.json("POST /v1/queues/jobs/messages", { body: "x" });
  const { ready, leased } = await node.json("GET /v1/queues/jobs");
  assertEquals([ready, leased], [1, 0]);
});

Deno.test("a bulk publish stops at its first rejected line, and can be resumed there", async () => {
  await using node = await HttpNode.start();
  const lines = [
    `{"body":"é","key":"a","headers":{"n":"1"},"options":{"priority":2}}`,
    `{"bodyBase64":"//4="}`,
    "",
    "no JSON",
    `{"text":"?"}`,
    `{"body":"x","headers":{"n":1}}`,
    `{"body":"last"}`,
  ];
  const rejected: string[] = [];
  while (lines.length > 0) {
    const asked: HttpRequestOptions = { headers: LINES, body: lines.join("\n") };
    const response = await node.ask("POST /v1/queues/orders/messages?header=m:2", asked);
    const { line = lines.length, storedLines } = await response.json();
    if (!response.ok) rejected.push(`${response.status} at ${line}, then [${storedLines}]`);
    lines.splice(0, line);
  }
  assertEquals(rejected, ["400 at 4, then []", "400 at 1, then []", "400 at 1, then []"]);
  const { messages } = await node.json("GET /v1/queues/orders/messages") as {
    messages: Record<string, unknown>[];
  };
  const { body, key, headers, options } = messages[0]!;
  assertEquals([body, key, headers, options], ["é", "a", { n: "1", m: "2" }, { priority: 2 }]);
  assertEquals(messages.slice(1).map((one) => one["bodyBase64"] ?? one["body"]), ["//4=", "last"]);
});

Deno.test("responses stream during the upload, and many messages need little memory", async () => {
  await using node = await HttpNode.start();
  const line = `${JSON.stringify({ body: "x".repeat(1_000) })}\n`;
  const chunk = new TextEncoder().encode(line.repeat(100));
  let sent = 0;
  const isAnswered = Promise.withResolvers<void>();
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      if (sent === 1_000) await isAnswered.promise;
      if (sent === 20_000) return controller.close();
      controller.enqueue(chunk);
      sent += 100;
    },
  });
  const response = await fetch(`${node.url}/v1/queues/logs/messages`, {
    method: "POST",
    headers: LINES,
    body,
  });
  let answers = 0;
  for await (const part of response.body!) {
    answers += part.filter((byte) => byte === 10).length;
    if (answers === 1_000) isAnswered.resolve();
  }
  assertEquals(answers, 20_000);
  assertEquals((await node.json("GET /v1/queues/logs"))["ready"], 20_000);
});

Deno.test("an error response has a status, a stable name and a reason", async () => {
  await using node = await HttpNode.start({ messageBytesMax: 1_000 }, { messageBytesMax: 1_000 });
  await node.json("PUT /v1/queues/small", { body: { maxMessages: 1 } });
  await node.json("POST /v1/queues/small/messages", { body: "the only one" });
  const chunked = () => new Blob(["x".repeat(2_000)]).stream();
  const refused: [
    what: string,
    body: HttpRequestOptions["body"],
    status: number,
    name: string,
    why: string,
  ][] = [
    ["GET /v1/queues/none", undefined, 404, "queueNotFound", 'Queue "none" not found'],
    ["GET /v1/nothing", undefined, 404, "unknownRequest", "/openapi.json"],
    ["GET /v1/nodes/9", undefined, 404, "invalidArgument", "has nodes 1"],
    ["PUT /v1/queues/small/messages", "", 405, "unknownRequest", "methods: POST, GET"],
    ["PUT /v1/queues/a", "{", 400, "invalidArgument", "not valid JSON"],
    ["PUT /v1/queues/a", { leaseMs: 5 }, 400, "invalidArgument", "leaseMs must be at least 100"],
    ["PUT /v1/queues/a", { lease: 5 }, 400, "invalidArgument", "unknown field lease"],
    ["POST /v1/queues", {}, 400, "invalidArgument", "name"],
    ["POST /v1/queues", { name: "small", maxMessages: 2 }, 409, "queueExists", "small"],
    ["PUT /v1/queues/%00", {}, 400, "queueNameInvalid", "name"],
    ["PUT /v1/queues/a", { tags: { half: "\ud83c" } }, 400, "invalidArgument", "UTF-8"],
    ["GET /v1/queues/%zz", undefined, 400, "invalidArgument", "%zz"],
    ["POST /v1/queues/a/messages?dealy=10s", "x", 400, "invalidArgument", "Did you mean delay?"],
    ["POST /v1/queues/a/messages?delay=10", "x", 400, "invalidArgument", "a unit"],
    [
      "POST /v1/queues/a/messages?at=2040-01-01T10:00",
      "x",
      400,
      "invalidArgument",
      "a time zone",
    ],
    ["POST /v1/queues/a/messages?priority=16", "x", 400, "invalidArgument", "from 0 to 15"],
    [
      "POST /v1/queues/a/messages?delay=1s&at=2030-01-01T00:00Z",
      "x",
      400,
      "invalidArgument",
      "both",
    ],
    ["POST /v1/queues/a/messages?create=false", "x", 404, "queueNotFound", "a"],
    ["POST /v1/queues/a/messages", "x".repeat(1_001), 413, "messageTooLarge", "1000 bytes"],
    ["POST /v1/queues/a/messages", chunked(), 413, "messageTooLarge", "1000 bytes"],
    ["POST /v1/queues/a/messages?header=a:b", "x".repeat(999), 413, "messageTooLarge", "1000"],
    ["POST /v1/queues/small/messages?timeout=200ms", "x", 429, "queueFull", "full"],
    ["DELETE /v1/queues/small/messages/0/5", undefined, 404, "messageNotFound", "5"],
    ["GET /v1/queues/small/messages/0/x", undefined, 400, "invalidArgument", "integers"],
    ["POST /v1/queues/small/messages:settle", "", 400, "invalidArgument", "?ack="],
    [
      "POST /v1/queues/small/messages:settle?ack=x",
      "",
      400,
      "invalidArgument",
      "not a valid lease id",
    ],
    [
      "POST /v1/queues/small/messages:receive?max=0",
      "",
      400,
      "invalidArgument",
      "from 1 to 1000",
    ],
    ["POST /v1/queues/none/messages:receive", "", 404, "queueNotFound", "none"],
    ["POST /v1/queues/small:replay", "", 400, "invalidArgument", "since"],
    ["POST /v1/queues/small:replay?since=1m", "", 409, "noHistory", "history"],
    [
      "POST /v1/queues/small/schedules",
      {},
      400,
      "invalidArgument",
      "exactly one of cron and everyMs",
    ],
    ["POST /v1/queues/small/schedules", { cron: "x" }, 400, "invalidArgument", "x"],
  ];
  for (const [what, body, status, name, why] of refused) {
    const response = await node.ask(what, { body });
    assertEquals(response.headers.get("content-type"), "application/problem+json", what);
    const problem = await response.json();
    assertEquals([response.status, problem.status, problem.name], [status, status, name], what);
    assertStringIncludes(problem.detail, why);
    assertEquals(response.headers.has("retry-after"), status === 429, what);
  }
  assertEquals(node.errors, []);
});

Deno.test("queues and schedules can have dot names, which browsers treat as path segments", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  for (const name of [".", "..", "%2E"]) {
    const queue = `/v1/queues/${encodePathSegment(name)}`;
    await node.json(`POST ${queue}/messages`, { body: name });
    assertEquals((await client.queue(name).info()).ready, 1);
    const schedule = `${queue}/schedules/${encodePathSegment(name)}`;
    assertEquals((await node.json(`PUT ${schedule}`, { body: { everyMs: 60_000 } })).id, name);
    assertEquals((await node.ask(`DELETE ${schedule}`)).status, 204);
    assertEquals((await node.ask(`DELETE ${queue}`)).status, 204);
  }
});

Deno.test("HTTP requests are limited by the user's permissions", async () => {
  await using node = await HttpNode.start();
  const status = async (what: string, token?: unknown, body?: HttpRequestOptions["body"]) => {
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    // The node delays its response to an unknown token.
    const response = await node.ask(what, { headers, body });
    await response.body?.cancel();
    return response.status;
  };
  assertEquals(await status("POST /v1/queues/orders/messages", undefined, "x"), 201);
  const asked = { body: { name: "root", allow: ["admin"] } };
  const { token: root } = await node.json("POST /v1/users", asked);
  // A request without a token must not run as the first user.
  assertEquals(await status("GET /v1/queues"), 401);
  assertEquals(await status("GET /v1/queues", "wrong"), 401);
  const { token: shop } = await node.json("POST /v1/users", {
    headers: { authorization: `Bearer ${root}` },
    body: { name: "shop", allow: ["publish=orders"] },
  });
  assertEquals(await status("POST /v1/queues/orders/messages", shop, "x"), 201);
  assertEquals(await status("GET /v1/queues/orders/messages", shop), 403);
  assertEquals(await status("POST /v1/queues/orders:purge", shop), 403);
  assertEquals(await status("GET /v1/nodes", root), 200);
  assertEquals(await status("DELETE /v1/users/shop", root), 204);
  assertEquals(await status("POST /v1/queues/orders/messages", shop, "x"), 401);
});

Deno.test("a watch streams events until the client stops or the port closes", async () => {
  await using node = await HttpNode.start();
  await node.json("POST /v1/queues/orders/messages", { body: "x" });
  const headers = { accept: "text/event-stream" };
  const watching = await node.ask("GET /v1/watch", { headers });
  assertEquals(watching.headers.get("content-type"), "text/event-stream");
  const texts = watching.body!.pipeThrough(new TextDecoderStream()).getReader();
  const first = (await texts.read()).value!;
  assertMatch(first, /^data: .*"isComplete":true.*"name":"orders".*\n\n$/);
  await node.json("POST /v1/queues/orders/messages", { body: "y" });
  let next = "";
  while (!next.includes('"ready":2')) next = (await texts.read()).value!;
  assert(/"rates":\{"published":[\d.]+,/.test(next));
  await texts.cancel();
  // Leave this stream open. It must end when the node closes.
  const other = await node.ask("GET /v1/watch");
  void other.body!.pipeTo(new WritableStream()).catch(() => {});
});

Deno.test("without a quorum, a node fails requests in time and explains why", async () => {
  await using node = await HttpNode.start({}, {}, 3);
  await node.json("POST /v1/queues/orders/messages", { body: "x" });
  await Promise.all([2, 3].map((id) => node.cluster.stopNode(id)));
  const response = await node.ask("POST /v1/queues/orders/messages?timeout=500ms", { body: "y" });
  assertEquals([response.status, response.headers.get("retry-after")], [503, "1"]);
  assertEquals((await response.json()).status, 503);
  const get = (path: string) => node.json(`GET ${path}`);
  const { explanations } = await get("/v1/queues/orders/explanation") as {
    explanations: { reason: string; sentence: string }[];
  };
  assertEquals(explanations[0]?.reason, "noQuorum");
  const { nodes } = await get("/v1/nodes") as { nodes: Record<string, unknown>[] };
  assertEquals(nodes.map((one) => "obstacle" in one), [false, true, true]);
});
