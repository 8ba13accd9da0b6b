import { assert, assertEquals } from "@std/assert";
import { HttpNode } from "./http_port.ts";
import { TestClient, TestCluster } from "./test_cluster.ts";

Deno.test("a receive without a wait time uses the queue's default", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await using other = await node.cluster.connect();
  for (const partitions of [1, 3]) {
    const queue = client.queue(`of ${partitions}`);
    await client.createQueue(queue.name, { partitions });
    const tookMs = async (receive: () => Promise<unknown>) => {
      const startMs = node.cluster.now();
      await receive();
      return node.cluster.now() - startMs;
    };
    assert(await tookMs(() => queue.receive()) < 1_000, "no default is set");
    // The receiving client is not notified of this edit.
    await other.editQueue(queue.name, { receiveWaitMs: 1_000 });
    assert(await tookMs(() => queue.receive()) >= 1_000);
    assert(
      await tookMs(() => queue.receive({ waitMs: 0 })) < 1_000,
      "waitMs overrides the default",
    );
    const path = `POST /v1/queues/${encodeURIComponent(queue.name)}/messages:receive`;
    assert(await tookMs(() => node.json(`${path}?max=1`)) >= 1_000);

    await other.editQueue(queue.name, { receiveWaitMs: 20_000 });
    for (let i = 0; i < 3; i++) {
      const received = queue.receive();
      await queue.publish(String(i));
      assertEquals((await received).map((message) => message.text()), [String(i)]);
    }
  }
});

Deno.test("concurrent long polls are served together, and wake at once for the next message", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs");
  const jobs = client.queue("jobs");
  const wait = { waitMs: 30_000 };
  for (let round = 0; round < 3; round++) {
    const waiting = Array.from({ length: 40 }, () => jobs.receive(wait));
    // The receivers must be waiting by now, or the test proves nothing.
    await cluster.advance(50);
    const startMs = cluster.now();
    await jobs.publishBatch(Array.from({ length: 40 }, (_, i) => ({ body: `${i}` })));
    assertEquals((await Promise.all(waiting)).map(({ length }) => length), Array(40).fill(1));
    const next = jobs.receive(wait);
    await cluster.advance(10);
    await jobs.publish("next");
    assertEquals((await next).length, 1);
    // Served sequentially, they would take 10 seconds.
    assert(cluster.now() - startMs < 2_000);
  }
});

Deno.test("a receiver gets the messages of partitions that another client has added", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await using other = await cluster.connect();
  await client.createQueue("jobs");
  const jobs = client.queue("jobs");
  assertEquals(await jobs.receive({ waitMs: 0 }), []);
  await other.editQueue("jobs", { partitions: 4 });
  await Promise.all(
    Array.from({ length: 16 }, (_, i) => other.queue("jobs").publish("a", { key: `k${i}` })),
  );
  const startMs = cluster.now();
  for (let left = 16; left > 0;) {
    const messages = await jobs.receive({ max: 16, waitMs: 60_000 });
    assert(messages.length > 0, `${left} messages were not received`);
    await jobs.settle(messages.map(({ leaseId }) => ({ leaseId, operation: "ack" })));
    left -= messages.length;
  }
  assert(cluster.now() - startMs < 20_000);
});

Deno.test("a node that stops just after it has woken a long poll leaves no timer", async () => {
  // The leak check sees only the system's timers.
  await using cluster = await TestCluster.startOnDisk(1);
  await using client = await cluster.connect();
  await client.queue("jobs").publish("job");
  const partitions = (await client.queue("jobs").info()).partitions.map((one) => one.partitionId);
  using poller = await TestClient.connect(cluster.address(1));
  const request = { kind: "awaitMessages", waitId: 1, partitions, waitMs: 1_000 } as const;
  assertEquals((await poller.ask(request, "messagesAwaited")).partitions, partitions);
});
