import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { captureWarnings } from "../../client/_testing.ts";
import { flowmq } from "../../cli/_testing.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { type Client, connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { forgetWarnings } from "../../client/common/warnings.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** Publishes one message as a named producer, and returns its sequence number. */
async function produce(client: Client, name: string, partition = 0): Promise<number> {
  await using producer = await client.queue("jobs").producer(name, {
    partition,
    timeoutMs: 60_000,
  });
  await producer.publish("a");
  return producer.nextSequence - 1;
}

Deno.test("producer rm removes the closed producers of a removed user, in all shards", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  const server = cluster.server(1);
  const token = (await flowmq(["user", "add", "admin", "--allow", "admin", "-s", server])).stdout
    .trim();
  const rm = (...flags: string[]) =>
    flowmq(["producer", "rm", ...flags, "-s", server, `FLOWMQ_TOKEN=${token}`]);
  await using admin = await connect(server, { token });
  await admin.createQueue("jobs", { partitions: 2 });
  await using shop = await connect(server, {
    token: (await admin.users.add("shop", ["publish=*"])).token,
  });
  for (let first = 0; first < 1_100; first += 100) {
    await Promise.all(Array.from({ length: 100 }, (_, i) => produce(shop, `run-${first + i}`)));
  }
  await produce(shop, "run", 1);
  await produce(admin, "closed");
  await using open = await admin.queue("jobs").producer("open");
  await open.publish("a");
  await shop.close();
  await admin.users.remove("shop");

  assertEquals((await rm()).code, ExitCode.usage);
  assertEquals((await rm("--all", "--user", "shop")).code, ExitCode.usage);
  await assertRejects(() => admin.cluster.removeProducers({ user: undefined }), TypeError);
  assertMatch((await rm("--user", "shop")).stdout, /^removed 1,?101 named producers/);
  assertEquals([await produce(admin, "run", 1), await produce(admin, "closed")], [0, 1]);
  assertMatch((await rm("--all")).stdout, /^removed 2 named producers/);
  await open.publish("a");
  await open.close();
  assertEquals(await produce(admin, "open"), 2);
});

Deno.test("producers and consumers report a refused session, until producers are removed", async () => {
  await using cluster = await TestCluster.start(1, {
    shards: 1,
    limits: { machine: { sessions: 2 } },
  });
  await using client = await cluster.connect();
  await produce(client, "one");
  await produce(client, "two");
  const queue = client.queue("jobs");
  const calls: (() => Promise<unknown>)[] = [
    () => produce(client, "three"),
    () => queue.publish("a"),
    () => queue.consume()[Symbol.asyncIterator]().next(),
  ];
  for (const call of calls) {
    assertEquals((await assertRejects(call, FlowMQError, "sessions")).code, ErrorCode.limitReached);
  }
  forgetWarnings();
  const working = queue.work(() => {}, { maxJobs: 1 });
  await captureWarnings((warnings) =>
    until("the worker warns", () => /sessions/.test(warnings.join()))
  );
  assertEquals(await client.cluster.removeProducers({ all: true }), 2);
  assertEquals((await working).acked, 1);
  await queue.publish("a");
});

Deno.test("a named producer that times out reports why its message was rejected", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { maxMessages: 1 });
  await using producer = await client.queue("jobs").producer("one", { timeoutMs: 2_000 });
  await producer.publish("a");
  const error = await assertRejects(() => producer.publish("b"), FlowMQError) as FlowMQError;
  assertEquals(error.code, ErrorCode.requestTimeout);
  assertMatch(error.message, /full/);
});
