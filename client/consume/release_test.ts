import { assertEquals, assertInstanceOf } from "@std/assert";
import { ErrorCode, SettleOperation } from "../../lib/wire/mod.ts";
import { captureWarnings } from "../_testing.ts";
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

Deno.test("release() requeues a message with a delay and a reason, and never throws", async () => {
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
  const told = await captureWarnings(() => c.release({ delayMs: NaN }).then(() => {}));
  assertEquals(told.length, 1);
  const release = SettleOperation.return;
  assertEquals(wordsOf(server.settles), [
    [release, [0], 5_000, "too many requests"],
    [release, [1], undefined, undefined],
    [release, [2], 1_000, undefined],
  ]);
  d.nackOnLoopExit();
  await client.close();
  assertEquals((await a.release()).failure === undefined, false, "the client is closed");
});

Deno.test("with an older node, a release becomes a nack with the same delay", async () => {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.deliver(ids[0]!, 100, [0, 1].map((offset) => ({ offset, body: "x" })));
  const told = { code: ErrorCode.unknownRequest, name: "", message: "", maybeApplied: false };
  const { settle } = server.behavior;
  loseLeases(server, []);
  const { settle: answer } = server.behavior;
  server.behavior.settle = (received) =>
    received.command.operation === SettleOperation.return
      ? { kind: "error", ...told }
      : answer!(received);
  const released = [
    (await consumer.next()).value!.release({ delayMs: 300 }),
    (await consumer.next()).value!.release(),
  ];
  await network.clock.advance(1_000);
  assertEquals((await Promise.all(released)).map(({ failure }) => failure), [undefined, undefined]);
  assertEquals(wordsOf(server.settles.slice(2)), [
    [SettleOperation.nack, [0], 300, undefined],
    [SettleOperation.nack, [1], 0, undefined],
  ]);
  server.behavior.settle = settle!;
  await client.close();
});
