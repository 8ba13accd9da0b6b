/** An exception in the state machine of a shard that runs in its own thread. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { FlowMQError } from "../../../client/mod.ts";
import { ErrorCode } from "../../../lib/wire/mod.ts";
import { plantCommandBug } from "../../cluster/planted_bug.ts";
import { ScenarioHarness } from "./harness.ts";

for (const seed of [1, 2, 3]) {
  Deno.test(`a shard in another thread halts alone, and stays halted after a crash (seed ${seed})`, async () => {
    const harness = new ScenarioHarness(seed, { shards: 2, threads: 2, allowsHalts: true });
    const { nodes } = harness.cluster;
    for (const node of nodes) node.start();
    await harness.until(() => nodes.every((node) => node.running !== undefined));
    const { client } = await harness.connect(nodes, {});
    const byShard: string[] = [];
    for (const name of ["a", "b"]) {
      await harness.wait(harness.publish(client, name));
      byShard[(await harness.wait(client.queue(name).info())).partitions[0]!.shard] = name;
    }
    const [good, bad] = byShard as [string, string];
    const isHalted = () => nodes.every((node) => node.running?.status().shards[1]?.isHalted);

    using _ = plantCommandBug((command) => command.kind === "purgePartition");
    await assertRejects(() => harness.wait(client.queue(bad).purge()), FlowMQError);
    await harness.until(isHalted);
    for (const node of nodes) node.kill();
    for (const node of nodes) node.start();
    await harness.until(isHalted);

    const { client: later } = await harness.connect(nodes, {});
    await harness.wait(harness.publish(later, good));
    assertEquals((await harness.wait(later.queue(good).info())).ready, 2);
    const error = await assertRejects(() => harness.wait(later.queue(bad).purge()), FlowMQError);
    assertEquals(error.code, ErrorCode.shardHalted);
    assert(nodes.some((node) => node.running!.status().shards[1]!.failedEntry !== undefined));
  });
}
