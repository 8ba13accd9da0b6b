import { assertEquals, assertRejects, assertStrictEquals } from "@std/assert";
import type { Client, QueueReport } from "../../../../client/mod.ts";
import { queueSettings } from "../../../../format/settings.ts";
import { Overviews } from "./overview.ts";

/** A fake two-node cluster that reports `queues` and counts requests. */
function setUp() {
  const queues = new Map<string, Partial<QueueReport>>();
  const asked = { reports: 0, statuses: 0 };
  const world = { nowMs: 1_000, countMs: 0, isWorking: true, leader: 1, isConnected: true };
  const client = {
    liveReports: () => ({ next: () => client.queueReports() }),
    async queueReports() {
      asked.reports++;
      world.nowMs += world.countMs;
      await Promise.resolve();
      if (!world.isWorking) throw new Error("There is no leader");
      return [...queues].map(([name, counts]) => {
        const nothing = { ready: 0, leased: 0, delayed: 0, dead: 0, published: 0, acked: 0 };
        const partitions = [{ consumers: 2 }, { consumers: 1 }];
        return {
          name,
          settings: queueSettings({}),
          paused: false,
          ...nothing,
          retrying: 0,
          failedAttempts: 0,
          partitions,
          ...counts,
        };
      });
    },
    cluster: {
      metadata: () =>
        Promise.resolve({
          nodes: [1, 2].map((id) => ({
            id,
            address: `127.0.0.${id}:7400`,
            connected: world.isConnected,
          })),
          shards: [{ id: 0, leader: world.leader, term: 1 }, { id: 1, leader: 1, term: 1 }],
        }),
      nodes: () => Promise.resolve([{ nodeId: 2, state: "leaving", isDrained: true }]),
      nodeStatus(_: undefined, { nodeId }: { nodeId: number }) {
        asked.statuses++;
        if (nodeId === 2) return Promise.reject(new Error("Node 2 is out of reach"));
        const shard = { role: "leader", leader: 1, term: 1, commitIndex: 1, appliedIndex: 1 };
        return Promise.resolve({
          nodeId,
          version: "1.2.3",
          uptimeMs: 1,
          memoryBytes: 2,
          diskFreeBytes: null,
          isDiskLow: true,
          shards: [{ id: 0, ...shard, followers: [] }, { id: 1, ...shard, followers: [] }],
        });
      },
    },
  } as unknown as Client;
  return { overviews: new Overviews(client, () => world.nowMs), queues, asked, world };
}

Deno.test("concurrent callers share one overview and one request", async () => {
  const { overviews, queues, asked } = setUp();
  queues.set("orders", { published: 5, ready: 5, oldestAtMs: 1_000 });
  const [one, other] = await Promise.all([overviews.get(), overviews.get()]);
  assertStrictEquals(one, other);
  assertStrictEquals(await overviews.get(), one);
  assertEquals([asked.reports, asked.statuses], [1, 2]);
  const { consumers, ready, oldestAt } = one.queues.get("orders")!;
  assertEquals([consumers, ready, oldestAt], [2, 5, "1970-01-01T00:00:01.000Z"]);
});

Deno.test("unchanged entries keep their object identity", async () => {
  const { overviews, queues, world } = setUp();
  queues.set("orders", { published: 5 }).set("mails", { published: 1 });
  const first = await overviews.get();
  queues.set("mails", { published: 11 });
  world.nowMs += 2_000;
  const second = await overviews.get(first);
  assertStrictEquals(second.queues.get("orders"), first.queues.get("orders"));
  const { published, rates } = second.queues.get("mails")!;
  assertEquals([published, rates], [11, { published: 5, acked: 0, failed: 0 }]);
  // The queue is idle again.
  world.nowMs += 1_000;
  const third = await overviews.get(second);
  assertEquals(third.queues.get("mails")!.rates.published, 0);
});

Deno.test("slow queue statistics are refreshed less often, while node status stays current", async () => {
  const { overviews, asked, world } = setUp();
  world.countMs = 2_000;
  let overview = await overviews.get();
  world.nowMs += 1_000;
  overview = await overviews.get(overview);
  assertEquals([asked.reports, overview.untilMs - world.nowMs], [2, 3_000]);
  for (let i = 0; i < 3; i++) {
    world.nowMs = overview.untilMs;
    world.isConnected = i > 0;
    const next = await overviews.get(overview);
    assertStrictEquals(next.queues, overview.queues);
    assertEquals([asked.reports, next.nodes[0]!.connected], [2, i > 0]);
    overview = next;
  }
  world.nowMs = overview.untilMs;
  await overviews.get(overview);
  assertEquals(asked.reports, 3);
});

Deno.test("unresponsive nodes, and nodes that deny the user, are listed without details", async () => {
  const { overviews } = setUp();
  const { nodes } = await overviews.get();
  assertEquals(nodes, [
    {
      id: 1,
      address: "127.0.0.1:7400",
      connected: true,
      leads: 2,
      state: "up",
      version: "1.2.3",
      uptimeMs: 1,
      memoryBytes: 2,
      diskFreeBytes: null,
      isDiskLow: true,
    },
    {
      id: 2,
      address: "127.0.0.2:7400",
      connected: true,
      leads: 0,
      state: "no answer",
      membership: "leaving",
      isDrained: true,
    },
  ]);
});

Deno.test("a node that has just disconnected no longer counts as up", async () => {
  const { overviews, world } = setUp();
  await overviews.get();
  world.isConnected = false;
  const [node] = (await overviews.cluster()).nodes;
  assertEquals([node!.connected, node!.state, node!.version], [false, "no answer", undefined]);
});

Deno.test("while shards have no leader, the overview omits queues and identifies those shards", async () => {
  const { overviews, world } = setUp();
  world.isWorking = false;
  world.leader = 0;
  await assertRejects(() => overviews.get(), Error, "There is no leader");
  assertEquals((await overviews.cluster()).shards, { count: 2, leaderless: [0] });
  world.isWorking = true;
  assertEquals((await overviews.get()).queues.size, 0);
});
