import type { Client } from "../../mod.ts";
import { useMovingQueue } from "../cluster/moving_queue.ts";
import { TestCluster } from "../cluster/test_cluster.ts";
import { latestRelease } from "./released_version.ts";

Deno.test("a program with the released client keeps working while its queue moves", async () => {
  const released = await latestRelease.client();
  await using cluster = await TestCluster.start(3, { shards: 3 });
  await using client = await released.connect(cluster.server(1)) as Client;
  await using mover = await cluster.connect(2);
  const moves = [[2, 1], [1, 1], [0, 2], [2, 0]];
  await useMovingQueue(client, mover, moves);
});
