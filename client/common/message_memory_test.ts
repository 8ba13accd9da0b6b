import { assertEquals } from "@std/assert";
import { startConsumer } from "../consume/_consumer_testing.ts";

/** Transfers a body to another thread, as `postMessage(body, [body.buffer])` does. */
function transfer(body: Uint8Array): Uint8Array {
  return structuredClone(body, { transfer: [body.buffer as ArrayBuffer] });
}

const textOf = (body: Uint8Array) => new TextDecoder().decode(body);

Deno.test("transferring one body to another thread does not affect other messages", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  const bodies = ["one", "", "three", "four"];
  server.deliver(
    ids[0]!,
    100,
    bodies.map((body, offset) => ({ offset, body, key: `${offset}`, headers: { a: "b" } })),
  );
  const seen = [];
  for await (const delivery of consumer) {
    const { body } = delivery;
    seen.push(textOf(transfer(body)));
    assertEquals([body.length, delivery.text()], [0, seen.at(-1)]);
    assertEquals([delivery.key, textOf(delivery.body)], [`${delivery.offset}`, seen.at(-1)]);
    await delivery.ack();
    if (seen.length === bodies.length) break;
  }
  assertEquals(seen, bodies);
  await client.close();
});

Deno.test("modifying a body persists, and does not affect other bodies", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 0, body: "aaa" }, { offset: 1, body: "bbb" }]);
  const { value: first } = await consumer.next();
  const { value: second } = await consumer.next();
  first!.body.fill(120);
  assertEquals([first!.text(), second!.text(), textOf(second!.body)], ["xxx", "bbb", "bbb"]);
  await client.close();
});

Deno.test("bodies are correct for any read order and size", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  const bodies = Array.from({ length: 60 }, (_, i) => `${i} `.repeat(i % 7 === 0 ? 9_000 : i));
  server.deliver(ids[0]!, 100, bodies.map((body, offset) => ({ offset, body })));
  const deliveries = [];
  for (const _ of bodies) deliveries.push((await consumer.next()).value!);
  for (const step of [7, 1, 59, 23]) {
    for (let i = 0, at = 0; i < bodies.length; i++, at = (at + step) % bodies.length) {
      assertEquals(textOf(deliveries[at]!.body), bodies[at]);
      if (i % 11 === 0) transfer(deliveries[at]!.body);
    }
  }
  await client.close();
});
