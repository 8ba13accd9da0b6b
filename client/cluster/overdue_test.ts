import { assertEquals, assertGreater } from "@std/assert";
import { outcomeOf } from "../../lib/runtime/_testing.ts";
import {
  DeliverBuilder,
  ErrorCode,
  FrameParser,
  messageEnd,
  messageStart,
  SettleOperation,
} from "../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../lib/wire/commands/_publish_command.ts";
import { errorReply, type FakeServer, type ReceivedRequest } from "../_server_testing.ts";
import { startClient } from "../_testing.ts";

/** Node 1 leads both shards, and leaves a receive from shard 0 unanswered. */
async function startSlowReceive() {
  const { network, server, servers, client, queue } = await startClient({ servers: 3, shards: 2 });
  for (const one of servers) {
    one.behavior.other = ({ request }) => request.kind === "receive" ? "silence" : undefined;
  }
  const received = outcomeOf(queue.receive());
  await network.clock.advance(100);
  return {
    network,
    server,
    servers,
    received,
    client,
    /** Returns a queue whose only partition is in shard 1. */
    queueInShard1() {
      const queue = network.addQueue("other");
      const partitions = queue.partitions.map((partition) => ({ ...partition, shard: 1 }));
      network.queues.set("other", { ...queue, partitions });
      return client.queue("other");
    },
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

/** A response to a receive, with one message. */
function oneMessage(offset: number) {
  const message = encodePublishCommand({ sessionId: 1, partitionId: 1, baseSequence: 0 }, [{
    body: "x",
  }]);
  const builder = new DeliverBuilder({ shard: 0, term: 1, consumerId: 0, partitionId: 100 });
  builder.add(offset, 1, 1, 1, 0, message, messageStart(message, 0), messageEnd(message, 0));
  let deliveries: Uint8Array = new Uint8Array();
  new FrameParser(({ payload }) => deliveries = payload.slice()).push(builder.finish());
  return { kind: "received", endsAtMs: 1, deliveries } as const;
}

function receivesOf({ requests }: FakeServer): ReceivedRequest[] {
  return requests.filter(({ request }) => request.kind === "receive");
}

for (const isSilent of [false, true]) {
  Deno.test(`a slow receive survives the failover of another awaited shard (silent: ${isSilent})`, async () => {
    await using slow = await startSlowReceive();
    const { server, network: { clock } } = slow;
    outcomeOf(slow.queueInShard1().receive());
    await clock.advance(10);
    server.isPaused = isSilent;
    slow.loseShard(1);
    await clock.advance(1_500);
    assertEquals(slow.receiveCounts(), [2, 1, 0]);

    server.isPaused = false;
    const [kept, abandoned] = receivesOf(server);
    server.respond(abandoned!, errorReply(ErrorCode.leadershipLost, "deposed"));
    server.respond(kept!, oneMessage(7));
    await clock.advance(10);
    assertEquals(slow.received.value?.map(({ offset }) => offset), [7]);
  });
}

Deno.test("the late response to a receive that was repeated after a failover is released", async () => {
  await using slow = await startSlowReceive();
  const { server, servers, network: { clock } } = slow;
  outcomeOf(slow.queueInShard1().receive());
  await clock.advance(10);
  slow.loseShard(1);
  await clock.advance(1_500);
  server.respond(receivesOf(server)[1]!, oneMessage(8));
  await clock.advance(10);
  assertEquals(
    servers[1]!.settles.map(({ command }) => [command.operation, [...command.offsets]]),
    [[SettleOperation.return, [8]]],
  );
});

Deno.test("a publish follows its shard while a receive keeps the old connection open", async () => {
  await using slow = await startSlowReceive();
  const { server, network: { clock } } = slow;
  server.behavior.publish = () => "silence";
  const published = outcomeOf(slow.queueInShard1().publish("x"));
  await clock.advance(10);
  slow.loseShard(1);
  await clock.advance(1_500);
  assertEquals([published.value?.offset, server.connections[0]!.isClosed], [0, false]);
  assertEquals(slow.servers.map(({ publishes }) => publishes.length), [1, 1, 0]);
});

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

Deno.test("a session probes its new leader while the old connection stays open for a receive", async () => {
  await using slow = await startSlowReceive();
  const { server, servers, network: { clock } } = slow;
  server.behavior.other = ({ request: { kind } }) =>
    kind === "receive" || kind === "pingLeader" ? "silence" : undefined;
  let probes = 0;
  servers[1]!.behavior.other = ({ request }) => void (request.kind === "pingLeader" && probes++);
  outcomeOf(slow.queueInShard1().consume({ leaseMs: 1_000 }).next());
  await clock.advance(300);
  slow.loseShard(1);
  await clock.advance(3_000);
  assertEquals(server.connections[0]!.isClosed, false);
  assertEquals(servers[1]!.requestsOf("attachConsumer").length, 1);
  assertGreater(probes, 1);
});
