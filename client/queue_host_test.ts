import { assert, assertEquals, assertNotStrictEquals, assertStrictEquals } from "@std/assert";
import { startClient } from "./_testing.ts";
import { clientLimits } from "./common/options.ts";
import { hostOf } from "./internal.ts";

Deno.test("messages from one turn are batched in order, whichever queue handle publishes them", async () => {
  const { server, client, queue } = await startClient();
  await queue.publish("first");
  const bodies = ["a", "b", "c", "d"];
  await Promise.all(bodies.map((body) => client.queue("orders").publish(body)));
  assertEquals(server.publishes.map(({ bodies }) => bodies), [["first"], bodies]);
  await client.close();
});

Deno.test("what a client keeps for a queue is charged, and expires unless it is used", async () => {
  const { client } = await startClient();
  const host = hostOf(client);
  const expire = (turn: number) => host.core.tables.sweep(turn * clientLimits.queueRowIdleMs);
  await host.core.queues.find("orders");
  const cachedBytes = host.bytes;
  const [used, unused] = [host.leases("used"), host.leases("unused")];
  assert(host.bytes > cachedBytes);
  for (const turn of [2, 4]) {
    expire(turn);
    assertStrictEquals(host.leases("used"), used);
  }
  assertEquals(host.core.queues.sizes, [0, 0]);
  assertNotStrictEquals(host.leases("unused"), unused);
  host.trim();
  assertEquals(host.bytes, 0);
  await client.close();
});

Deno.test("a client's sweep expires the rows of unused queues", async () => {
  const { network, client } = await startClient();
  const { queues } = hostOf(client).core;
  await queues.find("orders");
  await network.clock.advance(2 * clientLimits.queueRowIdleMs + 1_000);
  assertEquals(queues.sizes, [0, 0]);
  await client.close();
});

Deno.test("a client keeps the receivers of a limited number of queues", async () => {
  const { client } = await startClient();
  const host = hostOf(client);
  for (let i = 0; i < clientLimits.queueRowsMax + 5; i++) host.leases(`reply-${i}`);
  assertEquals(host.core.tables.rowCount, clientLimits.queueRowsMax);
  await client.close();
});

Deno.test("a client that drops sequence numbers continues in a new session", async () => {
  const { network, server, client, queue } = await startClient();
  const host = hostOf(client);
  const publish = async () => {
    await queue.publish("order");
    host.trim();
    const { sessionId, baseSequence } = server.publishes.at(-1)!.command;
    return [sessionId, baseSequence];
  };
  assertEquals([await publish(), await publish()], [[1_001, 0], [1_001, 1]]);
  network.addQueue("replies", clientLimits.savedSequencesMax);
  await client.queue("replies").publish("reply");
  host.trim();
  assertEquals([await publish(), await publish()], [[1_002, 0], [1_002, 1]]);
  await network.clock.advance(200);
  assertEquals(server.requestsOf("closeSession").map(({ sessionId }) => sessionId), [1_001]);
  await client.close();
});

Deno.test("a queue stays cached and charged while it has a publisher", async () => {
  const { network, client } = await startClient();
  const host = hostOf(client);
  network.addQueue("wide", 4);
  const queue = client.queue("wide");
  await queue.publish("first");
  const { bytes } = host;
  for (const turn of [2, 4, 6]) {
    host.core.tables.sweep(turn * clientLimits.queueRowIdleMs);
    await queue.publish("next");
    await network.clock.advance(2_000);
  }
  assertEquals([host.core.queues.sizes, host.bytes], [[1, 4], bytes]);
  await client.close();
});
