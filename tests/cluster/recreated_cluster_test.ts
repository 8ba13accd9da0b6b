/**
 * A cluster that is recreated at the same address, which reuses the partition ids of the old one.
 */

import { assertEquals } from "@std/assert";
import { until } from "../waiting.ts";
import { TestClient, TestCluster } from "./test_cluster.ts";

Deno.test("a client does not use its cached partition ids in a recreated cluster", async () => {
  await using cluster = await TestCluster.start(1);
  await until("the cluster has its uid", async () => {
    using probe = await TestClient.connect(cluster.address(1));
    return (await probe.ask({ kind: "ping" }, "pong")).uid !== "";
  });
  await using client = await cluster.connect();
  for (const name of ["first", "second"]) await client.createQueue(name);
  assertEquals(await client.queue("first").receive({ waitMs: 0 }), []);

  await cluster.recreateNode(1);
  await using other = await cluster.connect();
  for (const name of ["second", "first"]) await other.queue(name).publish(name);

  const messages = await client.queue("first").receive({ waitMs: 60_000 });
  assertEquals(messages.map((message) => message.text()), ["first"]);
});
