/** Every call uses its arguments as they were at the call, whatever it waits for. */

import { assertEquals } from "@std/assert";
import * as z from "npm:zod@4";
import { Buffer } from "node:buffer";
import type { Client, Delivery, MessageBody, Queue } from "../mod.ts";
import { startTestBroker } from "./mod.ts";

interface Message {
  body: MessageBody;
  headers: Record<string, string>;
}

/** Calls a method, and overwrites the message before the result is awaited. */
type Call = <Result>(method: (message: Message) => Result) => Result;

const slowSchema = z.any().refine(() => Promise.resolve(true));

async function leasedJob(client: Client): Promise<Delivery> {
  await client.queue("in").publish("parent");
  return (await client.queue("in").consume().next()).value!;
}

async function leaseId(client: Client): Promise<string> {
  await client.queue("in").publish("parent");
  return (await client.queue("in").receive())[0]!.leaseId;
}

type Path = (client: Client, call: Call, schema?: typeof slowSchema) => Promise<unknown>;

const SCHEMA_PATHS: Record<string, Path> = {
  "publish()": (client, call, schema) =>
    call(({ body, ...options }) => out(client, schema).publish(body, options)),
  "publishBatch()": (client, call, schema) =>
    call((message) => out(client, schema).publishBatch([message])),
  "request()": (client, call, schema) => {
    call(({ body, ...options }) => out(client, schema).request(body, options)).catch(() => {});
    return Promise.resolve();
  },
  "a named producer": async (client, call, schema) => {
    await using producer = await out(client, schema).producer("one");
    await call(({ body, ...options }) => producer.publish(body, options));
  },
  "prepare()": async (client, call, schema) => {
    const message = await call(({ body, ...fields }) => out(client, schema).prepare(body, fields));
    await (await leasedJob(client)).ack({ publish: [message] });
  },
  "schedules.add()": (client, call, schema) =>
    call((message) => out(client, schema).schedules.add({ ...message, everyMs: 2_000 })),
};

const PATHS: Record<string, Path> = {
  ...SCHEMA_PATHS,
  "a topic": async (client, call) => {
    await client.topics.ensure("news");
    await client.topic("news").subscribe("out");
    await call(({ body, ...options }) => client.topic("news").publish(body, options));
  },
  "batch.add()": async (client, call) => {
    const batch = await client.batches.create({ completion: { queue: "done" } });
    await call(({ body, ...options }) => batch.add("out", body, options));
  },
  "a completion job": async (client, call) => {
    const create = (one: Message) =>
      client.batches.create({ completion: { ...one, queue: "out" } });
    await (await call(create)).seal();
  },
  "an ack with a slow result schema": async (client, call) => {
    const queue = client.queue("in", { resultSchema: slowSchema });
    await queue.publish("parent");
    const job = (await queue.consume().next()).value!;
    await call((message) => job.ack({ answer: 1, publish: [{ ...message, queue: "out" }] }));
  },
  "settle()": async (client, call) => {
    const ack = { leaseId: await leaseId(client), operation: "ack" } as const;
    await call((one) =>
      client.queue("in").settle([{ ...ack, publish: [{ ...one, queue: "out" }] }])
    );
  },
};

function out(client: Client, schema?: typeof slowSchema): Queue<MessageBody> {
  return schema === undefined ? client.queue<MessageBody>("out") : client.queue("out", { schema });
}

async function checkPath(path: Path, body: number[] | Buffer, schema?: typeof slowSchema) {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await (await broker.connect()).createQueue("out");
  const expected = Array.isArray(body) ? [...body] : new Uint8Array(body);
  await path(client, (method) => {
    const message = { body, headers: { part: "first" } };
    const result = method(message);
    body[0] = 0;
    message.headers.part = "second";
    return result;
  }, schema);
  await broker.advance(3_000);
  const [message] = await Array.fromAsync(client.queue("out").peek());
  assertEquals([message?.value, message?.headers["part"]], [expected, "first"]);
}

for (const [name, path] of Object.entries(PATHS)) {
  Deno.test(`the caller of ${name} can reuse its body and headers`, async () => {
    await checkPath(path, Buffer.from("AB"));
    await checkPath(path, [1, 2]);
    if (name in SCHEMA_PATHS) await checkPath(path, [1, 2], slowSchema);
  });
}

Deno.test("a buffer can be reused while publishes wait for backpressure", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect({ windowBytes: 65_536 });
  const queue = client.queue("out");
  await queue.publish(Uint8Array.of(0));
  await using producer = await queue.producer("one");
  const buffer = new Uint8Array(40_000);
  await Promise.all([1, 2, 3, 4].map((part) => queue.publish(buffer.fill(part))));
  await Promise.all([5, 6, 7, 8].map((part) => producer.publish(buffer.fill(part))));
  const parts = await Array.fromAsync(queue.peek(), ({ body }) => body[0]);
  assertEquals(parts, [0, 1, 2, 3, 4, 5, 6, 7, 8]);
});

Deno.test("the progress, checkpoint and result of a lease are those at the call", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const queue = client.queue("in");
  const id = await leaseId(client);
  const state = { step: 1 };
  const stored = [queue.progress(id, state), queue.saveCheckpoint(id, state)];
  state.step = 2;
  await Promise.all(stored);
  const { progress, checkpoint } = await queue.job("in/0/0", { details: true });
  const settled = queue.settle([{ leaseId: id, operation: "ack", answer: state }]);
  state.step = 3;
  await settled;
  const result = await queue.waitForJob("in/0/0");
  assertEquals([progress, checkpoint, result], [{ step: 1 }, { step: 1 }, { step: 2 }]);
});
