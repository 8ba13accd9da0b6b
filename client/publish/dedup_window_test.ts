/** How the client sends messages with a deduplication window, and handles the responses. */
import { assertEquals, assertRejects } from "@std/assert";
import { type Duplicate, ErrorCode, type Published, uniqueForMsMax } from "../../lib/wire/mod.ts";
import { startClient } from "../_testing.ts";
import type { MessageProperties } from "./message_properties.ts";

Deno.test("publish() and publishBatch() send the deduplication window", async () => {
  const { server, client, queue } = await startClient();
  await Promise.all([
    queue.publish("a", { unique: "u", uniqueForMs: 300_000, uniqueDigest: "d" }),
    queue.publishBatch([{ body: "b" }, { body: "c", key: "k", unique: "u", uniqueForMs: 1 }]),
    queue.publish("d", { unique: "u", uniqueUntil: "delivery" }),
  ]);
  const [{ command, messages }] = server.publishes as [typeof server.publishes[0]];
  const told = [0, 1, 2, 3].map((at) => command.details!.at(at))
    .map((
      { uniqueForMs, uniqueUntil, uniqueDigest },
    ) => [uniqueForMs ?? uniqueUntil, uniqueDigest]);
  assertEquals(told, [
    [300_000, "d"],
    [undefined, undefined],
    [1, undefined],
    ["delivery", undefined],
  ]);
  const asked = [{ unique: "u" }, {}, { unique: "u" }, { unique: "u" }];
  assertEquals(messages.map(({ options }) => options), asked);
  await client.close();
});

Deno.test("an invalid or unsupported deduplication window is rejected immediately", async () => {
  const { server, client, queue } = await startClient();
  const time = { unique: "u", uniqueForMs: 1_000 };
  const bad: [MessageProperties, typeof TypeError | typeof RangeError, string][] = [
    [{ uniqueForMs: 1 }, TypeError, "requires a deduplication key (unique)"],
    [{ unique: "u", uniqueDigest: "d" }, TypeError, "requires uniqueForMs"],
    [{ unique: "u", uniqueForMs: 0 }, RangeError, "but is 0"],
    [{ unique: "u", uniqueForMs: uniqueForMsMax + 1 }, RangeError, "uniqueForMs"],
    [{ ...time, uniqueDigest: "d".repeat(65) }, RangeError, "current length is 65"],
    [{ ...time, uniqueDigest: 5 as unknown as string }, TypeError, "number"],
    [{ uniqueUntil: "delivery" }, TypeError, "requires a deduplication key (unique)"],
    [{ ...time, uniqueUntil: "delivery" }, TypeError, "both uniqueUntil and uniqueForMs"],
    [{ unique: "u", uniqueUntil: "ack" as "delivery" }, TypeError, 'it must be "delivery"'],
  ];
  for (const [properties, type, text] of bad) {
    await assertRejects(() => queue.publish("x", properties), type, text);
  }
  const producer = await queue.producer("p");
  await assertRejects(() => producer.publish("x", time), TypeError, "as a named producer");
  const short = { unique: "u", uniqueUntil: "delivery" } as const;
  await assertRejects(() => producer.publish("x", short), TypeError, "using uniqueUntil");
  await assertRejects(() => queue.schedules.add({ everyMs: 1_000, ...time }), TypeError);
  assertEquals(server.publishes, []);
  await client.close();
});

Deno.test("a duplicate gets the first receipt, and a rejected message fails alone", async () => {
  const { server, client, queue } = await startClient();
  const none = { offset: 0, index: 0, term: 0 };
  const repeats: Duplicate[] = [
    { position: 0, offset: 77, index: 50, term: 2, partition: 4 },
    { position: 1, ...none, refusal: "uniqueConflict" },
    { position: 2, ...none, refusal: "limitReached" },
  ];
  server.behavior.publish = (received) => {
    return { ...server.published(received) as Published & { kind: "published" }, repeats };
  };
  const time = { unique: "u", uniqueForMs: 1_000 };
  const results = await Promise.allSettled([
    ...["a", "b", "c"].map((body) => queue.publish(body, time)),
    queue.publish("d"),
  ]);
  const [first, conflict, full, plain] = results.map((one) =>
    one.status === "fulfilled"
      ? { ...one.value, index: one.value.duplicate ? one.value.index : 0 }
      : [one.reason.code, one.reason.maybeApplied]
  );
  assertEquals(first, {
    id: "orders/4/77",
    partition: 4,
    offset: 77,
    term: 2,
    index: 50,
    duplicate: true,
  });
  assertEquals(conflict, [ErrorCode.uniqueConflict, false]);
  assertEquals(full, [ErrorCode.limitReached, false]);
  assertEquals(plain, {
    id: "orders/0/3",
    partition: 0,
    offset: 3,
    term: 3,
    index: 0,
    duplicate: false,
  });
  await client.close();
});
