/** One owner cannot fill a table of fixed size: it is rejected at its share, and others are not. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { coreOf } from "../../client/internal.ts";
import { type Client, connect, FlowMQError } from "../../mod.ts";
import { localDialer } from "../../lib/runtime/local_streams.ts";
import type { RequestOf } from "../../lib/wire/mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** Of this many rows, one owner gets `SHARE`. */
const ROWS = 50;
const SHARE = 46;

/** Calls `add` until it fails, and returns the number of successes and the error's message. */
async function fill(add: (i: number) => Promise<unknown>): Promise<[number, string]> {
  for (let count = 0; count <= ROWS; count++) {
    const error = await add(count).then(() => undefined, (error) => error);
    if (error === undefined) continue;
    assert(error instanceof FlowMQError, String(error));
    return [count, error.message];
  }
  throw new Error("The table never filled");
}

/** Connects for requests that are neither retried nor combined. */
async function rawRequests(client: Client) {
  const connection = await coreOf(client).cluster.acquire(0, new AbortController().signal);
  return (request: RequestOf<"openSession" | "awaitMessages" | "findJob">): Promise<unknown> =>
    connection.request(request, 0);
}

Deno.test("one topic cannot fill the table of subscriptions", async () => {
  await using cluster = await TestCluster.start(1, {
    limits: { machine: { subscriptions: ROWS } },
  });
  await using client = await cluster.connect();
  await client.createQueue("target");
  for (const name of ["large", "small"]) await client.topics.create(name);
  const add = (topic: string, i: number) =>
    client.topic(topic).subscribe("target", { routingKey: `k${i}` });
  const [count, message] = await fill((i) => add("large", i));
  assertStringIncludes(message, `Topic "large" has reached its share of the shard's subscriptions`);
  assertEquals(count, SHARE);
  await add("large", 0);
  await add("small", 0);
});

Deno.test("one user cannot fill the table of sessions", async () => {
  await using cluster = await TestCluster.start(1, { limits: { machine: { sessions: ROWS } } });
  await using client = await cluster.connect();
  const login = async (admin: Client, name: string) =>
    await connect(cluster.server(), { token: (await admin.users.add(name, ["admin"])).token });
  await using large = await login(client, "large");
  await using small = await login(large, "small");
  const send = await rawRequests(large);
  const [count, message] = await fill(() =>
    send({ kind: "openSession", clientName: "test", timeoutMs: 60_000 })
  );
  assertStringIncludes(message, `User "large" has reached its share of the shard's sessions`);
  assertEquals(count, SHARE);
  await small.queue("jobs").publish("x");
});

Deno.test("one queue cannot fill the table of running job batches", async () => {
  await using cluster = await TestCluster.start(1, {
    shards: 1,
    limits: { machine: { batches: ROWS } },
  });
  await using client = await cluster.connect();
  const add = (queue: string) => client.batches.create({ completion: { queue, body: "done" } });
  const [count, message] = await fill(() => add("large"));
  assertStringIncludes(message, `Queue "large" has reached its share of the shard's running job`);
  assertEquals(count, SHARE);
  await add("small");
});

Deno.test("members that one tenant's acks add neither block nor fail another's batch", async () => {
  await using cluster = await TestCluster.start(1, {
    shards: 1,
    limits: { machine: { batchSources: 4 } },
  });
  await using client = await cluster.connect();
  const create = (queue: string) => client.batches.create({ completion: { queue, body: "done" } });
  const [shop, bank] = [await create("shop.done"), await create("bank.done")];
  await shop.add("shop.parent", "x");
  const publish = [..."abcdefg"].map((name) => ({
    queue: `shop.${name}`,
    body: "x",
    joinBatch: true,
  }));
  await client.queue("shop.parent").work((job) => job.ack({ publish }), { maxJobs: 1 });
  await cluster.advance(3_000);
  for (const { queue } of publish) assertEquals((await client.queue(queue).info()).ready, 1);
  await bank.add("bank.jobs", "x");
  await bank.seal();
  await client.queue("bank.jobs").work(() => {}, { maxJobs: 1 });
  assertEquals((await client.batches.wait(bank.id)).state, "completed");
});

const WAITS = {
  "long polls": (partitionId: number, waitId: number) =>
    ({ kind: "awaitMessages", waitId, partitions: [partitionId], waitMs: 5_000 }) as const,
  "waits for jobs": (partitionId: number) =>
    ({ kind: "findJob", partitionId, offset: 0, waitMs: 5_000 }) as const,
};

for (const [rows, requestOf] of Object.entries(WAITS)) {
  Deno.test(`one queue cannot take all ${rows}, even with a burst`, async () => {
    await using cluster = await TestCluster.start(3, { shards: 1, limits: { waitsMax: ROWS } });
    await using client = await cluster.connect();
    const create = async (name: string) => {
      const { partitions } = await client.createQueue(name, { resultTtlMs: 60_000 });
      await client.queue(name).publish("x", { delayMs: 60_000 });
      return partitions[0]!.id;
    };
    const [large, small] = [await create("large"), await create("small")];
    const send = await rawRequests(client);
    const errors: string[] = [];
    const wait = (partitionId: number, id: number) =>
      send(requestOf(partitionId, id)).catch((error) => errors.push(error.message));
    const waits = Array.from({ length: 2 * ROWS }, (_, id) => wait(large, id));
    await until("the excess is rejected", () => errors.length >= 2 * ROWS - SHARE);
    await Promise.all([...waits, wait(small, 2 * ROWS)]);
    assertEquals(errors.length, 2 * ROWS - SHARE);
    for (const error of errors) {
      assertStringIncludes(error, `Queue "large" has reached its share of the shard's ${rows}`);
    }
  });
}

for (const [rows, limit] of [["queues", "queues"], ["partitions", "partitionsPerShard"]] as const) {
  Deno.test(`one tenant cannot fill the table of ${rows}`, async () => {
    await using cluster = await TestCluster.start(1, {
      shards: 1,
      limits: { machine: { [limit]: ROWS } },
    });
    await using client = await cluster.connect();
    for (const name of ["shop", "bank"]) await client.policies.set(name, { pattern: `${name}.*` });
    await cluster.advance(1_000);
    const [count, message] = await fill((i) => client.createQueue(`shop.${i}`));
    assertStringIncludes(message, `has reached its share of the shard's ${rows}`);
    assertEquals(count, SHARE);
    await client.ensureQueue("shop.0");
    await client.createQueue("bank.0");
  });
}

Deno.test("a tenant's new queue does not wait for another's thousands of partitions", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  for (const name of ["shop", "bank"]) await client.policies.set(name, { pattern: `${name}.*` });
  await cluster.advance(1_000);
  const names = [...Array.from({ length: 12 }, (_, i) => `shop.${i}`), "bank.a"];
  // With a local connection each, all requests arrive before the work starts.
  const dialer = localDialer("test", (stream) => void cluster.nodes.get(1)!.serveClient(stream));
  await using stack = new AsyncDisposableStack();
  const clients = await Promise.all(
    names.map(async () =>
      stack.use(await connect("127.0.0.1:7400", { runtime: { ...cluster.portRuntime, dialer } }))
    ),
  );
  const ready: string[] = [];
  await Promise.all(names.map(async (name, i) => {
    await clients[i]!.createQueue(name, { partitions: 256, timeoutMs: 60_000 });
    ready.push(name);
  }));
  assert(ready.indexOf("bank.a") < 9, ready.join());
});
