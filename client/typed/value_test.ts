import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { runMicrotasks } from "../../lib/runtime/_testing.ts";
import { startClient } from "../_testing.ts";
import { reasonOf } from "../consume/failure_reason.ts";

Deno.test("without a schema, the value is the parsed JSON, or else a string, or else bytes", async () => {
  const { server, queue, client } = await startClient();
  const consumer = queue.consume();
  await runMicrotasks();
  const { consumerId, partitionId } = server.requestsOf("attachConsumer")[0]!;
  const bodies = ['{"a":[1]}', "42", "null", "hello", "", Uint8Array.of(255)];
  server.deliver(consumerId, partitionId, bodies.map((body, offset) => ({ offset, body })));
  const values: unknown[] = [];
  for (const _ of bodies) {
    const { value: delivery } = await consumer.next();
    values.push(delivery!.value);
    assertEquals(delivery!.value === delivery!.value, true);
  }
  assertEquals(values, [{ a: [1] }, 42, null, "hello", "", Uint8Array.of(255)]);
  await client.close();
});

Deno.test("a body that is neither a string nor bytes is sent as JSON, unless JSON would lose it", async () => {
  const { server, queue, client } = await startClient();
  const bodies = [{ a: 1 }, [1], 5, true, null, {}, "text"];
  for (const body of bodies) await queue.publish(body as string);
  assertEquals(server.publishes.flatMap(({ bodies }) => bodies), [
    '{"a":1}',
    "[1]",
    "5",
    "true",
    "null",
    "{}",
    "text",
  ]);
  const lost: [unknown, string][] = [
    [undefined, "of type undefined"],
    [() => {}, "of type function"],
    [5n, "bigint"],
    [Promise.resolve("text"), "Await it first"],
    [new Map([["a", 1]]), "Map"],
    [new Error("no"), "Error"],
    [new Uint16Array(2), "pass a Uint8Array"],
    [new ArrayBuffer(2), "pass a Uint8Array"],
  ];
  for (const [body, hint] of lost) {
    await assertRejects(() => queue.publish(body as string), TypeError, hint);
    await assertRejects(() => queue.publishBatch([{ body: body as string }]), TypeError, hint);
  }
  await client.close();
});

Deno.test("console.log() shows the id and the value of a message", async () => {
  const { server, queue, client } = await startClient();
  const consumer = queue.consume();
  await runMicrotasks();
  const { consumerId, partitionId } = server.requestsOf("attachConsumer")[0]!;
  server.deliver(consumerId, partitionId, [{ offset: 7, body: '{"to":"ada"}' }]);
  const shown = Deno.inspect((await consumer.next()).value);
  for (const part of ["orders/0/7", "ada", "deliveryCount: 1"]) assertStringIncludes(shown, part);
  await client.close();
});

Deno.test("a header that is undefined is omitted, and a rejected string is shown as one", async () => {
  const { server, queue, client } = await startClient();
  await queue.publish("a", { headers: { tenant: "7", traceparent: undefined as never } });
  assertEquals(server.publishes[0]!.messages[0]!.headers, { tenant: "7" });
  for (const name of ["priority", "delayMs", "timeoutMs"]) {
    await assertRejects(() => queue.publish("a", { [name]: "3" }), RangeError, 'is the string "3"');
  }
  await client.close();
});

Deno.test("a failure reason does not repeat its message at the end of its causes", () => {
  const aborted = new Error("The operation was aborted", { cause: new Error("Too slow") });
  const reason = reasonOf(new Error("Too slow", { cause: aborted }));
  assertEquals(reason, "Too slow: The operation was aborted");
});
