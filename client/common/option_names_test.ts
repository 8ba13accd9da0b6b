import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { captureWarnings, startClient } from "../_testing.ts";

/** Bypasses the compiler, to pass options that a plain JavaScript caller could. */
const loose = (options: unknown) => options as never;

Deno.test("a misspelled option throws, and the error suggests the name", async () => {
  const { network, client, queue } = await startClient();
  const cases: [() => Promise<unknown>, string][] = [
    [() => queue.publish("x", loose({ delay: 3_600_000 })), "delayMs"],
    [() => queue.publish("x", loose({ ttl_ms: 5 })), "ttlMs"],
    [() => queue.publish("x", loose({ delaySeconds: 5 })), "delayMs"],
    [() => queue.producer("p", loose({ partitions: 1 })), "partition"],
    [() => queue.redriveDeadLetters(loose({ limits: 5 })), "limit"],
    [() => queue.schedules.add(loose({ cron: "@daily", every: 5 })), "everyMs"],
    [() => network.connect(loose({ Token: "secret" })), "token"],
    [() => network.connect(loose({ requestTimeout: 5 })), "requestTimeoutMs"],
    [() => client.close(loose({ timeout: 5 })), "timeoutMs"],
    [() => queue.publish("x", loose({ job_id: 5 })), "jobId"],
    [() => queue.publishBatch([{ body: "x" }], loose({ signals: 5 })), "signal"],
    [() => queue.deadLetters(loose({ limits: 5 })), "limit"],
    [() => client.queues(loose({ Signal: 5 })), "signal"],
    [() => queue.consume(loose({ prefetsch: 1 })).next(), "prefetch"],
  ];
  for (const [call, name] of cases) {
    await assertRejects(async () => await call(), TypeError, `did you mean ${name}?`);
  }
  assertEquals(network.servers[0]!.publishes, []);
  await client.close();
});

Deno.test("the error for an option of another queue system names the equivalent", async () => {
  const { client, queue } = await startClient();
  await assertRejects(() => queue.publish("x", loose({ runAt: 5 })), TypeError, "`at`");
  await assertRejects(() => queue.publish("x", loose({ expires: 5 })), TypeError, "`ttlMs`");
  assertThrows(() => queue.consume(loose({ noAck: true })), TypeError, "`ack()`");
  assertThrows(() => queue.consume(loose({ concurrency: 5 })), TypeError, "`work()`");
  await client.close();
});

Deno.test("any other unknown option throws, without its value, unless it is absent", async () => {
  const { client, queue } = await startClient();
  const { message } = await assertRejects(() => client.queues(loose({ id: "secret" })), TypeError);
  assertEquals(
    message,
    'Cannot list queues with unknown option "id": the options are tags, signal, timeoutMs',
  );
  await queue.publish("x", loose({ delay: undefined, keys: null }));
  await assertRejects(() => client.queues(loose("fast")), TypeError, "is string");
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
