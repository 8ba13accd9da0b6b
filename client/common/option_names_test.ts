import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { startClient } from "../_testing.ts";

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

Deno.test("an unknown field of a message fails its whole batch", async () => {
  const { server, client, queue } = await startClient();
  for (const field of ["delay", "id", "offset"]) {
    const messages = [{ body: "1" }, loose({ body: "2", [field]: 5 })];
    await assertRejects(() => queue.publishBatch(messages), TypeError, `option "${field}"`);
  }
  assertEquals(server.publishes, []);
  await client.close();
});

Deno.test("an invalid value of an option throws before anything is sent", async () => {
  const { network, server, client, queue } = await startClient();
  const leaseId = "100.0.1";
  const cases: [() => unknown, string][] = [
    [() => queue.publish("x", { jobId: "acme/invoice-1" }), "invalid job id"],
    [() => queue.publish("x", loose({ create: "false" })), "create must be true or false"],
    [() => client.createQueue("a", loose({ temporary: "false" })), "must be true or false"],
    [() => queue.purge(loose({ leased: "false" })), "leased must be true or false"],
    [() => queue.schedules.ensure("a", loose({ create: "false" })), "must be true or false"],
    [() => client.topics.create("a", loose({ acceptExisting: "no" })), "must be true or false"],
    [() => client.topic("a").subscriptions({ limit: NaN }), "Cannot use limit"],
    [() => client.editQueue("orders", loose({ temporary: true })), "pass them to createQueue()"],
    [() => network.connect(loose({ tls: { ca: "PEM" } })), 'unknown option "ca"'],
    [() => queue.prepare("x", loose({ unique: "u", uniqueForMs: 5 })), "using uniqueForMs"],
    [() => queue.prepare("x", loose({ unique: "u", debounceMs: 5 })), "using debounceMs"],
    [() => queue.settle([loose({ leaseId, operation: "ack", checkpoint: 1 })]), "saveCheckpoint"],
    [() => queue.settle([{ leaseId, operation: "ack", reason: "done" }]), "with reason"],
    [() => queue.jobPage(loose({ state: "waiting", to: null })), "Cannot use to"],
    [() => queue.jobPage(loose({ state: "waiting", to: "" })), "Cannot use to"],
    [() => queue.jobPage({ state: "waiting", to: 1_800_000_000 }), "looks like seconds"],
    [() => queue.peek({ from: 1_800_000_000 }).next(), "looks like seconds"],
    [() => queue.replay({ since: 1_800_000_000 }), "looks like seconds"],
  ];
  for (const [call, text] of cases) await assertRejects(async () => await call(), Error, text);
  assertEquals([server.publishes, server.settles], [[], []]);
  await client.close();
});
