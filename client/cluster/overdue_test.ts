import { assertEquals } from "@std/assert";
import { outcomeOf } from "../../lib/runtime/_testing.ts";
import { startClient } from "../_testing.ts";

/** Node 1 leads both shards, and leaves a receive from shard 0 unanswered. */
async function startSlowReceive() {
  const { network, server, servers, client, queue } = await startClient({ servers: 3, shards: 2 });
  for (const one of servers) {
    one.behavior.other = ({ request }) => request.kind === "receive" ? "silence" : undefined;
  }
  outcomeOf(queue.receive());
  await network.clock.advance(100);
  return {
    network,
    server,
    client,
    loseShard(shard: number) {
      network.term++;
      network.leaders[shard] = 2;
    },
    receiveCounts: () => servers.map((one) => one.requestsOf("receive").length),
    async [Symbol.asyncDispose]() {
      await Promise.all([client.close(), network.clock.advance(60_000)]);
    },
  };
}

for (const isSilent of [false, true]) {
  Deno.test(`a slow receive survives its node's loss of another shard (silent: ${isSilent})`, async () => {
    await using slow = await startSlowReceive();
    slow.server.isPaused = isSilent;
    slow.loseShard(1);
    await slow.network.clock.advance(4_000);
    assertEquals(slow.server.connections.map(({ isClosed }) => isClosed), [false]);
    assertEquals(slow.receiveCounts(), [1, 0, 0]);
  });
}

Deno.test("a slow receive is repeated at the new leader of its shard", async () => {
  await using slow = await startSlowReceive();
  slow.loseShard(0);
  await slow.network.clock.advance(500);
  assertEquals(slow.receiveCounts(), [1, 1, 0]);
});

Deno.test("a slow receive follows its shard when its node loses one shard after another", async () => {
  await using slow = await startSlowReceive();
  slow.loseShard(1);
  await slow.network.clock.advance(500);
  slow.loseShard(0);
  await slow.network.clock.advance(1_000);
  assertEquals(slow.receiveCounts(), [1, 1, 0]);
});

Deno.test("a slow receive follows its shard when another lookup has found the new leader", async () => {
  await using slow = await startSlowReceive();
  slow.loseShard(0);
  await slow.client.cluster.metadata();
  await slow.network.clock.advance(1_500);
  assertEquals(slow.receiveCounts(), [1, 1, 0]);
});

Deno.test("an idle client leaves a frozen node that has lost any shard", async () => {
  const { network, server, client, queue } = await startClient({ servers: 3, shards: 2 });
  await queue.publish("x");
  server.isPaused = true;
  network.term++;
  network.leaders[1] = 2;
  await network.clock.advance(3_000);
  assertEquals(server.connections[0]!.isClosed, true);
  server.isPaused = false;
  await client.close();
});
