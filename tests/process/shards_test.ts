/**
 * A cluster of real processes adds shards and moves queues under load while nodes are killed.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { processTest } from "./process_test_case.ts";
import { steadyLoad, Workload } from "./workload.ts";

processTest(
  "a cluster adds shards under load while nodes are killed in turn",
  { serveArguments: ["--shards=1"] },
  async (test) => {
    const connect = (name: string) => test.connect(name);
    const nemesis = await test.nemesis();
    const operator = await test.connect("operator", { requestTimeoutMs: 60_000 });
    await using work = await Workload.start(connect, steadyLoad);
    await work.progressed(200);
    for (const [i, node] of test.cluster.nodes.entries()) {
      const adding = operator.cluster.edit({ shards: 2 + 2 * i });
      await nemesis.killAndRestart(node, () => work.progressed(200));
      await adding;
    }
    const { partitions } = await operator.createQueue("spread", { partitions: 6 });
    assertEquals(partitions.map(({ shard }) => shard).sort(), [0, 1, 2, 3, 4, 5]);
    for (let i = 0; i < 50; i++) await operator.queue("spread").publish(`${i}`, { key: `${i}` });
    await work.finish();
    console.log(work.history.summary());
    assertEquals(work.history.check(), []);
    // Every node is a voter in every shard, and has the same state.
    await test.shell.until("the cluster is healthy", "flowmq cluster status");
    await test.shell.output("flowmq verify");
  },
);

processTest(
  "a busy queue moves between shards while nodes are killed in turn",
  { serveArguments: ["--shards=3"] },
  async (test) => {
    const nemesis = await test.nemesis();
    const operator = await test.connect("operator", { requestTimeoutMs: 60_000 });
    await using work = await Workload.start((name) => test.connect(name), steadyLoad);
    await work.progressed(200);
    const queue = operator.queue("work");
    const shardOf = async () => (await queue.info()).partitions[0]!.shard;
    for (const node of test.cluster.nodes) {
      const goal = (await shardOf() + 1) % 3;
      const moving = queue.move({ shards: [goal] });
      await nemesis.killAndRestart(node, () => work.progressed(200));
      await moving;
      assertEquals(await shardOf(), goal);
    }
    await work.finish();
    console.log(work.history.summary());
    assertEquals(work.history.check(), []);
    await test.shell.output("flowmq verify");
  },
);
