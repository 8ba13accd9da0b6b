import { assert, assertEquals } from "@std/assert";
import { outcomeOf } from "../../lib/runtime/_testing.ts";
import type { ClientRuntime, Clock } from "../../lib/runtime/runtime.ts";
import { sleep } from "../../lib/runtime/waiting.ts";
import { FakeNetwork, startClient } from "../_testing.ts";

function lookupCount({ servers }: FakeNetwork): number {
  return servers.flatMap((server) => server.requestsOf("metadata")).length;
}

/**
 * Connects clients that share an event loop. As in Deno and Node.js, its timers run on time, while
 * completed reads wait in a queue: each takes `load.readMs`. Dials complete `load.connectMs` late.
 */
async function startProcess(count: number) {
  const network = new FakeNetwork(3);
  network.addQueue("orders");
  const { clock, dialer, random } = network.runtime;
  const load = { readMs: 0, connectMs: 0 };
  let busyUntilMs = 0;
  const runtime: ClientRuntime = {
    clock,
    random,
    dialer: {
      async connect(address, signal) {
        const stream = await dialer.connect(address, signal);
        if (load.connectMs > 0) await sleep(clock, load.connectMs, signal);
        const read = async (buffer: Uint8Array) => {
          const count = await stream.read(buffer);
          busyUntilMs = Math.max(busyUntilMs, clock.monotonic()) + load.readMs;
          if (load.readMs > 0) await sleep(clock, busyUntilMs - clock.monotonic());
          return count;
        };
        return { ...stream, read };
      },
    },
  };
  const clients = await Promise.all(
    Array.from({ length: count }, () => network.connect({ runtime })),
  );
  const publishAll = () => Promise.all(clients.map((one) => one.queue("orders").publish("x")));
  await publishAll();
  const close = () => {
    load.readMs = 0;
    return Promise.all(clients.map((client) => client.close()));
  };
  return { network, load, publishAll, close };
}

Deno.test("an overloaded process causes no storm of lookups, reconnects or resends", async () => {
  const { network, load, publishAll, close } = await startProcess(100);
  const [lookups, dials] = [lookupCount(network), network.dials.length];
  // The last responses are read after 8 s, which exceeds the ping timeout.
  load.readMs = 80;
  const outcome = outcomeOf(publishAll());
  await network.clock.advance(8_100);
  assertEquals(outcome.value?.length, 100);
  assertEquals([lookupCount(network), network.dials.length], [lookups, dials]);
  assertEquals(network.servers[0]!.publishes.length, 200);
  await network.clock.advance(10_000);
  await Promise.all([close(), network.clock.advance(10_000)]);
});

Deno.test("an overloaded process fails over with one dial per client and node", async () => {
  const { network, load, publishAll, close } = await startProcess(50);
  // Even the first hello response takes longer than the dial timeout.
  load.readMs = 40;
  network.elect(2);
  network.servers[0]!.stop();
  const outcome = outcomeOf(publishAll());
  await network.clock.advance(20_000);
  assertEquals(network.servers[1]!.publishes.length, 50);
  load.readMs = 0;
  await network.clock.advance(5_000);
  assertEquals(outcome.value?.length, 50);
  assertEquals(network.dials.filter((address) => address === "10.0.0.2:7400").length, 50);
  await Promise.all([close(), network.clock.advance(10_000)]);
});

Deno.test("a process fails over even if its dials complete later than the dial timeout", async () => {
  const { network, load, publishAll, close } = await startProcess(20);
  load.connectMs = 3_000;
  network.elect(2);
  network.servers[0]!.stop();
  const outcome = outcomeOf(publishAll());
  await network.clock.advance(7_000);
  assertEquals(outcome.value?.length, 20);
  assertEquals(network.dials.filter((address) => address === "10.0.0.2:7400").length, 40);
  await close();
});

Deno.test("all clients of a process leave a paused leader without delay", async () => {
  const { network, publishAll, close } = await startProcess(50);
  network.servers[0]!.isPaused = true;
  network.elect(2);
  const outcome = outcomeOf(publishAll());
  await network.clock.advance(550);
  assertEquals(outcome.value?.length, 50);
  await close();
});

Deno.test("a blocked event loop does not count as a silent node", async () => {
  const network = new FakeNetwork(3);
  network.addQueue("orders");
  let blockedMs = 0;
  const clock: Clock = {
    now: () => network.clock.now(),
    monotonic: () => network.clock.monotonic() + blockedMs,
    setTimeout: (callback, ms) => network.clock.setTimeout(callback, ms),
    clearTimeout: (id) => network.clock.clearTimeout(id),
  };
  const client = await network.connect({ runtime: { ...network.runtime, clock } });
  await client.queue("orders").publish("x");
  // A ping is sent, and the sweep after the blocked turn runs before its response is read.
  network.servers[0]!.isPaused = true;
  await network.clock.advance(2_100);
  blockedMs = 6_000;
  await network.clock.advance(100);
  assertEquals([network.dials.length, network.servers[0]!.connections[0]!.isClosed], [1, false]);
  network.servers[0]!.isPaused = false;
  await client.close();
});

Deno.test("lookups back off while a healthy node is slow to confirm", async () => {
  const { network, server, client, queue } = await startClient({ servers: 3 });
  await queue.publish("zero");
  const before = lookupCount(network);
  server.behavior.publish = () => "silence";
  const outcome = outcomeOf(queue.publish("one"));
  await network.clock.advance(20_000);
  const lookups = lookupCount(network) - before;
  assert(lookups <= 14, `${lookups} lookups`);
  server.respond(server.publishes[1]!, server.published(server.publishes[1]!));
  await network.clock.advance(0);
  assertEquals([outcome.value?.offset, server.publishes.length], [1, 2]);
  await client.close();
});
