import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { messageTimeMsMax, SettleOperation } from "../../lib/wire/mod.ts";
import { startConsumer } from "./_consumer_testing.ts";
import type { Delivery } from "./delivery.ts";
import { reasonOf, stackOf } from "./failure_reason.ts";

/** Returns what the broker receives for this settle. */
async function heard(settle: (delivery: Delivery) => Promise<unknown>) {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 0, body: "x" }]);
  await settle((await consumer.next()).value!);
  await client.close();
  return server.settles.map(({ command }) => [command.delayMs, command.reason])[0];
}

Deno.test("nack() accepts fractional and negative delays", async () => {
  const nackIn = (delayMs: unknown) => heard((one) => one.nack({ delayMs: delayMs as number }));
  assertEquals(await nackIn(1_000 * 0.7003), [701, undefined]);
  assertEquals(await nackIn(-0.5), [0, undefined]);
  assertEquals(await nackIn(-Infinity), [0, undefined]);
  assertEquals(await nackIn(messageTimeMsMax), [messageTimeMsMax, undefined]);
  assertEquals(await nackIn(null), [undefined, undefined]);
});

Deno.test("a settle with an invalid option throws, and leaves the message leased", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [{ offset: 0, body: "x" }]);
  const batch = (await consumer.batches(1).next()).value!;
  const delivery = batch.deliveries[0]!;
  for (const delayMs of [NaN, Infinity, messageTimeMsMax + 1, "5m", 5n, Symbol("x"), {}]) {
    assertThrows(() => delivery.nack({ delayMs } as never), RangeError, "delayMs");
  }
  assertThrows(() => delivery.nack({ delay: 5 } as never), TypeError, "did you mean delayMs?");
  const publish = [{ queue: "orders", body: "x", delay: 5 }];
  await assertRejects(() => batch.release({ checkpoint: 1 } as never), TypeError, "checkpoint");
  await assertRejects(() => delivery.ack({ publish }), TypeError, "did you mean delayMs?");
  assertEquals([server.settles, delivery.isHeld], [[], true]);
  await client.close();
});

Deno.test("nack() and reject() accept any thrown value as the reason", async () => {
  const error = new Error("the mail server is down", { cause: new Error("connection refused") });
  const text = "the mail server is down: connection refused";
  const loose = (value: unknown) => value as never;
  assertEquals(await heard((one) => one.nack({ reason: error, delayMs: 1 })), [1, text]);
  assertEquals(await heard((one) => one.nack(loose(error))), [undefined, text]);
  assertEquals(await heard((one) => one.nack(loose("busy"))), [undefined, "busy"]);
  assertEquals(await heard((one) => one.nack(loose(null))), [undefined, undefined]);
  assertEquals(await heard((one) => one.reject(error)), [undefined, text]);
  assertEquals(await heard((one) => one.reject(null)), [undefined, undefined]);
});

Deno.test("batches accept the same delays and reasons", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [0, 1].map((offset) => ({ offset, body: "x" })));
  const batches = consumer.batches(1);
  await (await batches.next()).value!.nack({ delayMs: 0.2, reason: { code: 7 } });
  await (await batches.next()).value!.reject(new TypeError("no good"));
  assertEquals(server.settles.map(({ command }) => [command.operation, command.reason]), [
    [SettleOperation.nack, '{"code":7}'],
    [SettleOperation.reject, "no good"],
  ]);
  await client.close();
});

Deno.test("every value converts to a useful reason", () => {
  const circular: Record<string, unknown> = {};
  circular.self = circular;
  const endless = new Error("again");
  endless.cause = endless;
  const noAddress = new AggregateError([new Error("refused by a"), new Error("refused by b")]);
  const [first, second] = [new RangeError("query failed"), new TypeError("rollback failed")];
  const disposal = new SuppressedError(second, first, "in disposal");
  const titles = stackOf(disposal, 4_000)!.split("\n").filter((line) => !line.startsWith(" "));
  assertEquals(titles, ["RangeError", "Caused by: TypeError"]);
  const cases: [unknown, string | undefined][] = [
    [undefined, undefined],
    [null, undefined],
    ["", ""],
    [5, "5"],
    [false, "false"],
    [Symbol("why"), "Symbol(why)"],
    [new RangeError(), "RangeError"],
    [new Error("all failed", { cause: noAddress }), "all failed: refused by a; refused by b"],
    [new Error("failed as b failed", { cause: new Error("b failed") }), "failed as b failed"],
    [endless, "again"],
    [{ status: 500, error: new Error("no room") }, '{"status":500,"error":"no room"}'],
    [{ message: "from another realm" }, "from another realm"],
    [disposal, "in disposal: query failed; rollback failed"],
    [new AggregateError([new Error("a"), "b"], "All rejected"), "All rejected: a; b"],
    [new Response(null, { status: 503, statusText: "Busy" }), "HTTP 503 Busy"],
    [Object.assign(new Error(), { code: "ECONNRESET" }), "Error ECONNRESET"],
    [{ code: 42, message: "order 1423" }, "order 1423 (code 42)"],
    [new Error("failed: m", { cause: { code: "23505", message: "m" } }), "failed: m (code 23505)"],
    [Object.assign(new Error("read EIO"), { code: "EIO" }), "read EIO"],
    [new DOMException("Too slow", "TimeoutError"), "Too slow"],
    [new Error("outer: inner", { cause: () => new Error("inner") }), "outer: inner"],
    [{ id: 5n, tags: new Set(["a"]) }, '{"id":"5","tags":["a"]}'],
    [circular, "[object Object]"],
    [{ circular, toString: null }, "an error that cannot be converted to a string"],
    ["ü".repeat(1_000), "ü".repeat(510) + "…"],
    [new Error("🐇".repeat(1_000)), "🐇".repeat(255) + "…"],
  ];
  for (const [value, text] of cases) assertEquals(reasonOf(value), text);
});
