import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { runMicrotasks } from "../../lib/runtime/_testing.ts";
import { decodeUtf8, SettleOperation } from "../../lib/wire/mod.ts";
import { type FakeNetwork, startClient } from "../_testing.ts";
import { MessageInvalidError } from "./message_schema.ts";
import type { SchemaResult, StandardSchema } from "./standard_schema.ts";

/** Builds a schema from a validation function. */
function schemaOf<Value>(
  validate: (value: unknown) => SchemaResult<Value> | Promise<SchemaResult<Value>>,
): StandardSchema<Value> {
  return { "~standard": { version: 1, vendor: "test", validate } };
}

function published(network: FakeNetwork): string[] {
  return network.servers.flatMap(({ publishes }) =>
    publishes.flatMap(({ messages }) => messages.map(({ body }) => decodeUtf8(body)))
  );
}

Deno.test("messages are sent in call order, whichever is validated first", async () => {
  const { network, client } = await startClient();
  const checks = new Map<unknown, () => void>();
  const schema = schemaOf<number>((value) => {
    if (value === 3) return { value: 3 };
    return new Promise((resolve) => {
      checks.set(value, () => {
        resolve(value === 2 ? { issues: [{ message: "is two" }] } : { value: value as number });
      });
    });
  });
  const queue = client.queue("orders", { schema });
  const first = queue.publish(1);
  const second = assertRejects(() => queue.publish(2), MessageInvalidError, "is two");
  const others = [queue.publish(3), queue.publishBatch([{ body: 4 }, { body: 3 }])];
  checks.get(4)!();
  checks.get(2)!();
  await runMicrotasks();
  assertEquals(published(network), []);
  checks.get(1)!();
  await Promise.all([first, second, ...others]);
  assertEquals(published(network), ["1", "3", "4", "3"]);
  await client.close();
});

Deno.test("a validation error names the invalid fields, and keeps the schema's issues", async () => {
  const { network, client } = await startClient();
  const issues = [
    { message: "is too long", path: ["items", 0, { key: "unit price" }] },
    { message: "to must be a text", path: ["to"] },
    { message: "is odd" },
    ...Array.from({ length: 4 }, () => ({ message: "is wrong" })),
  ];
  const queue = client.queue("orders", { schema: schemaOf(() => ({ issues })) });
  const error = await assertRejects(() => queue.publish(5 as never), MessageInvalidError);
  assertEquals(
    error.message,
    'Cannot publish a message to queue "orders", because its JSON does not match the schema: ' +
      'items[0]["unit price"]: is too long; to must be a text; is odd; is wrong; is wrong; and 2 more',
  );
  assertEquals(error.issues, issues);
  assertEquals(published(network), []);
  await client.close();
});

Deno.test("a message is redelivered if its schema throws", async () => {
  const { server, client } = await startClient();
  const schema = schemaOf<string>((value) => {
    if (value === "bad") return { issues: [{ message: "is bad" }] };
    if (value === "later") throw new Error("no database");
    return Promise.resolve({ value: `checked ${value}` });
  });
  const consumer = client.queue("orders", { schema }).consume();
  await runMicrotasks();
  const { consumerId, partitionId } = server.requestsOf("attachConsumer")[0]!;
  server.deliver(
    consumerId,
    partitionId,
    ["bad", "later", "good"].map((body, offset) => ({ offset, body })),
  );
  const { value: delivery } = await consumer.next();
  assertEquals([delivery?.offset, delivery?.value], [2, "checked good"]);
  await runMicrotasks();
  assertEquals(
    server.settles.map(({ command: { operation, offsets, reason } }) => ({
      operation,
      offsets,
      reason,
    })),
    [
      {
        operation: SettleOperation.reject,
        offsets: [0],
        reason: "The message does not match the schema: is bad",
      },
      { operation: SettleOperation.nack, offsets: [1], reason: "no database" },
    ],
  );
  await client.close();
});

Deno.test("an invalid schema is rejected", async () => {
  const { client } = await startClient();
  for (const schema of [undefined, null, {}, "object"]) {
    const use = () => client.queue("orders", { schema } as never);
    assertThrows(use, TypeError, "Standard Schema");
  }
  assertThrows(
    () => client.queue("orders", { scheme: {} } as never),
    TypeError,
    "did you mean schema?",
  );
  assertThrows(() => client.queue("orders", "schema" as never), TypeError, "not an object");
  await client.close();
});
