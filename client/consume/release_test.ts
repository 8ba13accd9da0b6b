import { assertEquals, assertInstanceOf, assertThrows } from "@std/assert";
import { SettleOperation } from "../../lib/wire/mod.ts";
import { LeaseExpiredError } from "../common/errors.ts";
import { loseLeases, startConsumer } from "./_consumer_testing.ts";

/** Summarizes the settle commands that the broker received. */
function wordsOf(settles: readonly { readonly command: object }[]) {
  return settles.map(({ command }) => {
    const { operation, offsets, delayMs, reason } = command as {
      operation: SettleOperation;
      offsets: number[];
      delayMs?: number;
      reason?: string;
    };
    return [operation, offsets, delayMs, reason];
  });
}

Deno.test("release() requeues a message with a delay and a reason, and throws only for invalid options", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [0, 1, 2, 3].map((offset) => ({ offset, body: "x" })));
  const [a, b, c, d] = [
    (await consumer.next()).value!,
    (await consumer.next()).value!,
    (await consumer.next()).value!,
    (await consumer.next()).value!,
  ];
  loseLeases(server, [1]);
  const results = await Promise.all([
    a.release({ delayMs: 4_999.2, reason: new Error("too many requests") }),
    b.release(),
  ]);
  assertEquals(results.map(({ offset, index }) => [offset, index]), [[0, 9], [1, 0]]);
  assertInstanceOf(results[1]!.failure, LeaseExpiredError);
  assertThrows(() => c.release({ delayMs: NaN }), RangeError, "but is NaN");
  const release = SettleOperation.return;
  assertEquals(wordsOf(server.settles), [
    [release, [0], 5_000, "too many requests"],
    [release, [1], undefined, undefined],
  ]);
  d.nackOnLoopExit();
  await client.close();
  assertEquals((await a.release()).failure === undefined, false, "the client is closed");
});
