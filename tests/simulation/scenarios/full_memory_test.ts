import { assert, assertEquals, assertMatch } from "@std/assert";
import { ScenarioHarness } from "./harness.ts";

Deno.test("a flood of keys stays within every node's budget across failovers, and then drains", async () => {
  const stage = new ScenarioHarness(1, { shards: 2, memoryLimitBytes: 8 << 20 });
  await stage.start();
  const { cluster } = stage;
  const { client } = await stage.connect(cluster.nodes, { name: "client" });
  for (const name of ["a", "b"]) await stage.wait(client.createQueue(name, { order: "key" }));
  await stage.wait(client.createQueue("calm"));
  let confirmed = 0;
  const errors: string[] = [];
  for (let round = 0; errors.length < 4; round++) {
    if (round % 20 === 19) cluster.leaders[0]?.kill();
    for (const node of cluster.nodes) node.start();
    const batch = Array.from(
      { length: 100 },
      (_, i) => ({ body: `${round}/${i}`, key: `${round}/${i}` }),
    );
    const published = client.queue(round % 2 === 0 ? "a" : "b").publishBatch(batch, {
      timeoutMs: 5_000,
    });
    await stage.wait(published.then(() => confirmed += 100, ({ message }) => errors.push(message)));
    for (const { running } of cluster.nodes) {
      const { stateBytes = 0, stateBytesMax = Infinity } = running?.status() ?? {};
      assert(stateBytes <= stateBytesMax, `${stateBytes} of ${stateBytesMax}`);
    }
  }
  for (const error of errors) assertMatch(error, /has reached its share of memory/);
  await stage.wait(client.queue("calm").publish("calm"));

  for (const node of cluster.nodes) node.losePower();
  for (const node of cluster.nodes) node.start();
  let acked = 0;
  for (const name of ["a", "b"]) {
    const consuming = async () => {
      for await (
        const batch of client.queue(name).consume({ drain: true, prefetch: 500 }).batches(500)
      ) {
        await batch.ack();
        acked += batch.length;
      }
    };
    await stage.wait(consuming());
  }
  assertEquals(acked, confirmed);
  await stage.wait(client.queue("a").publish("again", { key: "again" }));
  await stage.wait(client.close());
  await stage.end();
});

Deno.test("records and errors give way alike on every replica, across failovers and restarts", async () => {
  const stage = new ScenarioHarness(1, { shards: 1, memoryLimitBytes: 4 << 20 });
  await stage.start();
  const { cluster, world: { counters } } = stage;
  const { client } = await stage.connect(cluster.nodes, { name: "client" });
  await stage.wait(client.createQueue("jobs", { backoffFirstMs: 3_600_000 }));
  const queue = client.queue("jobs");
  const reason = "x".repeat(900);
  for (let round = 0; round < 8; round++) {
    if (round % 3 === 2) cluster.leaders[0]?.kill();
    for (const node of cluster.nodes) node.start();
    const batch = Array.from({ length: 100 }, (_, i) => ({ body: `${round}/${i}` }));
    await stage.wait(queue.publishBatch(batch));
    const received = await stage.wait(queue.receive({ max: 100, waitMs: 5_000 }));
    const operation = round % 2 === 0 ? "nack" : "reject";
    await stage.wait(queue.settle(received.map(({ leaseId }) => ({ leaseId, operation, reason }))));
    await stage.pass(6_000);
  }
  for (const what of ["records", "errors"]) assert(counters.get(`jobs: ${what} dropped early`) > 0);
  await stage.wait(client.close());
  await stage.end();
});

Deno.test("a backlog whose keys exceed memory waits cheaply, and drains after a return to fifo", async () => {
  let attempts = 0;
  const trace = (line: string) => void (attempts += Number(line.includes("backlog in key order")));
  const stage = new ScenarioHarness(1, { memoryLimitBytes: 4 << 20, trace });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "client" });
  await stage.wait(client.createQueue("orders", { order: "fifo", resultTtlMs: 0 }));
  const queue = client.queue("orders");
  const keys = Array.from({ length: 12_000 }, (_, at) => `${at}`);
  for (let at = 0; at < keys.length; at += 500) {
    await stage.wait(
      queue.publishBatch(keys.slice(at, at + 500).map((key) => ({ body: key, key }))),
    );
  }
  await stage.wait(client.editQueue("orders", { order: "key" }));
  assertEquals(await stage.wait(queue.receive({ waitMs: 15_000 })), []);
  // Each attempt reads thousands of messages from the log.
  assert(attempts > 0 && attempts < 30, `${attempts} attempts`);
  const { stateBytes, stateBytesMax } = stage.leader.running!.status();
  assert(stateBytes! <= stateBytesMax!, `${stateBytes} of ${stateBytesMax}`);
  await stage.wait(client.queue("calm").publish("calm"));

  await stage.wait(client.editQueue("orders", { order: "fifo" }));
  const received: string[] = [];
  await stage.wait((async () => {
    for await (const batch of queue.consume({ drain: true, prefetch: 500 }).batches(500)) {
      for (const message of batch) received.push(message.text());
      await batch.ack();
    }
  })());
  assertEquals(received.sort(), keys.sort());
  await stage.wait(client.close());
  await stage.end();
});
