/**
 * Finds every public method by reflection, and calls it with an unknown option. A new method fails
 * this test until it rejects the option, or is listed as a method without options.
 *
 * @module
 */

import { assertEquals, assertRejects } from "@std/assert";
import { Connection } from "../client/cluster/connection.ts";
import * as api from "../mod.ts";
import { startTestBroker } from "./mod.ts";

const UNKNOWN = "noSuchOption";
const unknown = { [UNKNOWN]: 1 };
const JOB = "jobs/0/0";
const LEASE = "1.0.1";

/**
 * The arguments of each method for which `(unknown)` or `("jobs", unknown)` is not a valid call.
 */
const ARGUMENTS: Readonly<Record<string, readonly unknown[]>> = {
  "Client.message": [JOB, unknown],
  "Client.job": [JOB, unknown],
  "Client.waitForJob": [JOB, unknown],
  "Client.removeMessage": [JOB, unknown],
  "Client.cancelJob": [JOB, unknown],
  "Client.promoteMessage": [JOB, unknown],
  "Client.messageHistory": [JOB, unknown],
  "Client.queue": ["jobs", unknown],
  "Client.topic": ["events", unknown],
  "Client.trend": ["jobs", unknown],
  "Client.editQueue": ["jobs", unknown],
  "Client.relay": [unknown],
  "Queue.publishBatch": [[], unknown],
  "Queue.work": [() => {}, unknown],
  "Queue.settle": [[], unknown],
  "Queue.progress": [LEASE, 1, unknown],
  "Queue.saveCheckpoint": [LEASE, 1, unknown],
  "Queue.jobs": [unknown],
  "Queue.jobPage": [unknown],
  "Queue.cooldown": [unknown],
  "Queue.replay": [unknown],
  "Topic.publishBatch": [[], unknown],
  "Topic.route": [[], unknown],
  "Topics.edit": ["events", unknown],
  "Schedules.add": [unknown],
  "Schedules.ensure": ["daily", unknown],
  "Users.add": ["ada", ["admin"], unknown],
  "Users.edit": ["ada", ["admin"], unknown],
  "Users.setLimits": ["ada", {}, unknown],
  "Users.setPassword": ["ada", "", unknown],
  "Users.removeToken": ["ada", "abc", unknown],
  "Policies.set": ["all", { pattern: "*" }, unknown],
  "ClusterAdmin.closeConnection": ["1-1", unknown],
  "ClusterAdmin.removeProducers": [unknown],
  "ClusterAdmin.edit": [unknown],
  "ClusterAdmin.drainNode": [1, unknown],
  "ClusterAdmin.removeNode": [1, unknown],
  "batches.create": [{ completion: { queue: "jobs" }, ...unknown }],
  "batches.status": [JOB, unknown],
  "batches.members": [JOB, unknown],
  "batches.wait": [JOB, unknown],
  "batches.cancel": [JOB, unknown],
  "JobBatch.add": ["jobs", "x", unknown],
  "Delivery.cooldown": [unknown],
  "broker.advance": [1, unknown],
};

/** Methods that take a value or nothing, and resemble no method with options. */
const WITHOUT_OPTIONS: ReadonlySet<string> = new Set([
  ...["Queue.trace", "batches.open", "NamedProducer.close", "broker.now", "broker.close"],
  ...["next", "batches", "return", "stop", "setPrefetch", "close"].map((one) => `Consumer.${one}`),
  ...["progress", "saveCheckpoint", "reject"].map((one) => `Delivery.${one}`),
  "ConsumerBatch.reject",
]);

/** A node validates settings, because it may have newer ones than the client. */
const CHECKED_BY_NODE: ReadonlySet<string> = new Set(
  ["createQueue", "ensureQueue", "editQueue"].map((name) => `Client.${name}`),
);

/** Messages that can only be read. Their methods decode the body. */
const READ_ONLY: readonly unknown[] = [api.LeasedMessage, api.PeekedMessage];

type Handle = Record<string, (...args: unknown[]) => unknown>;

/** The names of the members that `@ignore` removes from the published types, by class. */
async function internalMethods(): Promise<Set<string>> {
  const names = new Set<string>();
  const files = ["client", "consume/consumer", "consume/consumer_batch", "consume/delivery"];
  for (const file of [...files, "publish/named_producer"]) {
    const source = await Deno.readTextFile(new URL(`../client/${file}.ts`, import.meta.url));
    for (const [, name] of source.matchAll(/@ignore\s+\*\/\s+(?:async )?(\w+)[<(]/g)) {
      names.add(`${[...source.matchAll(/^export class (\w+)/gm)].at(-1)![1]}.${name}`);
    }
  }
  return names;
}

function methodsOf(handle: object): string[] {
  const prototype = Object.getPrototypeOf(handle);
  const members = Object.getOwnPropertyDescriptors(
    prototype === Object.prototype ? handle : prototype,
  );
  return Object.keys(members)
    .filter((name) => name !== "constructor" && typeof members[name]!.value === "function");
}

/** The message of the error that a call throws, at the latest when its result is first used. */
async function errorOf(call: () => unknown): Promise<string> {
  try {
    const result = await call();
    if (Object.prototype.toString.call(result) === "[object AsyncGenerator]") {
      await (result as AsyncGenerator).next();
    }
    return "no error";
  } catch (error) {
    return String(error);
  }
}

Deno.test("every public method rejects an unknown option before it sends anything", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect({ requestTimeoutMs: 1_000 });
  const queue = client.queue("jobs");
  await queue.publishBatch([{ body: "a" }, { body: "b" }]);
  await client.topics.create("events");
  const consumer = queue.consume();
  const handles: Record<string, object> = {
    broker,
    Client: client,
    Queue: queue,
    Schedules: queue.schedules,
    Topic: client.topic("events"),
    Topics: client.topics,
    Users: client.users,
    Policies: client.policies,
    ClusterAdmin: client.cluster,
    batches: client.batches,
    JobBatch: await client.batches.create({ completion: { queue: "done" } }),
    NamedProducer: await queue.producer("importer"),
    Consumer: consumer,
    Delivery: (await consumer.next()).value!,
    ConsumerBatch: (await consumer.batches(1).next()).value!,
  };
  const classesWithoutHandle = Object.entries(api).filter(([name, value]) =>
    /^class\b/.test(String(value)) && !((value as typeof Error).prototype instanceof Error) &&
    !READ_ONLY.includes(value) && !(name in handles)
  );
  assertEquals(classesWithoutHandle.map(([name]) => name), []);

  const { expect } = Connection.prototype;
  let requests = 0;
  Connection.prototype.expect = function (handler, shard, purpose) {
    if (purpose !== "probe") requests++;
    return expect.call(this, handler, shard, purpose);
  };
  using _restore = { [Symbol.dispose]: () => void (Connection.prototype.expect = expect) };
  const internal = await internalMethods();
  const problems: string[] = [];
  const found = new Set<string>();
  for (const [owner, handle] of Object.entries(handles) as [string, Handle][]) {
    for (const method of methodsOf(handle)) {
      const name = `${owner}.${method}`;
      found.add(name);
      if (internal.has(name) || WITHOUT_OPTIONS.has(name)) continue;
      // `length` counts the parameters before the first one with a default.
      const { length } = Object.getPrototypeOf(handle)[method] ?? handle[method];
      const args = ARGUMENTS[name] ?? [...Array(length).fill("jobs"), unknown];
      requests = 0;
      const error = await errorOf(() => handle[method]!(...args));
      if (!error.includes(UNKNOWN)) problems.push(`${name}: ${error}`);
      else if (requests > 0 && !CHECKED_BY_NODE.has(name)) problems.push(`${name} sent a request`);
    }
  }
  for (const call of [
    () => api.connect("127.0.0.1:1", unknown as never),
    () => startTestBroker(unknown as never),
  ]) {
    if (!(await errorOf(call)).includes(UNKNOWN)) problems.push(String(call));
  }
  assertEquals(problems, []);
  const listed = [...Object.keys(ARGUMENTS), ...WITHOUT_OPTIONS];
  assertEquals(listed.filter((name) => !found.has(name)), [], "these methods no longer exist");
});

Deno.test("a publishing method rejects extra arguments, also as a callback of map()", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.createQueue("jobs");
  const [queue, topic] = [client.queue("jobs"), client.topic("events")];
  const batch = await client.batches.create({ completion: { queue: "albums" } });
  await using producer = await queue.producer("importer");
  const methods = [
    ...[queue.publish, queue.publishBatch, queue.prepare, queue.request],
    ...[topic.publish, topic.publishBatch, producer.publish],
    ...[queue.schedules.add, queue.schedules.ensure],
  ] as ((...values: unknown[]) => Promise<unknown>)[];
  for (const method of methods) {
    await assertRejects(() => Promise.all(["a"].map(method)), TypeError, "with more arguments");
  }
  const add = () => Reflect.apply(batch.add, batch, ["jobs", "welcome", {}, { delayMs: 60_000 }]);
  await assertRejects(add, TypeError, "Cannot call add(queue, body, options)");
  const asInBullMq = () => methods[0]!.call(queue, "welcome", {}, { delayMs: 60_000 });
  await assertRejects(asInBullMq, TypeError, "Cannot call publish(body, options)");
  assertEquals(await Array.fromAsync(queue.peek()), []);
});
