import { assertEquals, assertRejects } from "@std/assert";
import { captureWarnings, startClient } from "../_testing.ts";

/** Bypasses the compiler, to pass options that a plain JavaScript caller could. */
const loose = (options: unknown) => options as never;

Deno.test("a misspelled option throws if it would change how a message is sent", async () => {
  const { network, client, queue } = await startClient();
  const cases: [() => Promise<unknown>, string][] = [
    [() => queue.publish("x", loose({ delay: 3_600_000 })), "delayMs"],
    [() => queue.publish("x", loose({ ttl_ms: 5 })), "ttlMs"],
    [() => queue.publish("x", loose({ delaySeconds: 5 })), "delayMs"],
    [() => queue.producer("p", loose({ partitions: 1 })), "partition"],
    [() => queue.redriveDeadLetters(loose({ limits: 5 })), "limit"],
    [() => queue.schedules.add(loose({ cron: "@daily", every: 5 })), "everyMs"],
    [() => network.connect(loose({ Token: "secret" })), "token"],
  ];
  for (const [call, name] of cases) {
    await assertRejects(async () => await call(), TypeError, `did you mean ${name}?`);
  }
  assertEquals(network.servers[0]!.publishes, []);
  await client.close();
});

Deno.test("other misspelled options are ignored, as in version 0.1.0, with one warning", async () => {
  const { network, client, queue } = await startClient();
  const calls = async () => {
    await (await network.connect(loose({ requestTimeout: 5 }))).close(loose({ timeout: 5 }));
    await queue.publish("x", loose({ timeout: 5 }));
    await queue.publishBatch([{ body: "x" }], loose({ signals: 5 }));
    await queue.deadLetters(loose({ limits: 5 }));
    await client.queues(loose({ Signal: 5 }));
    await queue.consume(loose({ prefetsch: 1 })).close();
  };
  const told = await captureWarnings(calls);
  assertEquals(told.map((text) => text.replace("FlowMQ ignores unknown option ", "")), [
    '"requestTimeout" in a call to connect: did you mean requestTimeoutMs?',
    '"timeout" in a call to close a client: did you mean timeoutMs?',
    '"timeout" in a call to publish: did you mean timeoutMs?',
    '"signals" in a call to publish a batch: did you mean signal?',
    '"limits" in a call to list dead letters: did you mean limit?',
    '"Signal" in a call to list queues: did you mean signal?',
    '"prefetsch" in a call to consume: did you mean prefetch?',
  ]);
  assertEquals(await captureWarnings(calls), []);
  await client.close();
});

Deno.test("options of other queue systems cause a warning that names the equivalent", async () => {
  const { client, queue } = await startClient();
  const told = await captureWarnings(async () => {
    await queue.publish("x", loose({ runAt: 5, startAfter: 5, expires: 5 }));
    await queue.consume(loose({ noAck: true, autoAck: true, concurrency: 5 })).close();
  });
  const names = ["`at`", "`at`", "`ttlMs`", "`ack()`", "`ack()`", "`work()`"];
  assertEquals(told.map((text, i) => text.includes(names[i]!)), names.map(() => true));
  await client.close();
});

Deno.test("unknown names cause one warning each, without their values", async () => {
  const { client, queue } = await startClient();
  const told = await captureWarnings(async () => {
    await client.queues(loose({ id: "secret", topic: "a", delay: undefined, keys: null }));
    for (const another of [1, 2]) await client.queues(loose({ another }));
    await client.queues(loose("fast"));
  });
  assertEquals(told, [
    'FlowMQ ignores unknown options in a call to list queues: "id", "topic"',
    'FlowMQ ignores unknown options in a call to list queues: "another"',
    "FlowMQ ignores options that are not an object: current type is string " +
    "(in a call to list queues)",
  ]);
  await assertRejects(() => queue.publish("orders", loose("coffee")), TypeError, "is string");
  await client.close();
});

Deno.test("rows with unrelated fields are published, whatever the field names", async () => {
  const { server, client, queue } = await startClient();
  const row = {
    id: 7,
    created: new Date(),
    keys: 5,
    header: "x",
    delay: 5,
    priorty: 5,
    expires: 5,
  };
  const told = await captureWarnings(async () => {
    await queue.publishBatch([loose({ ...row, body: "1" }), loose({ ...row, body: "2" })]);
  });
  assertEquals(server.publishes.flatMap(({ bodies }) => bodies), ["1", "2"]);
  assertEquals(told.map((text) => text.split('"')[1]), ["header", "delay", "priorty", "expires"]);
  await client.close();
});
