import { assertEquals, assertRejects } from "@std/assert";
import { SettleOperation } from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { startConsumer } from "./_consumer_testing.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { captureWarnings } from "../_testing.ts";
import type { FakeServer } from "../_server_testing.ts";
import type { Consumer } from "./consumer.ts";
import { BatchSettleError, type ConsumerBatch } from "./consumer_batch.ts";
import type { Delivery } from "./delivery.ts";
import { LeaseExpiredError } from "../common/errors.ts";

/** The offsets that the client has nacked. */
function failed(server: FakeServer): number[] {
  return server.settles.filter(({ command }) => command.operation === SettleOperation.nack)
    .flatMap(({ command }) => [...command.offsets]);
}

/** Starts a consumer that has received messages with these offsets. */
async function startWith(offsets: readonly number[], options = {}) {
  const started = await startConsumer(1, options);
  const { server, ids } = started;
  server.deliver(ids[0]!, 100, offsets.map((offset) => ({ offset, body: "x" })));
  await runMicrotasks();
  return started;
}

const broken = new Error("no such address");

Deno.test("an error that exits a loop fails only the current message", async () => {
  const { server, client, consumer } = await startWith([1, 2, 3]);
  await assertRejects(async () => {
    for await (const delivery of consumer) {
      if (delivery.offset === 2) throw broken;
      await delivery.ack();
    }
  }, "no such address");
  assertEquals(failed(server), [2]);
  const { command } = server.settles.at(-1)!;
  assertEquals(
    [command.delayMs, command.reason],
    [undefined, "the consume loop exited before the message was settled, probably on an error"],
  );
  // The nack is sent before the consumer releases the rest.
  assertEquals(server.requests.at(-1)!.request.kind, "detachConsumer");
  await client.close();
});

Deno.test("break and return fail the current message like an error, unless it is settled", async () => {
  const leave = async (work: (delivery: Delivery) => unknown, how: "break" | "return") => {
    const { server, client, consumer } = await startWith([1, 2]);
    await (async () => {
      for await (const delivery of consumer) {
        await work(delivery);
        if (how === "return") return;
        break;
      }
    })();
    await client.close();
    return server.settles.map(({ command }) => [command.operation, ...command.offsets]);
  };
  const { ack, nack, reject } = SettleOperation;
  assertEquals(await leave(() => {}, "break"), [[nack, 1]]);
  assertEquals(await leave(() => {}, "return"), [[nack, 1]]);
  assertEquals(await leave((delivery) => delivery.ack(), "return"), [[ack, 1]]);
  assertEquals(await leave((delivery) => void delivery.ack(), "break"), [[ack, 1]]);
  assertEquals(await leave((delivery) => delivery.reject(), "break"), [[reject, 1]]);
  assertEquals(await leave((delivery) => delivery.nack(), "break"), [[nack, 1]]);
});

Deno.test("a message whose ack cannot publish fails when its loop exits", async () => {
  const { network, server, client, consumer } = await startWith([1]);
  const body = new Uint8Array(network.messageBytesMax + 1);
  await assertRejects(async () => {
    for await (const delivery of consumer) {
      await delivery.ack({ publish: [{ queue: "results", body }] });
    }
  });
  assertEquals(failed(server), [1]);
  await client.close();
});

Deno.test("with several loops, only the one that exits fails its message", async () => {
  const { server, client, consumer } = await startWith([1, 2, 3, 4]);
  const [first, others] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const work = async () => {
    for await (const delivery of consumer) {
      if (delivery.offset > 1) await others.promise;
      else await first.promise;
      await delivery.ack();
    }
  };
  const loops = [outcomeOf(work()), outcomeOf(work()), outcomeOf(work())];
  await runMicrotasks();
  first.reject(broken);
  await runMicrotasks();
  others.resolve();
  await runMicrotasks();
  assertEquals(failed(server), [1]);
  assertEquals(loops[0]!.error as unknown, broken);
  for (const { error } of loops.slice(1)) {
    assertEquals(error instanceof LeaseExpiredError, true);
    assertEquals(error!.message.includes("exiting a consume loop closed its consumer"), true);
  }
  await client.close();
});

Deno.test("after stop() or close(), leaving a loop fails no message", async () => {
  for (const end of ["stop", "close"] as const) {
    const { server, client, consumer } = await startWith([1, 2]);
    await assertRejects(async () => {
      for await (const _ of consumer) {
        void consumer[end]();
        throw broken;
      }
    }, "no such address");
    assertEquals([end, failed(server)], [end, []]);
    await client.close();
  }
});

Deno.test("one loop of a draining consumer ends normally while another fails its message", async () => {
  const { server, client, consumer, ids } = await startWith([1], { drain: true });
  const goesOn = Promise.withResolvers<void>();
  const failing = outcomeOf((async () => {
    for await (const _ of consumer) {
      await goesOn.promise;
      throw broken;
    }
  })());
  await runMicrotasks();
  server.drained(ids[0]!, 100);
  assertEquals(await Array.fromAsync(consumer), []);
  goesOn.resolve();
  await runMicrotasks();
  assertEquals([failing.error as unknown, failed(server)], [broken, [1]]);
  await client.close();
});

Deno.test("leaving an await using block fails its own message, not the message of a loop", async () => {
  const { server, client, consumer } = await startWith([1, 2, 3]);
  const loop = consumer[Symbol.asyncIterator]();
  await assertRejects(async () => {
    await using own = consumer;
    await loop.next();
    await own.next();
    throw broken;
  }, "no such address");
  assertEquals(failed(server), [2]);
  await client.close();
});

Deno.test("leaving a loop of batches fails the unsettled messages of the current batch", async () => {
  const { server, client, consumer } = await startWith([1, 2, 3, 4, 5]);
  await assertRejects(async () => {
    for await (const batch of consumer.batches(3)) {
      await batch.deliveries[1]!.ack();
      throw broken;
    }
  }, "no such address");
  assertEquals(failed(server), [1, 3]);
  await client.close();
});

Deno.test("acking a batch after its loop has exited reports an error", async () => {
  const { client, consumer } = await startWith([1, 2]);
  let late: ConsumerBatch | undefined;
  for await (const batch of consumer.batches(2)) {
    late = batch;
    break;
  }
  const { failures } = await assertRejects(() => late!.ack(), BatchSettleError);
  assertEquals([...failures.keys()].map(({ offset }) => offset), [1, 2]);
  await client.close();
});

Deno.test("leaving a loop of batches fails nothing after the batch is settled or the next one is requested", async () => {
  const { server, client, consumer, ids } = await startWith([1, 2]);
  for await (const batch of consumer.batches(3)) {
    void batch.ack();
    break;
  }
  assertEquals(server.settles.map(({ command }) => command.operation), [SettleOperation.ack]);
  const controller = new AbortController();
  const other = client.queue("orders").consume({ signal: controller.signal });
  await runMicrotasks();
  const { consumerId } = server.requestsOf("attachConsumer").at(-1)!;
  server.deliver(consumerId, 100, [{ offset: 3, body: "x" }]);
  const loop = outcomeOf((async () => {
    for await (const _ of other.batches(3)) { /* Neither acked nor left. */ }
  })());
  await runMicrotasks();
  controller.abort(broken);
  await runMicrotasks();
  assertEquals([ids.length, loop.error as unknown, failed(server)], [1, broken, []]);
  await client.close();
});

Deno.test("a message on its last attempt is delivered in its own batch", async () => {
  const { server, client, consumer, ids } = await startConsumer();
  // The queue allows ten attempts.
  const counts = [10, 1, 9, 11, 1, 10];
  server.deliver(
    ids[0]!,
    100,
    counts.map((deliveryCount, offset) => ({ offset, body: "x", deliveryCount })),
  );
  await runMicrotasks();
  const batches: number[][] = [];
  for await (const batch of consumer.batches(100)) {
    batches.push([...batch].map(({ offset }) => offset));
    await batch.ack();
    if (batches.flat().length === counts.length) break;
  }
  assertEquals(batches, [[0], [1, 2], [3], [4], [5]]);
  await client.close();
});

Deno.test("an ack after the consumer has ended reports why it ended", async () => {
  const ends: [string, (consumer: Consumer, controller: AbortController) => unknown][] = [
    ["its consumer's signal was aborted", (_consumer, controller) => controller.abort(broken)],
    ["its consumer was closed", (consumer) => consumer.close()],
    ["exiting a consume loop closed its consumer", (consumer) => consumer.return()],
  ];
  for (const [why, end] of ends) {
    const controller = new AbortController();
    const { client, consumer } = await startWith([1], { signal: controller.signal });
    const { value: delivery } = await consumer[Symbol.asyncIterator]().next();
    await end(consumer, controller);
    await assertRejects(() => delivery!.ack(), LeaseExpiredError, why);
    await client.close();
  }
});

Deno.test("leaving a loop does not dead-letter a message on its first delivery", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const warnings = await captureWarnings(async () => {
    for (const name of ["single", "batches"]) {
      await client.createQueue(name, { maxDeliveries: 1 });
      const queue = client.queue(name);
      await queue.publishBatch([{ body: "a" }, { body: "b" }]);
      const consumer = queue.consume();
      for await (const _ of name === "single" ? consumer : consumer.batches(2)) break;
      assertEquals([name, (await queue.info()).ready], [name, 2]);
    }
  });
  assertEquals(warnings.length, 1);
});
