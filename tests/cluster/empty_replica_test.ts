import { assertEquals } from "@std/assert";
import { localDialer } from "../../lib/runtime/local_streams.ts";
import { connect } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("a node relays requests while its empty replica is still below the base level", async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 });
  await using direct = await cluster.connect();
  await direct.queue("jobs").publish("a");
  const id = await cluster.leader() % 3 + 1;
  await cluster.recreateNode(id);
  // The replica cannot catch up, as during the transfer of a large snapshot.
  Object.assign(cluster.disk(id), { syncMsMin: 4_000, syncMsMax: 4_000 });
  const node = cluster.nodes.get(id)!;
  // Like a port, this client can reach only that node.
  const dialer = localDialer("port", (stream) => void node.serveClient(stream));
  await using port = await connect(cluster.server(id), {
    runtime: { ...cluster.portRuntime, dialer },
  });
  assertEquals((await port.queue("jobs").publish("b")).offset, 1);
  assertEquals(node.status().shards[0]!.featureLevel, 0);
  Object.assign(cluster.disk(id), { syncMsMin: 0, syncMsMax: 0 });
});
