/**
 * Any value either throws when it is sent, or arrives deeply equal, wherever it travels.
 *
 * @module
 */

import { assert, assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import * as fc from "fast-check";
import * as z from "npm:zod@4";
import { deepStrictEqual } from "node:assert";
import {
  type Client,
  ErrorCode,
  FlowMQError,
  type MessageBody,
  MessageInvalidError,
  MessageTooLargeError,
  type Queue,
  RequestFailedError,
  RequestTimeoutError,
  UnrecoverableError,
} from "../mod.ts";
import { startTestBroker, type TestBroker } from "./mod.ts";

class Secret {
  #text = "hidden";
  get text(): string {
    return this.#text;
  }
}

const json = fc.jsonValue({ maxDepth: 2 }).map((value) => structuredClone(value));
const jsonText = fc.tuple(fc.constantFrom("", " ", "\ufeff"), fc.json({ maxDepth: 1 }))
  .map((parts) => parts.join(""));
const lossy = fc.oneof(
  fc.date(),
  fc.bigInt(),
  fc.uint8Array({ maxLength: 3 }),
  fc.constantFrom<unknown>(NaN, -0, "\ud800", [undefined], new Array(1), new Set([1]), Symbol()),
  fc.constantFrom<unknown>(new Secret(), new Error("no"), new Float64Array(1), { toJSON: () => 1 }),
);
const anyValue = fc.oneof(
  json,
  jsonText,
  fc.string({ unit: "binary" }),
  fc.bigInt().map(String),
  fc.double(),
  jsonText.map((text) => new TextEncoder().encode(text)),
  fc.uint8Array({ maxLength: 3 }),
  lossy,
  fc.tuple(json, lossy).map(([data, part]) => ({ data, list: [part] })),
);

/** Each trip has a new queue. */
interface Trip {
  readonly broker: TestBroker;
  readonly client: Client;
  readonly queue: Queue<unknown, MessageBody>;
  readonly body: MessageBody;
}

async function take({ queue }: Pick<Trip, "queue">): Promise<unknown> {
  let value: unknown;
  await queue.work((job) => {
    assertEquals(job.headers["flowmq-type"], undefined);
    value = job.value;
  }, { maxJobs: 1 });
  return value;
}

async function deadLetter({ broker, queue, body }: Trip): Promise<void> {
  await queue.publish(body);
  const onFailure = () => {};
  await queue.work(() => Promise.reject(new UnrecoverableError("no")), { maxJobs: 1, onFailure });
  await broker.idle();
}

async function lease({ queue }: Trip): Promise<{ id: string; leaseId: string }> {
  await queue.publish("job");
  return (await queue.receive())[0]!;
}

/** Each sends `body`, and returns what has arrived. */
const trips: Record<string, (trip: Trip) => Promise<unknown>> = {
  "a publish": (trip) => trip.queue.publish(trip.body).then(() => take(trip)),
  "a batch": (trip) => trip.queue.publishBatch([{ body: trip.body }]).then(() => take(trip)),
  async "a queue with a schema"({ client, queue: { name }, body }) {
    const validate = (value: unknown) => ({ value });
    const queue = client.queue(name, {
      schema: { "~standard": { version: 1, vendor: "test", validate } },
    });
    await queue.publish(body);
    return await take({ queue });
  },
  async "a stream"(trip) {
    await ReadableStream.from([trip.body]).pipeTo(trip.queue.writable())
      .catch((error) => Promise.reject(error.cause));
    return await take(trip);
  },
  async "a named producer"(trip) {
    await using producer = await trip.queue.producer("importer");
    await producer.publish(trip.body);
    return await take(trip);
  },
  async "a topic"(trip) {
    const { client, queue: { name }, body } = trip;
    await client.topics.ensure(name);
    await client.topic(name).subscribe(name);
    await client.topic(name).publish(body);
    return await take(trip);
  },
  async "a schedule"(trip) {
    const { broker, queue, body } = trip;
    await queue.schedules.ensure("run", { everyMs: 1_000, body });
    await broker.advance(1_000);
    await queue.schedules.remove("run");
    return await take(trip);
  },
  async "an ack that publishes"(trip) {
    const { queue, body } = trip;
    const { leaseId } = await lease(trip);
    await queue.settle([{ leaseId, operation: "ack", publish: [{ queue: queue.name, body }] }]);
    return await take(trip);
  },
  async "a prepared message"(trip) {
    const publish = [await trip.queue.prepare(trip.body)];
    await trip.queue.publish("job");
    await trip.queue.work((job) => job.ack({ publish }), { maxJobs: 1 });
    return await take(trip);
  },
  async "a completion job"(trip) {
    const completion = { queue: trip.queue.name, body: trip.body };
    await (await trip.client.batches.create({ completion })).seal();
    return await take(trip);
  },
  async "a request and its reply"({ queue, body }) {
    const stop = new AbortController();
    const working = queue.work((job) => job.value, { signal: stop.signal });
    try {
      return (await queue.request(body)).value;
    } finally {
      stop.abort();
      await working;
    }
  },
  async "the return value of a handler"({ client, queue, body }) {
    const { id } = await queue.publish("job");
    assertEquals((await queue.work(() => body, { maxJobs: 1 })).acked, 1);
    return await client.waitForJob(id);
  },
  async "the answer of a settle"(trip) {
    const { id, leaseId } = await lease(trip);
    await trip.queue.settle([{ leaseId, operation: "ack", answer: trip.body }]);
    return await trip.client.waitForJob(id);
  },
  async "progress"(trip) {
    const { id, leaseId } = await lease(trip);
    await trip.queue.progress(leaseId, trip.body);
    return (await trip.client.job(id)).progress;
  },
  async "a checkpoint"(trip) {
    const { leaseId } = await lease(trip);
    await trip.queue.saveCheckpoint(leaseId, trip.body);
    await trip.queue.settle([{ leaseId, operation: "release" }]);
    return (await trip.queue.receive())[0]!.checkpoint;
  },
  "a dead letter": (trip) =>
    deadLetter(trip).then(async () => (await trip.queue.deadLetters())[0]!.value),
  async "a redrive"(trip) {
    await deadLetter(trip);
    await trip.queue.redriveDeadLetters();
    return await take(trip);
  },
  async "a republished dead letter"(trip) {
    await deadLetter(trip);
    await trip.queue.publishBatch(structuredClone(await trip.queue.deadLetters()));
    return await take(trip);
  },
  async "a replay"(trip) {
    await trip.queue.publish(trip.body);
    await take(trip);
    await trip.queue.replay({ since: trip.broker.now() - 30_000 });
    return await take(trip);
  },
};

Deno.test("the type mark does not count toward a size limit", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.createQueue("small", { messageBytesMax: 100 });
  const small = client.queue("small");
  await small.publish("1".repeat(100));
  await small.publish(new Uint8Array(94), { key: "k", headers: { a: "b" } });
  await assertRejects(() => small.publish("1".repeat(101)), MessageTooLargeError, "101 bytes");
  const body = new Uint8Array(1024 * 1024);
  const queue = client.queue("large");
  await deadLetter({ broker, client, queue, body });
  await queue.redriveDeadLetters();
  deepStrictEqual(await take({ queue }), body);
});

Deno.test("a copied type mark does not change a JSON value of the same length", async () => {
  await using broker = await startTestBroker();
  const queue = (await broker.connect()).queue("copies");
  await queue.publish({ a: 1 }, { headers: { "flowmq-type": "text 7" } });
  assertEquals(await take({ queue }), { a: 1 });
});

const RUNS = 24;

for (const [seed, [place, travel]] of Object.entries(trips).entries()) {
  Deno.test(`a value throws or arrives equal: ${place}`, async () => {
    await using broker = await startTestBroker();
    const client = await broker.connect();
    let [runs, arrived] = [0, 0];
    const property = fc.asyncProperty(anyValue, async (value) => {
      const name = `values-${runs++}`;
      await client.createQueue(name, { resultTtlMs: 60_000, historyMs: 60_000 });
      const trip = { broker, client, queue: client.queue(name), body: value as MessageBody };
      const [outcome] = await Promise.allSettled([travel(trip)]);
      if (outcome.status === "fulfilled") {
        arrived++;
        return deepStrictEqual(outcome.value, value);
      }
      const { reason } = outcome;
      if (reason instanceof FlowMQError) assertEquals(reason.code, ErrorCode.resultNotStored);
      else assertInstanceOf(reason, TypeError);
      assert(reason.message.includes("Cannot serialize the "), reason.message);
    });
    await fc.assert(property, { numRuns: RUNS, seed });
    assert(arrived >= RUNS / 3, `Only ${arrived} of ${RUNS} values have arrived`);
  });
}

Deno.test("with a resultSchema, a reply equals the result", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const resultSchema = z.object({
    name: z.string().transform((name) => `${name}!`),
    role: z.string().default("user"),
    since: z.coerce.date(),
  });
  const users = client.queue("users", { resultSchema });
  const since = new Date(0);
  const user = { name: "ada", since, passwordHash: "secret" };
  let id = "";
  void users.work((job) => {
    id = job.id;
    return job.value === "ada" ? user : { ...user, since: new Map() };
  }, { onFailure() {} });
  const reply = await users.request("ada");
  assertEquals(reply.value, { name: "ada!", role: "user", since });
  assertEquals(reply.value, await users.waitForJob(id));
  assert(!reply.text().includes("secret"));
  await assertRejects(() => users.request("bob"), RequestFailedError, "Cannot serialize");
  const numbers = client.queue("users", { resultSchema: z.number() });
  await assertRejects(() => numbers.request("ada"), MessageInvalidError, "The reply from queue");
});

Deno.test("a handler that throws nothing replaces the job's earlier error", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.createQueue("jobs", { maxDeliveries: 2 });
  const queue = client.queue("jobs");
  const thrown = [new Error("first"), undefined];
  void queue.work(() => Promise.reject(thrown.shift()), { onFailure() {} });
  await queue.publish("a", { jobId: "a" });
  await broker.advance(60_000);
  assertEquals((await queue.job("a")).error, "The handler threw undefined");
});

Deno.test("a request that times out names its job, which has the handler's error", async () => {
  await using broker = await startTestBroker();
  const queue = (await broker.connect()).queue("jobs");
  void queue.work(() => Promise.reject({ code: 42, message: "m" }), { onFailure() {} });
  const request = () => queue.request("a", { timeoutMs: 5_000 });
  const timedOut = assertRejects(request, RequestTimeoutError, "Look up job jobs/0/0");
  await broker.advance(10_000);
  await timedOut;
  assertEquals((await queue.job("jobs/0/0")).error, "m (code 42)");
});
