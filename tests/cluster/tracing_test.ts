/**
 * Tracing in failures and edge cases. tests/runtimes/tracing.ts covers the real SDKs.
 *
 * @module
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { captureWarnings } from "../../client/_testing.ts";
import { BAGGAGE, RecordingTelemetry, traceparentOf } from "../../client/tracing/_testing.ts";
import { type Client, connect, MessageTooLargeError } from "../../mod.ts";
import { coreOf } from "../../client/client.ts";
import { clientLimits } from "../../client/common/options.ts";
import { insert, openSqlite } from "../outbox/databases.ts";
import { relayOf } from "../outbox/scenarios.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

/** The cluster of the running test. */
let cluster: TestCluster;

function test(name: string, run: (client: Client, telemetry: RecordingTelemetry) => Promise<void>) {
  Deno.test(name, async () => {
    await using _ = cluster = await TestCluster.start(1);
    const telemetry = new RecordingTelemetry();
    await using client = await connect(cluster.server(), { telemetry, name: "shop" });
    await run(client, telemetry);
  });
}

async function headersIn(client: Client, queue: string, count = 1): Promise<unknown[]> {
  const peek = () => Array.fromAsync(client.queue(queue).peek());
  await until(`${queue} has ${count} messages`, async () => (await peek()).length === count);
  return (await peek()).map(({ headers }) => headers);
}

const FOREIGN = { traceId: "f".repeat(32), spanId: "f".repeat(16) };

test("spans have the names, kinds and attributes of the conventions", async (client, telemetry) => {
  const queue = client.queue("plain");
  await telemetry.inSpan("order", () => queue.publish("x", { unique: "u" }));
  await queue.publish("x", { unique: "u" });
  await telemetry.inSpan(
    "startup",
    () => queue.work(() => telemetry.inSpan("query", () => {}), { maxJobs: 1 }),
  );
  assertEquals(telemetry.paths, [
    "order",
    "order > publish plain",
    "order > publish plain > process plain",
    "order > publish plain > process plain > ack plain",
    "order > publish plain > process plain > query",
    "publish plain",
    "startup",
  ]);
  const [, publish, duplicate, startup, process, , ack] = telemetry.spans;
  assertEquals([publish!.kind, process!.kind, ack!.kind], [3, 4, 2]);
  const common = {
    "messaging.system": "flowmq",
    "messaging.client.id": "shop",
    "messaging.destination.name": "plain",
    "messaging.destination.partition.id": "0",
    "messaging.message.id": "plain/0/0",
    "server.address": cluster.address(1).hostname,
    "server.port": cluster.address(1).port,
  };
  assertEquals(publish!.attributes, {
    ...common,
    "messaging.operation.name": "publish",
    "messaging.operation.type": "send",
  });
  assertEquals(duplicate!.attributes["messaging.flowmq.message.duplicate"], true);
  assertEquals(process!.attributes, {
    ...common,
    "messaging.operation.name": "process",
    "messaging.operation.type": "process",
    "messaging.flowmq.message.delivery_count": 1,
    "messaging.flowmq.job.outcome": "acked",
  });
  assertEquals(process!.links.map(({ context }) => context.spanId), [
    publish!.spanId,
    startup!.spanId,
  ]);
});

test("a message keeps its own context, unless it copies the job's", async (client, telemetry) => {
  const headers = { traceparent: traceparentOf(FOREIGN), tracestate: "a=1", tenant: "7" };
  await client.queue("first").publish("x", Object.freeze({ headers: Object.freeze(headers) }));
  assertEquals(await headersIn(client, "first"), [headers]);
  assertEquals([telemetry.spans[0]!.kind, telemetry.spans[0]!.links], [2, [{ context: FOREIGN }]]);
  const own = { traceparent: traceparentOf({ ...FOREIGN, spanId: "e".repeat(16) }) };
  await client.queue("first").work(async (job) => {
    await client.queue("second").publishBatch([job, { body: "own", headers: own }]);
    await job.ack({ publish: [{ queue: "third", body: "x", headers: job.headers }] });
  }, { maxJobs: 1 });
  const renewed = (queue: string) => ({
    traceparent: traceparentOf(telemetry.named(`publish ${queue}`)[0]!),
    tenant: "7",
  });
  assertEquals(await headersIn(client, "second", 2), [renewed("second"), own]);
  assertEquals(await headersIn(client, "third"), [renewed("third")]);
  assertEquals(telemetry.named("publish third")[0]!.traceId, FOREIGN.traceId);
});

test("trace headers are omitted if the message would be too large", async (client) => {
  const { messageBytesMax } = coreOf(client).cluster;
  const queue = client.queue("large");
  await queue.publish(new Uint8Array(messageBytesMax - 20), { headers: { a: "b" } });
  assertEquals(await headersIn(client, "large"), [{ a: "b" }]);
  const tooLarge = () => queue.publish(new Uint8Array(messageBytesMax + 1));
  assertEquals((await assertRejects(tooLarge, MessageTooLargeError)).bytes, messageBytesMax + 1);
});

test("trace headers are omitted if they exceed the queue's size limit", async (client) => {
  await using other = await cluster.connect();
  await other.createQueue("small", { messageBytesMax: 1_024 });
  const queue = client.queue("small");
  const body = "x".repeat(1_000);
  await queue.publish(body);
  await queue.publishBatch([{ body, headers: { a: "b" } }, { body: "fits" }]);
  await using producer = await queue.producer("importer");
  await producer.publish(body);
  await client.queue("to-small").publish("x");
  await client.queue("to-small").work(
    (job) => job.ack({ publish: [{ queue: "small", body }] }),
    { maxJobs: 1 },
  );
  const names = (await headersIn(client, "small", 5)).map((one) => Object.keys(one as object));
  assertEquals(names, [[], ["a"], ["traceparent"], [], []]);
  await assertRejects(() => queue.publish(body + body), MessageTooLargeError);
});

test("trace headers are omitted after the queue's size limit is lowered", async (client) => {
  await using other = await cluster.connect();
  const queue = client.queue("lowered");
  await queue.publish("first");
  await using producer = await queue.producer("importer");
  await other.editQueue("lowered", { messageBytesMax: 100 });
  const [text, bytes] = ["é".repeat(45), new Uint8Array(90).fill(0x78)];
  const published = Promise.all([
    queue.publish(bytes, { key: "k", priority: 3, ttlMs: 60_000 }),
    queue.publishBatch([{ body: text, headers: { a: "b" } }, { body: "fits" }]),
    assertRejects(() => queue.publish(text + text), MessageTooLargeError, "is 180 bytes"),
  ]);
  bytes.fill(0);
  await published;
  await producer.publish(text);
  const stored = (await Array.fromAsync(queue.peek())).sort((a, b) => a.offset - b.offset).slice(1);
  assertEquals(stored.map((one) => [one.text(), ...Object.keys(one.headers)]), [
    ["x".repeat(90)],
    [text, "a"],
    ["fits", "traceparent"],
    [text],
  ]);
  assertEquals([stored[0]!.key, stored[0]!.options.priority], ["k", 3]);
});

test("trace headers are omitted if the messages of an ack would be too large together", async (client) => {
  const count = 16;
  const body = new Uint8Array(clientLimits.batchBytesMax / count - 32);
  const publish = Array.from({ length: count }, () => ({ queue: "parts", body }));
  await client.queue("whole").publish("x");
  const report = await client.queue("whole").work((job) => job.ack({ publish }), { maxJobs: 1 });
  assertEquals(report.acked, 1);
});

test("a malformed traceparent is replaced", async (client, telemetry) => {
  const headers = { traceparent: "junk", tracestate: "a=1", baggage: "b=2" };
  await client.queue("junk").publish("x", { headers });
  const traceparent = traceparentOf(telemetry.spans[0]!);
  assertEquals(await headersIn(client, "junk"), [{ traceparent, baggage: "b=2" }]);
});

test("the baggage around work() does not reach its jobs", async (client, { context }) => {
  await client.queue("baggage").publish("x");
  const seen: unknown[] = [];
  const handler = () => void seen.push(context.active().getValue(BAGGAGE));
  await context.with(
    context.active().setValue(BAGGAGE, "tenant=7"),
    () => client.queue("baggage").work(handler, { maxJobs: 1 }),
  );
  assertEquals(seen, [undefined]);
});

test("a relay continues each row's own trace, and joins no rows", async (client, telemetry) => {
  using db = openSqlite();
  const headers = telemetry.inSpan("order", () => ({
    traceparent: traceparentOf(telemetry.spans[0]!),
  }));
  const row = { queue: "rows", body: "x" };
  await insert(db, row, { ...row, headers: JSON.stringify(headers) }, row);
  await telemetry.inSpan("startup", () => client.relay(relayOf(db, { drain: true })));
  assertEquals(await headersIn(client, "rows", 3), [{}, headers, {}]);
  assertEquals(telemetry.paths, ["order", "order > publish rows", "startup"]);
});

test(
  "a relay's statements are suppressed, and outside its caller's trace",
  async (client, telemetry) => {
    using db = openSqlite();
    await insert(db, { queue: "rows", body: "x" });
    const suppressed = Symbol.for("OpenTelemetry SDK Context Key SUPPRESS_TRACING");
    const seen = new Set<string>();
    const query: typeof db.query = (sql, values) => {
      const context = telemetry.context.active();
      seen.add(`${telemetry.trace.getSpanContext(context)} ${context.getValue(suppressed)}`);
      return db.query(sql, values);
    };
    await telemetry.inSpan("startup", () => client.relay(relayOf(db, { query, drain: true })));
    assertEquals([...seen], ["undefined true"]);
  },
);

test("onFailure runs in the trace of its job", async (client, telemetry) => {
  await client.queue("fails").publish("x");
  const onFailure = () => telemetry.inSpan("alert", () => {});
  await client.queue("fails").work(() => Promise.reject(new Error()), { maxJobs: 1, onFailure });
  assert(telemetry.paths.includes("publish fails > process fails > alert"), `${telemetry.paths}`);
});

test("a job that schedules its own next run starts a new trace", async (client, telemetry) => {
  const queue = client.queue("tick");
  await queue.publish("1");
  await queue.work(async (job) => {
    const next = { headers: job.headers, delayMs: 1 };
    if (job.value === "1") await job.ack({ publish: [{ queue: "tick", body: "2", ...next }] });
    if (job.value === "2") await queue.publish("3", next);
    if (job.value === "3") await queue.publish("page 2");
  }, { maxJobs: 3 });
  const [published, processed] = [telemetry.named("publish tick"), telemetry.named("process tick")];
  const [first, second, third] = processed.map(({ traceId }) => traceId);
  assertEquals(new Set([first, second, third]).size, 3);
  assertEquals(published.map(({ traceId }) => traceId), [first, second, third, third]);
  assertEquals(
    published.map(({ links }) => links.map(({ context }) => context.spanId)),
    [[], [processed[0]!.spanId], [processed[1]!.spanId], []],
  );
});

test("an ack in the root context publishes in a new trace", async (client, telemetry) => {
  const root = telemetry.context.active();
  const queue = client.queue("step");
  await queue.publishBatch([{ body: "a" }, { body: "b" }]);
  await queue.work((job) => {
    const publish = [{ queue: "new", body: "x", headers: job.headers }];
    return telemetry.context.with(root, () => job.ack({ publish }));
  }, { maxJobs: 1 });
  // This ack is outside the process span only because that has ended.
  for await (const delivery of queue.consume()) {
    await queue.trace(delivery, () => {});
    await delivery.ack({ publish: [{ queue: "same", body: "x" }] });
    break;
  }
  assertEquals(telemetry.paths.filter((path) => /new|same/.test(path)), [
    "publish new",
    "publish step > process step > publish same",
  ]);
  const [span] = telemetry.named("publish new");
  assertEquals(await headersIn(client, "new"), [{ traceparent: traceparentOf(span!) }]);
  assertEquals(span!.links[0]!.context.spanId, telemetry.named("process step")[0]!.spanId);
});

test("a failed publish ends its span with the error", async (client, telemetry) => {
  const queue = client.queue("missing");
  const abort = new AbortController();
  const aborted = queue.publish("x", { signal: abort.signal, create: false });
  abort.abort();
  await assertRejects(() => aborted);
  await assertRejects(() => queue.publish("x", { create: false }));
  await assertRejects(() => queue.publish("x", { headers: new Map() as never }), TypeError);
  await assertRejects(() => queue.publishBatch([null as never]), TypeError);
  await assertRejects(() => client.queue("silent").request("x", { timeoutMs: 50 }));
  assertEquals(telemetry.paths, [
    "publish missing (AbortError)",
    "publish missing (QueueNotFoundError)",
    "publish missing (TypeError)",
    "publish missing (TypeError)",
    "request silent (RequestTimeoutError)",
  ]);
  assertEquals(telemetry.spans.map(({ status }) => status?.code), [2, 2, 2, 2, 2]);
});

test("a job's span ends once, however the job ends", async (client, telemetry) => {
  const aborted = (signal: AbortSignal) =>
    new Promise((resolve) => signal.addEventListener("abort", resolve));
  for (const name of ["throws", "slow", "stopped", "lost", "canceled"]) {
    await client.queue(name).publish("x");
  }
  class PaymentError extends Error {}
  const stop = new AbortController();
  await Promise.all([
    client.queue("throws").work(() => Promise.reject(new PaymentError()), { maxJobs: 1 }),
    client.queue("slow").work((_job, signal) => aborted(signal), { maxJobs: 1, timeoutMs: 1 }),
    client.queue("stopped").work((_job, signal) => {
      stop.abort();
      return aborted(signal);
    }, { signal: stop.signal, graceMs: 1 }),
    client.queue("canceled").work(async (job, signal) => {
      await client.cancelJob(job.id);
      if (!signal.aborted) await aborted(signal);
    }, { maxJobs: 1 }),
    client.queue("lost").work(async (_job, signal) => {
      await client.deleteQueue("lost");
      await aborted(signal);
    }, { maxJobs: 1 }),
  ]);
  assertEquals(telemetry.paths.filter((path) => path.includes(">")), [
    "publish canceled > process canceled (JobCanceledError)",
    "publish lost > process lost (LeaseExpiredError)",
    "publish slow > process slow (TimeoutError)",
    "publish slow > process slow > nack slow",
    "publish stopped > process stopped (AbortError)",
    "publish throws > process throws (PaymentError)",
    "publish throws > process throws > nack throws",
  ]);
});

test("trace() creates process spans for consume() and receive()", async (client, telemetry) => {
  const queue = client.queue("manual");
  await queue.publishBatch(["a", "b", "c", "d", "e"].map((body) => ({ body })));
  const [message] = await queue.receive();
  const settle = () => queue.settle([{ leaseId: message!.leaseId, operation: "ack" }]);
  await telemetry.inSpan("GET /", () => queue.trace(message!, settle));
  await using consumer = queue.consume();
  const next = async () => (await consumer.next()).value!;
  const [first, second] = [await next(), await next()];
  await assertRejects(() => queue.trace(first, () => Promise.reject("no")));
  await first.reject();
  await second.ack();
  for await (const batch of consumer.batches(10)) {
    await queue.trace(batch, () => batch.ack());
    break;
  }
  assertEquals(telemetry.paths, [
    "GET /",
    "GET / > process manual",
    "GET / > process manual > settle manual",
    "process manual",
    "process manual > ack manual",
    "publish manual",
    "publish manual > ack manual",
    "publish manual > process manual (_OTHER)",
    "publish manual > process manual > reject manual",
    "receive manual",
  ]);
  const linked = [...telemetry.named("receive manual"), ...telemetry.named("process manual")];
  const { spanId } = telemetry.spans[0]!;
  assertEquals(
    linked.map(({ links }) => links.map(({ context }) => context.spanId)),
    [[spanId], [spanId], [spanId], [spanId, spanId]],
  );
});

test(
  "a batch's members and completion job continue the creator's trace",
  async (client, telemetry) => {
    await telemetry.inSpan("upload", async () => {
      const batch = await client.batches.create({ completion: { queue: "album" } });
      await batch.add("photo", "x");
      await batch.seal();
    });
    await client.queue("photo").work(
      (job) =>
        job.ack({
          publish: [{ queue: "thumb", body: "x", headers: job.headers, joinBatch: true }],
        }),
      { maxJobs: 1 },
    );
    await client.queue("thumb").work(() => {}, { maxJobs: 1 });
    await client.queue("album").work(() => {}, { maxJobs: 1 });
    assertEquals(telemetry.paths.filter((path) => /process \w+$/.test(path)), [
      "upload > create album > process album",
      "upload > publish photo > process photo",
      "upload > publish photo > process photo > publish thumb > process thumb",
    ]);
    await client.batches.create({ completion: { queue: "album", body: new Uint8Array(65_530) } });
  },
);

test("a traced job stores its result", async (client, telemetry) => {
  await client.createQueue("sums", { resultTtlMs: 60_000 });
  const { id } = await client.queue("sums").publish("x");
  await client.queue("sums").work(() => 3, { maxJobs: 1 });
  assertEquals(await client.waitForJob(id), 3);
  assertEquals(telemetry.paths.at(-1), "publish sums > process sums > ack sums");
});

test(
  "a job that is not sampled passes its context on, and has no ack span",
  async (client, telemetry) => {
    telemetry.isSampling = false;
    const queue = client.queue("quiet");
    await queue.publish("x");
    await queue.work(() => client.queue("next").publish("y"), { maxJobs: 1 });
    assertEquals(telemetry.paths, [
      "publish quiet",
      "publish quiet > process quiet",
      "publish quiet > process quiet > publish next",
    ]);
    assertEquals(await headersIn(client, "next"), [{
      traceparent: traceparentOf(telemetry.named("publish next")[0]!),
    }]);
    assert(!telemetry.called.has("setAttributes"));
  },
);

test("a faulty SDK neither fails, loses nor repeats a message", async (client, telemetry) => {
  const queue = client.queue("faulty");
  const exercise = async () => {
    const handled: unknown[] = [];
    const reply = telemetry.inSpan("order", () => queue.request("ask"));
    await queue.publishBatch([{ body: "fail" }]);
    await queue.work(async (job) => {
      handled.push(job.value);
      if (job.value === "ask") return "answer";
      await job.reject();
      throw new Error("no");
    }, { maxJobs: 2 });
    await queue.publish("pull");
    const [message] = await queue.receive();
    await queue.trace(message!, () => handled.push(message!.value));
    await queue.settle([{ leaseId: message!.leaseId, operation: "ack" }]);
    assertEquals([handled.sort(), (await reply).value], [["ask", "fail", "pull"], "answer"]);
  };
  await exercise();
  assert(telemetry.called.size >= 14, [...telemetry.called].join());
  const warnings = await captureWarnings(async () => {
    for (const name of [...telemetry.called]) {
      telemetry.faulty = name;
      telemetry.spans.length = 0;
      await exercise();
      // A `startSpan` that throws does not return its span.
      if (name === "startSpan") continue;
      assertEquals(telemetry.paths.filter((path) => path.includes("ended")), [], name);
    }
  });
  assertEquals(warnings.length, 1);
});

Deno.test("an HTTP retry with another traceparent keeps the first one", async () => {
  await using node = await HttpNode.start();
  const post = (traceparent: string) =>
    node.json("POST /v1/queues/q/messages", {
      body: "x",
      headers: { traceparent, "idempotency-key": "order-17", "content-type": "text/plain" },
    });
  const traceparent = traceparentOf(FOREIGN);
  const first = await post(traceparent);
  assertEquals(await post(traceparentOf({ ...FOREIGN, spanId: "e".repeat(16) })), first);
  await using client = await node.cluster.connect();
  assertEquals(await headersIn(client, "q"), [{ traceparent, "content-type": "text/plain" }]);
});

Deno.test("connect() rejects a telemetry option that is not the API", async () => {
  const telemetry = new RecordingTelemetry().trace as never;
  await assertRejects(() => connect("127.0.0.1:1", { telemetry }), TypeError, "import * as");
});
