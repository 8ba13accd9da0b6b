import { assertEquals, assertInstanceOf, assertStrictEquals } from "@std/assert";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { runMicrotasks } from "../../lib/runtime/_testing.ts";
import { errorReply, type ReceivedRequest } from "../_server_testing.ts";
import { captureWarnings, startClient } from "../_testing.ts";
import { coreOf } from "../client.ts";
import { hasCode, QueueNotFoundError } from "../common/errors.ts";
import { clientLimits } from "../common/options.ts";
import { forgetWarnings } from "../common/warnings.ts";
import { QueueWatch, type QueueWatchOptions } from "./queue_watch.ts";

const { recreateWaitMs } = clientLimits;

/** Starts a watch on a fake broker, whose queue "orders" has id 1 and one partition. */
async function startWatch(options: Partial<QueueWatchOptions> = {}, name = "orders") {
  const { network, server, client } = await startClient();
  const core = coreOf(client);
  /** The id and the partition count of each result. */
  const found: [number, number][] = [];
  const errors: unknown[] = [];
  const watch = new QueueWatch(core, name, {
    found: ({ id, partitions }) => found.push([id, partitions.length]),
    failed: (error) => errors.push(error),
    ...options,
  });
  watch.refresh();
  await runMicrotasks();
  const { findQueue } = server.behavior;
  return {
    network,
    clock: network.clock,
    server,
    client,
    watch,
    found,
    errors,
    lookups: () => server.requestsOf("findQueue").length,
    /** Deletes the queue, and reports that as an owner of the watch does. */
    deleteQueue() {
      const error = new QueueNotFoundError(name);
      network.queues.delete(name);
      core.queues.evict(name);
      watch.deleted(error);
      return error;
    },
    /** Fails lookups until the returned function is called. */
    failLookups() {
      server.behavior.findQueue = () => errorReply(ErrorCode.invalidArgument, "not now");
      return () => void (server.behavior.findQueue = findQueue);
    },
    /** Withholds the responses to lookups until the returned function is called. */
    holdLookups() {
      const held: ReceivedRequest[] = [];
      server.behavior.findQueue = (received) => (held.push(received), "silence");
      return async () => {
        server.behavior.findQueue = findQueue;
        for (const received of held) server.respond(received, findQueue(received));
        await runMicrotasks();
      };
    },
    async [Symbol.asyncDispose]() {
      await client.close();
      assertEquals(network.clock.timerCount, 0);
    },
  };
}

Deno.test("a watch fails at once if its queue is missing at the start, unless it may create it", async () => {
  await using strict = await startWatch({ ifDeleted: "create" }, "new");
  assertInstanceOf(strict.errors[0], QueueNotFoundError);
  assertEquals(strict.found, []);
  await using creating = await startWatch({ create: true }, "new");
  assertEquals([creating.found, creating.errors], [[[2, 1]], []]);
});

Deno.test("concurrent refreshes of a watch share one lookup", async () => {
  await using rig = await startWatch();
  rig.network.moveQueue("orders", 1);
  rig.watch.refresh();
  rig.watch.refresh();
  await runMicrotasks();
  assertEquals([rig.lookups(), rig.found.length], [2, 2]);
  assertEquals(rig.watch.info?.partitions[0]?.shard, 1);
});

Deno.test("a watch retries a failed refresh only as its policy says", async () => {
  let delayMs: number | undefined = 700;
  await using rig = await startWatch({ retryDelayMs: () => delayMs });
  rig.failLookups();
  rig.watch.refresh();
  await rig.clock.advance(699);
  assertEquals([rig.lookups(), rig.errors], [2, []]);
  delayMs = undefined;
  await rig.clock.advance(1);
  assertEquals(rig.errors.map((error) => hasCode(error, ErrorCode.invalidArgument)), [true]);
  rig.watch.grown(2);
  await rig.clock.advance(1_000);
  assertEquals(rig.lookups(), 3);
});

Deno.test("a watch looks for announced partitions until the catalog has them", async () => {
  await using rig = await startWatch();
  const repair = rig.failLookups();
  rig.watch.grown(3);
  rig.watch.grown(3);
  rig.watch.grown(2);
  await runMicrotasks();
  assertEquals([rig.lookups(), rig.watch.partitionCount], [2, 3]);
  repair();
  rig.network.growQueue("orders", 2);
  await rig.clock.advance(500);
  assertEquals(rig.watch.partitionCount, 3);
  rig.network.growQueue("orders", 3);
  await rig.clock.advance(2_000);
  assertEquals([rig.found, rig.errors], [[[1, 1], [1, 2], [1, 3]], []]);
});

Deno.test("a watch does not miss a growth that is announced during the lookup for another", async () => {
  await using rig = await startWatch();
  rig.network.growQueue("orders", 2);
  const answer = rig.server.behavior.findQueue;
  rig.server.behavior.findQueue = (received) => {
    const reply = answer(received);
    rig.network.growQueue("orders", 3);
    rig.watch.grown(3);
    return reply;
  };
  rig.watch.grown(2);
  await runMicrotasks();
  assertEquals(rig.found, [[1, 1], [1, 2], [1, 3]]);
});

for (const state of ["deleted", "re-created"]) {
  Deno.test(`a watch stops looking for partitions of a queue that is ${state}`, async () => {
    await using rig = await startWatch();
    rig.network.queues.delete("orders");
    if (state === "re-created") rig.network.addQueue("orders", 2);
    rig.watch.grown(2);
    await rig.clock.advance(3_000);
    assertEquals([rig.lookups(), rig.found, rig.errors], [2, [[1, 1]], []]);
  });
}

Deno.test("a watch does not expect the partitions of a deleted queue in its successor", async () => {
  await using rig = await startWatch({ ifDeleted: "create" });
  rig.watch.grown(2);
  await runMicrotasks();
  rig.deleteQueue();
  await rig.clock.advance(1_000);
  const lookups = rig.lookups();
  await rig.clock.advance(5_000);
  assertEquals([rig.watch.info?.id, rig.lookups()], [2, lookups]);
});

Deno.test("a watch follows a queue that is re-created in time, and its growth", async () => {
  await using rig = await startWatch();
  rig.network.growQueue("orders", 4);
  rig.watch.grown(4);
  await runMicrotasks();
  rig.deleteQueue();
  await rig.clock.advance(recreateWaitMs - 1);
  rig.network.addQueue("orders");
  await rig.clock.advance(1);
  rig.network.growQueue("orders", 2);
  rig.watch.grown(2);
  await runMicrotasks();
  assertEquals([rig.found, rig.errors], [[[1, 1], [1, 4], [2, 1], [2, 2]], []]);
});

Deno.test("a watch fails with the reported error if its queue stays deleted", async () => {
  await using rig = await startWatch({ create: true });
  const error = rig.deleteQueue();
  await rig.clock.advance(recreateWaitMs - 1);
  assertEquals(rig.errors, []);
  await rig.clock.advance(2_000);
  assertEquals(rig.errors.length, 1);
  assertStrictEquals(rig.errors[0], error);
});

Deno.test("a refresh that finds its queue deleted after an outage still waits for it", async () => {
  await using rig = await startWatch({ retryDelayMs: () => 500 });
  const repair = rig.failLookups();
  rig.watch.refresh();
  await rig.clock.advance(2 * recreateWaitMs);
  rig.network.queues.delete("orders");
  repair();
  await rig.clock.advance(recreateWaitMs);
  assertEquals(rig.errors, []);
  await rig.clock.advance(500);
  assertInstanceOf(rig.errors[0], QueueNotFoundError);
});

Deno.test('a watch with the policy "create" creates a deleted queue at once', async () => {
  await using rig = await startWatch({ ifDeleted: "create" });
  rig.deleteQueue();
  await runMicrotasks();
  assertEquals(rig.found, [[1, 1], [2, 1]]);
});

Deno.test('a watch with the policy "wait" warns once, and never creates a deleted queue', async () => {
  forgetWarnings();
  await using rig = await startWatch({ create: true, ifDeleted: "wait" });
  rig.deleteQueue();
  const warnings = await captureWarnings(() => rig.clock.advance(2 * recreateWaitMs));
  assertEquals([warnings.length, rig.network.queues.size], [1, 0]);
  rig.network.addQueue("orders");
  await rig.clock.advance(250);
  assertEquals([rig.found, rig.errors], [[[1, 1], [2, 1]], []]);
});

for (const event of ["refresh", "growth", "deletion"]) {
  Deno.test(`a watch that is stopped during the lookup for a ${event} reports nothing`, async () => {
    await using rig = await startWatch();
    const respond = rig.holdLookups();
    rig.network.growQueue("orders", 2);
    if (event === "refresh") rig.watch.refresh();
    else if (event === "growth") rig.watch.grown(3);
    else rig.deleteQueue();
    await runMicrotasks();
    rig.watch.stop();
    await respond();
    await rig.clock.advance(2 * recreateWaitMs);
    assertEquals([rig.lookups(), rig.found, rig.errors], [2, [[1, 1]], []]);
  });
}

Deno.test("closing the client ends the retries of a watch", async () => {
  await using rig = await startWatch({ ifDeleted: "wait" });
  rig.watch.grown(2);
  await runMicrotasks();
  rig.deleteQueue();
  await runMicrotasks();
  await rig.client.close();
  await runMicrotasks();
  assertEquals([rig.clock.timerCount, rig.errors], [0, []]);
});
