/**
 * The HTTP API honors its input or rejects it. A 2xx status means that all of the work was done.
 */

import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { Buffer } from "node:buffer";
import { silentLogger } from "../../server/broker/mod.ts";
import { Exchange } from "../../server/ports/http/transport/exchange.ts";
import { until, within } from "../waiting.ts";
import { HttpNode, type HttpRequestOptions } from "./http_port.ts";

const Q = "/v1/queues/jobs";
const LINES = { "content-type": "application/x-ndjson" };

/** Sends a request, and returns its status, its warning codes and its body. */
async function send(node: HttpNode, what: string, asked?: HttpRequestOptions) {
  const response = await node.ask(what, asked);
  const { status, headers } = response;
  const codes = headers.get("flowmq-warning")?.match(/[\w-]+(?=;detail=")/g) ?? [];
  return { outcome: [status, ...codes].join(" "), headers, text: await response.text() };
}

async function outcomeOf(
  node: HttpNode,
  what: string,
  asked?: HttpRequestOptions,
): Promise<string> {
  return (await send(node, what, asked)).outcome;
}

async function tokenFor(node: HttpNode, allow: string[]): Promise<Record<string, string>> {
  await using client = await node.cluster.connect();
  await client.users.add("root", ["admin"]);
  return { authorization: `Bearer ${(await client.users.add("user", allow)).token}` };
}

Deno.test("a bulk publish that stores nothing gets an error status", async () => {
  await using node = await HttpNode.start();
  const publish = (body: HttpRequestOptions["body"], query = "", headers = {}) =>
    send(node, `POST ${Q}/messages${query}`, { body, headers: { ...LINES, ...headers } });
  const good = '{"body":"a"}\n';
  const foreign = '{"level":"info"}\n';
  assertEquals((await publish(good, "?create=false")).outcome, "404");
  assertMatch((await publish(foreign)).text, /"status":400.*lines=false.*No line was stored/);
  assertEquals((await publish(new Blob([foreign]).stream())).outcome, "400");
  assertEquals((await publish('{"body":"a","headers":"abc"}')).outcome, "400");
  const gzip = Uint8Array.of(0x1f, 0x8b, 8);
  assertEquals((await publish(gzip, "", { "content-encoding": "gzip" })).outcome, "415");
  assertEquals((await publish(foreign, "?lines=false")).outcome, "201");
  assertEquals((await publish("")).outcome, "200");
  assertEquals((await publish('{"body":"a","headers":[]}')).outcome, "200");
  assertEquals((await publish(foreign.repeat(3_000) + good)).outcome, "400");
  assertEquals((await publish('{"offset":1,"body":"a","level":2}')).outcome, "400");
  const nulls = '{"body":"a","bodyBase64":null,"headers":null,"options":{"delayMs":null}}';
  assertEquals((await publish(nulls)).outcome, "200");
  assertMatch((await publish(`${good}\n{"body":{}}`)).text, /"detail":"Line 3: .*tojson/);
  const { messages } = await node.json(`GET ${Q}/messages?max=1`) as { messages: object[] };
  assertEquals((await publish(JSON.stringify(messages[0]))).outcome, "200");
  assertEquals((await publish(good, "", await tokenFor(node, ["consume"]))).outcome, "403");
  assertEquals(node.errors, []);
});

Deno.test("an interactive publisher gets the response before it sends a line", async () => {
  await using node = await HttpNode.start();
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const writer = writable.getWriter();
  const asked = node.ask(`POST ${Q}/messages`, { body: readable, headers: LINES });
  const response = await within("the response starts", asked);
  await writer.write(Buffer.from('{"body":"a"}\n'));
  await writer.close();
  assertEquals((await response.json()).id, "jobs/0/0");
});

Deno.test("a bulk publish reports the lines that were stored after a rejected one", async () => {
  await using node = await HttpNode.start();
  await send(node, `PUT ${Q}`, { body: { messageBytesMax: 1_024 } });
  const bodies = ["a", "x".repeat(2_000), "b", "c"];
  const body = bodies.map((body) => JSON.stringify({ body })).join("\n");
  const { status, line, storedLines, maybeStoredLines, maybeApplied } = await node.json(
    `POST ${Q}/messages`,
    { body, headers: LINES },
  );
  assertEquals([status, line, maybeStoredLines, maybeApplied], [413, 2, [], true]);
  const { messages } = await node.json(`GET ${Q}/messages`) as { messages: { body: string }[] };
  const reported = [1, ...storedLines as number[]].map((number) => bodies[number - 1]);
  assertEquals(messages.map(({ body }) => body), reported);
});

Deno.test("a rejected line ends a started response with its error, and aborts it", async () => {
  await using node = await HttpNode.start();
  for (const endsUpload of [true, false]) {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const writer = writable.getWriter();
    const asked = node.ask(`POST ${Q}/messages`, { body: readable, headers: LINES });
    const response = await within("the response starts", asked);
    await writer.write(Buffer.from('{"body":"a"}\n{}\n{"body":"b"}\n'));
    const reader = response.body!.getReader();
    let text = "";
    while (!text.includes("error")) text += Buffer.from((await reader.read()).value!);
    assertMatch(text, /^\{"id":.*\n\{"error":.*"line":2,"storedLines":\[\].*\n$/);
    const aborted = assertRejects(() => reader.read());
    await (endsUpload ? writer.close() : node.cluster.advance(12_000));
    await aborted;
  }
  assertEquals([(await node.json(`GET ${Q}`))["ready"], node.errors], [2, []]);
});

Deno.test("blank lines do not starve the event loop", async () => {
  await using node = await HttpNode.start();
  const count = 9_000;
  /** The number of lines that each turn of the event loop has read. */
  const turns = [0];
  using spies = new DisposableStack();
  const { step } = Exchange.prototype;
  spies.defer(() => Exchange.prototype.step = step);
  Exchange.prototype.step = function () {
    if (turns[0]!++ === 0) setImmediate(() => turns.unshift(0));
    node.cluster.spend(0.01);
    return step.call(this);
  };
  const body = "\n".repeat(count);
  assertEquals(await outcomeOf(node, `POST ${Q}/messages`, { body, headers: LINES }), "200");
  assert(turns.reduce((sum, lines) => sum + lines) >= count);
  assert(Math.max(...turns) < count / 3, turns.join());
});

Deno.test("text is decoded by its byte order mark, and invalid text is rejected", async () => {
  await using node = await HttpNode.start();
  const bytes = (text: string, encoding: BufferEncoding) =>
    new Uint8Array(Buffer.from(text, encoding));
  const tags = '{"tags":{"city":"Köln"}}';
  for (const encoding of ["utf8", "utf16le"] as const) {
    const { text } = await send(node, `PUT ${Q}`, { body: bytes(`\ufeff${tags}`, encoding) });
    assertEquals(JSON.parse(text).settings.tags, { city: "Köln" });
  }
  const publish = `POST ${Q}/messages`;
  const utf16 = bytes('\ufeff{"body":"a"}\r\n{"body":"b"}\r\n', "utf16le");
  const cases: [what: string, cause: string, asked?: HttpRequestOptions][] = [
    [`${publish}?unique=M%FCller`, "percent-encoded UTF-8"],
    ["GET /v1/queues/M%FCller", "percent-encoded UTF-8"],
    [`PUT ${Q}`, "is not valid UTF-8", { body: bytes(tags, "latin1") }],
    [`PUT ${Q}`, "UTF-16 without a byte order mark", { body: bytes("{}", "utf16le") }],
    [publish, "is not valid UTF-8", { body: bytes('{"body":"ö"}', "latin1"), headers: LINES }],
    [publish, "is UTF-16", { body: utf16, headers: LINES }],
    [publish, "is UTF-16", { body: utf16, headers: { "content-type": "application/json" } }],
  ];
  for (const [what, cause, asked] of cases) {
    assertMatch((await send(node, what, asked)).text, RegExp(`"status":400.*${cause}`));
  }
  assertEquals(await outcomeOf(node, `${publish}?key=100%+%C3%B6`, { body: utf16 }), "201");
  const { messages } = await node.json(`GET ${Q}/messages`) as { messages: { key: string }[] };
  assertEquals(messages.map(({ key }) => key), ["100% ö"]);
});

Deno.test("input that would have no effect is rejected", async () => {
  const logged: unknown[] = [];
  const log = { ...silentLogger, warn: (message: string) => void logged.push(message) };
  await using node = await HttpNode.start({}, { log });
  const lines = '{"body":"a"}\n{"body":"b"}\n';
  const pushed = { "flowmq-key": "k", "flowmq-id": "other/0/0" };
  const cases: [what: string, outcome: string, asked?: HttpRequestOptions][] = [
    [`POST ${Q}/messages?create=True&header=a:1&header=b:2`, "201"],
    [`POST ${Q}/messages?priority=1&priority=2`, "400"],
    [`POST ${Q}/messages?header=a:1&header=a:2`, "400"],
    [`POST ${Q}/messages`, "400", { headers: { "flowmq-key": "k" } }],
    [`POST ${Q}/messages`, "201 header-ignored", { headers: pushed }],
    [`POST ${Q}/messages`, "201 header-ignored", { headers: pushed }],
    [`POST ${Q}/messages:receive`, "200", { body: {} }],
    [`POST ${Q}/messages:receive`, "400", { body: { max: 10 } }],
    [`POST ${Q}:purge`, "400", { body: { key: "a" } }],
    [`POST ${Q}/dead-letters:purge`, "400", { body: { ids: ["jobs/0/0"] } }],
    [`DELETE ${Q}`, "400", { body: { ifEmpty: true } }],
    [`POST ${Q}/requests`, "400", { headers: { "idempotency-key": "k" } }],
    [`POST ${Q}/messages`, "400", { headers: { "idempotency-key": '""' } }],
    [`POST ${Q}/messages?lines=true&unique=u`, "400", { body: lines }],
    [`POST ${Q}/messages?lines=true`, "400", { body: lines, headers: { "ce-id": "1" } }],
    [`PUT ${Q}/schedules/s`, "400", { body: { everyMs: 60_000, body: "a", bodyBase64: "Yg==" } }],
    ["GET /v1/watch?timeout=1s", "400"],
  ];
  for (const [what, outcome, asked] of cases) {
    assertEquals(await outcomeOf(node, what, asked), outcome, what);
  }
  assertEquals([(await node.json(`GET ${Q}`))["ready"], logged.length], [2, 1]);
  const lease = (await send(node, `POST ${Q}/messages:receive`)).headers.get("flowmq-lease");
  assertEquals(await outcomeOf(node, `POST ${Q}/messages:settle?ack=${lease}&delay=1s`), "400");

  const day = new Date(Date.now() + 3 * 86_400_000).toISOString().slice(0, 10);
  assertEquals(await outcomeOf(node, `POST ${Q}/messages?at=${day}T10:00:00+01:00`), "201");
  const { text } = await send(node, `GET ${Q}/messages?state=delayed`);
  assertStringIncludes(text, `"atMs":${Date.parse(`${day}T09:00Z`)}`);
  assertStringIncludes((await send(node, `POST ${Q}/messages?at=soon`)).text, "with a time zone");
});

Deno.test("a partial failure is a 409 that tells what was done", async () => {
  await using node = await HttpNode.start();
  const leases: string[] = [];
  for (const body of ["a", "b"]) {
    await send(node, `POST ${Q}/messages`, { body });
    await send(node, `POST ${Q}.dead/messages`, { body });
    leases.push((await send(node, `POST ${Q}/messages:receive`)).headers.get("flowmq-lease")!);
  }
  const settle = `POST ${Q}/messages:settle`;
  await send(node, `${settle}?release=${leases[0]}`);
  const { status, results } = await node.json(`${settle}?ack=${leases[0]}&ack=${leases[1]}`);
  const statuses = (results as { status: string }[]).map(({ status }) => status);
  assertEquals([status, statuses], [409, ["leaseLost", "ok"]]);

  const missing = "jobs.dead/0/9";
  const { text: redrive } = await send(node, `POST ${Q}/dead-letters:redrive`, {
    body: { ids: ["jobs.dead/0/0", missing], to: "jobs" },
  });
  assertMatch(redrive, /"status":409.*"moved":1,"left":\[\{"id":"jobs.dead\/0\/9"/);
  const { text: deletion } = await send(node, `POST ${Q}/dead-letters:delete`, {
    body: { ids: ["jobs.dead/0/1", missing] },
  });
  assertMatch(deletion, /"status":409.*"deleted":1,"left":\[\{"id":"jobs.dead\/0\/9"/);
});

Deno.test("lists of messages and dead letters are complete unless max limits them", async () => {
  await using node = await HttpNode.start();
  const body = '{"body":"a"}\n'.repeat(1_250);
  await send(node, `POST ${Q}.dead/messages`, { body, headers: LINES });
  for (const [path, name] of [[".dead/messages", "messages"], ["/dead-letters", "deadLetters"]]) {
    for (const [query, count] of [["", 1_250], ["?max=7", 7]] as const) {
      assertEquals(((await node.json(`GET ${Q}${path}${query}`))[name!] as []).length, count);
    }
  }
});

Deno.test("message headers survive HTTP, or a warning names them", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const receive = `POST ${Q}/messages:receive`;
  for (const subject of ["Köln", Buffer.from("Köln").toString("latin1")]) {
    await send(node, `POST ${Q}/messages`, { body: "x", headers: { "ce-subject": subject } });
    const { headers } = await send(node, receive);
    assertEquals(headers.get("ce-subject"), "K%C3%B6ln");
    assertEquals(JSON.parse(headers.get("flowmq-headers")!), { "ce-subject": "Köln" });
  }
  await client.queue("jobs").publish("x", { headers: { large: "x".repeat(9_000), small: "y" } });
  const { outcome, headers } = await send(node, receive);
  assertEquals([outcome, headers.get("flowmq-headers")], ["200 headers-omitted", '{"small":"y"}']);
  assertStringIncludes(headers.get("flowmq-warning")!, "HTTP headers: large");
});

Deno.test("an Idempotency-Key allows recomputed options, may be quoted, and matches stored windows", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const publish = async (key: string, query = "", body = "x") => {
    const asked = { body, headers: { "idempotency-key": key } };
    const { outcome, headers } = await send(node, `POST ${Q}/messages${query}`, asked);
    return headers.has("idempotent-replayed") ? outcome.replace("201", "replayed") : outcome;
  };
  assertEquals(await publish("k"), "201");
  assertEquals(await publish('"k"', "?timeout=20s"), "replayed");
  const at = new Date().toISOString();
  for (
    const other of ["?delay=1s", `?at=${at}`, "?ttl=1h", "?priority=1", "?key=a", "?header=a:b"]
  ) {
    assertEquals(await publish("k", other), "replayed parameter-ignored", other);
    assertEquals(await publish("k", other, "y"), "422", other);
  }
  assertEquals([await publish("k", "", "y"), await publish("k", "?job-id=a")], ["422", "422"]);
  assertEquals((await client.queue("jobs").info()).ready, 1);
  // Feature levels 3 and 4 store this digest of the body and the options.
  const uniqueDigest = "EUs3cncJuDPkGskYMSVn6NxGUcwTQY1_OItATmpC8vU";
  await client.queue("jobs").publish("x", { unique: "old", uniqueForMs: 60_000, uniqueDigest });
  assertEquals([await publish("old"), await publish("old", "", "y")], ["replayed", "422"]);
  // Level 2 stores these digests of only the body, and keeps quotes.
  const digest = "LXEWQrcmsEQBYnyp-6wy9chTD7GQPMTbAiWHF5IaSIE";
  for (const [form, uniqueDigest] of [["padded", `${digest}=`], ["unpadded", digest]]) {
    for (const unique of [`bare ${form}`, `"quoted ${form}"`]) {
      await client.queue("jobs").publish("x", { unique, uniqueForMs: 60_000, uniqueDigest });
      assertEquals(await publish(unique, "?priority=1"), "replayed", unique);
    }
  }
});

Deno.test("missing queues and nodes are 404, and dead letters outlive their queue", async () => {
  await using node = await HttpNode.start();
  const routes = [
    `GET ${Q}/dead-letters`,
    `POST ${Q}/dead-letters:redrive`,
    `POST ${Q}/dead-letters:purge`,
    `GET ${Q}/redrives`,
  ];
  for (const what of [...routes, `GET ${Q}/incoming`]) {
    assertEquals(await outcomeOf(node, what), "404", what);
  }
  await send(node, `PUT ${Q}.dead`);
  for (const what of routes) assertEquals(await outcomeOf(node, what), "200", what);
  assertEquals(await outcomeOf(node, "PATCH /v1/nodes/9", { body: { isDrained: true } }), "404");
  const { outcome, headers } = await send(node, "POST /openapi.json");
  assertEquals([outcome, headers.get("allow")], ["405", "GET, HEAD"]);
  assertEquals((await send(node, "GET /v1/queues")).headers.get("cache-control"), "no-store");
});

Deno.test("a 401 names the Authorization header, and a redrive needs the publish permission", async () => {
  await using node = await HttpNode.start();
  for (const queue of [Q, `${Q}.dead`]) await send(node, `PUT ${queue}`);
  const headers = await tokenFor(node, ["consume"]);
  assertEquals(await outcomeOf(node, `POST ${Q}/redrives`, { headers }), "403");
  const missing = await send(node, "GET /v1/queues");
  const wrong = await send(node, "GET /v1/queues", { headers: { authorization: "Bearer wrong" } });
  assertEquals(missing.headers.get("www-authenticate"), "Bearer");
  assertEquals(wrong.headers.get("www-authenticate"), 'Bearer error="invalid_token"');
  for (const { text } of [missing, wrong]) assertStringIncludes(text, "Authorization: Bearer");
});

Deno.test("without a quorum, every route about a queue fails within its timeout", async () => {
  await using node = await HttpNode.start({}, {}, 3);
  await send(node, `POST ${Q}/messages`);
  const { paths } = await node.json("GET /openapi.json") as { paths: Record<string, object> };
  await Promise.all([2, 3].map((id) => node.cluster.stopNode(id)));
  const routes = Object.entries(paths).filter(([path]) => path.includes("{queue}"))
    .flatMap(([path, methods]) => {
      const filled = path.replace("{queue}", "jobs").replace(/\{\w+\}/g, "0");
      return Object.keys(methods).map((method) => `${method.toUpperCase()} ${filled}`);
    });
  const offences = await Promise.all(routes.map(async (what) => {
    const startMs = node.cluster.now();
    const outcome = await outcomeOf(node, `${what}?timeout=300ms`).catch(String);
    // The default timeout is 10 seconds.
    if (node.cluster.now() - startMs > 8_000) return [what, "ignores its timeout"];
    // The explanation route succeeds and reports the outage. Some routes return 400 because they
    // need more input.
    return what.endsWith("explanation") || /^(400|503|504)$/.test(outcome) ? [] : [what, outcome];
  }));
  assertEquals(offences.flat(), []);
});

Deno.test("a watch with a very long interval sends one event", async () => {
  await using node = await HttpNode.start();
  const reader = (await node.ask("GET /v1/watch?every=30d")).body!.getReader();
  await reader.read();
  const timer = setTimeout(() => reader.cancel(), 300);
  const { done } = await reader.read();
  clearTimeout(timer);
  assert(done);
});

Deno.test("a client that leaves a long poll or an upload is not logged as an error", async () => {
  let disconnects = 0;
  const errors: unknown[] = [];
  const log = {
    ...silentLogger,
    debug: (message: string) => void (disconnects += message.includes("disconnected") ? 1 : 0),
    error: (...entry: unknown[]) => void errors.push(entry),
  };
  await using node = await HttpNode.start({}, { log });
  await send(node, `PUT ${Q}`);
  const sqs = { "x-amz-target": "AmazonSQS.ReceiveMessage" };
  await send(node, "POST /", { headers: sqs, body: { QueueUrl: "jobs" } });
  const leaving = new AbortController();
  const { signal } = leaving;
  const half = new ReadableStream({ start: (stream) => stream.enqueue(Uint8Array.of(1)) });
  const left = Promise.allSettled([
    node.ask(`POST ${Q}/messages:receive?wait=20s`, { signal }),
    node.ask("POST /", { headers: sqs, body: { QueueUrl: "jobs", WaitTimeSeconds: 20 }, signal }),
    node.ask(`POST ${Q}/messages`, { body: half, signal }),
  ]);
  await node.untilInFlight(3);
  leaving.abort();
  await left;
  await until("the node has noticed", () => disconnects + errors.length >= 2);
  await node.untilInFlight(0);
  assertEquals(errors, []);
});

Deno.test("a cancellation rejects a body", async () => {
  await using node = await HttpNode.start();
  await node.json("POST /v1/queues/jobs/messages", { body: "x" });
  const body = { dryRun: true };
  const { status } = await node.json("POST /v1/queues/jobs/messages/0/0:cancel", { body });
  assertEquals([status, (await node.json("GET /v1/queues/jobs"))["ready"]], [400, 1]);
});
